//! Released routes, JSON fields, problem types, flags, environment variables and metrics still
//! exist.
//!
//! Each test compares the running binary with the snapshots of the last release. Additions are
//! allowed.

mod contract;
mod version;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::process::Command;
use uuid::Uuid;

use self::contract::{Contract, operations, problems};
use super::fixture::LAST_RELEASE;
use super::shop::{Shop, WAIT_MAX};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[test]
fn the_last_release_has_fixtures() {
    let makefile = crate::docs::read("Makefile");
    let released = makefile
        .lines()
        .find_map(|line| line.strip_prefix("RELEASED ?= "));
    assert_eq!(released, Some(LAST_RELEASE.release));
}

#[tokio::test]
async fn released_routes_are_served() {
    let shop = Shop::open("sqlite", 1, "").await;
    let document = released_openapi();

    for operation in operations(&document) {
        // An unsupported method reveals the supported ones without running a handler.
        let path = operation.path.replace("{}", &Uuid::nil().to_string());
        let response = shop.send(Method::TRACE, 0, &path, "", &Value::Null).await;

        assert_eq!(response, "405 method-not-allowed", "{path} is not served");
        assert!(
            response.header("allow").contains(&operation.method),
            "{} {path} is not served",
            operation.method
        );
    }
}

#[tokio::test]
async fn released_operations_keep_their_ids_fields_and_enum_values() {
    let current = Contract::of(&current_openapi().await);
    let released = Contract::of(&released_openapi());
    assert_nothing_removed(&released.guarantees, &current.guarantees);
}

#[tokio::test]
async fn released_requests_need_no_new_input() {
    let current = Contract::of(&current_openapi().await);
    let required = current.newly_required(&Contract::of(&released_openapi()));
    assert!(required.is_empty(), "newly required: {required:#?}");
}

#[tokio::test]
async fn released_problem_types_keep_their_statuses() {
    let current = problems(&current_openapi().await);
    assert_nothing_removed(&problems(&released_openapi()), &current);
}

fn released_openapi() -> Value {
    LAST_RELEASE.json("openapi.json")
}

async fn current_openapi() -> Value {
    Shop::open("sqlite", 1, "")
        .await
        .get(0, "/openapi.json")
        .await
        .body
}

#[tokio::test]
async fn released_flags_are_accepted() {
    for unknown in [
        "unknown",
        "serve --unknown",
        "serve --unknown VALUE",
        "serve --log-format=unknown",
    ] {
        assert!(!is_accepted(unknown).await, "the probe accepts `{unknown}`");
    }

    for usage in LAST_RELEASE.read("flags.txt").lines() {
        assert!(
            is_accepted(usage).await,
            "`flashlock {usage}` is no longer accepted"
        );
    }
}

/// Probes the argument parser with a line of `flags.txt`. Unlike reading the help, this also finds
/// hidden aliases.
async fn is_accepted(usage: &str) -> bool {
    // The parser validates the arguments before `--help`, and the subcommand never runs.
    let arguments = usage.trim_end_matches(" VALUE").split(' ');
    let output = flashlock()
        .args(arguments)
        .arg("--help")
        .output()
        .await
        .expect("the binary runs");

    if usage.ends_with(" VALUE") {
        String::from_utf8_lossy(&output.stderr).contains("a value is required")
    } else {
        output.status.success()
    }
}

#[tokio::test]
async fn a_removed_variable_is_an_error_that_names_its_replacement() {
    for (variable, replacement) in [
        ("FLASHLOCK_CONFIG", "FLASHLOCK_DATABASE_URL"),
        ("FLASHLOCK_ZOOKEEPER", "FLASHLOCK_ZOOKEEPER_URL"),
        ("FLASHLOCK_LOG", "RUST_LOG"),
        ("FLASHLOCK_ROLES", "FLASHLOCK_WITHOUT_JOBS"),
        ("FLASHLOCK_LIMITER", "rate_limits.shared"),
        ("FLASHLOCK_BODY_BYTES_MAX", "fixed at 16 KiB"),
        ("FLASHLOCK_SHUTDOWN_S", "fixed at 20 s"),
        ("FLASHLOCK_ALARM_BEFORE_OPEN_S", "fixed at 60 s"),
    ] {
        for subcommand in ["serve", "worker", "doctor", "migrate"] {
            let directory = tempfile::tempdir().expect("a temporary directory");
            let run = flashlock()
                .arg(subcommand)
                .current_dir(&directory)
                .env("FLASHLOCK_LISTEN", "127.0.0.1:0")
                .env(variable, "api")
                .output();
            let output = tokio::time::timeout(WAIT_MAX, run).await;
            let output = output.expect("it exits").expect("the binary runs");

            let error = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(2), "{subcommand}: {error}");
            assert!(
                error.contains(&format!("{variable} is no longer supported")),
                "{error}"
            );
            assert!(error.contains(replacement), "{error}");
            let created = std::fs::read_dir(&directory).expect("the directory exists");
            assert_eq!(created.count(), 0, "{subcommand} with {variable}");
        }
    }
}

