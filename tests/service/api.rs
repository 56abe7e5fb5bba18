//! The OpenAPI document is what the service does.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Write};
use std::process::{Command, Stdio};

use flashlock::error::Refusal;
use reqwest::{Client, Method};
use serde_json::{Value, json};
use strum::VariantNames;

use super::shop::{Shop, text};

/// The routes as they stand in the router.
const ROUTER: &str = include_str!("../../src/service/http.rs");

/// A client that holds each request and each answer against the document.
struct Api {
    url: String,
    http: Client,
    document: Value,
    /// Method, path and status of each answer.
    seen: BTreeSet<String>,
}

impl Api {
    async fn new(shop: &Shop) -> Self {
        let mut document = shop.get(0, "/openapi.json").await.body;
        let schemas = document["components"]["schemas"]
            .as_object_mut()
            .expect("schemas");
        let parts = schemas
            .values()
            .filter_map(|schema| schema["allOf"][0]["$ref"].as_str());
        let parts: BTreeSet<String> = parts
            .filter_map(|part| Some(part.rsplit_once('/')?.1.to_string()))
            .collect();
        // Clients have to live with members that are not described. Here they are a mistake.
        for (_, schema) in schemas
            .iter_mut()
            .filter(|(name, _)| !parts.contains(*name))
        {
            schema["unevaluatedProperties"] = json!(false);
        }
        let http = flashlock::tls::http_client().build().expect("a client");
        Self {
            url: shop.services[0].url(),
            http,
            document,
            seen: BTreeSet::new(),
        }
    }

    /// `request`: method and path. Answers the body.
    async fn call(&mut self, request: &str, key: &str, body: Value) -> Value {
        let (method, path) = request.split_once(' ').expect("method and path");
        let route = self.route(path);
        let described = self.document["paths"][&route][method.to_lowercase()].clone();
        let url = format!("{}{path}", self.url);
        let mut sent = self
            .http
            .request(method.parse().expect("a method"), url)
            .header("idempotency-key", key);
        if !body.is_null() {
            self.check(
                &described["requestBody"]["content"]["application/json"]["schema"],
                &body,
                request,
            );
            sent = sent.json(&body);
        }
        let answer = sent.send().await.expect("an answer");
        let (status, headers) = (
            answer.status().as_u16().to_string(),
            answer.headers().clone(),
        );
        let said = answer.text().await.expect("a body");
        let context = format!("{request} {status} {said}");
        let described = &described["responses"][&status];
        assert!(described.is_object(), "this is not described: {context}");
        for name in described["headers"]
            .as_object()
            .into_iter()
            .flat_map(|headers| headers.keys())
        {
            // Of several problems some have more than others.
            assert!(
                headers.contains_key(name) || !status.starts_with('2'),
                "{name} is missing: {context}"
            );
        }
        self.seen.insert(format!("{method} {route} {status}"));
        let Some(media) = headers.get("content-type") else {
            return Value::Null;
        };
        let media = media
            .to_str()
            .expect("a text")
            .split(';')
            .next()
            .unwrap_or_default();
        let schema = &described["content"][media]["schema"];
        let said = serde_json::from_str(&said).unwrap_or(json!(said));
        self.check(schema, &said, &context);
        said
    }

    /// `/v1/orders/{id}` for `/v1/orders/1?user_id=ann`.
    fn route(&self, path: &str) -> String {
        let parts: Vec<&str> = path
            .split('?')
            .next()
            .unwrap_or_default()
            .split('/')
            .collect();
        let fits = |route: &&String| {
            let route: Vec<&str> = route.split('/').collect();
            route.len() == parts.len()
                && route
                    .iter()
                    .zip(&parts)
                    .all(|(a, b)| a == b || a.starts_with('{'))
        };
        self.document["paths"]
            .as_object()
            .expect("paths")
            .keys()
            .find(fits)
            .expect("it is described")
            .clone()
    }

    fn check(&self, schema: &Value, value: &Value, context: &str) {
        assert!(schema.is_object(), "no schema: {context}");
        let mut schema = schema.clone();
        schema["components"] = self.document["components"].clone();
        check_schema(schema, value, context);
    }
}

