//! The types that define a metric, and the names by which other crates find one.

use crate::history::History;

// The names of the metrics that reports and advice look up.
pub const ACCEPTED_P50_MS: &str = "accepted_p50_ms";
pub const ACCEPTED_P99_MS: &str = "accepted_p99_ms";
pub const ACCEPTED_PER_S: &str = "accepted_per_s";
pub const ANSWERS_PER_S_AFTER: &str = "answers_per_s_after";
pub const BOOKED_P50_MS: &str = "booked_p50_ms";
pub const BOOKED_P90_MS: &str = "booked_p90_ms";
pub const BOOKED_P99_MS: &str = "booked_p99_ms";
pub const BUYERS_CORES: &str = "buyers_cores";
pub const CAPACITY_PER_S: &str = "capacity_per_s";
pub const CPU_US: &str = "cpu_us";
pub const DATABASE_CPU_US: &str = "database_cpu_us";
pub const LATE_P50_MS: &str = "late_p50_ms";
pub const LATE_P99_MS: &str = "late_p99_ms";
pub const LOCK_SERVER_COMMANDS: &str = "lock_server_commands";
pub const LOCK_SERVER_CPU_US: &str = "lock_server_cpu_us";
pub const LOSER_DATABASE_CPU_US: &str = "loser_database_cpu_us";
pub const LOSER_P50_MS: &str = "loser_p50_ms";
pub const LOSER_P99_MS: &str = "loser_p99_ms";
pub const LOST_ACCEPTANCES: &str = "lost_acceptances";
pub const OFFERED_PER_S: &str = "offered_per_s";
pub const OVERLAP_BELIEF_MS: &str = "overlap_belief_ms";
pub const OVERTAKEN_BUYERS: &str = "overtaken_buyers";
pub const PAID_PER_S: &str = "paid_per_s";
pub const RECOVERY_MS: &str = "recovery_ms";
pub const REFUNDED_BUYERS: &str = "refunded_buyers";
pub const REFUSED_BY_FENCE: &str = "refused_by_fence";
pub const RETRIED_SHARE: &str = "retried_share";
pub const SELLING_RATE_DURING: &str = "selling_rate_during";
pub const SELLING_RATE_PER_S: &str = "selling_rate_per_s";
pub const STATEMENTS_PER_LOSER: &str = "statements_per_loser";
pub const STATEMENTS_PER_WINNER: &str = "statements_per_winner";
pub const TIME_TO_SELL_OUT_S: &str = "time_to_sell_out_s";
pub const UNANSWERED: &str = "unanswered";
pub const UNDECIDED_BUYERS: &str = "undecided_buyers";
pub const UNITS_SOLD: &str = "units_sold";
pub const UNPAID_UNITS: &str = "unpaid_units";
pub const UNSOLD: &str = "unsold";
pub const WINNER_P50_MS: &str = "winner_p50_ms";
pub const WINNER_P99_MS: &str = "winner_p99_ms";

/// The definition of a metric.
#[derive(Debug, Clone, Copy)]
pub struct Metric {
    /// The key in `report.json`. It ends with the unit, if there is one.
    pub name: &'static str,
    /// The column heading in the report.
    pub head: &'static str,
    /// Computes one trial's contribution.
    pub of: fn(&History) -> Part,
}

/// One trial's contribution to a metric. The variant determines how trials are aggregated.
#[derive(Debug)]
pub enum Part {
    /// A value that is averaged over blocks, with a confidence interval.
    ///
    /// If any trial has no value, the metric is omitted, because ignoring trials that did not sell
    /// out would bias the mean.
    Mean(Option<f64>),
    /// A quantile and its samples. The blocks' quantiles are averaged if there are enough samples
    /// in total.
    Quantile(f64, Vec<f64>),
    /// A count that is summed over blocks.
    Count(usize),
}

/// Defines a metric.
pub(crate) const fn row(
    name: &'static str,
    head: &'static str,
    of: fn(&History) -> Part,
) -> Metric {
    Metric { name, head, of }
}