#[tokio::test]
async fn released_environment_variables_are_read() {
    assert!(
        !is_read("UNRELATED").await,
        "the service fails to start regardless of the variable"
    );

    for variable in LAST_RELEASE.read("variables.txt").lines() {
        assert!(is_read(variable).await, "{variable} is no longer read");
    }
}

/// Returns whether `serve` refuses to start when `variable` is neither valid UTF-8 nor a usable
/// path.
async fn is_read(variable: &str) -> bool {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let address = format!(
        "{}:8080",
        Lab::of_process().address().expect("a free address")
    );
    let mut service = flashlock()
        .arg("serve")
        .current_dir(&directory)
        .env("FLASHLOCK_LISTEN", &address)
        .env(variable, OsStr::from_bytes(b"missing/\xff"))
        .stderr(Stdio::null())
        .spawn()
        .expect("the binary runs");

    let started = Instant::now();
    while TcpStream::connect(&address).await.is_err() {
        if let Some(status) = service.try_wait().expect("the process can be polled") {
            return !status.success();
        }
        assert!(
            started.elapsed() < WAIT_MAX,
            "with {variable}, the service neither listens nor exits"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    false
}

fn flashlock() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    command.env_clear().kill_on_drop(true);
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn released_metrics_keep_their_names_types_and_labels() {
    let released = metrics(&LAST_RELEASE.read("metrics.txt"));

    // Most metrics appear only after their first sample, so the test has to cause each of them.
    let redis = Lab::of_process()
        .start(&REDIS, &[])
        .await
        .expect("Redis starts");
    let shop = Shop::open_on(
        "postgres",
        1,
        "--event-stream",
        &[flashlock_lab::option(&redis)],
    )
    .await;
    let activity = shop
        .create(
            "no-lock",
            &[("tea", 10_000)],
            json!({"guard": "fence", "batch_max": 1}),
        )
        .await;
    let order = shop.buy(0, &activity, "first", "k1", "tea").await.id();
    shop.cancel(0, &order, "first").await;

    let started = Instant::now();
    let mut current = BTreeSet::new();
    while !released.is_subset(&current) && started.elapsed() < WAIT_MAX {
        // Concurrent purchases without a lock overtake each other's fencing tokens.
        join_all((0..8).map(async |_| {
            shop.click(0, &activity, &Uuid::new_v4().to_string(), "k1", "tea")
                .await
        }))
        .await;
        tokio::time::sleep(POLL_INTERVAL).await;

        let scrape = shop.services[0]
            .sh("curl -fs http://$IP:8080/metrics")
            .await;
        current = metrics(&scrape.expect("the service exports metrics"));
    }
    assert_nothing_removed(&released, &current);
}

/// Lists the type declarations, series names and label names in a Prometheus text exposition.
fn metrics(exposition: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for line in exposition.lines() {
        if line.starts_with("# TYPE ") {
            found.insert(line.to_string());
        } else if !line.starts_with('#')
            && let Some((series, labels)) = line.split_once(['{', ' '])
        {
            found.insert(series.to_string());
            for (label, _) in labels.split("\",").filter_map(|pair| pair.split_once('=')) {
                found.insert(format!("{series} has the label {label}"));
            }
        }
    }
    found
}

#[track_caller]
fn assert_nothing_removed(released: &BTreeSet<String>, current: &BTreeSet<String>) {
    assert!(!released.is_empty(), "the snapshot is empty");

    let removed: Vec<&str> = released.difference(current).map(String::as_str).collect();
    assert!(
        removed.is_empty(),
        "removed since {}:\n{}",
        LAST_RELEASE.release,
        removed.join("\n")
    );
}
