//! Liveness and readiness probes. They read only memory, so database load cannot delay them.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::Serialize;
use uuid::Uuid;

use super::extract::AppState;

#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct Readiness {
    ready: bool,
    /// Conditions that need an operator's attention, by activity. Those of no single activity have the
    /// nil UUID.
    #[schema(value_type = BTreeMap<String, String>)]
    alarms: BTreeMap<Uuid, String>,
    /// Warnings about servers, by command-line option and address.
    servers: BTreeMap<String, String>,
}

/// Check liveness
///
/// Succeeds as long as the process is running.
#[utoipa::path(
    get,
    path = "/healthz",
    operation_id = "read-health",
    responses((status = 200, description = "The process is running.", body = String)),
)]
pub(super) async fn liveness() -> &'static str {
    "ok"
}

/// Check readiness
///
/// Reports whether the database is reachable, together with any alarms and server warnings.
#[utoipa::path(
    get,
    path = "/readyz",
    operation_id = "read-readiness",
    responses(
        (status = 200, description = "The database is reachable.", body = Readiness),
        (
            status = 503,
            description = "The database has not responded for 5 seconds, or the process is shutting down.",
            body = Readiness,
        ),
    ),
)]
pub(super) async fn readiness(State(app): AppState) -> (StatusCode, Json<Readiness>) {
    let readiness = Readiness {
        ready: app.is_ready() && !app.is_draining(),
        alarms: app.alarms(),
        servers: app.servers.warnings(),
    };
    let status = if readiness.ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (status, Json(readiness))
}
