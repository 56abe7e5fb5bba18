//! The REST API.
//!
//! Each handler declares its method, path and OpenAPI entry in a `#[utoipa::path]` attribute. This
//! module groups the handlers by the scope that they require. The router and the OpenAPI document
//! are both built from those groups.

mod access;
mod activity;
mod base_path;
mod change;
mod dead_letter;
mod extract;
mod health;
mod ledger;
mod metrics;
mod monitoring;
mod openapi;
mod order;
mod order_ids;
mod overview;
mod page;
mod payment;
mod peer;
mod problem;
mod results;
mod serve;
mod shortcut;
mod strategy;

use std::sync::Arc;

use axum::{Extension, Router, middleware};
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouterExt};
use utoipa_axum::routes;

pub use self::access::Access;
pub use self::extract::{Body, Path};
pub(crate) use self::metrics::record_metrics;
pub(crate) use self::monitoring::MonitoringAccess;
pub(crate) use self::order_ids::OrderIds;
pub(crate) use self::serve::Handlers;
pub use self::serve::{ConnectionLimit, serve};
pub(crate) use self::shortcut::Shortcut;
pub(crate) use super::auth::Scope;
pub use super::auth::Tokens;
use crate::app::App;
use crate::console;
use crate::domain::error::Refusal;

/// A group of handlers with their OpenAPI entries.
type Routes = OpenApiRouter<Arc<App>>;

/// Builds the router of the API and the console, and installs the process-wide metrics recorder.
///
/// The routes in `extra` require [`Scope::Caller`] and do not appear in the OpenAPI document.
///
/// # Panics
///
/// Panics outside a Tokio runtime, if another metrics recorder is installed, or if a route in
/// `extra` conflicts with a built-in route.
pub(crate) fn router(
    app: Arc<App>,
    access: Arc<Access>,
    monitoring: MonitoringAccess,
    extra: Router<Arc<App>>,
) -> Router {
    metrics::start();

    let require =
        |scope| middleware::from_fn_with_state((Arc::clone(&access), scope), access::check);
    let count_shed = middleware::from_fn_with_state(Arc::clone(&app), results::count_shed_purchase);
    let caller_routes = caller_routes()
        .merge(extra.into())
        .route_layer(require(Scope::Caller))
        .route_layer(count_shed);

    Router::new()
        .merge(operator_routes().route_layer(require(Scope::Operator)))
        .merge(caller_routes)
        .merge(payment_routes().route_layer(require(Scope::Payment)))
        .merge(
            public_routes()
                .merge(monitoring_routes())
                .layer(Extension(monitoring)),
        )
        // As a fallback, the console gives way to any route in `extra` with the same path.
        .fallback_service(console_router(&console::Extension::default()))
        .method_not_allowed_fallback(async || Refusal::MethodNotAllowed)
        .layer(middleware::from_fn(metrics::record_request))
        .with_state(app)
}

/// Builds a router that serves the console, and responds to any other request with a problem.
pub fn console_router(extension: &console::Extension) -> Router {
    console::router(extension)
        .fallback(async || Refusal::NotFound { what: "path" })
        .method_not_allowed_fallback(async || Refusal::MethodNotAllowed)
}

/// Applies the checks of the operator's routes to `routes`.
pub fn for_operators(routes: Router, access: Access) -> Router {
    let state = (Arc::new(access), Scope::Operator);
    routes
        .route_layer(middleware::from_fn_with_state(state, access::check))
        .method_not_allowed_fallback(async || Refusal::MethodNotAllowed)
}

/// Builds a router with only health checks and metrics, and installs the metrics recorder.
pub(crate) fn monitoring_router(app: Arc<App>, monitoring: MonitoringAccess) -> Router {
    metrics::start();
    Router::from(health_routes().merge(monitoring_routes()))
        .layer(Extension(monitoring))
        .fallback(async || Refusal::NotFound { what: "path" })
        .method_not_allowed_fallback(async || Refusal::MethodNotAllowed)
        .with_state(app)
}

fn operator_routes() -> Routes {
    Routes::default()
        .routes(routes!(activity::create))
        .routes(routes!(change::change))
        .routes(routes!(activity::pause))
        .routes(routes!(activity::resume))
        .routes(routes!(activity::close))
        .routes(routes!(activity::read_reconciliation))
        .routes(routes!(activity::reconcile))
        .routes(routes!(order::list_by_activity))
        .routes(routes!(order::search))
        .routes(routes!(overview::read).layer(Extension(overview::Cache::default())))
        .routes(routes!(ledger::read))
        .routes(routes!(results::read))
        .routes(routes!(payment::refund))
        .routes(routes!(dead_letter::list))
        .routes(routes!(dead_letter::replay))
        .routes(routes!(dead_letter::replay_all))
        .routes(routes!(dead_letter::discard))
        .routes(routes!(payment::list_refunds))
        .routes(routes!(payment::finish_refund))
}

fn caller_routes() -> Routes {
    Routes::default()
        .routes(routes!(strategy::list))
        .routes(routes!(activity::list))
        .routes(routes!(activity::read))
        .routes(routes!(order::purchase))
        .routes(routes!(order::list_by_user))
        .routes(routes!(order::read))
        .routes(routes!(order::cancel))
}

fn payment_routes() -> Routes {
    Routes::default().routes(routes!(payment::pay))
}

fn monitoring_routes() -> Routes {
    Routes::default().routes(routes!(metrics::read))
}

fn public_routes() -> Routes {
    health_routes().routes(routes!(openapi::read))
}

fn health_routes() -> Routes {
    Routes::default()
        .routes(routes!(health::liveness))
        .routes(routes!(health::readiness))
}
