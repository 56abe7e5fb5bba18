//! Checks the service against its OpenAPI document, its metrics and the README's example.

use std::collections::BTreeSet;
use std::io::Write;
use std::process::{Command, Stdio};

use flashlock_service::domain::error::Refusal;
use reqwest::{Client, Method};
use serde_json::{Value, json};
use sqlx::{Connection, SqliteConnection};
use strum::VariantNames;

use super::change::patch;
use super::edge::{Service, WITH_TOKENS};
use super::shop::{Shop, text};

/// The method, path and id of every operation. Generated clients name their methods after the ids.
const OPERATIONS: &[&str] = &[
    "get /healthz read-health",
    "get /metrics read-metrics",
    "get /openapi.json read-description",
    "get /readyz read-readiness",
    "get /v1/activities list-activities",
    "post /v1/activities create-activity",
    "get /v1/activities/{id} read-activity",
    "patch /v1/activities/{id} change-activity",
    "post /v1/activities/{id}/close close-activity",
    "get /v1/activities/{id}/ledger read-ledger",
    "get /v1/activities/{id}/orders list-orders-of-activity",
    "post /v1/activities/{id}/orders purchase",
    "post /v1/activities/{id}/pause pause-activity",
    "get /v1/activities/{id}/reconciliation read-reconciliation",
    "post /v1/activities/{id}/reconciliation reconcile-activity",
    "get /v1/activities/{id}/results read-results",
    "post /v1/activities/{id}/resume resume-activity",
    "get /v1/orders list-orders-of-user",
    "get /v1/orders/search search-orders",
    "get /v1/orders/{id} read-order",
    "post /v1/orders/{id}/cancel cancel-order",
    "post /v1/orders/{id}/payments pay-order",
    "post /v1/orders/{id}/refund refund-order",
    "get /v1/outbox/dead list-dead-letters",
    "post /v1/outbox/dead/replay replay-dead-letters",
    "post /v1/outbox/dead/{id}/discard discard-dead-letter",
    "post /v1/outbox/dead/{id}/replay replay-dead-letter",
    "get /v1/overview read-overview",
    "get /v1/refunds list-refunds",
    "post /v1/refunds/{id}/done finish-refund",
    "get /v1/strategies list-strategies",
];

