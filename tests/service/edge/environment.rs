//! An empty environment variable is unset, unless it is the database URL or a token.

use reqwest::Method;
use serde_json::Value;

use super::{Service, refusal};
use crate::service::fixture::LAST_RELEASE;

fn is_essential(variable: &str) -> bool {
    variable.contains("DATABASE_URL") || variable.contains("_TOKEN")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_service_starts_with_every_optional_variable_empty() {
    let variables = LAST_RELEASE.read("variables.txt");
    let exports: Vec<String> = variables
        .lines()
        .filter(|variable| !is_essential(variable))
        .chain(["FLASHLOCK_CONFIG", "RUST_LOG"])
        .map(|variable| format!("export {variable}="))
        .collect();
    assert!(exports.contains(&"export FLASHLOCK_REDIS_URL=".to_string()));

    let options = ["--listen", "127.0.0.1:0", "--operator-token", "o"];
    let service = Service::start(&exports.join("\n"), &options).await;
    let (status, _) = service
        .send(Method::GET, "/v1/activities", "o", Value::Null)
        .await;
    assert_eq!(status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_database_url_or_token_is_an_error() {
    for option in [
        "database-url",
        "operator-token",
        "caller-token",
        "payment-token",
        "monitoring-token",
    ] {
        let variable = format!("FLASHLOCK_{}", option.to_uppercase().replace('-', "_"));
        for suffix in ["", "_FILE"] {
            let error = refusal(&format!("export {variable}{suffix}="), &[]).await;
            assert!(
                error.contains(&format!("--{option}")),
                "{variable}{suffix}: {error}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_needs_only_one_of_its_two_variables() {
    let script = "echo o > token
        export FLASHLOCK_WITHOUT_TOKENS=
        export FLASHLOCK_OPERATOR_TOKEN= FLASHLOCK_OPERATOR_TOKEN_FILE=token
        export FLASHLOCK_CALLER_TOKEN=c FLASHLOCK_CALLER_TOKEN_FILE=";
    let service = Service::start(script, &[]).await;
    for (token, expected) in [("o", 200), ("c", 200), ("", 401)] {
        let (status, _) = service
            .send(Method::GET, "/v1/activities", token, Value::Null)
            .await;
        assert_eq!(status, expected, "{token:?}");
    }
}
