//! The matrix of faults as data, and each of its cells as a strip: who held the lock when, and what was sold.

use std::fmt::Write;

use serde_json::{Value as Json, json};

use super::Row;
use crate::harness::bench::check::Verdict;
use crate::harness::bench::holds::holds;
use crate::harness::bench::impact::struck;
use crate::harness::bench::journal::Answer;
use crate::harness::bench::seen::Seen;

const WIDTH: f64 = 640.0;
const HEIGHT: f64 = 46.0;
/// Holders who overlap are drawn below each other.
const LANES: usize = 3;
/// What is shown before the strike, and after it was put right.
const AROUND_MS: (f64, f64) = (200.0, 600.0);

/// The rows of faults.json.
pub(super) fn json(rows: &[Row]) -> Json {
    rows.iter().map(cell).collect()
}

fn cell(row: &Row) -> Json {
    let name = row.cell.as_ref().map_or("", |cell| &cell.name);
    let parts: Vec<_> = name.split('.').collect();
    let [fault, strategy, guard, point] = parts[..] else {
        return Json::Null;
    };
    let figure = |name| row.figures.get(name).map(|figure| figure.value);
    json!({
        "cell": name,
        "strategy": strategy,
        "fault": fault,
        "point": point,
        "guard": if row.kind().has_lock() { guard } else { "–" },
        "verdict": verdict(row),
        "expected": expected(row),
        "is_expected": row.as_expected(),
        "why": row.cell.as_ref().map(|cell| &cell.why),
        "oversold": row.checks["S1"].count,
        "refused_by_fence": figure("refused_by_fence"),
        "selling_rate_during": figure("selling_rate_during"),
        "recovery_ms": figure("recovery_ms"),
        "unknown": figure("unanswered"),
        "unsold": figure("unsold"),
        "overlap_belief_ms": figure("overlap_belief_ms"),
        "landed": row.landed.is_some(),
    })
}

/// What had to come of a cell. How many it has to oversell is known once rivals have bought.
pub(super) fn expected(row: &Row) -> String {
    match (
        row.cell
            .as_ref()
            .is_some_and(|cell| !cell.breaks.is_empty()),
        row.landed,
    ) {
        (false, _) => "ok".to_string(),
        (true, Some((oversold, _))) if oversold > 0 => format!("violated({oversold})"),
        (true, _) => "violated".to_string(),
    }
}

/// What came of a cell, in the words in which it was expected.
pub(super) fn verdict(row: &Row) -> String {
    match row.worst() {
        _ if row.landed.is_none() => "unknown".to_string(),
        Verdict::Ok | Verdict::NotTried => "ok".to_string(),
        Verdict::Unknown => "unknown".to_string(),
        Verdict::Violated => match row.checks["S1"].count {
            0 => "violated".to_string(),
            oversold => format!("violated({oversold})"),
        },
    }
}

/// What happened around a fault, in milliseconds since it struck.
#[derive(Debug)]
pub(super) struct Strip {
    healed: f64,
    /// From when to when a holder believed to have the lock.
    holds: Vec<(f64, f64)>,
    /// When orders were confirmed.
    sold: Vec<f64>,
}

impl Strip {
    pub(super) fn of(seen: &Seen) -> Option<Self> {
        let (struck, healed) = struck(seen)?;
        let since = |at: u64| (at as f64 - struck as f64) / 1e6;
        let sold = seen
            .calls()
            .filter(|(_, _, call)| call.answer == Answer::Booked);
        Some(Self {
            healed: since(healed),
            holds: holds(seen)
                .iter()
                .map(|hold| (since(hold.granted), since(hold.ended)))
                .collect(),
            sold: sold.map(|(_, at, _)| since(at)).collect(),
        })
    }
}

/// A strip for each cell: the fault in grey, holders of the lock as bars, orders as ticks.
pub(super) fn strips(rows: &[&Row]) -> String {
    let strips: Vec<_> = rows
        .iter()
        .filter_map(|row| Some((row, row.strip.as_ref()?)))
        .collect();
    let height = HEIGHT * strips.len() as f64;
    let mut svg = format!(
        "<details open><summary>Each cell over time: the fault in grey, who has the lock as bars, orders as ticks</summary>\
         <svg viewBox='0 0 {WIDTH} {height}' role='img'><title>Faults over time</title>"
    );
    for (
        n,
        (
            row,
            Strip {
                healed,
                holds,
                sold,
            },
        ),
    ) in strips.into_iter().enumerate()
    {
        let top = HEIGHT * n as f64;
        let (from, to) = (-AROUND_MS.0, healed + AROUND_MS.1);
        let x = |ms: f64| (ms.clamp(from, to) - from) / (to - from) * WIDTH;
        let is_shown = |from_ms: f64, to_ms: f64| to_ms > from && from_ms < to;
        let (struck, width) = (x(0.0), x(*healed) - x(0.0));
        let _in_memory = write!(
            svg,
            "<rect x='{struck:.1}' y='{}' width='{width:.1}' height='26' opacity='.15'/>\
             <text x='0' y='{}'>{}, {healed:.0} ms</text>",
            top + 16.0,
            top + 12.0,
            row.name
        );
        let mut lanes = [f64::MIN; LANES];
        for (begun, ended) in holds
            .iter()
            .filter(|(begun, ended)| is_shown(*begun, *ended))
        {
            let lane = lanes
                .iter()
                .position(|until| until <= begun)
                .unwrap_or(LANES - 1);
            lanes[lane] = *ended;
            let y = top + 20.0 + 5.0 * lane as f64;
            let _in_memory = write!(
                svg,
                "<path class='line c{lane}' d='M{:.1} {y}H{:.1}'/>",
                x(*begun),
                x(*ended) + 1.0
            );
        }
        for at in sold.iter().filter(|at| is_shown(**at, **at)) {
            let _in_memory = write!(
                svg,
                "<path class='line c2' d='M{:.1} {}v7'/>",
                x(*at),
                top + 35.0
            );
        }
    }
    svg + "</svg></details>"
}
