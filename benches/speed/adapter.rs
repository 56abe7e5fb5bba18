//! Checks that an adapter does not distort a comparison: Redisson should sell about as fast behind its
//! adapter as in the Java reference shop, on MySQL at the same delay.

use std::path::Path;

use super::java_shop::run_build;
use super::ordinary::{DELAYS_MS, measure, run_comparison};
use super::{Outcome, Row};

/// The shop's design that holds a Redisson lock around its transaction.
const DESIGN: &str = "redis-lock";
const DELAY_MS: f64 = DELAYS_MS[0];
/// The target for the difference of the rates, relative to the shop's.
const RATES_APART_MAX: f64 = 1.0 / 3.0;

pub async fn adapter(rounds: usize) -> Outcome<Vec<Row>> {
    let out = tempfile::tempdir()?;
    let behind_adapter = rate_behind_adapter(&out.path().join("run")).await?;
    let [in_shop, _] = measure(&[DESIGN], rounds).await?[DESIGN];

    let ratio = behind_adapter / in_shop;
    println!(
        "Redisson at {DELAY_MS} ms: {behind_adapter:.0}/s behind its adapter and {in_shop:.0}/s \
         in the Java shop, a ratio of {ratio:.2}"
    );
    Ok(vec![Row::at_most(
        "Redisson: the relative difference of its rate behind the adapter",
        vec![(ratio - 1.0).abs()],
        RATES_APART_MAX,
    )])
}

async fn rate_behind_adapter(out: &Path) -> Outcome<f64> {
    let program = run_build("examples/adapters/build.sh", &["redisson"]).await?;
    let options = format!(
        "compare --lock redisson redis {program}.compare --ordinary none --blocks 5 \
         --database mysql --rtt-ms {DELAY_MS} --out {}",
        out.display()
    );
    let report = run_comparison(&options, out).await?;
    let rate = report["locks"][0]["figures"]["selling_rate_per_s"]["value"].as_f64();
    Ok(rate.ok_or("the comparison has no rate for Redisson")?)
}
