//! Routes that create, read and manage activities. An activity is one flash sale.

use std::ops::Range;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::{Extension, Json};
use futures::TryFutureExt;
use jiff::{SignedDuration, Timestamp};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::extract::{AppState, Body, Path, Query, decode_fields};
use super::page::{Listed, Page, PageQuery};
use crate::app::{ActivitySnapshot, Reconciliation};
use crate::auth::Scope;
use crate::domain::activity::{Activity, ActivityFilter, ActivityState, Phase, Sku};
use crate::domain::error::{ProblemType, Refusal};
use crate::domain::strategy::StrategyKind;

/// An activity with its current state and stock.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct ActivityStatus {
    state: ActivityState,
    phase: Phase,
    #[serde(flatten)]
    settings: Activity,
    available: Vec<Available>,
}

/// The unsold stock of one SKU.
#[derive(Debug, Serialize, utoipa::ToSchema)]
struct Available {
    sku: Sku,
    units: i64,
}

impl From<&ActivitySnapshot> for ActivityStatus {
    fn from(snapshot: &ActivitySnapshot) -> Self {
        let mut settings = snapshot.settings.clone();
        for line in &mut settings.skus {
            line.stock = snapshot
                .counts
                .get(&line.sku)
                .map_or(line.stock, |units| units.total);
        }
        let available = snapshot.counts.iter().map(|(sku, units)| Available {
            sku: sku.clone(),
            units: units.left,
        });
        Self {
            state: snapshot.state,
            phase: Phase::at(
                snapshot.now,
                snapshot.state,
                settings.opens_at..settings.closes_at,
            ),
            settings,
            available: available.collect(),
        }
    }
}

/// Create an activity
///
/// Creates a flash sale. Omitted settings take their defaults.
#[utoipa::path(
    post,
    path = "/v1/activities",
    operation_id = "create-activity",
    request_body = Activity,
    responses(
        (
            status = 201,
            description = "The settings of the new activity.",
            body = Activity,
            headers(("Location" = String, description = "The path of the activity.")),
        ),
    ),
    extensions(("x-problems" = json!([ProblemType::ActivityExists]))),
)]
pub(super) async fn create(
    State(app): AppState,
    Body(mut settings): Body<Map<String, Value>>,
) -> Result<impl IntoResponse, Refusal> {
    let given: GivenSettings = decode_fields(&settings)?;
    let now = app.store.now().await?;
    let times = given.times(now)?;
    settings.insert("opens_at".to_string(), json!(times.start));
    settings.insert("closes_at".to_string(), json!(times.end));

    let mut activity: Activity = decode_fields(&settings)?;
    if activity.closes_at <= now {
        let closes_at = activity.closes_at;
        let why =
            format!("closes_at must be in the future, but is {closes_at:.3}; it is now {now:.3}");
        let pointer = given.closes_at.map_or("/opens_at", |_| "/closes_at");
        return Err(Refusal::invalid_field(pointer, why));
    }
    if given.id.is_some() {
        activity.isolate_keys();
    }
    let activity = app.create_activity(activity).await?;

    // Clients may parse this response as `Activity`, which rejects unknown fields. It must
    // therefore not gain the fields of `ActivityStatus`.
    let location = [(header::LOCATION, format!("/v1/activities/{}", activity.id))];
    Ok((StatusCode::CREATED, location, Json(activity)))
}

/// The settings whose absence matters beyond a constant default.
#[derive(Deserialize)]
struct GivenSettings {
    id: Option<IgnoredAny>,
    #[serde(default, with = "crate::domain::time::optional")]
    opens_at: Option<Timestamp>,
    #[serde(default, with = "crate::domain::time::optional")]
    closes_at: Option<Timestamp>,
}

impl GivenSettings {
    /// Returns the opening and the end of the sale. By default, it opens `now` and lasts for 24 hours.
    fn times(&self, now: Timestamp) -> Result<Range<Timestamp>, Refusal> {
        let opens_at = self.opens_at.unwrap_or(now);
        let day_later = opens_at.checked_add(SignedDuration::from_hours(24)).ok();
        let closes_at = self.closes_at.or(day_later).ok_or_else(|| {
            let why = format!(
                "opens_at is too late: the sale would close a day later, and the latest supported \
                 time is {:.3}",
                Timestamp::MAX
            );
            Refusal::invalid_field("/opens_at", why)
        })?;
        Ok(opens_at..closes_at)
    }
}

/// Read an activity
///
/// Returns the activity's settings, state, phase and available stock.
#[utoipa::path(
    get,
    path = "/v1/activities/{id}",
    operation_id = "read-activity",
    params(("id" = Uuid, Path)),
    responses((status = 200, description = "The current activity.", body = ActivityStatus)),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