/// A client that validates each request and response against the OpenAPI document.
struct Api {
    url: String,
    http: Client,
    document: Value,
    /// The method, route and status of every response so far.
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
        // The published schemas allow unknown fields, but this test must detect undocumented ones.
        for (_, schema) in schemas
            .iter_mut()
            .filter(|(name, _)| !parts.contains(*name))
        {
            schema["unevaluatedProperties"] = json!(false);
        }
        let http = flashlock_platform::http::http_client()
            .build()
            .expect("a client");
        Self {
            url: shop.services[0].url(),
            http,
            document,
            seen: BTreeSet::new(),
        }
    }

    /// Sends `request`, given as `METHOD /path`, and returns the response body.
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
        let response = sent.send().await.expect("a response");
        let status = response.status().as_u16().to_string();
        let headers = response.headers().clone();
        let content = response.text().await.expect("a body");
        let context = format!("{request} {status} {content}");
        let described = &described["responses"][&status];
        assert!(described.is_object(), "undocumented response: {context}");
        for name in described["headers"]
            .as_object()
            .into_iter()
            .flat_map(|headers| headers.keys())
        {
            // Problems that share a status code may differ in their headers.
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
            .expect("ASCII")
            .split(';')
            .next()
            .unwrap_or_default();
        let schema = &described["content"][media]["schema"];
        let content = serde_json::from_str(&content).unwrap_or(json!(content));
        self.check(schema, &content, &context);
        assert_times_have_three_decimals(&content);
        if let Some(problem) = content["type"]
            .as_str()
            .and_then(|it| it.strip_prefix("/problems/"))
        {
            let example = &described["content"][media]["examples"][problem];
            assert!(example.is_object(), "undocumented problem: {context}");
        }
        content
    }

    /// Returns the route that matches `path`, such as `/v1/orders/{id}` for
    /// `/v1/orders/1?user_id=ann`.
    fn route(&self, path: &str) -> String {
        let parts: Vec<&str> = path
            .split('?')
            .next()
            .unwrap_or_default()
            .split('/')
            .collect();
        let matches_path = |route: &&String| {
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
            .find(matches_path)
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

/// Checks every time in `value`, including those within sentences.
fn assert_times_have_three_decimals(value: &Value) {
    for word in value.to_string().split(['"', ' ', ',', ';', '(', ')']) {
        if let Ok(time) = word.parse::<jiff::Timestamp>() {
            assert_eq!(word, format!("{time:.3}"), "{value}");
        }
    }
}

/// Asserts that `value` conforms to a JSON schema.
pub fn check_schema(schema: Value, value: &Value, context: &str) {
    validator(schema)(value).unwrap_or_else(|errors| panic!("{errors}: {context}"));
}

/// Compiles a JSON schema into a function that checks values against it.
pub fn validator(schema: Value) -> impl Fn(&Value) -> Result<(), String> {
    let mut schemas = boon::Schemas::new();
    let mut compiler = boon::Compiler::new();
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
async fn documented_operations_are_routed_and_keep_their_ids() {
    let shop = Shop::open("sqlite", 1, "").await;
    let document = shop.get(0, "/openapi.json").await.body;
    assert_eq!(document["info"]["title"], "flashlock");
    let described = document["paths"].as_object().expect("paths");
    let mut operations = BTreeSet::new();
    for (path, methods) in described {
        for (method, operation) in methods.as_object().expect("methods") {
            operations.insert(format!(
                "{method} {path} {}",
                text(&operation["operationId"])
            ));
        }
    }
    assert_eq!(
        operations,
        OPERATIONS.iter().map(ToString::to_string).collect()
    );

    let types = &document["components"]["schemas"]["Problem"]["properties"]["type"]["enum"];
    let refusals: Vec<String> = Refusal::VARIANTS
        .iter()
        .map(|name| format!("/problems/{name}"))
        .collect();
    assert_eq!(types, &json!(refusals));

    for (path, methods) in described {
        // No route supports PURGE, so the Allow header lists the methods that the path supports.
        let url = format!("{}{path}", shop.services[0].url()).replace("{id}", "1");
        let other = Method::from_bytes(b"PURGE").expect("a method");
        let response = flashlock_platform::http::http_client()
            .build()
            .expect("a client")
            .request(other, url)
            .send()
            .await;
        let allow = response.expect("a response").headers()["allow"]
            .to_str()
            .expect("ASCII")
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
async fn requests_and_responses_match_the_document() {
    let shop = Shop::open("sqlite", 1, "").await;
    let mut api = Api::new(&shop).await;
    let settings =
        json!({"strategy": "db-conditional-update", "skus": [{"sku": "tea", "stock": 3}]});
    let activity = api.call("POST /v1/activities", "", settings.clone()).await;
    let id = text(&activity["id"]);
    let again = json!({"id": id, "strategy": "no-lock", "skus": [{"sku": "tea", "stock": 3}]});
    api.call("POST /v1/activities", "", again).await;
    api.call("GET /v1/activities?limit=1", "", Value::Null)
        .await;
    api.call(&format!("GET /v1/activities/{id}"), "", Value::Null)
        .await;
    api.call("GET /v1/activities/none", "", Value::Null).await;

    let buy = |user: &str, quantity: i64| {
        let line = json!({"sku": "tea", "quantity": quantity});
        json!({"user_id": user, "lines": [line]})
    };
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
    // The order is already cancelled, so this payment makes a refund due.
    let payment = json!({"user_id": "ann", "provider": "p", "provider_txn": "1"});
    api.call(&format!("POST /v1/orders/{order}/payments"), "", payment)
        .await;
    let paid = text(&api.call(&purchase, "1", buy("dan", 1)).await["id"]);
    shop.pay(0, &paid, "dan", "2").await;
    for order in [&order, &paid] {
        api.call(
            &format!("POST /v1/orders/{order}/refund"),
            "",
            json!({"restock": false}),
        )
        .await;
    }
    api.call(&format!("GET /v1/activities/{id}/ledger"), "", Value::Null)
        .await;
    api.call(&format!("GET /v1/activities/{id}/results"), "", Value::Null)
        .await;
    let refunds = api.call("GET /v1/refunds", "", Value::Null).await;
    api.call(
        &format!("POST /v1/refunds/{}/done", text(&refunds["items"][0]["id"])),
        "",
        Value::Null,
    )
    .await;
    shop.execute("UPDATE outbox SET next_at = NULL").await;
    for action in ["replay", "discard"] {
        let letters = api
            .call("GET /v1/outbox/dead?limit=1", "", Value::Null)
            .await;
        let letter = text(&letters["items"][0]["id"]);
        let request = format!("POST /v1/outbox/dead/{letter}/{action}");
        // The second request finds no dead letter.
        for _ in 0..2 {
            api.call(&request, "", Value::Null).await;
        }
    }
    api.call("POST /v1/outbox/dead/replay", "", Value::Null)
        .await;

    api.call(
        &format!("PATCH /v1/activities/{id}"),
        "1",
        json!({"add": [{"sku": "tea", "units": 2}]}),
    )
    .await;
    for step in ["pause", "resume", "reconciliation", "close", "close"] {
        api.call(&format!("POST /v1/activities/{id}/{step}"), "", Value::Null)
            .await;
    }
    api.call(&purchase, "1", buy("cid", 1)).await;
    let async_activity =
        json!({"strategy": "redis-lua", "booking": "async", "skus": [{"sku": "tea", "stock": 99}]});
    let async_activity = text(&api.call("POST /v1/activities", "", async_activity).await["id"]);
    // On a busy machine, the gate may not be loaded in time for the first purchase.
    for n in 0..99 {
        api.call(
            &format!("POST /v1/activities/{async_activity}/orders"),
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
        &format!("GET /v1/activities/{async_activity}/reconciliation"),
        "",
        Value::Null,
    )
    .await;
    for path in [
        "/v1/orders/search?short_id=00000000",
        "/v1/overview",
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
async fn a_time_on_a_whole_second_has_three_decimals() {
    let shop = Shop::open("sqlite", 1, "--without-jobs").await;
    let mut api = Api::new(&shop).await;
    let later = json!({"opens_at": "2999-01-01T08:00:00+08:00"});
    let scheduled = &shop.create("db-version", &[("tea", 1)], later).await;
    let early = shop.click(0, scheduled, "ann", "1", "tea").await.body;
    assert_eq!(early["opens_at"], "2999-01-01T00:00:00.000Z");
    assert_times_have_three_decimals(&early);
    shop.set(0, scheduled, "close").await;
    let late = shop.click(0, scheduled, "ann", "1", "tea").await.body;
    assert_eq!(late["closes_at"], "2999-01-02T00:00:00.000Z");
    assert_times_have_three_decimals(&late);

    let activity = &shop.create("db-version", &[("tea", 1)], json!({})).await;
    let order = &shop.buy(0, activity, "ann", "1", "tea").await.id();
    shop.execute("UPDATE orders SET created_at = 1000, pay_deadline = 9000000000000")
        .await;
    shop.cancel(0, order, "ann").await;
    shop.pay(0, order, "ann", "1").await;
    patch(
        &shop,
        activity,
        "1",
        &json!({"add": [{"sku": "tea", "units": 1}]}),
    )
    .await;
    for update in [
        "UPDATE orders SET closed_at = 2500",
        "UPDATE payment SET created_at = 3000",
        "UPDATE correction SET created_at = 4000",
        "UPDATE outbox SET next_at = NULL",
    ] {
        shop.execute(update).await;
    }

    for (path, time) in [
        ("overview", "2999-01-01T00:00:00.000Z"),
        (&format!("orders/{order}"), "1970-01-01T00:00:02.500Z"),
        ("refunds", "1970-01-01T00:00:03.000Z"),
        (
            &format!("activities/{activity}/ledger"),
            "1970-01-01T00:00:01.000Z",
        ),
        (
            &format!("activities/{activity}/reconciliation"),
            "1970-01-01T00:00:04.000Z",
        ),
        ("outbox/dead", "1970-01-01T00:00:01.000Z"),
    ] {
        let body = api.call(&format!("GET /v1/{path}"), "", Value::Null).await;
        assert!(body.to_string().contains(time), "{path}: {body}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn defaults_and_bounds_are_as_described() {
    let shop = Shop::open("postgres", 1, "").await;
    let document = shop.get(0, "/openapi.json").await.body;
    let create = async |name: &str, part: &str, value: Value| {
        let mut settings = json!({
            "strategy": "db-unique-insert", "skus": [{"sku": "tea", "stock": 1}], "lock": {},
        });
        match part {
            "LockTerms" => settings["lock"][name] = value,
            "SkuStock" => {
                settings["units_per_user_max"] = json!(100_000_000);
                settings["skus"][0][name] = value;
            }
            _ if name == "buckets" => {
                settings = json!({"strategy": "db-buckets", "skus": settings["skus"], name: value});
            }
            _ => settings[name] = value,
        }
        shop.post(0, "/v1/activities", "", &settings).await
    };
    let mut bounds = 0;
    for part in ["Activity", "LockTerms", "SkuStock"] {
        let properties = document["components"]["schemas"][part]["properties"]
            .as_object()
            .expect("properties");
        for (name, schema) in properties {
            if let Some(default) = schema.get("default") {
                let created = create("limits", "Activity", json!(true)).await.body;
                let settings = if part == "LockTerms" {
                    &created["lock"]
                } else {
                    &created
                };
                assert_eq!(&settings[name], default, "{name}");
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
    let response = flashlock_platform::http::http_client()
        .build()
        .expect("a client")
        .get(url)
        .send()
        .await;
    let metrics = response.expect("a response").text().await.expect("a body");
    for line in [
        r#"flashlock_purchases_total{strategy="db-unique-insert",outcome="booked"} 1"#,
        r#"flashlock_purchases_total{strategy="db-unique-insert",outcome="sold-out"} 1"#,
        r#"flashlock_purchase_duration_seconds_count{strategy="db-unique-insert",outcome="booked"} 1"#,
        concat!(
            "flashlock_http_request_duration_seconds_count",
            r#"{route="/v1/activities/{id}/orders",method="POST",status="409"} 1"#
        ),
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

/// Runs the README's commands twice, to check that the replay sells nothing more.
#[tokio::test(flavor = "multi_thread")]
async fn the_sale_in_the_readme_runs() {
    let service = Service::start(WITH_TOKENS, &[]).await;
    let [english, chinese] = ["README.md", "README.zh.md"].map(crate::docs::read);
    let calls = crate::docs::code_block_with(&english, "sh", "/payments");
    assert_eq!(
        calls,
        crate::docs::code_block_with(&chinese, "sh", "/payments")
    );

    let calls = &calls.replace("127.0.0.1:8080", &service.address.to_string());
    for _ in 0..2 {
        let output = Command::new("bash")
            .args(["-c", calls])
            .current_dir(&service.dir)
            .output()
            .expect("bash and curl");
        let content = String::from_utf8_lossy(&output.stdout);
        assert!(
            content.contains(r#""outcome":"APPLIED""#) && content.contains(r#""status":"PAID""#),
            "{content}"
        );
    }

    let mut database = SqliteConnection::connect(&service.database_url())
        .await
        .expect("a database");
    let available = sqlx::query_scalar::<_, i64>("SELECT available FROM activity_sku");
    assert_eq!(available.fetch_one(&mut database).await.expect("a row"), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_two_sales_in_the_manual_print_their_results() {
    let page = crate::docs::read("docs/getting-started.md");
    let calls = crate::docs::code_block_with(&page, "sh", "/results");

    let service = Service::start(WITH_TOKENS, &[]).await;
    let calls = calls.replace("127.0.0.1:8080", &service.address.to_string());
    let output = Command::new("bash")
        .args(["-c", &calls])
        .current_dir(&service.dir)
        .output()
        .expect("bash and curl");
    let printed = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let sales = Vec::from_iter(printed.map(Result::unwrap));

    assert_eq!(sales.len(), 2, "{output:?}");
    for sale in &sales {
        assert_eq!(sale["latency_ms"]["winners"]["count"], 100, "{sale}");
        assert_eq!(sale["latency_ms"]["losers"]["count"], 200, "{sale}");
        assert!(sale["speed"]["time_to_sell_out_s"].is_number(), "{sale}");
    }
    assert!(sales[1]["contention"]["lock_wait_ms"].is_object());
}

/// `make test` installs both linters if npm is available.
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
        let output = Command::new(program)
            .args(arguments.split(' '))
            .env("REDOCLY_TELEMETRY", "off")
            .env("REDOCLY_SUPPRESS_UPDATE_NOTICE", "true")
            .current_dir(dir.path())
            .output();
        let output = output.expect("`make openapi-linters` installs it");
        let content =
            String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{content}");
    }
}
