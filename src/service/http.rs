//! The REST API: its routes, and what all of them share.

mod access;
mod activity;
mod metrics;
mod openapi;
mod operation;
mod order;
mod problem;
mod serve;

use std::sync::Arc;

use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::extract::{FromRequest, FromRequestParts};
use axum::http::HeaderMap;
use axum::routing::{get, post};
use axum::{Json, Router, middleware};
use serde::{Deserialize, Serialize};

pub use super::auth::{Scope, Tokens};
use crate::domain::error::Refusal;
use crate::service::app::App;
use crate::service::legacy;
pub use access::Access;
pub use serve::{ConnectionLimit, serve};

/// Entries of a page, unless another number is asked for.
const PAGE: i64 = 100;

type Shared = axum::extract::State<Arc<App>>;

/// `more`: routes for callers beside the service's own.
pub fn router(app: Arc<App>, access: Access, more: Router<Arc<App>>) -> Router {
    metrics::start();
    let access = Arc::new(access);
    let operator = Router::new()
        .route("/v1/activities", post(activity::create))
        .route(
            "/v1/activities/{id}",
            axum::routing::patch(activity::change),
        )
        .route("/v1/activities/{id}/pause", post(activity::pause))
        .route("/v1/activities/{id}/resume", post(activity::resume))
        .route("/v1/activities/{id}/close", post(activity::close))
        .route(
            "/v1/activities/{id}/reconciliation",
            get(activity::books).post(activity::reconcile),
        )
        .route("/v1/activities/{id}/orders", get(order::list))
        .route("/v1/activities/{id}/warm-up", post(activity::read))
        .route("/v1/activities/{id}/open", post(activity::resume))
        .route(
            "/v1/activities/{id}/reconcile",
            legacy::with_optional_body(post(legacy::reconcile)),
        )
        .route("/v1/outbox/dead", get(operation::dead_letters))
        .route("/v1/outbox/dead/{id}/replay", post(operation::replay))
        .route("/v1/refunds", get(operation::refunds))
        .route("/v1/refunds/{id}/done", post(operation::refund_done));
    let caller = Router::new()
        .route("/v1/strategies", get(operation::strategies))
        .route("/v1/activities", get(activity::list))
        .route("/v1/activities/{id}", get(activity::read))
        .route("/v1/activities/{id}/orders", post(order::purchase))
        .route("/v1/orders", get(order::list_of_user))
        .route("/v1/orders/{id}", get(order::read))
        .route(
            "/v1/orders/{id}/cancel",
            legacy::with_optional_body(post(order::cancel)),
        )
        .merge(more);
    let payment = Router::new().route("/v1/orders/{id}/payments", post(order::pay));
    let public = Router::new()
        .route("/healthz", get(operation::health))
        .route("/readyz", get(operation::readiness));
    let public = public
        .route("/metrics", get(metrics::read))
        .route("/openapi.json", get(openapi::read));
    let needs = |scope| middleware::from_fn_with_state((Arc::clone(&access), scope), access::check);
    operator
        .route_layer(needs(Scope::Operator))
        .merge(caller.route_layer(needs(Scope::Caller)))
        .merge(payment.route_layer(needs(Scope::Payment)))
        .merge(public)
        .fallback(async || Refusal::NotFound { what: "path" })
        .method_not_allowed_fallback(async || Refusal::MethodNotAllowed)
        .layer(middleware::from_fn(metrics::measure))
        .with_state(app)
}

/// A body, a path or a query that is refused as everything else is.
#[derive(FromRequest)]
#[from_request(via(Json), rejection(Refusal))]
struct Body<T>(T);

#[derive(FromRequestParts)]
#[from_request(via(axum::extract::Path), rejection(Refusal))]
struct Path<T>(T);

#[derive(FromRequestParts)]
#[from_request(via(axum::extract::Query), rejection(Refusal))]
struct Query<T>(T);

impl From<JsonRejection> for Refusal {
    fn from(rejection: JsonRejection) -> Self {
        match rejection {
            JsonRejection::MissingJsonContentType(_) => Self::UnsupportedMediaType,
            rejection => Self::invalid(rejection.body_text()),
        }
    }
}

impl From<PathRejection> for Refusal {
    fn from(rejection: PathRejection) -> Self {
        Self::invalid(rejection.body_text())
    }
}

impl From<QueryRejection> for Refusal {
    fn from(rejection: QueryRejection) -> Self {
        Self::invalid(rejection.body_text())
    }
}

/// Which part of a list is asked for.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Page<C> {
    /// `next` of the page before.
    #[serde(alias = "after")]
    cursor: Option<C>,
    limit: Option<i64>,
}

/// A part of a list.
#[derive(Debug, Serialize)]
struct List<T> {
    items: Vec<T>,
    /// The cursor of the next page; missing on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

impl<C> Page<C> {
    fn limit(&self) -> Result<i64, Refusal> {
        match self.limit.unwrap_or(PAGE) {
            limit @ 1..=1000 => Ok(limit),
            _ => Err(Refusal::invalid("limit must be 1 to 1000")),
        }
    }

    /// A whole page has another after it, unless that is empty.
    fn list<T>(&self, items: Vec<T>, cursor: impl Fn(&T) -> String) -> List<T> {
        let is_whole = items.len() as i64 == self.limit.unwrap_or(PAGE);
        let next = items.last().filter(|_| is_whole).map(cursor);
        List { items, next }
    }
}

/// The header that makes a request safe to repeat.
fn idempotency_key(headers: &HeaderMap) -> Result<&str, Refusal> {
    let key = headers
        .get("idempotency-key")
        .and_then(|key| key.to_str().ok())
        .unwrap_or_default();
    match (1..=128).contains(&key.len()) {
        true => Ok(key),
        false => Err(Refusal::invalid(
            "the header Idempotency-Key must have 1 to 128 ASCII characters",
        )),
    }
}