pub(super) async fn read(
    State(app): AppState,
    Path(id): Path<Uuid>,
) -> Result<Json<ActivityStatus>, Refusal> {
    Ok(Json(app.reads.activity(id).await?.as_ref().into()))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ListQuery {
    phase: Option<Phase>,
    strategy: Option<StrategyKind>,
    cursor: Option<Uuid>,
    limit: Option<i64>,
}

/// List activities
///
/// Returns the activities in descending order of id, which is newest first for generated ids.
/// Only an operator receives the rehearsals.
#[utoipa::path(
    get,
    path = "/v1/activities",
    operation_id = "list-activities",
    params(
        ("phase" = Option<Phase>, Query, description = "Selects only the activities in this phase."),
        (
            "strategy" = Option<StrategyKind>,
            Query,
            description = "Selects only the activities with this strategy.",
        ),
        PageQuery<Uuid>,
    ),
    responses(Page<ActivityStatus>),
)]
pub(super) async fn list(
    State(app): AppState,
    Extension(scope): Extension<Scope>,
    Query(ListQuery {
        phase,
        strategy,
        cursor,
        limit,
    }): Query<ListQuery>,
) -> Result<Json<Page<ActivityStatus>>, Refusal> {
    let query = PageQuery { cursor, limit };
    let filter = ActivityFilter {
        phase,
        strategy,
        includes_rehearsals: scope == Scope::Operator,
    };
    let read = |after, size| {
        let snapshots = app.reads.activities(filter, after, size);
        snapshots.map_ok(|page| page.iter().map(ActivityStatus::from).collect())
    };
    query.read(cursor, read).await.map(Json)
}

impl Listed for ActivityStatus {
    type Position = Uuid;
    /// An activity can have a hundred SKUs, each with a row of its own.
    const CHUNK: i64 = 25;

    fn position(&self) -> Uuid {
        self.settings.id
    }

    fn skus(&self) -> usize {
        self.settings.skus.len()
    }
}

/// Pause an activity
///
/// Suspends purchases. Payments, cancellations and order expiry continue.
#[utoipa::path(
    post,
    path = "/v1/activities/{id}/pause",
    operation_id = "pause-activity",
    params(("id" = Uuid, Path)),
    responses((status = 200, description = "The current activity.", body = ActivityStatus)),
    extensions(("x-problems" = json!([ProblemType::NotFound, ProblemType::ActivityEnded]))),
)]
pub(super) async fn pause(
    State(app): AppState,
    Path(id): Path<Uuid>,
) -> Result<Json<ActivityStatus>, Refusal> {
    app.set_state(id, ActivityState::Paused).await?;
    read(State(app), Path(id)).await
}

/// Resume an activity
///
/// Allows purchases again after a pause.
#[utoipa::path(
    post,
    path = "/v1/activities/{id}/resume",
    operation_id = "resume-activity",
    params(("id" = Uuid, Path)),
    responses((status = 200, description = "The current activity.", body = ActivityStatus)),
    extensions(("x-problems" = json!([ProblemType::NotFound, ProblemType::ActivityEnded]))),
)]
pub(super) async fn resume(
    State(app): AppState,
    Path(id): Path<Uuid>,
) -> Result<Json<ActivityStatus>, Refusal> {
    app.set_state(id, ActivityState::Open).await?;
    read(State(app), Path(id)).await
}

/// Close an activity
///
/// Ends the sale permanently.
#[utoipa::path(
    post,
    path = "/v1/activities/{id}/close",
    operation_id = "close-activity",
    params(("id" = Uuid, Path)),
    responses((status = 200, description = "The current activity.", body = ActivityStatus)),
    extensions(("x-problems" = json!([ProblemType::NotFound, ProblemType::ActivityEnded]))),
)]
pub(super) async fn close(
    State(app): AppState,
    Path(id): Path<Uuid>,
) -> Result<Json<ActivityStatus>, Refusal> {
    app.set_state(id, ActivityState::Closed).await?;
    read(State(app), Path(id)).await
}

/// Read the reconciliation report
///
/// Compares the stock counts with the orders and with the gate (admission control in Redis), and
/// lists earlier corrections.
#[utoipa::path(
    get,
    path = "/v1/activities/{id}/reconciliation",
    operation_id = "read-reconciliation",
    params(("id" = Uuid, Path)),
    responses((status = 200, description = "The reconciliation report.", body = Reconciliation)),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
pub(super) async fn read_reconciliation(
    State(app): AppState,
    Path(id): Path<Uuid>,
) -> Result<Json<Reconciliation>, Refusal> {
    app.reconciliation(id).await.map(Json)
}

/// Reconcile an activity
///
/// Corrects the stock counts in the database and in Redis, and reports the result. A background job
/// does the same, except for experimental controls (strategy `no-lock` or guard `none`).
#[utoipa::path(
    post,
    path = "/v1/activities/{id}/reconciliation",
    operation_id = "reconcile-activity",
    params(("id" = Uuid, Path)),
    responses((status = 200, description = "The reconciliation report.", body = Reconciliation)),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
pub(super) async fn reconcile(
    State(app): AppState,
    Path(id): Path<Uuid>,
) -> Result<Json<Reconciliation>, Refusal> {
    app.reconcile(id).await.map(Json)
}