/// A value is what its JSON schema says.
pub fn check_schema(schema: Value, value: &Value, context: &str) {
    validator(schema)(value).unwrap_or_else(|errors| panic!("{errors}: {context}"));
}

/// Compiles a JSON schema into a function that checks values against it.
pub fn validator(schema: Value) -> impl Fn(&Value) -> Result<(), String> {
    let (mut schemas, mut compiler) = (boon::Schemas::new(), boon::Compiler::new());
    compiler.enable_format_assertions();
    compiler
        .add_resource("schema.json", schema)
        .expect("a name");
    let schema = compiler
        .compile("schema.json", &mut schemas)
        .expect("a schema");
    move |value| {
        schemas
            .validate(value, schema)
            .map_err(|errors| errors.to_string())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_is_described_and_the_reverse() {
    let shop = Shop::open("sqlite", 1, "").await;
    let document = shop.get(0, "/openapi.json").await.body;
    let described = document["paths"].as_object().expect("paths");
    let routes = ROUTER
        .split(".route(\"")
        .skip(1)
        .filter_map(|route| route.split('"').next());
    assert_eq!(
        routes.collect::<BTreeSet<_>>(),
        described.keys().map(String::as_str).collect()
    );
    let types = &document["components"]["schemas"]["Problem"]["properties"]["type"]["enum"];
    let refusals: Vec<String> = Refusal::VARIANTS
        .iter()
        .map(|name| format!("/problems/{name}"))
        .collect();
    assert_eq!(types, &json!(refusals));
    for (path, methods) in described {
        // No route has this method, so the answer names those that it has.
        let url = format!("{}{path}", shop.services[0].url()).replace("{id}", "1");
        let other = Method::from_bytes(b"PURGE").expect("a method");
        let answer = flashlock::tls::http_client()
            .build()
            .expect("a client")
            .request(other, url)
            .send()
            .await;
        let allow = answer.expect("an answer").headers()["allow"]
            .to_str()
            .expect("a text")
            .to_lowercase();
        let allowed = allow
            .split(',')
            .filter(|method| *method != "head")
            .collect::<BTreeSet<_>>();
        assert_eq!(
            allowed,
            methods
                .as_object()
                .expect("methods")
                .keys()
                .map(String::as_str)
                .collect(),
            "{path}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_and_answers_are_as_described() {
    let shop = Shop::open("sqlite", 1, "").await;
    let mut api = Api::new(&shop).await;
    let terms = json!({"strategy": "db-conditional-update", "skus": [{"sku": "tea", "stock": 3}]});
    let activity = api.call("POST /v1/activities", "", terms.clone()).await;
    let id = text(&activity["id"]);
    let again = json!({"id": id, "strategy": "no-lock", "skus": [{"sku": "tea", "stock": 3}]});
    api.call("POST /v1/activities", "", again).await;
    api.call("GET /v1/activities?limit=1", "", Value::Null)
        .await;
    api.call(&format!("GET /v1/activities/{id}"), "", Value::Null)
        .await;
    api.call("GET /v1/activities/none", "", Value::Null).await;

    let buy = |user: &str, quantity: i64| json!({"user_id": user, "lines": [{"sku": "tea", "quantity": quantity}]});
    let purchase = format!("POST /v1/activities/{id}/orders");
    let order = api.call(&purchase, "1", buy("ann", 1)).await;
    for (key, body) in [
        ("1", buy("ann", 1)),
        ("1", buy("ann", 2)),
        ("2", buy("ann", 1)),
        ("1", buy("bob", 5)),
        ("", buy("bob", 1)),
    ] {
        api.call(&purchase, key, body).await;
    }
    let order = text(&order["id"]);
    api.call(
        &format!("GET /v1/orders/{order}?user_id=ann"),
        "",
        Value::Null,
    )
    .await;
    api.call(
        &format!("GET /v1/orders/{order}?user_id=bob"),
        "",
        Value::Null,
    )
    .await;
    api.call("GET /v1/orders?user_id=ann&limit=1", "", Value::Null)
        .await;
    api.call(&format!("GET /v1/activities/{id}/orders"), "", Value::Null)
        .await;
    api.call(
        &format!("POST /v1/orders/{order}/cancel"),
        "",
        json!({"user_id": "ann"}),
    )
    .await;
    // Too late: the money has to go back.
    let payment = json!({"user_id": "ann", "provider": "p", "provider_txn": "1"});
    api.call(&format!("POST /v1/orders/{order}/payments"), "", payment)
        .await;
    let refunds = api.call("GET /v1/refunds", "", Value::Null).await;
    api.call(
        &format!("POST /v1/refunds/{}/done", text(&refunds["items"][0]["id"])),
        "",
        Value::Null,
    )
    .await;
    shop.execute("UPDATE outbox SET next_at = NULL").await;
    let letters = api
        .call("GET /v1/outbox/dead?limit=1", "", Value::Null)
        .await;
    api.call(
        &format!(
            "POST /v1/outbox/dead/{}/replay",
            text(&letters["items"][0]["id"])
        ),
        "",
        Value::Null,
    )
    .await;

    api.call(
        &format!("PATCH /v1/activities/{id}"),
        "1",
        json!({"add": [{"sku": "tea", "units": 2}]}),
    )
    .await;
    for step in [
        "pause",
        "resume",
        "warm-up",
        "open",
        "reconcile",
        "reconciliation",
        "close",
        "close",
    ] {
        api.call(&format!("POST /v1/activities/{id}/{step}"), "", Value::Null)
            .await;
    }
    api.call(&purchase, "1", buy("cid", 1)).await;
    let accepting =
        json!({"strategy": "redis-lua", "booking": "async", "skus": [{"sku": "tea", "stock": 99}]});
    let accepting = text(&api.call("POST /v1/activities", "", accepting).await["id"]);
    // On a busy machine, the gate may come too late for the first.
    for n in 0..99 {
        api.call(
            &format!("POST /v1/activities/{accepting}/orders"),
            "1",
            buy(&format!("u{n}"), 1),
        )
        .await;
        if api.seen.contains("POST /v1/activities/{id}/orders 202") {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    api.call(
        &format!("GET /v1/activities/{accepting}/reconciliation"),
        "",
        Value::Null,
    )
    .await;
    for path in [
        "/v1/strategies",
        "/healthz",
        "/readyz",
        "/metrics",
        "/openapi.json",
    ] {
        api.call(&format!("GET {path}"), "", Value::Null).await;
    }

    let paths = api.document["paths"].as_object().expect("paths").iter();
    let successes = paths.flat_map(|(path, methods)| {
        methods
            .as_object()
            .expect("methods")
            .iter()
            .flat_map(move |(method, operation)| {
                let statuses = operation["responses"]
                    .as_object()
                    .expect("responses")
                    .keys();
                statuses
                    .filter(|status| status.starts_with('2'))
                    .map(move |status| format!("{} {path} {status}", method.to_uppercase()))
            })
    });
    let unseen: Vec<String> = successes
        .filter(|success| !api.seen.contains(success))
        .collect();
    assert!(unseen.is_empty(), "{unseen:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn defaults_and_bounds_are_as_described() {
    let shop = Shop::open("sqlite", 1, "").await;
    let document = shop.get(0, "/openapi.json").await.body;
    let create = async |name: &str, part: &str, value: Value| {
        let mut terms = json!({"strategy": "db-unique-insert", "skus": [{"sku": "tea", "stock": 1}], "lock": {}});
        match part {
            "LockTerms" => terms["lock"][name] = value,
            "SkuStock" => terms["skus"][0][name] = value,
            _ => terms[name] = value,
        }
        shop.post(0, "/v1/activities", "", &terms).await
    };
    let mut bounds = 0;
    for part in ["Activity", "LockTerms", "SkuStock"] {
        let properties = document["components"]["schemas"][part]["properties"]
            .as_object()
            .expect("properties");
        for (name, schema) in properties {
            if let Some(default) = schema.get("default") {
                let created = create("limits", "Activity", json!(true)).await.body;
                let terms = if part == "LockTerms" {
                    &created["lock"]
                } else {
                    &created
                };
                assert_eq!(&terms[name], default, "{name}");
            }
            for (bound, beyond) in [("minimum", -1), ("maximum", 1)] {
                let Some(bound) = schema.get(bound).and_then(Value::as_i64) else {
                    continue;
                };
                assert_eq!(
                    create(name, part, json!(bound)).await.status,
                    201,
                    "{name} {bound}"
                );
                assert_eq!(
                    create(name, part, json!(bound + beyond)).await.status,
                    400,
                    "{name} {bound}"
                );
                bounds += 1;
            }
        }
    }
    assert!(bounds >= 12, "{bounds}");
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_what_happened() {
    let shop = Shop::open("sqlite", 1, "").await;
    let activity = shop
        .create("db-unique-insert", &[("tea", 1)], json!({}))
        .await;
    for user in ["ann", "bob"] {
        shop.buy(0, &activity, user, "1", "tea").await;
    }
    let url = format!("{}/metrics", shop.services[0].url());
    let answer = flashlock::tls::http_client()
        .build()
        .expect("a client")
        .get(url)
        .send()
        .await;
    let metrics = answer.expect("an answer").text().await.expect("a body");
    for line in [
        r#"flashlock_purchases_total{strategy="db-unique-insert",outcome="booked"} 1"#,
        r#"flashlock_purchases_total{strategy="db-unique-insert",outcome="sold-out"} 1"#,
        r#"flashlock_http_request_duration_seconds_count{route="/v1/activities/{id}/orders",method="POST",status="409"} 1"#,
        r#"flashlock_database_up 1"#,
    ] {
        assert!(
            metrics.lines().any(|found| found == line),
            "{line} is not in\n{metrics}"
        );
    }
    assert!(
        metrics.contains(r#"flashlock_lock_hold_seconds_count{strategy="db-unique-insert"}"#),
        "{metrics}"
    );
    let promtool = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .spawn();
    let mut promtool = promtool.expect("promtool: apt install prometheus");
    promtool
        .stdin
        .take()
        .expect("a pipe")
        .write_all(metrics.as_bytes())
        .expect("it reads");
    assert!(promtool.wait().expect("it ends").success());
}

/// As printed, twice: a repeat sells nothing.
#[tokio::test(flavor = "multi_thread")]
async fn the_sale_in_the_readme_runs() {
    let shop = Shop::open("sqlite", 1, "").await;
    let readme =
        include_str!("../../README.md").replace("http://127.0.0.1:8080", &shop.services[0].url());
    let calls = readme
        .split("```sh\n")
        .find(|block| block.starts_with("curl"))
        .expect("calls of curl");
    let calls = calls.split("```").next().expect("the end of a block");
    for _ in 0..2 {
        let ran = Command::new("bash")
            .args(["-c", calls])
            .output()
            .expect("bash and curl");
        let said = String::from_utf8_lossy(&ran.stdout);
        assert!(
            said.contains(r#""outcome":"APPLIED""#) && said.contains(r#""status":"PAID""#),
            "{said}"
        );
    }
    assert_eq!(shop.number("SELECT available FROM activity_sku").await, 2);
}

/// `make test` fetches the two where it can.
#[tokio::test(flavor = "multi_thread")]
async fn linters_find_nothing() {
    let shop = Shop::open("sqlite", 1, "").await;
    let document = shop.get(0, "/openapi.json").await.body;
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("openapi.json"), document.to_string()).expect("a file");
    std::fs::write(
        dir.path().join(".spectral.yaml"),
        "extends: ['spectral:oas']",
    )
    .expect("a file");
    for linter in [
        "redocly lint --extends recommended-strict openapi.json",
        "spectral lint --fail-severity hint openapi.json",
    ] {
        let (program, arguments) = linter.split_once(' ').expect("arguments");
        let ran = Command::new(program)
            .args(arguments.split(' '))
            .current_dir(dir.path())
            .output();
        if ran
            .as_ref()
            .is_err_and(|error| error.kind() == ErrorKind::NotFound)
        {
            // Written past the test runner, which would keep it to itself.
            writeln!(
                std::io::stderr(),
                "SKIPPED: {program} is not here, so the OpenAPI document was not checked by it"
            )
            .expect("is written");
            continue;
        }
        let ran = ran.expect("it runs");
        let said = String::from_utf8_lossy(&ran.stdout) + String::from_utf8_lossy(&ran.stderr);
        assert!(ran.status.success(), "{said}");
    }
}
