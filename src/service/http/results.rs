//! The route that reports how a sale has performed.

use std::time::Instant;

use axum::Json;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use serde::Serialize;
use uuid::Uuid;

use super::activity::ActivityStatus;
use super::extract::{AppState, Path};
use super::shortcut::activity_of_purchase;
use crate::app::Performance;
use crate::domain::busy::BusyCause;
use crate::domain::error::{ProblemType, Refusal};

/// A sale's conditions, and how it has served its buyers.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct ActivityResults {
    #[serde(flatten)]
    performance: Performance,
    activity: ActivityStatus,
}

/// Read an activity's results
///
/// Returns the outcomes and the latency of its purchases, how fast it sold, and the contention for
/// its stock, over all processes. Sales with different loads are no benchmark of their strategies.
#[utoipa::path(
    get,
    path = "/v1/activities/{id}/results",
    operation_id = "read-results",
    params(("id" = Uuid, Path)),
    responses((status = 200, description = "The results so far.", body = ActivityResults)),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
pub(super) async fn read(
    State(app): AppState,
    Path(id): Path<Uuid>,
) -> Result<Json<ActivityResults>, Refusal> {
    let (snapshot, performance) = app.results(id).await?;
    Ok(Json(ActivityResults {
        activity: snapshot.as_ref().into(),
        performance,
    }))
}

/// Counts the purchases that exceed the limit of concurrent requests, and so reach no handler.
pub(super) async fn count_shed_purchase(
    State(app): AppState,
    request: Request,
    next: Next,
) -> Response {
    let activity = activity_of_purchase(&request);
    let arrived_at = Instant::now();
    let response = next.run(request).await;

    if let Some(activity) = activity
        && let Some(refusal @ Refusal::Busy { cause }) = response.extensions().get()
        && matches!(cause, BusyCause::RequestLimit)
    {
        app.count_early_refusal(activity, refusal.into(), arrived_at.elapsed());
    }
    response
}
