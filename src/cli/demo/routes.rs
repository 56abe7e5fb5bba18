//! The demo's HTTP routes: its pages, its runs, and a reverse proxy for the REST API.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::uri::PathAndQuery;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get, post};
use axum::{Json, Router};
use flashlock_platform::http::http_client;
use flashlock_service::console::{Extension, Messages, assets};
use flashlock_service::domain::error::Refusal;
use flashlock_service::http::{self, Access, Body, Path, Tokens};
use serde_json::Value;

use super::deployment::Deployment;
use super::menu::{Job, JobKind, Menu};
use super::runner::Runner;

const PAGES: Extension = Extension {
    assets: assets!("assets", ["break.js", "main.js", "race.js", "run.js"]),
    messages: Messages {
        en: include_str!("text/en.ftl"),
        zh: include_str!("text/zh.ftl"),
    },
};

const API_PATHS: [&str; 5] = [
    "/v1/{*path}",
    "/healthz",
    "/metrics",
    "/openapi.json",
    "/readyz",
];
const PROXY_TIMEOUT: Duration = Duration::from_secs(15);

struct Context {
    menu: Menu,
    runner: Runner,
    client: reqwest::Client,
    service_urls: Vec<String>,
    forwarded: AtomicUsize,
}

/// Builds the router. Everything but the static files is behind the API's Host and Origin checks.
pub(super) fn router(
    deployment: &Deployment,
    menu: Menu,
    runner: Runner,
    requests_max: usize,
) -> reqwest::Result<Router> {
    let context = Context {
        menu,
        runner,
        client: http_client().no_proxy().timeout(PROXY_TIMEOUT).build()?,
        service_urls: deployment
            .testbed
            .processes
            .iter()
            .map(|node| node.url())
            .collect(),
        forwarded: AtomicUsize::new(0),
    };
    let mut routes = Router::new()
        .route("/demo/menu", get(read_menu))
        .route("/demo/runs", post(start_run))
        .route("/demo/runs/{kind}", get(read_run));
    for path in API_PATHS {
        routes = routes.route(path, any(forward));
    }

    let access = Access::new(Tokens::default(), Vec::new(), requests_max);
    let routes = http::for_operators(routes.with_state(Arc::new(context)), access);
    Ok(routes.fallback_service(http::console_router(&PAGES)))
}

async fn read_menu(State(context): State<Arc<Context>>) -> Response {
    Json(&context.menu).into_response()
}

async fn start_run(
    State(context): State<Arc<Context>>,
    Body(job): Body<Job>,
) -> Result<StatusCode, Refusal> {
    context.menu.check(&job)?;
    context.runner.start(job)?;
    Ok(StatusCode::ACCEPTED)
}

async fn read_run(State(context): State<Arc<Context>>, Path(kind): Path<JobKind>) -> Json<Value> {
    Json(context.runner.latest(kind))
}

/// Passes requests to the service processes in turn. It keeps `Host`, which they compare with
/// `Origin`.
async fn forward(
    State(context): State<Arc<Context>>,
    mut head: Parts,
    body: Bytes,
) -> Result<Response, Refusal> {
    let turn = context.forwarded.fetch_add(1, Ordering::Relaxed);
    let service = &context.service_urls[turn % context.service_urls.len()];
    let path = head.uri.path_and_query().map_or("/", PathAndQuery::as_str);
    for hop_by_hop in [header::CONNECTION, header::TRANSFER_ENCODING] {
        head.headers.remove(hop_by_hop);
    }

    let request = context
        .client
        .request(head.method, format!("{service}{path}"));
    let response = request
        .headers(head.headers)
        .body(body)
        .send()
        .await
        .map_err(proxy_error)?;
    let status = response.status();
    let headers = response.headers().clone();
    let body = axum::body::Body::from(response.bytes().await.map_err(proxy_error)?);
    Ok((status, headers, body).into_response())
}

fn proxy_error(error: reqwest::Error) -> Refusal {
    if error.is_connect() {
        Refusal::Unavailable {
            server: "flashlock",
        }
    } else {
        Refusal::OutcomeUnknown
    }
}
