//! What the service measures, for Prometheus. A metric's unit is the last word of its name, and its labels have few
//! values.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use axum::extract::{MatchedPath, Request, State};
use axum::http::header;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use metrics::{counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

use super::Shared;

/// From a look in memory to the longest that a client waits.
const SECONDS: [f64; 14] = [
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];
const ORDERS: [f64; 10] = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0];
const METHODS: [&str; 4] = ["GET", "HEAD", "PATCH", "POST"];
/// What was measured is added up so often; until then each value takes memory.
const UPKEEP: Duration = Duration::from_secs(5);

static EXPORTER: LazyLock<PrometheusHandle> = LazyLock::new(|| {
    let builder = PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".to_string()), &SECONDS)
        .and_then(|builder| {
            builder.set_buckets_for_metric(Matcher::Suffix("_orders".to_string()), &ORDERS)
        })
        .and_then(|builder| {
            builder.set_buckets_for_metric(Matcher::Suffix("_units".to_string()), &ORDERS)
        });
    let exporter = builder
        .expect("there are buckets")
        .install_recorder()
        .expect("nobody else measures");
    describe();
    exporter
});

fn describe() {
    describe_histogram!(
        "flashlock_http_request_duration_seconds",
        "Requests by route, method and status."
    );
    describe_counter!(
        "flashlock_purchases_total",
        "Purchases by strategy and outcome: booked, or why not."
    );
    describe_counter!(
        "flashlock_orders_closed_total",
        "Orders closed by their user, or by time."
    );
    describe_histogram!(
        "flashlock_lock_wait_seconds",
        "From asking for a lock to its grant, or to giving up."
    );
    describe_histogram!(
        "flashlock_lock_hold_seconds",
        "From the grant of a lock to the commit under it."
    );
    describe_counter!(
        "flashlock_fence_refusals_total",
        "Writes of holders whose lock another had got since."
    );
    describe_counter!(
        "flashlock_fence_generations_total",
        "Lock servers that had lost their counter."
    );
    describe_histogram!(
        "flashlock_batch_orders",
        "Orders that shared a booking, a look, or a call of the gate."
    );
    describe_histogram!(
        "flashlock_gate_drift_units",
        "By how much a figure of a gate was wrong when it was healed."
    );
    describe_gauge!(
        "flashlock_gates_not_ready",
        "Gates that are not filled, from a minute before their sale on."
    );
    describe_counter!(
        "flashlock_stock_corrections_total",
        "Stock that did not fit the orders, and was corrected."
    );
    describe_gauge!(
        "flashlock_outbox_events",
        "Events that wait for their receiver, and dead letters."
    );
    describe_counter!(
        "flashlock_event_deliveries_total",
        "Events sent, by what came of it."
    );
    describe_gauge!(
        "flashlock_unreadable_rows",
        "Database rows that failed to decode within the last minute."
    );
    describe_gauge!(
        "flashlock_database_up",
        "1 while the database answers this process."
    );
    describe_gauge!(
        "process_start_time_seconds",
        "When this process began, in Unix time."
    );
    gauge!("process_start_time_seconds").set(jiff::Timestamp::now().as_second() as f64);
    // An alert sees a counter rise from 0, but not one that begins with 1.
    counter!("flashlock_stock_corrections_total").absolute(0);
    counter!("flashlock_fence_generations_total").absolute(0);
    let _from_zero = histogram!("flashlock_gate_drift_units");
}

/// Begins to measure.
pub(super) fn start() {
    LazyLock::force(&EXPORTER);
    tokio::spawn(async {
        loop {
            tokio::time::sleep(UPKEEP).await;
            EXPORTER.run_upkeep();
        }
    });
}

pub(super) async fn read(State(app): Shared) -> impl IntoResponse {
    gauge!("flashlock_database_up").set(u8::from(app.is_ready()));
    gauge!("flashlock_unreadable_rows").set(app.store.unreadable_rows().len() as f64);
    (
        [(header::CONTENT_TYPE, "text/plain; version=0.0.4")],
        EXPORTER.render(),
    )
}

/// Measures a request. All without a route have the label `none`.
pub(super) async fn measure(request: Request, next: Next) -> Response {
    let route = request
        .extensions()
        .get::<MatchedPath>()
        .map_or("none", MatchedPath::as_str)
        .to_string();
    // Anybody may make one up.
    let method = METHODS
        .into_iter()
        .find(|method| request.method() == method)
        .unwrap_or("other");
    let begun = Instant::now();
    let response = next.run(request).await;
    let status = response.status().as_str().to_string();
    histogram!("flashlock_http_request_duration_seconds", "route" => route, "method" => method, "status" => status)
        .record(begun.elapsed());
    response
}
