//! Checks the ordinary transactions of `flashlock compare`, and the advice that rests on them, against
//! the Java reference shop on MySQL.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use rand::seq::SliceRandom;
use serde_json::Value;
use tokio::process::Command;

use super::java_shop::{Servers, WARM_UP_TURN};
use super::load::Load;
use super::sale::CURRENT;
use super::{Outcome, Row, java_spike, median};

const DESIGNS: [&str; 12] = [
    "update-first",
    "update-last",
    "for-update",
    "buckets",
    "unit-rows",
    "redis-lock",
    "lua",
    "read-first",
    "lua-gate",
    "read-buckets",
    "flag-buckets",
    "lua-buckets",
];
/// `version` needs as long to serve each client once as all other designs together, so it runs
/// only with this many rounds.
const VERSION_ROUNDS_MIN: usize = 5;
const WARM_UP: Duration = Duration::from_secs(40);
/// The designs whose rate depends on their round trips alone.
const SERIAL: [&str; 4] = ["update-first", "update-last", "for-update", "redis-lock"];
pub const DELAYS_MS: [f64; 2] = [1.0, 3.0];
/// The clients are those of a comparison.
const LOAD: Load = Load {
    connections: 64,
    requests: u64::MAX,
    duration: Duration::from_secs(1),
};
const ROUND_TRIPS_APART_MAX: f64 = 1.0;
const RATES_APART_MAX: f64 = 0.25;
/// Designs must have the same order wherever the shop's rates differ by this factor.
const RANKED_FACTOR: f64 = 4.0 / 3.0;
const REQUIREMENTS: &str =
    "stock = 1000\ndatabase = 'mysql'\nrtt_ms = 3\ntransactions = 'ordinary'";

/// Orders per second at each of [`DELAYS_MS`].
pub type Rates = [f64; 2];

/// The slices of one design in the Java shop.
#[derive(Clone, Default)]
struct Slices {
    /// The orders per second of each round, at each of [`DELAYS_MS`].
    rates: [Vec<f64>; 2],
    elapsed_s: f64,
    compilation_s: f64,
}

pub async fn ordinary(rounds: usize) -> Outcome<Vec<Row>> {
    let mut designs = DESIGNS.to_vec();
    if rounds >= VERSION_ROUNDS_MIN {
        designs.push("version");
    }
    let out = tempfile::tempdir()?;
    let report = compare(&out.path().join("run"), &designs).await?;
    let mut ours = BTreeMap::new();
    for design in &designs {
        ours.insert(*design, rates(&report, &format!("ordinary {design}"))?);
    }

    let java = measure(&designs, rounds).await?;
    let mut rows = Vec::new();
    for design in designs {
        let own = ours[design];
        let theirs = java[design];
        rows.push(Row::at_most(
            format!(
                "{design}: {own:.0?}/s and {:.1} round trips, Java {theirs:.0?} and {:.1}",
                round_trips(own),
                round_trips(theirs)
            ),
            vec![(round_trips(own) - round_trips(theirs)).abs()],
            ROUND_TRIPS_APART_MAX,
        ));
    }
    rows.push(misranked(&ours, &java));
    let advice = advise(out.path()).await?;
    rows.extend(check_advice(&advice, &java)?);
    Ok(rows)
}

/// Runs whole sales on the Java shop, without a comparison.
pub async fn spike_only(rounds: usize) -> Outcome<Vec<Row>> {
    java_spike::check(&Servers::start().await?, rounds).await
}

/// Returns the shop's median rates. Each round runs all designs in a new random order, so that a
/// drift of the machine or of the JVM affects them alike.
pub async fn measure<'a>(designs: &[&'a str], rounds: usize) -> Outcome<BTreeMap<&'a str, Rates>> {
    let servers = Servers::start().await?;
    let mut shops = servers.cold_shops(designs).await?;
    let warm_at = Instant::now() + WARM_UP;
    while Instant::now() < warm_at {
        for shop in &mut shops {
            shop.orders_per_s(WARM_UP_TURN, 0.0).await?;
        }
    }

    let mut slices = vec![Slices::default(); shops.len()];
    let mut turns: Vec<_> = shops.iter_mut().zip(&mut slices).collect();
    for _ in 0..rounds {
        turns.shuffle(&mut rand::rng());
        for (shop, own) in &mut turns {
            let compiled_s = shop.compilation_s()?;
            let started = Instant::now();
            for (rates, delay_ms) in own.rates.iter_mut().zip(DELAYS_MS) {
                rates.push(shop.orders_per_s(LOAD, delay_ms).await?);
            }
            own.elapsed_s += started.elapsed().as_secs_f64();
            own.compilation_s += shop.compilation_s()? - compiled_s;
        }
    }

    let mut medians = BTreeMap::new();
    for (design, own) in designs.iter().zip(slices) {
        println!(
            "Java {design}: {:.0?}/s by delay and round, while the JIT used {:.2} cores",
            own.rates,
            own.compilation_s / own.elapsed_s
        );
        medians.insert(*design, own.rates.map(|rates| median(&rates)));
    }
    Ok(medians)
}

