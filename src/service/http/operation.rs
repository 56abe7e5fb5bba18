//! What operators need beside activities: strategies, events that were not taken, refunds, and the service's health.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::Serialize;
use serde_json::{Value, json};
use strum::IntoEnumIterator;
use uuid::Uuid;

use super::{List, Page, Path, Query, Shared};
use crate::domain::error::Refusal;
use crate::domain::strategy::{Profile, StrategyKind};
use crate::service::store::{DeadLetter, Refund};

#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct StrategyStatus {
    name: StrategyKind,
    #[serde(flatten)]
    profile: Profile,
    /// Faults under which it is shown to hold, as `flashlock faults NAME` plays them.
    shown_by: Vec<String>,
    available: bool,
    /// What to configure.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<String>,
}

pub(super) async fn strategies(State(app): Shared) -> Json<Vec<StrategyStatus>> {
    let status = |name: StrategyKind| {
        let missing = name
            .open(&app.servers)
            .err()
            .map(|refusal| refusal.to_string());
        let shown_by = name.evidence().map(String::from).collect();
        StrategyStatus {
            name,
            profile: name.profile(),
            shown_by,
            available: missing.is_none(),
            missing,
        }
    };
    Json(StrategyKind::iter().map(status).collect())
}

pub(super) async fn dead_letters(
    State(app): Shared,
    Query(page): Query<Page<Uuid>>,
) -> Result<Json<List<DeadLetter>>, Refusal> {
    let letters = app.store.dead_letters(page.cursor, page.limit()?).await?;
    Ok(Json(page.list(letters, |letter| letter.id.to_string())))
}

pub(super) async fn replay(
    State(app): Shared,
    Path(id): Path<Uuid>,
) -> Result<StatusCode, Refusal> {
    app.store
        .replay_dead_letter(id)
        .await
        .map(|()| StatusCode::NO_CONTENT)
}

pub(super) async fn refunds(
    State(app): Shared,
    Query(page): Query<Page<Uuid>>,
) -> Result<Json<List<Refund>>, Refusal> {
    let refunds = app.store.refunds(page.cursor, page.limit()?).await?;
    Ok(Json(page.list(refunds, |refund| refund.id.to_string())))
}

pub(super) async fn refund_done(
    State(app): Shared,
    Path(id): Path<Uuid>,
) -> Result<StatusCode, Refusal> {
    app.store
        .refund_done(id)
        .await
        .map(|()| StatusCode::NO_CONTENT)
}

pub(super) async fn health() -> &'static str {
    "ok"
}

/// From memory: a crowd at the database does not make it wait.
pub(super) async fn readiness(State(app): Shared) -> (StatusCode, Json<Value>) {
    let is_ready = app.is_ready();
    let status = if is_ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (
        status,
        Json(
            json!({"ready": is_ready, "alarms": app.alarms(), "servers": app.servers.all_redis.warnings()}),
        ),
    )
}
