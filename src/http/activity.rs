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
use crate::activity::{Activity, ActivityState, Sku, is_units};
use crate::app::Reconciliation;
use crate::error::Refusal;

/// An activity as it stands.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct ActivityStatus {
    state: ActivityState,
    #[serde(flatten)]
    terms: Activity,
    #[serde(skip_serializing_if = "Vec::is_empty")]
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
    crate::legacy::translate_settings(&mut terms)?;
    let opens_at: Timestamp = match terms.get("opens_at") {
        Some(opens_at) => serde_json::from_value(opens_at.clone()).map_err(Refusal::invalid)?,
        None => app.store.now().await?,
    };
    terms.insert("opens_at".to_string(), json!(opens_at));
    let day_later = opens_at.checked_add(SignedDuration::from_hours(24)).map_err(Refusal::invalid)?;
    terms.entry("closes_at").or_insert(json!(day_later));
    let activity = serde_json::from_value(Value::Object(terms)).map_err(Refusal::invalid)?;
    let activity = app.create_activity(activity).await?;
    let location = [(header::LOCATION, format!("/v1/activities/{}", activity.id))];
    Ok((StatusCode::CREATED, location, Json(activity)))
}

pub(super) async fn read(State(app): Shared, Path(id): Path<Uuid>) -> Result<Json<ActivityStatus>, Refusal> {
    let (mut terms, state) = app.store.activity(id).await?;
    let stock = app.store.stock(id).await?;
    for line in &mut terms.skus {
        line.stock = stock.skus.get(&line.sku).map_or(line.stock, |units| units.total);
    }
    let available = stock.skus.into_iter().map(|(sku, units)| Available { sku, units: units.left });
    Ok(Json(ActivityStatus { state, terms, available: available.collect() }))
}

/// The newest first.
pub(super) async fn list(
    State(app): Shared,
    Query(page): Query<Page<Uuid>>,
) -> Result<Json<List<ActivityStatus>>, Refusal> {
    let activities = app.store.activities(page.cursor, page.limit()?).await?;
    let status = |(terms, state)| ActivityStatus { state, terms, available: Vec::new() };
    let activities = activities.into_iter().map(status).collect();
    Ok(Json(page.list(activities, |activity| activity.terms.id.to_string())))
}

/// What may change while an activity sells.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ActivityChange {
    closes_at: Option<Timestamp>,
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
    let units: BTreeMap<Sku, i64> = change.add.iter().map(|added| (added.sku.clone(), added.units)).collect();
    if units.len() < change.add.len() || !units.values().all(|units| is_units(*units)) {
        return Err(Refusal::invalid("add must name each SKU once, with 1 to 100,000,000 units"));
    }
    let (activity, _) = app.store.activity(id).await?;
    if change.closes_at.is_some_and(|closes_at| closes_at <= activity.opens_at) {
        return Err(Refusal::invalid("closes_at must be after opens_at"));
    }
    if !units.is_empty() {
        app.add_stock(id, &units, key).await?;
    }
    if let Some(closes_at) = change.closes_at
        && !app.set_closes_at(id, closes_at).await?
    {
        return Err(Refusal::ActivityEnded { closes_at: activity.closes_at });
    }
    read(State(app), Path(id)).await
}

pub(super) async fn pause(State(app): Shared, Path(id): Path<Uuid>) -> Result<Json<ActivityStatus>, Refusal> {
    app.set_state(id, ActivityState::Paused).await?;
    read(State(app), Path(id)).await
}

pub(super) async fn resume(State(app): Shared, Path(id): Path<Uuid>) -> Result<Json<ActivityStatus>, Refusal> {
    app.set_state(id, ActivityState::Open).await?;
    read(State(app), Path(id)).await
}

pub(super) async fn close(State(app): Shared, Path(id): Path<Uuid>) -> Result<Json<ActivityStatus>, Refusal> {
    app.set_state(id, ActivityState::Closed).await?;
    read(State(app), Path(id)).await
}

pub(super) async fn books(State(app): Shared, Path(id): Path<Uuid>) -> Result<Json<Reconciliation>, Refusal> {
    app.reconciliation(id).await.map(Json)
}

pub(super) async fn reconcile(State(app): Shared, Path(id): Path<Uuid>) -> Result<Json<Reconciliation>, Refusal> {
    app.reconcile(id).await.map(Json)
}
