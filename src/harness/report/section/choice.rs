//! What to choose, and the table that textbooks have.

use super::{NOT_TRIED, Section, USUAL_LOAD, cell, number, waits};
use crate::harness::advise::{Requirements, advise};
use crate::harness::bench::check::Verdict;
use crate::harness::report::{Outcome, Row, Run};

/// The first thing to read: what to choose, and why.
pub(super) fn choice(run: &Run) -> Section {
    let profile = match run.plan["profile"].as_str() {
        Some("quick") => " A quick run: take standard before a decision.",
        _ => "",
    };
    let advice = advise(run, &Requirements::default());
    let take = match (run.outcome, advice.ranked.as_slice()) {
        (Outcome::Held, [first, ..]) => {
            format!(" Take {}: {}.", first.name, first.reasons.join("; "))
        }
        _ => String::new(),
    };
    // The best first.
    let names: Vec<_> = advice
        .ranked
        .iter()
        .chain(&advice.ruled_out)
        .map(|choice| &choice.name)
        .collect();
    let mut choices: Vec<&Row> = run.choices().collect();
    choices.sort_by_key(|row| names.iter().position(|name| **name == row.name));
    let rows = choices.into_iter().map(|row| {
        let faults: Vec<_> = run
            .faults_of(row)
            .filter(|fault| fault.landed.is_some())
            .collect();
        let survived = run.survived(row).len();
        let oversold = faults.iter().map(|fault| fault.checks["S1"].count).max();
        let under_faults = match oversold {
            None => NOT_TRIED.to_string(),
            Some(0) => format!("holds in {survived} of {}", faults.len()),
            Some(oversold) => format!("oversells {oversold}"),
        };
        let in_a_crowd = match row.worst() {
            Verdict::Ok | Verdict::NotTried => "holds",
            Verdict::Unknown => "unknown",
            Verdict::Violated => "violated",
        };
        let figure = |name| row.figures.get(name).map_or("–".to_string(), cell);
        let usual = run.under_load(row, USUAL_LOAD).unwrap_or(row);
        let recovery = faults
            .iter()
            .filter_map(|fault| fault.figure("recovery_ms"))
            .reduce(f64::max);
        vec![
            row.name.clone(),
            in_a_crowd.to_string(),
            under_faults,
            run.class(row).to_string(),
            figure("selling_rate_per_s"),
            waits(usual, &[50, 99]),
            row.figure("cpu_us").map_or("–".to_string(), number),
            row.figure("fairness").map_or("–".to_string(), number),
            recovery.map_or("–".to_string(), |ms| number(ms / 1e3)),
            or_none(row.servers()),
        ]
    });
    let head = [
        "in a crowd",
        "under faults",
        "an answer survives",
        "orders/s",
        "p50 / p99 ms at 70 %",
        "CPU µs per order",
        "fairness",
        "s to recover",
        "to operate as well",
    ];
    Section::new(
        "What should I choose?",
        format!("{}{profile}{take}", run.outcome.says()),
        head,
        rows,
    )
}

fn or_none(names: Vec<&str>) -> String {
    if names.is_empty() {
        "–".to_string()
    } else {
        names.join(", ")
    }
}

/// What the textbooks compare, filled from this run.
pub(super) fn textbook(run: &Run) -> Section {
    let rows = run.choices().map(|row| {
        let rate = run
            .capacity(row)
            .or(row.figures.get("selling_rate_per_s").copied());
        let faults = run.faults_of(row).count();
        let consistency = match run.verdict(row) {
            Verdict::Ok | Verdict::NotTried if faults > 0 => "holds, also under faults",
            Verdict::Ok | Verdict::NotTried => "holds in a crowd",
            Verdict::Unknown => "unknown",
            Verdict::Violated => "violated",
        };
        // Not every server counts its commands.
        let unknown = if row.servers().is_empty() { "0" } else { "–" };
        let busy = row
            .figure("lock_server_commands")
            .map_or(unknown.to_string(), number);
        vec![
            row.name.clone(),
            rate.map_or("–".to_string(), |rate| number(rate.value)),
            consistency.to_string(),
            or_none(run.survived(row)),
            busy,
            row.kind().profile().choose_it_for.to_string(),
        ]
    });
    let head = [
        "concurrency: orders/s",
        "consistency",
        "reliability: faults survived",
        "complexity: commands beside the database",
        "where it fits",
    ];
    let note = "All but the last column is from this run.";
    Section::new("As the textbooks compare them", note, head, rows)
}
