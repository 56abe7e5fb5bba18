//! Log lines name their request, and the service does not depend on being able to write them.

use std::fs::File;
use std::process::Stdio;
use std::time::Duration;

use flashlock_lab::Lab;
use serde_json::{Value, json};
use tokio::process::Command;

use super::shop::{Shop, eventually, text};

#[tokio::test(flavor = "multi_thread")]
async fn the_service_keeps_selling_when_stderr_is_closed_full_or_stalled() {
    let (_, closed) = std::io::pipe().unwrap();
    let (_never_read, stalled) = std::io::pipe().unwrap();
    let full = File::create("/dev/full").unwrap();
    let http = flashlock_platform::http::http_client()
        .timeout(Duration::from_secs(20))
        .build()
        .unwrap();

    for (name, stderr) in [
        ("closed", Stdio::from(closed)),
        ("full", full.into()),
        ("stalled", stalled.into()),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let address = format!("{}:8080", Lab::of_process().address().unwrap());
        let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
        command
            .args(["serve", "--without-tokens", "--listen", &address])
            .env_clear()
            .env("RUST_LOG", "flashlock=debug");
        let _service = command
            .current_dir(&dir)
            .stderr(stderr)
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        eventually(name, async || {
            http.get(format!("http://{address}/healthz"))
                .send()
                .await
                .is_ok()
        })
        .await;

        // Each path is logged. Together they exceed a pipe's buffer several times.
        for _ in 0..50 {
            http.get(format!("http://{address}/{}", "x".repeat(8000)))
                .send()
                .await
                .expect(name);
        }

        let url = format!("http://{address}/v1/activities");
        let settings =
            json!({"strategy": "db-conditional-update", "skus": [{"sku": "tea", "stock": 1}]});
        let activity: Value = http
            .post(&url)
            .json(&settings)
            .send()
            .await
            .expect(name)
            .json()
            .await
            .unwrap();
        let purchase = http
            .post(format!("{url}/{}/orders", text(&activity["id"])))
            .header("idempotency-key", "1");
        let cart = json!({"user_id": "ann", "lines": [{"sku": "tea", "quantity": 1}]});
        assert_eq!(
            purchase.json(&cart).send().await.expect(name).status(),
            201,
            "{name}"
        );
    }
}

#[tokio::test]
async fn an_error_keeps_its_exit_code_when_stderr_is_full() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    command
        .args(["migrate", "--database-url", "nonsense"])
        .stderr(File::create("/dev/full").unwrap());
    assert_eq!(command.status().await.unwrap().code(), Some(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purchase_is_logged_with_its_request_under_any_filter() {
    let mut shop = Shop::open("sqlite", 1, "--log-format json").await;
    let activity = shop.create("db-version", &[("tea", 9)], json!({})).await;
    for (service, filter) in (1..).zip(["flashlock=debug", "[request]=debug"]) {
        shop.start_service(&[("RUST_LOG", filter.to_string())])
            .await;
        let order = shop.click(service, &activity, filter, "1", "tea").await;
        assert_eq!(order.status, 201);

        let span = json!({
            "name": "request",
            "id": order.header("x-request-id"),
            "method": "POST",
            "path": format!("/v1/activities/{activity}/orders"),
        });
        eventually(filter, async || {
            let log = shop.services[service].log();
            let mut lines = log.lines().flat_map(serde_json::from_str::<Value>);
            lines.any(|line| line["span"] == span && line["fields"]["status"] == 201)
        })
        .await;
    }
}
