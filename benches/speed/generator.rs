//! Compares the load generator of `flashlock compare` with wrk, on the same process and activity
//! settings and with as many connections.

use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};

use super::sale::{CURRENT, Sale, Setup};
use super::testbed::{create_activity, wrk};
use super::{Outcome, Row};

const CONNECTIONS: [u32; 2] = [64, 256];

pub async fn generator(rounds: usize) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    for connections in CONNECTIONS {
        let mut ratios = Vec::new();
        for _ in 0..rounds {
            ratios.push(our_rate(connections).await? / wrk_rate(connections).await?);
        }
        let name =
            format!("batched orders/s of compare / of wrk, one process, {connections} connections");
        rows.push(Row::at_least(name, ratios, 0.8));
    }
    Ok(rows)
}

/// Runs a comparison whose saturation step has `connections` clients, and returns that step's rate.
async fn our_rate(connections: u32) -> Outcome<f64> {
    let out = tempfile::tempdir()?;
    // A batched design has twice the clients of `--crowd` per process, and the step four times those.
    let options = format!(
        "compare --profile standard --capacity-blocks 0 --strategies db-conditional-update \
         --batch-max 64 --rtt-ms 0 --processes 1 --blocks 5 --stock 20 --crowd {} --out",
        connections / 8
    );
    // Only the rate matters here, so the exit status is ignored.
    tokio::process::Command::new(CURRENT)
        .args(options.split_whitespace())
        .arg(out.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .await?;
    step_rate(out.path(), connections)
}

fn step_rate(run: &Path, connections: u32) -> Outcome<f64> {
    let report: Value = serde_json::from_slice(&std::fs::read(run.join("report.json"))?)?;
    let mut loads = report["loads"].as_array().into_iter().flatten();
    let step = loads.find(|row| row["trial"]["crowd"] == connections && row["slices"] != 0);
    let rate = step.and_then(|row| row["figures"]["selling_rate_per_s"]["value"].as_f64());
    Ok(rate.ok_or("the comparison has no step with that many clients")?)
}

/// Returns wrk's orders per second, on a new process and empty tables as in a comparison.
async fn wrk_rate(connections: u32) -> Outcome<f64> {
    let setup = Setup {
        terms: json!({}),
        ..Setup::default()
    };
    let sale = Sale::open(setup).await?;
    let http = flashlock_platform::http::http_client().no_proxy().build()?;
    let terms = json!({"skus": [{"sku": "tea", "stock": 1_000_000}]});
    let path = format!(
        "/v1/activities/{}/orders",
        create_activity(&http, &sale.service, terms).await?
    );

    let _warm_up = wrk(&sale.service, &path, connections, 0).await?;
    wrk(&sale.service, &path, connections, 0).await
}
