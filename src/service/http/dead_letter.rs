//! Routes for dead letters, which are events whose delivery is no longer retried.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use uuid::Uuid;

use super::extract::{AppState, Path, Query};
use super::page::{Page, PageQuery};
use crate::domain::error::{ProblemType, Refusal};
use crate::service::store::DeadLetter;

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
    let letters = app.store.dead_letters(query.cursor, query.limit()?).await?;
    Ok(Json(query.page(letters, |letter| letter.id.to_string())))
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
