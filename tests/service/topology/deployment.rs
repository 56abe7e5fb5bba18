//! The HAProxy and Prometheus configurations, and the Compose file.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::{Lab, Node};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

use super::load::Load;
use crate::service::edge::{Service, refusal};
use crate::service::overload::callers::send;
use crate::service::shop::{Shop, eventually};

const HAPROXY: ServerKind = ServerKind {
    name: "haproxy",
    packages: "haproxy",
    conf: include_str!("../../../compose/haproxy.cfg"),
    run: "PROXY_LISTEN=$IP:8080 PROXY_SOCKET=$PWD/admin exec haproxy -db -f conf",
    ..FLASHLOCK
};

const PROMETHEUS: ServerKind = ServerKind {
    name: "prometheus",
    packages: "prometheus",
    conf: include_str!("../../../compose/prometheus.yaml"),
    run: r#"echo "$ALERTS" >alerts.yaml && echo "$TOKEN" >monitoring-token &&
        sed -i "s/flashlock-1/$BACKEND_1/; s/flashlock-2/$BACKEND_2/; s/: 5s/: 1s/g" conf &&
        exec prometheus --config.file=conf --storage.tsdb.path=data --web.listen-address=$IP:8080"#,
    ask: "curl -fs http://$IP:8080/-/ready >/dev/null && echo healthy:yes",
    ..FLASHLOCK
};

/// Sends a command to HAProxy's runtime API.
async fn administer(proxy: &Node, command: &str) -> String {
    let mut socket = UnixStream::connect(proxy.dir.join("admin")).await.unwrap();
    socket
        .write_all(format!("{command}\n").as_bytes())
        .await
        .unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    response
}

