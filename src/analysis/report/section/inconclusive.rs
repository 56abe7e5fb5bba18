//! Why a row is inconclusive, and what the reader can do about it.

use flashlock_document::text::{Text, text};
use flashlock_trial::check::{MUTUAL_EXCLUSION, Verdict};

use super::{distinct, locks};
use crate::run::{Expectation, Row, Run};

/// One cause can affect every row of a default run, which are then all named.
const NAMES_MAX: usize = 24;

/// Returns one sentence for each cause, with the rows that it affects and its remedy.
pub(in crate::report) fn causes(run: &Run) -> Vec<Text> {
    let sales = run.rows_without_faults().filter(|row| {
        row.worst() == Verdict::Unknown && !row.is_control() && !is_explained_with_locks(run, row)
    });
    // The summary names the scenarios that could not start together with the command that repeats them.
    let scenarios = run
        .faults()
        .iter()
        .filter(|row| row.expectation() == Expectation::Undecided && row.failure().is_none());
    let rows = Vec::from_iter(sales.chain(scenarios));

    let mut sentences = Vec::new();
    for shared in distinct(rows.iter().map(|row| cause(row))) {
        let sharing = rows.iter().filter(|row| cause(row) == shared);
        let names = Text::abbreviated(sharing.map(|row| name(row)), NAMES_MAX);
        sentences.push(text!("inconclusive-rows", rows = names, cause = shared));
    }
    sentences.extend(locks::failures(run));
    if run.libraries().iter().any(|row| row.failure().is_some()) {
        sentences.push(text!("inconclusive-adapter"));
    }
    sentences
}

/// Returns the cause and the remedy for an inconclusive row. A crash or a suspension comes before the
/// findings of the checks, because it explains those too.
pub(super) fn cause(row: &Row) -> Text {
    if let Some(failure) = row.failure() {
        let error = failure.lines().next().unwrap_or_default();
        return text!("inconclusive-failed", error = error.trim_end_matches('.'));
    }
    if row.void > 0 {
        return text!("inconclusive-disturbed");
    }
    let unknown = row
        .checks
        .iter()
        .filter(|(_, finding)| finding.verdict == Verdict::Unknown);
    let mut findings = distinct(unknown.map(|(id, _)| row.descriptions[id].clone()));
    findings.retain(|finding| *finding != Text::EMPTY);
    if !findings.is_empty() {
        Text::Clauses(findings)
    } else if row.trial.fault().is_some() && !row.is_fault_confirmed() {
        text!("inconclusive-unconfirmed")
    } else {
        text!("inconclusive-unrecorded")
    }
}

/// Returns whether [`locks::failures`] has the cause of `row`.
fn is_explained_with_locks(run: &Run, row: &Row) -> bool {
    let has_doubtful_holds = row
        .checks
        .get(MUTUAL_EXCLUSION.id)
        .is_some_and(|finding| finding.verdict == Verdict::Unknown);
    (row.failure().is_some() || has_doubtful_holds)
        && run.lock_rows().iter().any(|it| it.has_setting_of(row))
}

fn name(row: &Row) -> Text {
    match row.scenario {
        Some(_) => row.scenario_name().into(),
        None => row.label(),
    }
}
