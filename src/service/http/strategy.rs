//! The route that describes the concurrency control strategies.

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use strum::IntoEnumIterator;

use super::extract::AppState;
use crate::app::App;
use crate::domain::strategy::{Feature, Profile, PublishedResult, StrategyKind};
use crate::strategy::Servers;

/// A strategy and whether this process can use it.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct StrategyStatus {
    name: StrategyKind,
    #[serde(flatten)]
    profile: Profile,
    /// The fault scenarios in which the strategy does not oversell with its default settings.
    /// `flashlock faults NAME` runs one.
    shown_by: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    published: Option<PublishedResult>,
    /// Whether this process is configured for the strategy, and its server responds. That is checked every 10 s.
    available: bool,
    /// The configuration or the server that an unavailable strategy lacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<String>,
    /// The optional settings that the strategy supports, and that this process is configured for.
    options: Vec<StrategyOption>,
}

/// A setting that only some strategies or configurations allow. The list may grow.
#[derive(Debug, Clone, Copy, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "kebab-case")]
enum StrategyOption {
    AsyncBooking,
    LockSettings,
    NoGuard,
    SkuLocks,
    Gate,
    Buckets,
    DeductOnPayment,
    SharedRateLimits,
}

impl StrategyOption {
    /// Returns the options that `feature` gives a strategy in this process.
    fn of(feature: Feature, servers: &Servers) -> &'static [Self] {
        match feature {
            Feature::AsyncBooking => &[Self::AsyncBooking],
            Feature::LockSettings if servers.allow_control => &[Self::LockSettings, Self::NoGuard],
            Feature::LockSettings => &[Self::LockSettings],
            Feature::SkuLocks => &[Self::SkuLocks],
            Feature::Gate if servers.redis.is_some() => &[Self::Gate],
            Feature::Buckets => &[Self::Buckets],
            Feature::DeductOnPayment => &[Self::DeductOnPayment],
            Feature::Gate | Feature::Sqlite => &[],
        }
    }
}

/// List strategies
///
/// Describes how each strategy works, how it behaves under failure and whether it is available.
#[utoipa::path(
    get,
    path = "/v1/strategies",
    operation_id = "list-strategies",
    responses((status = 200, description = "All strategies.", body = Vec<StrategyStatus>)),
)]
pub(super) async fn list(State(app): AppState) -> Json<Vec<StrategyStatus>> {
    let statuses = StrategyKind::iter().map(|kind| status(&app, kind));
    Json(statuses.collect())
}

fn status(app: &App, kind: StrategyKind) -> StrategyStatus {
    let missing = match kind.open(&app.servers) {
        Err(error) => Some(error.to_string()),
        Ok(_) => (kind.spec().server)
            .filter(|server| !app.servers.is_up(*server))
            .map(|server| format!("the server of {kind} ({}) is unavailable", server.flag())),
    };
    StrategyStatus {
        name: kind,
        profile: kind.profile(),
        shown_by: kind.evidence().map(String::from).collect(),
        published: kind.published().cloned(),
        available: missing.is_none(),
        missing,
        options: options(kind, &app.servers),
    }
}

fn options(kind: StrategyKind, servers: &Servers) -> Vec<StrategyOption> {
    let mut options = Vec::new();
    for feature in Feature::iter().filter(|feature| kind.spec().supports(*feature)) {
        options.extend(StrategyOption::of(feature, servers));
    }
    if servers.redis.is_some() {
        options.push(StrategyOption::SharedRateLimits);
    }
    options
}
