//! The options for running behind a proxy or an orchestrator.

use reqwest::Method;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::edge::{Service, refusal};
use super::shop::{Shop, eventually};

/// Returns whether the service responds on this connection.
async fn responds(stream: &mut TcpStream) -> bool {
    let _may_be_closed = stream.write_all(b"GET /healthz HTTP/1.1\r\n\r\n").await;
    matches!(stream.read(&mut [0; 1024]).await, Ok(1..))
}

async fn wait_for_close(mut stream: TcpStream) {
    let _reset = stream.read_to_end(&mut Vec::new()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_connection_outlasts_the_timeout_for_headers_unless_keep_alive_is_short() {
    let default = Service::start("", &[]).await;
    let short = Service::start("", &["--keep-alive-s", "1"]).await;
    let mut kept = default.connect().await;
    let mut unfinished = default.connect().await;
    let mut dropped = short.connect().await;
    for stream in [&mut kept, &mut unfinished, &mut dropped] {
        assert!(responds(stream).await);
    }

    wait_for_close(dropped).await;
    unfinished
        .write_all(b"GET /healthz HTTP/1.1\r\n")
        .await
        .unwrap();
    wait_for_close(unfinished).await;
    assert!(responds(&mut kept).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_keeps_selling_while_it_reports_its_shutdown() {
    let service = Service::start("", &["--shutdown-delay-s", "600"]).await;
    let activity = service.open_sale(1).await;
    service.signal(Signal::TERM);
    eventually("it is not ready", async || {
        service
            .send(Method::GET, "/readyz", "", Value::Null)
            .await
            .0
            == 503
    })
    .await;
    let order = json!({"user_id": "ann", "lines": [{"sku": "tea", "quantity": 1}]});
    let path = format!("/v1/activities/{activity}/orders");
    assert_eq!(service.send(Method::POST, &path, "", order).await.0, 201);

    service.signal(Signal::TERM);
    eventually("it ends", async || {
        service.log().contains("shutdown complete")
    })
    .await;
}

/// Sends a request on an open connection, and returns the head of the response in lower case.
async fn response_head(stream: &mut TcpStream, request: &str) -> String {
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap().to_ascii_lowercase().into());
    }
    let mut lines = head.lines();
    let length = lines.find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.unwrap().parse().unwrap()];
    stream.read_exact(&mut body).await.unwrap();
    head
}

#[tokio::test(flavor = "multi_thread")]
async fn every_response_closes_its_connection_during_the_shutdown_delay() {
    for base_path in ["/", "/sale"] {
        let options = ["--shutdown-delay-s", "600", "--base-path", base_path];
        let service = Service::start("", &options).await;
        let activity = service.open_sale(1).await;
        let order = json!({"user_id": "ann", "lines": [{"sku": "tea", "quantity": 1}]}).to_string();
        let purchase = format!(
            "POST /v1/activities/{activity}/orders HTTP/1.1\r\nhost: localhost\r\n\
             idempotency-key: k\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{order}",
            order.len()
        );

        let mut pool = Vec::new();
        for request in [
            purchase.as_str(),
            "GET /v1/activities HTTP/1.1\r\nhost: localhost\r\n\r\n",
            "GET /missing HTTP/1.1\r\n\r\n",
            "GET /healthz HTTP/1.0\r\nconnection: keep-alive\r\n\r\n",
        ] {
            let mut stream = service.connect().await;
            let head = response_head(&mut stream, request).await;
            assert!(!head.contains("connection: close"), "{head}");
            pool.push((stream, request));
        }

        service.signal(Signal::TERM);
        eventually("it is not ready", async || {
            let (status, _) = service.send(Method::GET, "/readyz", "", Value::Null).await;
            status == 503
        })
        .await;
        for (mut stream, request) in pool {
            let head = response_head(&mut stream, request).await;
            assert!(head.contains("connection: close\r\n"), "{request}{head}");
            assert!(!responds(&mut stream).await, "{request}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_base_path_appears_in_links_whether_or_not_the_proxy_strips_it() {
    let shop = Shop::open("sqlite", 1, "--base-path /shop/sale/").await;
    let activity =
        json!({"strategy": "db-conditional-update", "skus": [{"sku": "tea", "stock": 1}]});
    for prefix in ["", "/shop/sale"] {
        let created = shop
            .post(0, &format!("{prefix}/v1/activities"), "", &activity)
            .await;
        let location = created.header("location");
        assert_eq!(
            location,
            format!("/shop/sale/v1/activities/{}", created.id())
        );
        assert_eq!(shop.get(0, location).await.id(), created.id());
        let description = shop.get(0, &format!("{prefix}/openapi.json")).await;
        assert_eq!(description.body["servers"], json!([{"url": "/shop/sale"}]));
    }
    for path in [
        "/shop/sale",
        "/shop/sale/docs",
        "/shop/sale/console/main.js",
        "/shop/sale/v1/activities?limit=1",
    ] {
        assert_eq!(shop.get(0, path).await.status, 200, "{path}");
    }
    assert_eq!(shop.get(0, "/shop/salesman").await, "404 not-found");

    for path in ["sale", "//evil.example", "/a/../b", "/a b", "/v1"] {
        assert!(
            refusal("", &["--base-path", path])
                .await
                .contains("--base-path")
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_names_the_console_and_a_wrong_address_gets_an_example() {
    let options = ["--listen", "localhost:0", "--base-path", "/sale"];
    let service = Service::start("", &options).await;
    let console = format!("the console is at http://{}/sale/", service.address);
    eventually(&console, async || service.log().contains(&console)).await;

    let stderr = refusal("", &["--listen", "8080"]).await;
    assert!(stderr.contains("such as 127.0.0.1:8080"), "{stderr}");
}
