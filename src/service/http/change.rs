//! The route that changes an activity.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use jiff::Timestamp;
use serde::Deserialize;
use uuid::Uuid;

use super::activity::{ActivityStatus, read};
use super::extract::{AppState, Body, IdempotencyKey, Path};
use crate::app::{ChangeRequest, SettingsRequest};
use crate::domain::activity::{
    Booking, Deduct, GateChange, Guard, LockChange, RateLimits, SettingsChange, Sku, SkuStock,
    check_name, is_units,
};
use crate::domain::error::{ProblemType, Refusal};
use crate::domain::strategy::StrategyKind;
use crate::store::NewTimes;

/// The settings that can change after an activity is created. A value that equals the current one
/// is no change.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ActivityChange {
    /// The new name, or an empty string to remove it. It can also change after the activity has ended.
    #[schema(max_length = 100, pattern = r"^[^\x00-\x1F\x7F-\x9F]*$")]
    name: Option<String>,
    /// Can change only before the opening. A time within the last 24 hours opens the activity immediately,
    /// and an earlier one is refused.
    #[serde(default, with = "crate::domain::time::optional")]
    opens_at: Option<Timestamp>,
    /// Must be in the future, and after `opens_at`.
    #[serde(default, with = "crate::domain::time::optional")]
    closes_at: Option<Timestamp>,
    /// Each of the activity's SKUs may appear once. Its total stock must not exceed 100,000,000.
    #[schema(max_items = 100)]
    #[serde(default)]
    add: Vec<AddedStock>,
    /// Unsold units to withdraw, of SKUs that are not in `add`. An activity with async booking must
    /// be paused or not yet open, and have no backlog.
    #[schema(max_items = 100)]
    #[serde(default)]
    remove: Vec<AddedStock>,
    /// Can change at any time, as can `guard`, `lock`, `booking`, `gate`, `buckets` and `batch_max`. The
    /// settings that only the old strategy has are dropped, and its servers are not needed.
    strategy: Option<StrategyKind>,
    guard: Option<Guard>,
    lock: Option<LockChange>,
    booking: Option<Booking>,
    gate: Option<GateChange>,
    #[schema(minimum = 2, maximum = 64)]
    buckets: Option<i64>,
    #[schema(minimum = 1, maximum = 500)]
    batch_max: Option<i64>,
    /// With async booking, a change of settings first books the accepted orders. If their Redis is
    /// unavailable, `true` gives them up instead. Without other settings, it completes a change that waits.
    discard_backlog: Option<bool>,
    /// Can change only before the opening.
    deduct: Option<Deduct>,
    /// Can change only before the opening.
    #[schema(minimum = 1, maximum = 2_592_000)]
    pay_window_s: Option<i64>,
    /// Can change only before the opening.
    #[schema(minimum = 1, maximum = 100_000_000)]
    units_per_user_max: Option<i64>,
    /// Can change only before the opening.
    limits: Option<bool>,
    /// Replaces all rate limits, only before the opening.
    rate_limits: Option<RateLimits>,
    /// Only before the opening, adds these SKUs, or sets their stock and their limit. What is left out stays.
    #[schema(min_items = 1, max_items = 100)]
    skus: Option<Vec<SkuStock>>,
}

/// Units to add to or remove from the stock of one SKU.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
struct AddedStock {
    sku: Sku,
    #[schema(minimum = 1, maximum = 100_000_000)]
    units: i64,
}

/// Change an activity
///
/// Changes its strategy, its other settings, its stock, its times or its name. Each idempotency key takes effect once.
#[utoipa::path(
    patch,
    path = "/v1/activities/{id}",
    operation_id = "change-activity",
    params(("id" = Uuid, Path), IdempotencyKey),
    request_body = ActivityChange,
    responses((status = 200, description = "The current activity.", body = ActivityStatus)),
    extensions(("x-problems" = json!([
        ProblemType::NotFound,
        ProblemType::ActivityEnded,
        ProblemType::IdempotencyKeyReused,
    ]))),
)]
pub(super) async fn change(
    State(app): AppState,
    Path(id): Path<Uuid>,
    headers: HeaderMap,
    Body(change): Body<ActivityChange>,
) -> Result<Json<ActivityStatus>, Refusal> {
    let key = IdempotencyKey::require(&headers)?;
    if let Some(name) = change.name.as_deref().filter(|name| !name.is_empty()) {
        check_name(name)?;
    }

    let mut units = BTreeMap::new();
    for (field, lines, sign) in [("add", change.add, 1), ("remove", change.remove, -1)] {
        for (index, line) in lines.into_iter().enumerate() {
            let invalid = |member: &str| {
                Refusal::invalid_field(
                    &format!("/{field}/{index}/{member}"),
                    "add and remove must name each SKU once, with 1 to 100,000,000 units",
                )
            };
            if !is_units(line.units) {
                return Err(invalid("units"));
            }
            if units.insert(line.sku, sign * line.units).is_some() {
                return Err(invalid("sku"));
            }
        }
    }

    let times = NewTimes {
        opens_at: change.opens_at,
        closes_at: change.closes_at,
    };
    let settings = SettingsRequest {
        change: SettingsChange {
            strategy: change.strategy,
            guard: change.guard,
            lock: change.lock,
            booking: change.booking,
            gate: change.gate,
            buckets: change.buckets,
            batch_max: change.batch_max,
            deduct: change.deduct,
            pay_window_s: change.pay_window_s,
            units_per_user_max: change.units_per_user_max,
            limits: change.limits,
            rate_limits: change.rate_limits,
            skus: change.skus,
        },
        discards_backlog: change.discard_backlog == Some(true),
    };
    let request = ChangeRequest {
        name: change.name,
        units,
        times,
        settings,
    };
    app.change_activity(id, &request, key).await?;
    read(State(app), Path(id)).await
}
