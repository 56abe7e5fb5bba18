//! Runs each named or borderline cell of a comparison's map once on the Java reference shop, with
//! that cell's design. The borderline cells show whether the model needs its margin.

use std::collections::BTreeSet;
use std::path::Path;

use serde::Deserialize;

use super::java_shop::Servers;
use super::java_spike::{DELAY_MS, sell, warm};
use super::{Outcome, Row};

/// The time within which the map promises 99% of the answers.
const LIMIT_MS: f64 = 1000.0;
/// The target for the ratio of the shop's p99 to that limit. A borderline cell has none.
const RATIO_MAX: f64 = 2.0;
/// A larger sale would mostly test the load generator.
const BUYERS_PER_S_MAX: f64 = 10_000.0;

#[derive(Deserialize)]
struct Report {
    map: Vec<Cell>,
    /// Schema 2 has the summary's map under this name.
    ordinary_map: Option<Vec<Cell>>,
}

#[derive(Deserialize)]
struct Cell {
    units: f64,
    buyers_per_s: f64,
    name: String,
    assessment: Assessment,
}

#[derive(Deserialize)]
struct Assessment {
    fit: Fit,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum Fit {
    Holds,
    Marginal,
    #[serde(other)]
    Other,
}

impl Cell {
    fn design(&self) -> &str {
        self.name.trim_start_matches("ordinary ")
    }
}

pub async fn check(report: Option<&Path>) -> Outcome<Vec<Row>> {
    let report = report.ok_or(
        "java-map needs --report, from flashlock compare --profile standard --database mysql",
    )?;
    let report: Report = serde_json::from_slice(&std::fs::read(report)?)?;
    let mut cells = report.ordinary_map.unwrap_or(report.map);
    cells.retain(|cell| cell.assessment.fit != Fit::Other && cell.buyers_per_s <= BUYERS_PER_S_MAX);
    cells.sort_by(|a, b| a.buyers_per_s.total_cmp(&b.buyers_per_s));
    if cells.is_empty() {
        return Err("the report's map names no ordinary transaction".into());
    }

    let designs = Vec::from_iter(BTreeSet::from_iter(cells.iter().map(Cell::design)));
    let servers = Servers::start().await?;
    let mut shops = servers.cold_shops(&designs).await?;
    warm(&mut shops).await?;
    servers.set_delay(DELAY_MS);

    let mut rows = Vec::new();
    for cell in &cells {
        let shop = &shops[designs.partition_point(|it| *it < cell.design())];
        let sale = sell(&servers, shop, cell.units as u64, cell.buyers_per_s as u64).await?;
        let name = format!(
            "{}, {} units at {} buyers/s, {} gave up: p99 / limit",
            cell.design(),
            cell.units,
            cell.buyers_per_s,
            sale.gave_up
        );
        let ratio_max = match cell.assessment.fit {
            Fit::Holds => RATIO_MAX,
            Fit::Marginal | Fit::Other => f64::INFINITY,
        };
        rows.push(Row::at_most(
            name,
            vec![sale.longer_p99_ms() / LIMIT_MS],
            ratio_max,
        ));
    }
    Ok(rows)
}
