//! The published measurements of each strategy. `docs/results/rates.sh` extracts them from a report.

use std::collections::HashMap;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::StrategyKind;

/// How a strategy performed in one published benchmark, with its default guard. These are no
/// measurements of this deployment. A metric that the benchmark did not measure is absent.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PublishedResult {
    batched: BatchedResult,
    /// The peak throughput on one product, with a transaction for each order. The other metrics are unbatched too.
    orders_per_s: f64,
    /// The 99th percentile of a purchase's latency, at `conditions.p99_buyers_per_s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    p99_ms: Option<f64>,
    /// The longest gap between orders after a process was killed in its critical section.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    process_outage_s: Option<f64>,
    /// The longest gap between orders after a node of the strategy's Redis, ZooKeeper or etcd was killed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    node_outage_s: Option<f64>,
    conditions: PublishedConditions,
}

/// The result with batching, which every activity has by default.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
struct BatchedResult {
    /// The peak throughput on one product.
    orders_per_s: f64,
    /// The most orders in one transaction of that benchmark.
    batch_max: u32,
}

/// The setup of a published benchmark.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
struct PublishedConditions {
    database: String,
    /// Whether commits waited for a standby, and the other servers had several nodes.
    replicated: bool,
    /// The delay that was added to each round trip between servers.
    round_trip_ms: f64,
    /// The most orders in one transaction, except for `batched`.
    batch_max: u32,
    /// The arrival rate at which `p99_ms` was measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    p99_buyers_per_s: Option<u32>,
    /// The number of cores, which all servers and clients shared.
    cores: u32,
    processor: String,
    /// The version of flashlock that was measured.
    version: String,
    /// The day of the run in UTC, if it has recorded that.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = Date)]
    date: Option<String>,
    /// The path of the full report in flashlock's repository.
    report: String,
}

impl StrategyKind {
    /// Returns the strategy's published result, if it has one.
    pub(crate) fn published(self) -> Option<&'static PublishedResult> {
        static RESULTS: LazyLock<HashMap<StrategyKind, PublishedResult>> = LazyLock::new(|| {
            serde_json::from_str(include_str!("published.json")).expect("the extract is valid")
        });
        RESULTS.get(&self)
    }
}
