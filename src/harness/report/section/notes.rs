//! The notes under the summary's table: what the run showed, and how far to trust it.

use super::decision::stall_with_setting;
use super::distinct;
use crate::domain::activity::Guard;
use crate::harness::bench::buyers::RUNAWAY_FACTOR;
use crate::harness::run::{ACCEPTANCE, Row, Run};
use crate::harness::text::{Text, by_id, text};

pub(super) fn notes(run: &Run) -> Vec<Text> {
    let stall = run.choices().next().map(|row| {
        text!(
            "summary-stall",
            stall = stall_with_setting(row.worst_stall())
        )
    });
    [
        skipped_note(run),
        unrecorded_gates(run.rows_without_faults().chain(&run.faults)),
        acceptance_note(run),
        fencing_note(run),
        control_note(run),
        precision_note(run),
        generator_note(run),
        stall,
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Counts the rows in which an earlier release did not record the gate, if there are any.
pub(in crate::harness::report) fn unrecorded_gates<'a>(
    rows: impl Iterator<Item = &'a Row>,
) -> Option<Text> {
    let count = rows.filter(|row| row.lacks_gate()).count();
    (count > 0).then(|| text!("summary-gate-not-recorded", count = count))
}

fn fencing_note(run: &Run) -> Option<Text> {
    let paused = || {
        run.faults
            .iter()
            .filter(|row| row.is_unguarded_lock() && row.is_fault_confirmed())
            .filter(|row| {
                row.scenario_id()
                    .is_some_and(|id| id.fault == "holder_pause")
            })
    };
    let total = distinct(paused().map(Row::kind)).len();
    let oversold = distinct(
        paused()
            .filter(|row| row.oversold_units() > 0)
            .map(Row::kind),
    );
    (total > 0).then(|| text!("summary-fencing", count = oversold.len(), total = total))
}

fn control_note(run: &Run) -> Option<Text> {
    let control = run
        .results
        .iter()
        .find(|row| row.is_control() && row.has_guard(Guard::None))?;
    if !control.validates_load() {
        return Some(text!(
            "summary-weak-control",
            count = control.oversold_in,
            total = control.trials
        ));
    }
    let stock = i64::from(control.trial.stock);
    let sold = stock + control.oversold_units();
    let mut note = vec![text!("summary-control", sold = sold, stock = stock)];
    if sold >= stock * i64::from(RUNAWAY_FACTOR) {
        note.push(text!("summary-control-capped"));
    }
    Some(Text::Sentences(note))
}

fn precision_note(run: &Run) -> Option<Text> {
    let (_, ratio) = run
        .band()
        .filter(|(row, _)| row.throughput().is_some() && !run.is_partial())?;
    if run.passes_a_a_check() == Some(false) {
        return Some(text!("summary-biased", ratio = ratio.to_string()));
    }
    Some(match run.detectable_difference() {
        Some(fraction) => text!(
            "summary-precision",
            percent = (fraction * 100.0).ceil(),
            ratio = ratio.to_string()
        ),
        None => text!("summary-no-precision"),
    })
}

fn acceptance_note(run: &Run) -> Option<Text> {
    let batch_max = run.choices().map(|row| row.trial.batch_max).max()?;
    let rates: Vec<_> = run
        .choices()
        .filter(|row| row.trial.batch_max == batch_max && row.trial.rate.is_none())
        .filter_map(|row| {
            Some(format!(
                "{} {}",
                row.trial.strategy,
                row.metric(ACCEPTANCE)?.with_margin()
            ))
        })
        .collect();
    (!rates.is_empty()).then(|| text!("summary-acceptance", rates = Text::list(rates)))
}

/// States whether the load generator limited any result, or else how much CPU it took.
fn generator_note(run: &Run) -> Option<Text> {
    let limited: Vec<_> = run
        .choices()
        .filter(|row| row.is_client_bound())
        .map(Row::label)
        .collect();
    if !limited.is_empty() {
        return Some(text!(
            "summary-client-bound",
            rows = Text::abbreviated(limited, 1)
        ));
    }
    let cores = run
        .choices()
        .filter_map(|row| row.figure("buyers_cores"))
        .reduce(f64::max)?;
    Some(text!("summary-generator", cores = format!("{cores:.1}")))
}

fn skipped_note(run: &Run) -> Option<Text> {
    let skipped = run.skipped_servers()?;
    let servers = skipped.keys().map(|server| by_id::server(server));
    let packages = distinct(skipped.values().map(String::as_str)).join(" ");
    Some(text!(
        "summary-skipped",
        servers = Text::list(servers),
        packages = packages
    ))
}
