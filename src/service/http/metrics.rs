//! The Prometheus recorder and the `/metrics` route.

use std::sync::{LazyLock, OnceLock};
use std::time::{Duration, Instant};

use axum::Extension;
use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use metrics::{Histogram, counter, gauge, histogram};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

use super::extract::AppState;
use super::monitoring::MonitoringAccess;
use crate::domain::error::Refusal;
use crate::domain::order::{REFUND_REASON, SOLD_OUT_REASON};
use crate::metric;

/// The buckets range from an in-memory check to the deadline of a request.
const DURATION_BUCKETS_S: [f64; 14] = [
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];
const COUNT_BUCKETS: [f64; 10] = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0];
const METHODS: [&str; 4] = ["GET", "HEAD", "PATCH", "POST"];
/// How often histogram samples are aggregated. Each sample occupies memory until then.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

static EXPORTER: LazyLock<PrometheusHandle> = LazyLock::new(install_recorder);

fn install_recorder() -> PrometheusHandle {
    let mut builder = PrometheusBuilder::new();
    for (suffix, buckets) in [
        ("_seconds", DURATION_BUCKETS_S.as_slice()),
        ("_orders", &COUNT_BUCKETS),
        ("_units", &COUNT_BUCKETS),
    ] {
        builder = builder
            .set_buckets_for_metric(Matcher::Suffix(suffix.to_string()), buckets)
            .expect("the buckets are not empty");
    }
    let exporter = builder
        .install_recorder()
        .expect("no other metrics recorder is installed");

    metric::describe();
    set_initial_values();
    exporter
}

fn set_initial_values() {
    gauge!(metric::PROCESS_START_TIME_SECONDS).set(jiff::Timestamp::now().as_second() as f64);

    // PromQL's `increase` misses the first increment unless the series was exported as 0 before.
    counter!(metric::STOCK_CORRECTIONS).absolute(0);
    counter!(metric::FENCE_GENERATIONS).absolute(0);
    counter!(metric::RATE_LIMIT_FALLBACKS).absolute(0);
    counter!(metric::GATE_FALLBACKS).absolute(0);
    counter!(metric::FENCE_REFUSALS).absolute(0);
    for reason in ["user", "timeout", REFUND_REASON, SOLD_OUT_REASON] {
        counter!(metric::ORDERS_CLOSED, "reason" => reason).absolute(0);
    }
    for result in ["delivered", "refused", "unreachable"] {
        counter!(metric::EVENT_DELIVERIES, "result" => result).absolute(0);
    }
    let _registered = histogram!(metric::GATE_DRIFT_UNITS);
    for queue in ["booking", "look", "admission", "consumer", "payment"] {
        let _registered = histogram!(metric::BATCH_ORDERS, "queue" => queue);
    }
}

/// Installs the recorder on the first call. Whatever is recorded before that is lost.
pub(crate) fn record_metrics() {
    LazyLock::force(&EXPORTER);
}

/// Installs the recorder, and spawns a task that aggregates its samples.
pub(super) fn start() {
    record_metrics();
    tokio::spawn(async {
        loop {
            tokio::time::sleep(UPKEEP_INTERVAL).await;
            EXPORTER.run_upkeep();
        }
    });
}

/// Read metrics
///
/// Returns the counters, gauges and histograms of this process.
#[utoipa::path(
    get,
    path = "/metrics",
    operation_id = "read-metrics",
    responses(
        (status = 200, description = "Metrics in the Prometheus text format.", body = String),
    ),
)]
pub(super) async fn read(
    State(app): AppState,
    Extension(access): Extension<MonitoringAccess>,
    headers: HeaderMap,
) -> Result<impl IntoResponse, Refusal> {
    if !access.allows(&headers) {
        return Err(Refusal::Unauthorized);
    }

    gauge!(metric::DATABASE_UP).set(u8::from(app.is_ready()));
    gauge!(metric::DATABASE_WRITES_FAILING).set(u8::from(app.store.write_alarm().is_some()));
    for (name, is_stalled) in app.job_states() {
        gauge!(metric::JOB_STALLED, "name" => name).set(u8::from(is_stalled));
    }
    gauge!(metric::DURABILITY_ALARMS).set(app.durability_alarms().len() as f64);
    gauge!(metric::ACTIVITIES_UNSERVABLE).set(app.unservable_alarms().len() as f64);
    gauge!(metric::UNREADABLE_ROWS).set(app.store.unreadable_rows().len() as f64);
    Ok((
        [(header::CONTENT_TYPE, "text/plain; version=0.0.4")],
        EXPORTER.render(),
    ))
}

/// Records a request's latency. Requests that match no route share the route label `none`.
pub(super) async fn record_request(request: Request, next: Next) -> Response {
    let route = request
        .extensions()
        .get::<MatchedPath>()
        .map_or("none", MatchedPath::as_str)
        .to_string();
    // Clients can send arbitrary methods, which must not create new time series.
    let method = METHODS
        .into_iter()
        .find(|method| request.method() == method)
        .unwrap_or("other");

    let started = Instant::now();
    let response = next.run(request).await;

    latency(route, method, response.status()).record(started.elapsed());
    response
}

fn latency(route: String, method: &'static str, status: StatusCode) -> Histogram {
    histogram!(
        metric::HTTP_REQUEST_DURATION_SECONDS,
        "route" => route,
        "method" => method,
        "status" => status.as_str().to_string(),
    )
}

/// The latency histograms of one route, each of which is looked up only once.
pub(super) struct RouteLatency {
    route: &'static str,
    method: &'static str,
    /// Indexed by status code, which has three digits.
    by_status: Vec<OnceLock<Histogram>>,
}

impl RouteLatency {
    pub(super) fn new(route: &'static str, method: &'static str) -> Self {
        Self {
            route,
            method,
            by_status: vec![OnceLock::new(); 1_000],
        }
    }

    /// Returns the histogram of a status, which is exported from then on.
    pub(super) fn of(&self, status: StatusCode) -> &Histogram {
        self.by_status[usize::from(status.as_u16())]
            .get_or_init(|| latency(self.route.to_string(), self.method, status))
    }
}
