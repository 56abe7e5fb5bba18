//! The route that dashboards poll. Its responses are cached briefly, so that the load on the
//! database does not grow with the number of dashboards.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;
use uuid::Uuid;

use super::activity::ActivityStatus;
use super::extract::{AppState, Query};
use super::page::PageQuery;
use crate::app::{App, Oversold, Traffic};
use crate::domain::activity::{ActivityFilter, Phase, Position};
use crate::domain::busy::BusyCause;
use crate::domain::error::{ProblemType, Refusal};
use crate::domain::strategy::StrategyKind;

const PAGE_SIZE: usize = 25;
const CACHE_TTL: Duration = Duration::from_secs(1);
/// Further distinct queries are not cached.
const CACHE_ENTRIES_MAX: usize = 256;
const READ_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq, Hash, Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Selection {
    /// Selects only this activity.
    activity: Option<Uuid>,
    /// The `next` field of the previous page.
    cursor: Option<String>,
    /// Selects only the activities in this phase.
    phase: Option<Phase>,
    /// Selects only the activities with this strategy.
    strategy: Option<StrategyKind>,
}

/// The live state of some activities, and everything that needs an operator's attention.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct Overview {
    /// The database's time when the read began.
    #[serde(with = "crate::domain::time")]
    read_at: Timestamp,
    items: Vec<ActivityOverview>,
    /// The cursor of the next page. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    /// This process's alarms for all activities, as in `/readyz`.
    #[schema(value_type = BTreeMap<String, String>)]
    alarms: BTreeMap<Uuid, String>,
    /// This process's warnings about servers, as in `/readyz`.
    servers: BTreeMap<String, String>,
}

#[derive(Debug, Serialize, utoipa::ToSchema)]
struct ActivityOverview {
    activity: ActivityStatus,
    traffic: Traffic,
    /// The units by which the orders exceed the stock of each SKU. Absent unless the activity is
    /// known to have oversold.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, i64>)]
    oversold: Oversold,
}

/// The reads that started recently, whether or not they have finished.
#[derive(Clone, Default)]
pub(super) struct Cache(Arc<Mutex<HashMap<Selection, Arc<SharedRead>>>>);

struct SharedRead {
    started: Instant,
    result: OnceCell<Result<Overview, Refusal>>,
}

impl Cache {
    /// Returns a read that started less than `max_age` ago, or else a new one.
    fn join(&self, selection: &Selection, max_age: Duration) -> Arc<SharedRead> {
        let mut reads = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(read) = reads
            .get(selection)
            .filter(|read| read.started.elapsed() < max_age)
        {
            return Arc::clone(read);
        }

        let read = Arc::new(SharedRead {
            started: Instant::now(),
            result: OnceCell::new(),
        });
        reads.retain(|_, read| read.started.elapsed() < CACHE_TTL);
        if reads.len() < CACHE_ENTRIES_MAX {
            reads.insert(selection.clone(), Arc::clone(&read));
        }
        read
    }
}

/// Read the overview
///
/// Returns 25 activities per page with their stock, order rate and backlog, and all alarms. Open and
/// paused activities come first, then scheduled ones, and then the rest.
/// Requests within one second share a read, unless they send `Cache-Control: no-cache`.
#[utoipa::path(
    get,
    path = "/v1/overview",
    operation_id = "read-overview",
    params(Selection),
    responses((status = 200, description = "The overview.", body = Overview)),
    extensions(("x-problems" = json!([ProblemType::NotFound]))),
)]
pub(super) async fn read(
    State(app): AppState,
    Extension(cache): Extension<Cache>,
    headers: HeaderMap,
    Query(selection): Query<Selection>,
) -> Result<Response, Refusal> {
    let read = cache.join(&selection, max_age(&headers));
    let result = read.result.get_or_init(|| load(&app, selection));
    match tokio::time::timeout(READ_TIMEOUT, result).await {
        Ok(Ok(overview)) => Ok(Json(overview).into_response()),
        Ok(Err(refusal)) => Err(refusal.clone()),
        Err(_elapsed) => Err(BusyCause::SlowDatabase.into()),
    }
}

fn max_age(headers: &HeaderMap) -> Duration {
    let needs_fresh_read = headers
        .get_all(header::CACHE_CONTROL)
        .iter()
        .flat_map(|value| value.to_str().unwrap_or_default().split(','))
        .any(|directive| directive.trim().eq_ignore_ascii_case("no-cache"));
    if needs_fresh_read {
        Duration::ZERO
    } else {
        CACHE_TTL
    }
}

async fn load(app: &App, selection: Selection) -> Result<Overview, Refusal> {
    let read_at = app.store.now().await?;
    let Selection {
        activity,
        cursor,
        phase,
        strategy,
    } = selection;
    let (snapshots, next) = match activity {
        Some(_) if cursor.is_some() || phase.is_some() || strategy.is_some() => {
            return Err(Refusal::invalid(
                "activity cannot be combined with cursor, phase or strategy",
            ));
        }
        Some(id) => {
            let snapshot = Arc::unwrap_or_clone(app.reads.activity(id).await?);
            (vec![snapshot], None)
        }
        None => {
            let filter = ActivityFilter {
                phase,
                strategy,
                includes_rehearsals: true,
            };
            let page = PageQuery {
                cursor,
                limit: None,
            };
            let after = page.position(Position::parse)?;
            app.reads
                .activities_running_first(filter, read_at, after, PAGE_SIZE)
                .await?
        }
    };

    let traffic = app.traffic(&snapshots, read_at).await?;
    let oversold = app.oversold(&snapshots).await?;
    let items =
        snapshots
            .iter()
            .zip(traffic)
            .zip(oversold)
            .map(|((snapshot, traffic), oversold)| ActivityOverview {
                activity: snapshot.into(),
                traffic,
                oversold,
            });
    Ok(Overview {
        read_at,
        items: items.collect(),
        next: next.map(|position| position.to_string()),
        alarms: app.alarms(),
        servers: app.servers.warnings(),
    })
}