async fn wait_for_first_server(proxy: &Node, column: &str, value: &str) {
    eventually(&format!("{column} is {value}"), async || {
        let table = administer(proxy, "show stat").await;
        let row = table
            .lines()
            .find(|row| row.starts_with("flashlock,one,"))
            .unwrap();
        table
            .split(',')
            .zip(row.split(','))
            .any(|cell| cell == (column, value))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_behind_haproxy_lose_nothing_to_a_drain_or_a_kill() {
    let mut shop = Shop::open("postgres", 2, "").await;
    let backends = std::mem::take(&mut shop.services);
    let env = [
        ("BACKEND_1", format!("{}:8080", backends[0].ip)),
        ("BACKEND_2", format!("{}:8080", backends[1].ip)),
    ];
    let proxy = Arc::new(
        Lab::of_process()
            .start(&HAPROXY, &env)
            .await
            .unwrap()
            .remove(0),
    );
    shop.services.push(Arc::clone(&proxy));
    assert_eq!(shop.get(0, "/readyz").await.status, 404);

    let activity = &shop
        .create("db-conditional-update", &[("tea", 1_000_000)], json!({}))
        .await;
    let load = Load::default();
    let operator = async {
        load.wait_for_progress().await;
        administer(&proxy, "set server flashlock/one state drain").await;
        wait_for_first_server(&proxy, "scur", "0").await;
        backends[0].process.stop().await;
        load.wait_for_progress().await;
        assert_eq!(
            load.retried.load(Ordering::Relaxed),
            0,
            "a drain fails no request"
        );

        backends[0].restart().await.unwrap();
        administer(&proxy, "set server flashlock/one state ready").await;
        wait_for_first_server(&proxy, "status", "UP").await;
        load.wait_for_progress().await;
        backends[1].process.kill();
        load.wait_for_progress().await;
    };
    let confirmed = load.run_during(&shop, activity, 16, operator).await;
    assert_eq!(shop.live_orders(activity).await, confirmed);
    assert_eq!(shop.check_books(activity).await, [1_000_000 - confirmed]);
}

#[tokio::test(flavor = "multi_thread")]
async fn haproxy_tells_a_paused_process_that_its_callers_have_left() {
    let mut shop = Shop::open("postgres", 1, "").await;
    let activity = &shop.create("db-version", &[("tea", 9)], json!({})).await;
    let backend = shop.services.remove(0);
    let env = ["BACKEND_1", "BACKEND_2"].map(|name| (name, format!("{}:8080", backend.ip)));
    let mut proxies = Lab::of_process().start(&HAPROXY, &env).await.unwrap();
    let proxy = Arc::new(proxies.remove(0));
    shop.services.push(Arc::clone(&proxy));
    for command in [
        "disable health flashlock/one",
        "disable server flashlock/two",
    ] {
        administer(&proxy, command).await;
    }
    assert_eq!(shop.buy(0, activity, "ann", "1", "tea").await.status, 201);

    backend.process.pause().await;
    let mut callers = Vec::new();
    for n in 0..5 {
        callers.push(send(&shop, "", activity, &format!("u{n}")).await);
    }
    wait_for_first_server(&proxy, "scur", "5").await;
    drop(callers);
    wait_for_first_server(&proxy, "scur", "0").await;
    backend.process.resume();

    eventually("the callers are counted", async || {
        let results = shop
            .get(0, &format!("/v1/activities/{activity}/results"))
            .await;
        let abandoned = json!({"outcome": "abandoned", "status": 499, "count": 5});
        results.body["purchases"]
            .as_array()
            .unwrap()
            .contains(&abandoned)
    })
    .await;
    assert_eq!(shop.rest(activity).await, [8]);
}

/// Sends a request for exactly this target, which an HTTP client would normalize, and returns the
/// status and the rest of the response.
async fn request_verbatim(node: &Node, method: &str, target: &str) -> (u16, String) {
    let mut stream = TcpStream::connect((node.ip, 8080)).await.unwrap();
    let request =
        format!("{method} {target} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let status = response.split(' ').nth(1).expect(target).parse().unwrap();
    (status, response)
}

#[tokio::test(flavor = "multi_thread")]
async fn haproxy_denies_the_private_routes_under_any_base_path_and_in_any_spelling() {
    for prefix in ["", "/sale", "/shop/metrics"] {
        let options = format!("--base-path {prefix}/ --operator-token operator-token");
        let shop = Shop::open("sqlite", 1, &options).await;
        let service = &shop.services[0];
        let env = ["BACKEND_1", "BACKEND_2"].map(|name| (name, format!("{}:8080", service.ip)));
        let proxy = &Lab::of_process().start(&HAPROXY, &env).await.unwrap()[0];

        for (route, status) in [("metrics", 401), ("readyz", 200)] {
            let direct = request_verbatim(service, "GET", &format!("{prefix}/{route}")).await;
            assert_eq!(direct.0, status);
            let (first, rest) = route.split_at(1);
            for target in [
                format!("/{route}"),
                format!("{prefix}/{route}"),
                format!("{prefix}/{route}?"),
                format!("{prefix}/{route}?a=/b"),
                format!("{prefix}/{route}#a"),
                format!("{prefix}/{route}/"),
                format!("{prefix}/{route}/."),
                format!("{prefix}/{route};a"),
                format!("{prefix}/{route}%00"),
                format!("{prefix}//{route}"),
                format!("{prefix}/./{route}"),
                format!("{prefix}/v1/../{route}"),
                format!("{prefix}%2f{route}"),
                format!("{prefix}/%{:x}{rest}", first.as_bytes()[0]),
                format!("{prefix}/{}", route.to_uppercase()),
                format!("{prefix}{prefix}/{route}"),
                format!("http://localhost{prefix}/{route}"),
                format!("http://localhost{prefix}/{route}?a"),
            ] {
                for method in ["GET", "HEAD"] {
                    let (status, response) = request_verbatim(proxy, method, &target).await;
                    assert!(matches!(status, 400 | 404), "{method} {target}: {response}");
                }
            }
        }

        // Whatever else is reachable without a token is the same for every deployment.
        let description = shop.get(0, "/openapi.json").await.body;
        let routes = description["paths"].as_object().unwrap().keys();
        let mut open = Vec::new();
        for route in routes.map(String::as_str).chain(["/", "/docs"]) {
            let target = format!("{prefix}{}", route.replace("{id}", "1"));
            if request_verbatim(proxy, "GET", &target).await.0 < 400 {
                open.push(route);
            }
        }
        assert_eq!(open, ["/healthz", "/openapi.json", "/", "/docs"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_scrapes_every_process_with_the_monitoring_token() {
    let options = "--operator-token operator --monitoring-token monitoring";
    let shop = Shop::open("sqlite", 2, options).await;
    let alerts = include_str!("../../../compose/alerts.yaml");
    let env = [
        ("ALERTS", alerts.to_string()),
        ("TOKEN", "monitoring".to_string()),
        ("BACKEND_1", shop.services[0].ip.to_string()),
        ("BACKEND_2", shop.services[1].ip.to_string()),
    ];
    let prometheus = &Lab::of_process().start(&PROMETHEUS, &env).await.unwrap()[0];

    let query = "curl -fs http://$IP:8080/api/v1/query -d 'query=sum(flashlock_database_up)'";
    eventually("both processes are scraped", async || {
        let response: Value = serde_json::from_str(&prometheus.sh(query).await.unwrap()).unwrap();
        response["data"]["result"][0]["value"][1] == "2"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_image_does_not_start_without_a_database_url() {
    let dockerfile = crate::docs::read("Dockerfile");
    let (_, stage) = dockerfile.rsplit_once("\nFROM ").unwrap();
    let variables = stage.lines().filter_map(|line| line.strip_prefix("ENV "));
    let image = Vec::from_iter(variables.map(|it| format!("export {it}"))).join("\n");

    let options = ["--listen=127.0.0.1:0", "--operator-token=o"];
    assert!(refusal(&image, &options).await.contains("--database-url"));
    for (before, option) in [
        ("export FLASHLOCK_DATABASE_URL=sqlite:sale.db", None),
        (
            "echo sqlite:sale.db >url; export FLASHLOCK_DATABASE_URL_FILE=url",
            None,
        ),
        ("", Some("--database-url=sqlite:sale.db")),
        ("echo sqlite:sale.db >url", Some("--database-url-file=url")),
    ] {
        let options = Vec::from_iter(options.into_iter().chain(option));
        let service = Service::start(&format!("{image}\n{before}"), &options).await;
        assert!(
            service.dir.path().join("sale.db").exists(),
            "{before} {option:?}"
        );
    }
}

#[test]
#[ignore = "needs Compose v2"]
fn every_compose_profile_has_its_servers_and_publishes_none_of_them() {
    let example = crate::docs::read("compose/example.env");
    let variables = example
        .lines()
        .filter_map(|line| line.trim_start_matches('#').split_once('='));
    let output = std::process::Command::new("docker-compose")
        .args(["-f", "compose/compose.yaml", "config", "--format", "json"])
        .envs(variables.map(|(name, value)| (name, if value.is_empty() { name } else { value })))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");

    let project: Value = serde_json::from_slice(&output.stdout).unwrap();
    let services = &project["services"];
    let environment = services["flashlock-2"]["environment"].as_object().unwrap();
    assert_eq!(
        project["configs"]["monitoring-token"]["content"],
        environment["FLASHLOCK_MONITORING_TOKEN"]
    );
    for (name, service) in services.as_object().unwrap() {
        let is_public = ["haproxy", "grafana"].contains(&name.as_str());
        assert_eq!(service["ports"].is_array(), is_public, "{name}");
        let has_own_login = is_public || name.starts_with("flashlock-");
        assert_eq!(
            service["networks"].get("outside").is_some(),
            has_own_login,
            "{name}"
        );
    }
    assert_eq!(project["networks"]["default"]["internal"], true);
    let grafana = &services["grafana"]["environment"];
    assert_eq!(
        grafana["GF_SECURITY_ADMIN_PASSWORD"],
        environment["FLASHLOCK_MONITORING_TOKEN"]
    );
    assert_eq!(grafana.get("GF_AUTH_ANONYMOUS_ENABLED"), None);

    for (name, urls) in environment.iter().filter(|(name, _)| name.contains("_URL")) {
        for url in urls.as_str().expect(name).split(',') {
            let host = match url.parse::<reqwest::Url>().unwrap().host_str() {
                Some(host) => host.to_string(),
                None => url.split(':').next().unwrap().to_string(),
            };
            assert!(services[&host].is_object(), "{name}: {host}");
        }
    }
}
