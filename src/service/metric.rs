//! The names and help texts of the Prometheus metrics. `http/metrics.rs` exports them.
//!
//! A histogram's name ends with its unit, which selects its buckets. Labels must have low
//! cardinality.

mod purchases;

use metrics::{describe_counter, describe_gauge, describe_histogram};

pub(crate) use self::purchases::{count_purchase, register_strategy};

/// Defines a constant with the name of each metric, and [`describe`].
macro_rules! declare {
    ($($constant:ident = $describe:ident($name:literal, $help:literal);)*) => {
        $(
            #[doc = $help]
            pub(crate) const $constant: &str = $name;
        )*

        /// Gives the installed recorder the help text of every metric.
        pub(crate) fn describe() {
            $($describe!($name, $help);)*
        }
    };
}

declare! {
    HTTP_REQUEST_DURATION_SECONDS = describe_histogram(
        "flashlock_http_request_duration_seconds",
        "HTTP request latency by route, method and status."
    );
    PURCHASES = describe_counter(
        "flashlock_purchases_total",
        "Purchases by strategy and outcome (booked, accepted, accepted-again, replayed, abandoned or a problem type)."
    );
    PURCHASE_DURATION_SECONDS = describe_histogram(
        "flashlock_purchase_duration_seconds",
        "Purchase latency by strategy and outcome."
    );
    ORDERS_CLOSED = describe_counter(
        "flashlock_orders_closed_total",
        "Orders closed by cancellation, timeout, refund, or a payment that found no stock."
    );
    LOCK_WAIT_SECONDS = describe_histogram(
        "flashlock_lock_wait_seconds",
        "Time spent acquiring a lock, including failed attempts."
    );
    LOCK_HOLD_SECONDS = describe_histogram(
        "flashlock_lock_hold_seconds",
        "Time from acquiring a lock to committing the transaction that it protects."
    );
    FENCE_REFUSALS = describe_counter(
        "flashlock_fence_refusals_total",
        "Stock writes rejected because of a stale fencing token."
    );
    FENCE_GENERATIONS = describe_counter(
        "flashlock_fence_generations_total",
        "Fencing generations started because a lock server lost its token counter."
    );
    RATE_LIMIT_FALLBACKS = describe_counter(
        "flashlock_rate_limit_fallbacks_total",
        "Checks of shared rate limits that used local buckets because Redis was unavailable."
    );
    BATCH_ORDERS = describe_histogram(
        "flashlock_batch_orders",
        "Items per batch, such as a transaction, a pre-check or a Redis gate call."
    );
    GATE_FALLBACKS = describe_counter(
        "flashlock_gate_fallbacks_total",
        "Purchases left to the database because Redis was slow, unavailable or had no stock count."
    );
    GATE_DRIFT_UNITS = describe_histogram(
        "flashlock_gate_drift_units",
        "Size of the corrections that reconciliation made to stock counts in Redis."
    );
    BACKLOG_DEPTH = describe_gauge(
        "flashlock_backlog_depth",
        "Orders that were accepted with 202 and are not booked yet, in all activities."
    );
    BACKLOG_AGE_SECONDS = describe_gauge(
        "flashlock_backlog_age_seconds",
        "Age of the oldest order that was accepted with 202 and is not booked yet."
    );
    DURABILITY_ALARMS = describe_gauge(
        "flashlock_durability_alarms",
        "Alarms about lost orders, a setting that can lose confirmed data, or a missing replica of Redis."
    );
    ACTIVITIES_UNSERVABLE = describe_gauge(
        "flashlock_activities_unservable",
        "Activities for which this process lacks an option or a server, and responds with 503."
    );
    GATES_NOT_READY = describe_gauge(
        "flashlock_gates_not_ready",
        "Activities that are open, or open within a minute, whose stock is not loaded into Redis."
    );
    STOCK_CORRECTIONS = describe_counter(
        "flashlock_stock_corrections_total",
        "Database stock counts corrected because they did not match the orders."
    );
    OUTBOX_EVENTS = describe_gauge(
        "flashlock_outbox_events",
        "Undelivered events by state (waiting or dead)."
    );
    EVENT_DELIVERIES = describe_counter(
        "flashlock_event_deliveries_total",
        "Event delivery attempts by result."
    );
    UNREADABLE_ROWS = describe_gauge(
        "flashlock_unreadable_rows",
        "Database rows that failed to decode within the last minute."
    );
    JOB_LAST_SUCCESS_TIMESTAMP_SECONDS = describe_gauge(
        "flashlock_job_last_success_timestamp_seconds",
        "Unix time at which a background job last finished a step with no failing work."
    );
    JOB_STALLED = describe_gauge(
        "flashlock_job_stalled",
        "1 if a background job has work and has made no progress for 15 seconds, otherwise 0."
    );
    DATABASE_UP = describe_gauge(
        "flashlock_database_up",
        "1 if this process can reach the database, otherwise 0."
    );
    DATABASE_WRITES_FAILING = describe_gauge(
        "flashlock_database_writes_failing",
        "1 if the database responds but keeps refusing writes of this process, otherwise 0."
    );
    PROCESS_START_TIME_SECONDS = describe_gauge(
        "process_start_time_seconds",
        "Start time of the process in seconds since the Unix epoch."
    );
}
