//! Deprecated aliases of current routes.
//!
//! They are declared here because they call current handlers, and [`legacy`] must not import
//! `http`.

use axum::Json;
use axum::extract::State;
use utoipa::openapi::{RefOr, Required};
use utoipa_axum::router::UtoipaMethodRouterExt;
use utoipa_axum::routes;
use uuid::Uuid;

use super::Routes;
use super::activity::{self, ActivityStatus};
use super::extract::{AppState, Body, Path};
use crate::app::Reconciliation;
use crate::domain::error::{ProblemType, Refusal};
use crate::legacy::{self, ReconcileOptions};

#[allow(deprecated, reason = "the attribute marks the OpenAPI operations")]
pub(super) fn operator_routes() -> Routes {
    let mut routes = Routes::default()
        .routes(routes!(warm_up))
        .routes(routes!(open))
        .routes(routes!(reconcile).map(legacy::with_optional_body));

    // None of these routes requires a body. Declaring one as an `Option` would also describe the
    // JSON value `null` as valid, which it is not.
    for path in routes.get_openapi_mut().paths.paths.values_mut() {
        if let Some(operation) = &mut path.post
            && let Some(RefOr::T(body)) = &mut operation.request_body
        {
            body.required = Some(Required::False);
        }
    }
    routes
}

/// Warm up an activity
///
/// Returns the activity and changes nothing, because warm-up is automatic.
#[utoipa::path(
    post,
    path = "/v1/activities/{id}/warm-up",
    operation_id = "warm-up-activity",
    params(("id" = Uuid, Path)),
    responses((status = 200, description = "The current activity.", body = ActivityStatus)),
    extensions(("x-problems" = json!([ProblemType::NotFound, ProblemType::ActivityEnded]))),
)]
#[deprecated]
async fn warm_up(app: AppState, id: Path<Uuid>) -> Result<Json<ActivityStatus>, Refusal> {
    activity::read(app, id).await
}

/// Open an activity
///
/// Resumes the activity if it is paused, and returns it. Use `resume` instead.
#[utoipa::path(
    post,
    path = "/v1/activities/{id}/open",
    operation_id = "open-activity",
    params(("id" = Uuid, Path)),
    responses((status = 200, description = "The current activity.", body = ActivityStatus)),
    extensions(("x-problems" = json!([ProblemType::NotFound, ProblemType::ActivityEnded]))),
)]
#[deprecated]
async fn open(app: AppState, id: Path<Uuid>) -> Result<Json<ActivityStatus>, Refusal> {
    activity::resume(app, id).await
}

/// Reconcile an activity
///
/// Corrects the stock counts, unless `dry_run` is set. Use `reconciliation` instead.
#[utoipa::path(
    post,
    path = "/v1/activities/{id}/reconcile",
    operation_id = "reconcile-activity-deprecated",
    params(("id" = Uuid, Path)),
    request_body = inline(ReconcileOptions),
    responses((status = 200, description = "The reconciliation report.", body = Reconciliation)),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
#[deprecated]
async fn reconcile(
    State(app): AppState,
    Path(id): Path<Uuid>,
    Body(options): Body<ReconcileOptions>,
) -> Result<Json<Reconciliation>, Refusal> {
    options.apply(&app, id).await.map(Json)
}
