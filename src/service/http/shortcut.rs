//! Serves well-formed purchases without the router, whose layers and extractors would take a large
//! share of their CPU time.
//!
//! The checks and the handler are those of the route. A request that fails any check is left to the
//! router, so each error response is still produced in one place.

use std::sync::Arc;
use std::time::Instant;

use axum::body::Bytes;
use axum::http::{Method, Request, StatusCode};
use axum::response::Response;
use uuid::Uuid;

use super::access::Access;
use super::extract::Body;
use super::metrics::RouteLatency;
use super::order::{self, PurchaseRequest};
use super::order_ids::OrderIds;
use crate::app::App;
use crate::auth::Scope;

const ROUTE: &str = "/v1/activities/{id}/orders";
/// The usual responses, whose series exist before the first sale.
const STATUSES: [StatusCode; 7] = [
    StatusCode::OK,
    StatusCode::CREATED,
    StatusCode::ACCEPTED,
    StatusCode::CONFLICT,
    StatusCode::GONE,
    StatusCode::TOO_MANY_REQUESTS,
    StatusCode::SERVICE_UNAVAILABLE,
];

pub(crate) struct Shortcut {
    app: Arc<App>,
    access: Arc<Access>,
    order_ids: OrderIds,
    latency: RouteLatency,
}

impl Shortcut {
    /// `access` must be the router's, so that both share its concurrency limits.
    pub(crate) fn new(app: Arc<App>, access: Arc<Access>, order_ids: OrderIds) -> Self {
        let latency = RouteLatency::new(ROUTE, "POST");
        for status in STATUSES {
            latency.of(status);
        }
        Self {
            app,
            access,
            order_ids,
            latency,
        }
    }

    /// Returns `None`, without any effect, unless the request is a valid and authorized purchase.
    pub(super) async fn respond(&self, request: &Request<Bytes>) -> Option<Response> {
        let activity = activity_of_purchase(request)?;
        let started = Instant::now();
        let _admitted = self.access.admit(request, true, Scope::Caller).ok()?;
        let order = Body::<PurchaseRequest>::parse(request.headers(), request.body())
            .ok()?
            .into_order(activity, &self.order_ids, request.headers())
            .ok()?;

        let response = order::buy(&self.app, order).await;
        self.latency.of(response.status()).record(started.elapsed());
        Some(response)
    }
}

pub(super) fn activity_of_purchase<B>(request: &Request<B>) -> Option<Uuid> {
    if request.method() != Method::POST {
        return None;
    }
    let path = request.uri().path().strip_prefix("/v1/activities/")?;
    path.strip_suffix("/orders")?.parse().ok()
}
