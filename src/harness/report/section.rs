//! What a report says, section by section. A table's first column says what a row is about.

mod basis;
mod choice;
mod speed;

use std::path::Path;

use serde::Serialize;

use super::matrix;
use super::{Row, Run, Value};
use crate::harness::bench::check::{CHECKS, Finding, Verdict};
use crate::harness::bench::figure::{ANSWERS, COST, Figure, SPEED};
use crate::harness::bench::plan::CONTROL;

/// Of a strategy's capacity: busy, and not at its limit.
pub(super) const USUAL_LOAD: u8 = 70;
const NOT_TRIED: &str = "not tried";

#[derive(Serialize)]
pub(super) struct Section {
    pub title: String,
    pub note: String,
    pub head: Vec<String>,
    pub rows: Vec<Vec<String>>,
    /// SVG, or nothing.
    pub chart: String,
}

pub(super) fn all(run: &Run, dir: &Path) -> Vec<Section> {
    let faults: Vec<&Row> = run.faults.iter().collect();
    let (controls, strategies): (Vec<&Row>, Vec<&Row>) = run
        .results
        .iter()
        .partition(|row| row.trial.strategy == CONTROL);
    let all = || {
        run.results
            .iter()
            .chain(&run.loads)
            .chain(&run.curves)
            .chain(&run.faults)
    };
    let mut sections = Vec::new();
    if !run.results.is_empty() {
        sections.push(choice::choice(run));
    }
    sections.extend(reasons(all(), dir));
    if !faults.is_empty() {
        sections.push(broken(&faults));
    }
    if let Some(first) = strategies.first() {
        if first.trial.rate.is_some() {
            sections.push(speed::latency(&strategies));
        } else {
            sections.push(speed::speed(&strategies));
            sections.extend(speed::ranking(run, &strategies));
        }
    }
    sections.extend(speed::load(run));
    sections.extend(speed::curve(run));
    if !strategies.is_empty() {
        let note = "Work for each order until it is sold out, and answers that decide nothing. Geometric means over blocks with 95 % intervals.";
        sections.push(figures(
            "What does an order cost?",
            note,
            &[COST, ANSWERS].concat(),
            &strategies,
        ));
        sections.push(choice::textbook(run));
    }
    if !controls.is_empty() {
        let note = "They have no lock. If they oversell, this load finds what is unsafe.";
        sections.push(figures("Controls", note, SPEED, &controls));
    }
    // Of the many loads, those that broke something.
    let is_shown = |row: &&Row| {
        let is_load = row.trial.lasts_ms.is_some() || row.trial.varied.is_some();
        !is_load || row.worst() >= Verdict::Unknown
    };
    sections.extend([
        safety(&all().filter(is_shown).collect::<Vec<_>>()),
        basis::validity(run),
        basis::place(run),
        basis::again(run, dir),
    ]);
    sections
}

impl Section {
    pub(super) fn new(
        title: &'static str,
        note: impl Into<String>,
        head: impl IntoIterator<Item = impl ToString>,
        rows: impl Iterator<Item = Vec<String>>,
    ) -> Self {
        let head = [String::new()]
            .into_iter()
            .chain(head.into_iter().map(|head| head.to_string()));
        let (mut head, mut rows): (Vec<_>, Vec<Vec<_>>) = (head.collect(), rows.collect());
        // A column without any figure says nothing.
        for column in (1..head.len()).rev() {
            if !rows.is_empty() && rows.iter().all(|row| row[column] == "–") {
                head.remove(column);
                rows.iter_mut().for_each(|row| drop(row.remove(column)));
            }
        }
        Self {
            title: title.to_string(),
            note: note.into(),
            head,
            rows,
            chart: String::new(),
        }
    }
}

fn safety(rows: &[&Row]) -> Section {
    let promises: Vec<_> = CHECKS
        .iter()
        .map(|check| format!("{}: {}", check.id, check.promise))
        .collect();
    // Whether this load oversells what has no lock. If not, it says nothing of a lock that has no guard.
    let is_proven = rows.iter().any(|row| row.proves_the_load());
    let rows = rows.iter().map(|row| {
        let has_lock_alone =
            row.trial.guard == "none" && row.kind().has_lock() && row.trial.strategy != CONTROL;
        let is_open = has_lock_alone && !is_proven && row.trial.fault.is_none();
        let judged = CHECKS.iter().map(|check| match &row.checks[check.id] {
            Finding {
                verdict: Verdict::Ok,
                ..
            } if is_open && check.id == "S1" => "not proven".to_string(),
            finding => verdict(finding),
        });
        let refused = row
            .figures
            .get("refused_by_fence")
            .filter(|_| row.trial.guard == "fence");
        let refused = refused.map_or("–".to_string(), cell);
        [row.name.clone()]
            .into_iter()
            .chain(judged)
            .chain([refused])
            .collect()
    });
    let head = CHECKS
        .iter()
        .map(|check| check.id)
        .chain(["refused by the fence"]);
    Section::new("Which promises?", promises.join("; ") + ".", head, rows)
}

