//! Routes for dead letters, which are events whose delivery is no longer retried.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::Serialize;
use tokio::time::timeout;
use uuid::Uuid;

use super::extract::{AppState, Path, Query};
use super::page::{Listed, Page, PageQuery};
use crate::domain::error::{ProblemType, Refusal};
use crate::store::DeadLetter;

/// After this time the operator receives `outcome-unknown`, while the replay continues.
const REPLAY_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of replaying all dead letters.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct ReplayedDeadLetters {
    /// The number of events that this request has queued.
    replayed: u64,
}

/// List dead letters
///
/// Returns the events that the receiver rejected until their retries were exhausted.
#[utoipa::path(
    get,
    path = "/v1/outbox/dead",
    operation_id = "list-dead-letters",
    params(PageQuery<Uuid>),
    responses(Page<DeadLetter>),
)]
pub(super) async fn list(
    State(app): AppState,
    Query(query): Query<PageQuery<Uuid>>,
) -> Result<Json<Page<DeadLetter>>, Refusal> {
    let read = |after, size| app.store.dead_letters(after, size);
    query.read(query.cursor, read).await.map(Json)
}

impl Listed for DeadLetter {
    type Position = Uuid;

    fn position(&self) -> Uuid {
        self.id
    }

    fn skus(&self) -> usize {
        self.payload["data"]["lines"].as_array().map_or(1, Vec::len)
    }
}

/// Replay a dead letter
///
/// Queues the event for delivery again.
#[utoipa::path(
    post,
    path = "/v1/outbox/dead/{id}/replay",
    operation_id = "replay-dead-letter",
    params(("id" = Uuid, Path)),
    responses((status = 204, description = "The event is queued.")),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
pub(super) async fn replay(
    State(app): AppState,
    Path(id): Path<Uuid>,
) -> Result<StatusCode, Refusal> {
    app.store.replay_dead_letter(id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Replay all dead letters
///
/// Queues every dead letter for delivery again. If that takes more than 10 seconds, the response is
/// `outcome-unknown` and the replay continues. The request is safe to retry.
#[utoipa::path(
    post,
    path = "/v1/outbox/dead/replay",
    operation_id = "replay-dead-letters",
    responses((status = 200, description = "The events are queued.", body = ReplayedDeadLetters)),
)]
pub(super) async fn replay_all(State(app): AppState) -> Result<Json<ReplayedDeadLetters>, Refusal> {
    let store = app.store.clone();
    let replay = app.tasks.spawn(async move {
        store
            .replay_dead_letters()
            .await
            .inspect(|count| tracing::info!(count, "replayed all dead letters"))
            .inspect_err(|error| tracing::warn!(%error, "not all dead letters were replayed"))
    });
    let Ok(Ok(result)) = timeout(REPLAY_RESPONSE_TIMEOUT, replay).await else {
        return Err(Refusal::OutcomeUnknown);
    };
    Ok(Json(ReplayedDeadLetters { replayed: result? }))
}

/// Discard a dead letter
///
/// Deletes the event permanently. The later events of its order are then sent without it.
#[utoipa::path(
    post,
    path = "/v1/outbox/dead/{id}/discard",
    operation_id = "discard-dead-letter",
    params(("id" = Uuid, Path)),
    responses((status = 204, description = "The event is deleted.")),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
pub(super) async fn discard(
    State(app): AppState,
    Path(id): Path<Uuid>,
) -> Result<StatusCode, Refusal> {
    app.store.discard_dead_letter(id).await?;
    tracing::info!(event = %id, "discarded a dead letter");
    Ok(StatusCode::NO_CONTENT)
}
