//! The conditions that hold for every trial of a comparison.

use serde::{Deserialize, Serialize};

use super::{Parameter, Trial};

/// A typical round-trip time between two availability zones of one region.
pub const CROSS_ZONE_RTT_MS: f64 = 1.0;
/// At this delay, round trips outweigh the processor's time, so that their number can be fitted.
pub const FITTED_RTT_MS: f64 = 3.0;

/// The fixed values of parameters that a sweep could otherwise vary, and the servers' replication.
#[derive(Debug, Clone, Copy, Default, PartialEq, clap::Args, Serialize, Deserialize)]
pub struct RunConditions {
    /// Milliseconds added to each round trip from the service to a server. Without a sweep, the quick
    /// profile adds 1 ms. Without any condition, the others measure loopback, 1 ms and 3 ms
    #[arg(long, value_name = "MS", value_parser = |text: &str| Parameter::RttMs.parse(text))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rtt_ms: Option<f64>,
    /// Milliseconds of extra work for each order while its stock is locked, also within a batch
    ///
    /// A trigger sleeps for that time, so it needs a database server that the run starts. A batched row
    /// gets only as many clients as have 2 s of this work together. The run has no saturation and no real
    /// sales.
    #[arg(long, value_name = "MS", value_parser = |text: &str| Parameter::HoldMs.parse(text))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold_ms: Option<f64>,
    /// Number of service processes [default: 2]
    #[arg(long, value_name = "N", value_parser = |text: &str| parse_count(Parameter::Processes, text))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub processes: Option<u16>,
    /// Number of SKUs that share the stock and the buyers evenly [default: 1]
    #[arg(long, value_name = "N", value_parser = |text: &str| parse_count(Parameter::Skus, text))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skus: Option<u16>,
    /// Run the servers as they are deployed, with a synchronous standby, Sentinel and clusters of
    /// three, and measure the outages when a process or a node fails. Implies --rtt-ms 1 by default
    ///
    /// It excludes SQLite, --servers config, --target, and --database-durability second on PostgreSQL.
    /// Without --lock, even the quick profile then measures the refusals and has a map, although no real
    /// sale checks it.
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replicated: bool,
}

impl RunConditions {
    /// Returns the parameters that are fixed, with their values.
    pub fn fixed(self) -> impl Iterator<Item = (Parameter, f64)> {
        [
            (Parameter::RttMs, self.rtt_ms),
            (Parameter::HoldMs, self.hold_ms),
            (Parameter::Processes, self.processes.map(f64::from)),
            (Parameter::Skus, self.skus.map(f64::from)),
        ]
        .into_iter()
        .filter_map(|(parameter, value)| Some((parameter, value?)))
    }

    pub fn apply(self, mut trial: Trial) -> Trial {
        for (parameter, value) in self.fixed() {
            parameter.set(&mut trial, value);
        }
        trial
    }
}

fn parse_count(parameter: Parameter, text: &str) -> Result<u16, String> {
    parameter.parse(text).map(|count| count as u16)
}