fn round_trips([near, far]: Rates) -> f64 {
    (1e3 / far - 1e3 / near) / (DELAYS_MS[1] - DELAYS_MS[0])
}

fn misranked(ours: &BTreeMap<&str, Rates>, java: &BTreeMap<&str, Rates>) -> Row {
    let mut pairs = 0;
    let mut wrong = 0;
    for delay in 0..DELAYS_MS.len() {
        for (fast, slow) in java.keys().flat_map(|a| java.keys().map(move |b| (*a, *b))) {
            if java[fast][delay] >= java[slow][delay] * RANKED_FACTOR {
                pairs += 1;
                wrong += u32::from(ours[fast][delay] <= ours[slow][delay]);
            }
        }
    }
    let name = format!("Pairs in the wrong order, of {pairs} that differ by a third in Java");
    Row::at_most(name, vec![wrong.into()], 0.0)
}

fn check_advice(advice: &Value, java: &BTreeMap<&str, Rates>) -> Outcome<Vec<Row>> {
    let at_3_ms = |design: &str| java[design][1];
    let mut rows = Vec::new();
    for design in SERIAL {
        let groups = ["ranked", "ruled_out"].map(|group| advice[group].as_array());
        let mut candidates = groups.into_iter().flatten().flatten();
        let candidate = candidates.find(|it| it["name"] == format!("ordinary {design}"));
        let rate = candidate.and_then(|it| it["rate"]["per_s"].as_f64());
        let rate = rate.ok_or_else(|| format!("advise has no rate for {design}"))?;
        rows.push(Row::at_most(
            format!("{design}: the relative error of advise's {rate:.0}/s"),
            vec![(rate / at_3_ms(design) - 1.0).abs()],
            RATES_APART_MAX,
        ));
    }
    Ok(rows)
}

fn rates(report: &Value, name: &str) -> Outcome<Rates> {
    let rate = |delay_ms: f64| {
        let groups = ["ordinary", "curves", "loads"].map(|group| report[group].as_array());
        let mut rows = groups.into_iter().flatten().flatten();
        let row = rows.find(|row| row["name"] == format!("{name}, rtt_ms {delay_ms}"));
        row.and_then(|row| row["figures"]["selling_rate_per_s"]["value"].as_f64())
            .ok_or_else(|| format!("{name} was not measured at {delay_ms} ms"))
    };
    Ok([rate(DELAYS_MS[0])?, rate(DELAYS_MS[1])?])
}

/// A sweep gives even the slow designs five slices at each delay, and has no spike.
async fn compare(out: &Path, designs: &[&str]) -> Outcome<Value> {
    let options = format!(
        "compare --database mysql --strategies db-conditional-update --batch-max 1 --ordinary {} \
         --vary rtt_ms=1,3 --blocks 5 --stock 32 --out {}",
        designs.join(","),
        out.display()
    );
    run_comparison(&options, out).await
}

/// Runs a comparison on MySQL that writes to `out`, and returns its report.
pub async fn run_comparison(options: &str, out: &Path) -> Outcome<Value> {
    flashlock(options).await?;
    let report: Value = serde_json::from_slice(&std::fs::read(out.join("report.json"))?)?;
    if report["environment"]["mariadb"]["tls"] != "on" {
        return Err("the Java shop uses TLS, but the comparison did not".into());
    }
    Ok(report)
}

async fn advise(dir: &Path) -> Outcome<Value> {
    std::fs::write(dir.join("sale.toml"), REQUIREMENTS)?;
    let dir = dir.display();
    let options = format!("advise --json --run {dir}/run --requirements {dir}/sale.toml");
    Ok(serde_json::from_slice(&flashlock(&options).await?)?)
}

async fn flashlock(options: &str) -> Outcome<Vec<u8>> {
    let mut command = Command::new(CURRENT);
    let run = command.args(options.split_whitespace()).output().await?;
    if !run.status.success() {
        return Err(String::from_utf8_lossy(&[run.stdout, run.stderr].concat()).into());
    }
    Ok(run.stdout)
}