fn verdict(finding: &Finding) -> String {
    match finding.verdict {
        Verdict::Ok => "ok".to_string(),
        Verdict::NotTried => NOT_TRIED.to_string(),
        Verdict::Unknown => "unknown".to_string(),
        Verdict::Violated => format!("violated({})", finding.count),
    }
}

/// Why each promise was broken, if any was where it had to hold, or in a control. What a fault had to break stands with it.
fn reasons<'a>(rows: impl Iterator<Item = &'a Row>, dir: &Path) -> Option<Section> {
    let rows = rows.filter(|row| row.as_expected() != Some(true));
    let findings = rows.flat_map(|row| {
        row.checks
            .iter()
            .map(move |(id, finding)| (row, id, finding))
    });
    let broken = findings.filter(|(_, _, finding)| finding.verdict == Verdict::Violated);
    let said = broken
        .map(|(row, id, finding)| vec![row.name.clone(), id.to_string(), finding.says.clone()]);
    let note = format!(
        "In the trial where it was worst. `flashlock check {}` shows the events.",
        dir.display()
    );
    let section = Section::new("What was violated?", note, ["", ""], said);
    (!section.rows.is_empty()).then_some(section)
}

fn broken(faults: &[&Row]) -> Section {
    let as_expected = faults
        .iter()
        .filter(|row| row.as_expected() == Some(true))
        .count();
    let note = format!(
        "{as_expected} of {} as expected. A buyer stops at a point of its purchase, and something breaks. Rivals buy, wait or are kept out; then it is put right. violated(n): n units too many were sold. `flashlock faults NAME` plays a cell again.",
        faults.len()
    );
    let cells = faults.iter().map(|row| {
        let says = match row.as_expected() {
            Some(true) => "as expected".to_string(),
            Some(false) if !row.recovers() => "UNEXPECTED: too long without a sale".to_string(),
            Some(false) => format!("UNEXPECTED: not {}", matrix::expected(row)),
            None => "unknown: the fault did not land".to_string(),
        };
        let figure = |name| row.figures.get(name).map_or("–".to_string(), cell);
        vec![
            row.cell
                .as_ref()
                .map_or(row.name.clone(), |cell| cell.name.to_string()),
            matrix::verdict(row),
            says,
            row.fault.clone().unwrap_or_default(),
            figure("refused_by_fence"),
            figure("selling_rate_during"),
            figure("recovery_ms"),
        ]
    });
    let head = [
        "verdict",
        "",
        "what the server said to the buyer, and why",
        "refused by the fence",
        "orders/s meanwhile",
        "ms until the next order",
    ];
    let section = Section::new("What if something breaks?", note, head, cells);
    Section {
        chart: matrix::strips(faults),
        ..section
    }
}

fn figures(title: &'static str, note: &str, figures: &[Figure], rows: &[&Row]) -> Section {
    let cells = rows.iter().map(|row| {
        let lost = if row.void > 0 {
            format!(", {} lost a server", row.void)
        } else {
            String::new()
        };
        let sold_out = format!("{} of {}{lost}", row.sold_out_in, row.trials);
        let cells = figures
            .iter()
            .map(|figure| row.figures.get(figure.name).map_or("–".to_string(), cell));
        [row.name.clone(), sold_out]
            .into_iter()
            .chain(cells)
            .collect()
    });
    let head = ["sold out"]
        .into_iter()
        .chain(figures.iter().map(|figure| figure.head));
    Section::new(title, note, head, cells)
}

/// How long buyers waited at these quantiles, in milliseconds. In place of the last one, if it has too few samples, the
/// highest that has enough, with its name.
fn waits(row: &Row, quantiles: &[u8]) -> String {
    if row.trial.rate.is_none() {
        return "–".to_string();
    }
    let waits = quantiles
        .iter()
        .map(|q| row.figure(&format!("booked_p{q}_ms")).map(number));
    let mut waits: Vec<_> = waits.collect();
    if let Some(last @ None) = waits.last_mut() {
        let highest = row.percentiles.last().filter(|(q, _)| *q > 50.0);
        *last = highest.map(|(q, ms)| format!("{} (p{q:.1})", number(*ms)));
    }
    let waits: Vec<_> = waits
        .into_iter()
        .map(|wait| wait.unwrap_or("–".to_string()))
        .collect();
    let bound = if row.is_client_bound() {
        ", client-bound"
    } else {
        ""
    };
    waits.join(" / ") + bound
}

pub(super) fn cell(value: &Value) -> String {
    match value.interval {
        Some([low, high]) => format!(
            "{} [{}, {}]",
            number(value.value),
            number(low),
            number(high)
        ),
        None => number(value.value),
    }
}

fn number(value: f64) -> String {
    match value {
        f64::INFINITY => "∞".to_string(),
        100.0.. => format!("{value:.0}"),
        10.0.. => format!("{value:.1}"),
        0.0 => "0".to_string(),
        _ => format!("{value:.2}"),
    }
}
