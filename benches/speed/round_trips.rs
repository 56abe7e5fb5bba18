//! Counts the round trips for which an unbatched order holds its lock or stock row.
//!
//! The count is the metric `round_trips_per_order` of `flashlock compare`: the slope of the time per
//! order, here between loopback and 3 ms.

use std::process::Stdio;

use serde_json::Value;

use super::sale::CURRENT;
use super::{Outcome, Row};

/// The slope includes the proxy's own delays, and the start of each slice.
const TOLERANCE: f64 = 0.3;

struct Target {
    strategy: &'static str,
    postgres: f64,
    mysql: f64,
}

const TARGETS: [Target; 7] = [
    Target::new("db-conditional-update", 0.0, 1.4),
    Target::new("db-for-update", 2.5, 3.0),
    Target::new("redis-set-nx", 3.5, 5.0),
    Target::new("redlock", 4.5, 6.0),
    Target::new("zookeeper", 4.5, 6.0),
    Target::new("etcd", 4.2, 6.0),
    Target::new("db-unique-insert", 5.5, 7.0),
];

impl Target {
    const fn new(strategy: &'static str, postgres: f64, mysql: f64) -> Self {
        Self {
            strategy,
            postgres,
            mysql,
        }
    }

    fn on(&self, database: &str) -> f64 {
        match database {
            "postgres" => self.postgres,
            _ => self.mysql,
        }
    }
}

pub async fn round_trips(databases: &[String], blocks: usize) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    for database in databases {
        let report = compare(database, blocks).await?;
        for target in &TARGETS {
            let strategy = target.strategy;
            let results = report["results"].as_array().into_iter().flatten();
            let count = results
                .filter(|row| row["trial"]["strategy"] == strategy)
                .find_map(|row| row["figures"]["round_trips_per_order"]["value"].as_f64())
                .ok_or_else(|| format!("{strategy} was not measured on {database}"))?;
            rows.push(Row::at_most(
                format!("{strategy} on {database}: round trips per order"),
                vec![count],
                target.on(database) + TOLERANCE,
            ));
        }
    }
    Ok(rows)
}

/// Runs a comparison, and returns its report.
async fn compare(database: &str, blocks: usize) -> Outcome<Value> {
    let out = tempfile::tempdir()?;
    let strategies = TARGETS.map(|target| target.strategy).join(",");
    let options = format!(
        "compare --database {database} --strategies {strategies} --vary rtt_ms=3 --batch-max 1 \
         --booking sync --guards fence --stock 20 --blocks {blocks} --time-max-s 900 --out"
    );
    let run = tokio::process::Command::new(CURRENT)
        .args(options.split_whitespace())
        .arg(out.path())
        .stdout(Stdio::null())
        .output()
        .await?;
    if !run.status.success() {
        return Err(String::from_utf8_lossy(&run.stderr).into());
    }
    let report = std::fs::read(out.path().join("report.json"))?;
    Ok(serde_json::from_slice(&report)?)
}
