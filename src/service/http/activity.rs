//! Activities: created, read, changed, paused and closed by an operator.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::{Body, List, Page, Path, Query, Shared, idempotency_key};
use crate::domain::activity::{Activity, ActivityState, Phase, Sku, is_units};
use crate::domain::error::Refusal;
use crate::service::app::{App, ChangeRequest, Reconciliation};

/// An activity with its current state and stock.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct ActivityStatus {
    state: ActivityState,
    phase: Phase,
    #[serde(flatten)]
    terms: Activity,
    available: Vec<Available>,
}

#[derive(Debug, Serialize, utoipa::ToSchema)]
struct Available {
    sku: Sku,
    units: i64,
}

/// Terms that were left out are filled in: it opens now, by the database's clock, for a day.
pub(super) async fn create(
    State(app): Shared,
    Body(mut terms): Body<Map<String, Value>>,
) -> Result<impl IntoResponse, Refusal> {
    crate::service::legacy::translate_settings(&mut terms)?;
    let opens_at: Timestamp = match terms.get("opens_at") {
        Some(opens_at) => serde_json::from_value(opens_at.clone()).map_err(invalid_opens_at)?,
        None => app.store.now().await?,
    };
    terms.insert("opens_at".to_string(), json!(opens_at));
    if !terms.contains_key("closes_at") {
        let day_later = opens_at
            .checked_add(SignedDuration::from_hours(24))
            .map_err(invalid_opens_at)?;
        terms.insert("closes_at".to_string(), json!(day_later));
    }
    let activity =
        serde_path_to_error::deserialize(Value::Object(terms)).map_err(Refusal::invalid)?;
    let activity = app.create_activity(activity).await?;
    let location = [(header::LOCATION, format!("/v1/activities/{}", activity.id))];
    Ok((StatusCode::CREATED, location, Json(activity)))
}

fn invalid_opens_at(cause: impl std::fmt::Display) -> Refusal {
    Refusal::invalid(format!("opens_at: {cause}"))
}

pub(super) async fn read(
    State(app): Shared,
    Path(id): Path<Uuid>,
) -> Result<Json<ActivityStatus>, Refusal> {
    let activity = app.store.activity(id).await?;
    statuses(&app, vec![activity])
        .await?
        .pop()
        .map(Json)
        .ok_or(Refusal::Internal)
}

/// Adds the current phase and stock to stored activities. Every route that reports a status goes through this.
async fn statuses(
    app: &App,
    activities: Vec<(Activity, ActivityState)>,
) -> Result<Vec<ActivityStatus>, Refusal> {
    let ids: Vec<Uuid> = activities.iter().map(|(activity, _)| activity.id).collect();
    let mut counts = app.store.stock_counts(&ids).await?;
    let now = app.store.now().await?;

    let mut statuses = Vec::new();
    for (mut terms, state) in activities {
        let counts = counts.remove(&terms.id).unwrap_or_default();
        for line in &mut terms.skus {
            line.stock = counts
                .get(&line.sku)
                .map_or(line.stock, |units| units.total);
        }
        let available = counts
            .into_iter()
            .map(|(sku, units)| Available {
                sku,
                units: units.left,
            })
            .collect();
        let phase = Phase::at(now, state, terms.opens_at..terms.closes_at);
        statuses.push(ActivityStatus {
            state,
            phase,
            terms,
            available,
        });
    }
    Ok(statuses)
}

/// The newest first.
pub(super) async fn list(
    State(app): Shared,
    Query(page): Query<Page<Uuid>>,
) -> Result<Json<List<ActivityStatus>>, Refusal> {
    let activities = app.store.activities(page.cursor, page.limit()?).await?;
    let activities = statuses(&app, activities).await?;
    Ok(Json(page.list(activities, |activity| {
        activity.terms.id.to_string()
    })))
}

/// What may change while an activity sells.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ActivityChange {
    /// Must be in the future, and after `opens_at`.
    closes_at: Option<Timestamp>,
    /// Each of the activity's SKUs may appear once. Its total stock must not exceed 100,000,000.
    #[schema(max_items = 100)]
    #[serde(default)]
    add: Vec<AddedStock>,
}

#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
struct AddedStock {
    sku: Sku,
    #[schema(minimum = 1, maximum = 100_000_000)]
    units: i64,
}

pub(super) async fn change(
    State(app): Shared,
    Path(id): Path<Uuid>,
    headers: HeaderMap,
    Body(change): Body<ActivityChange>,
) -> Result<Json<ActivityStatus>, Refusal> {
    let key = idempotency_key(&headers)?;
    let units: BTreeMap<Sku, i64> = change
        .add
        .iter()
        .map(|added| (added.sku.clone(), added.units))
        .collect();
    if units.len() < change.add.len() || !units.values().all(|units| is_units(*units)) {
        return Err(Refusal::invalid(
            "add must name each SKU once, with 1 to 100,000,000 units",
        ));
    }
    app.change_activity(
        id,
        &ChangeRequest {
            add: units,
            closes_at: change.closes_at,
        },
        key,
    )
    .await?;
    read(State(app), Path(id)).await
}

pub(super) async fn pause(
    State(app): Shared,
    Path(id): Path<Uuid>,
) -> Result<Json<ActivityStatus>, Refusal> {
    app.set_state(id, ActivityState::Paused).await?;
    read(State(app), Path(id)).await
}

pub(super) async fn resume(
    State(app): Shared,
    Path(id): Path<Uuid>,
) -> Result<Json<ActivityStatus>, Refusal> {
    app.set_state(id, ActivityState::Open).await?;
    read(State(app), Path(id)).await
}

pub(super) async fn close(
    State(app): Shared,
    Path(id): Path<Uuid>,
) -> Result<Json<ActivityStatus>, Refusal> {
    app.set_state(id, ActivityState::Closed).await?;
    read(State(app), Path(id)).await
}

pub(super) async fn books(
    State(app): Shared,
    Path(id): Path<Uuid>,
) -> Result<Json<Reconciliation>, Refusal> {
    app.reconciliation(id).await.map(Json)
}

pub(super) async fn reconcile(
    State(app): Shared,
    Path(id): Path<Uuid>,
) -> Result<Json<Reconciliation>, Refusal> {
    app.reconcile(id).await.map(Json)
}
