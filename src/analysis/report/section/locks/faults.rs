//! What the libraries did when a process was killed, a holder paused, or a node failed.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Status, format_number};
use flashlock_service::domain::strategy::Server;
use flashlock_trial::check::Verdict;
use flashlock_trial::definition::{Failover, Subject, Workload};
use flashlock_trial::metrics::lock_faults::{
    BUYERS_PER_S, CONFIRMED_FAULTS, LAST_FAILURE, NOT_RESUMED, OUTAGE_MAX, OUTAGE_MIN,
    SECOND_HOLDERS, SERVED_WITHOUT_RECOVERY, STALE_TOKENS,
};

use crate::report::section::rates::{Extremes, extremes};
use crate::run::{Row, Run};

/// Buyers who fail for this much longer than the outage show that a sale has recovered only in part.
const PARTIAL_RECOVERY_MS: f64 = 5000.0;

/// Returns the outages of `row` after each kind of failover.
pub(in crate::report::section) fn failover_cells(run: &Run, row: &Row) -> [Cell; 4] {
    Failover::ALL.map(|failover| {
        let workload = Workload::Failover(failover);
        let is_in_run = run.rows_with(workload.clone()).next().is_some();
        match run.with_workload(row, workload) {
            Some(trials) => failover_cell(trials),
            None if !is_in_run || row.failure().is_some() => Cell::Missing,
            None if !failover.is_on_redis_cluster => without_failover(row),
            None if row.trial.server() == Some(Server::Redis) => {
                Cell::Text(text!("locks-not-tested"))
            }
            None => Cell::Missing,
        }
    })
}

fn without_failover(row: &Row) -> Cell {
    let has_own_server = match row.trial.subject {
        Subject::Library { backend, .. } => !backend.is_sql(),
        _ => row.trial.server().is_some(),
    };
    Cell::Text(if has_own_server {
        text!("locks-not-tested")
    } else {
        text!("locks-no-node")
    })
}

fn failover_cell(trials: &Row) -> Cell {
    let seconds = |name| trials.figure(name).map(|ms| ms / 1e3);
    let Some((low, high)) = seconds(OUTAGE_MIN).zip(seconds(OUTAGE_MAX)) else {
        return unconfirmed();
    };
    if low.is_infinite() {
        return Cell::status(Status::Bad, text!("locks-no-recovery"));
    }
    let [shortest, longest] = [low, high].map(format_number);
    if high.is_infinite() {
        let text = text!(
            "locks-some-recovery",
            low = shortest,
            count = count(trials, NOT_RESUMED),
            trials = count(trials, CONFIRMED_FAULTS)
        );
        Cell::status(Status::Bad, text)
    } else if shortest == longest {
        Cell::number(Some(low))
    } else {
        Cell::Text(text!("locks-range-cell", low = shortest, high = longest))
    }
}

fn unconfirmed() -> Cell {
    Cell::status(Status::Unknown, text!("locks-unconfirmed"))
}

fn count(trials: &Row, metric: &str) -> usize {
    trials.figure(metric).unwrap_or_default() as usize
}

/// Says whether a second holder got in during the pause, and whether the stock was kept.
pub(super) fn pause_cell(run: &Run, row: &Row) -> Cell {
    let Some(pause) = run.with_workload(row, Workload::HolderPause) else {
        return Cell::Missing;
    };
    let verdicts = pause.checks.iter().filter(|(id, _)| id.starts_with('S'));
    match verdicts.map(|(_, finding)| finding.verdict).max() {
        Some(Verdict::Violated) => Cell::status(Status::Bad, text!("locks-pause-stock-wrong")),
        Some(Verdict::Unknown) | None => unconfirmed(),
        Some(_) if count(pause, CONFIRMED_FAULTS) == 0 => unconfirmed(),
        Some(_) if count(pause, SECOND_HOLDERS) == 0 => {
            Cell::status(Status::Good, text!("locks-pause-excluded"))
        }
        Some(_) => Cell::status(Status::Caution, text!("locks-pause-stock-kept")),
    }
}

fn failovers_of<'a>(run: &'a Run, row: &'a Row) -> impl Iterator<Item = &'a Row> {
    run.all_workloads(row)
        .filter(|trials| trials.trial.workload.fails_node())
}

/// Returns whether a failover gave the lock of `row` to two holders, if it met any.
fn had_two_holders(run: &Run, row: &Row) -> Option<bool> {
    let counts = failovers_of(run, row).map(|trials| count(trials, SECOND_HOLDERS));
    counts.max().map(|count| count > 0)
}

/// Unless a row had two holders, one sentence replaces this column.
pub(super) fn two_holders_cell(run: &Run, row: &Row) -> Cell {
    let has_any = (run.libraries().iter()).any(|it| had_two_holders(run, it) == Some(true));
    match had_two_holders(run, row).filter(|_| has_any) {
        Some(true) => Cell::status(Status::Caution, text!("locks-two-holders-seen")),
        Some(false) => Cell::Text(text!("locks-two-holders-not-seen")),
        None => Cell::Missing,
    }
}

/// Summarizes the outages of `locks`, which have passed their checks.
pub(super) fn summary(run: &Run, locks: &[&Row]) -> Vec<Text> {
    let mut sentences = Vec::new();
    let crash_s = |row: &Row| Some(run.crash_outage_ms(row)? / 1e3);
    if let Some(Extremes { lowest, highest }) = extremes(locks, crash_s) {
        sentences.push(text!(
            "locks-outage-range",
            low = format_number(lowest.value),
            best = lowest.name,
            high = format_number(highest.value),
            worst = highest.name
        ));
    }

    sentences.extend(pause_summary(run, locks));

    let longest_s = |row: &Row| {
        let outages = failovers_of(run, row).filter_map(|trials| trials.figure(OUTAGE_MAX));
        Some(outages.reduce(f64::max)? / 1e3)
    };
    let finite_s = |row: &Row| longest_s(row).filter(|it| it.is_finite());
    if let Some(Extremes { lowest, highest }) = extremes(locks, finite_s) {
        sentences.push(text!(
            "locks-failover-range",
            low = format_number(lowest.value),
            best = lowest.name,
            high = format_number(highest.value),
            worst = highest.name
        ));
    }
    let stopped = locks
        .iter()
        .filter(|it| longest_s(it) == Some(f64::INFINITY));
    let stopped = Vec::from_iter(stopped.map(|row| row.design_label()));
    if !stopped.is_empty() {
        sentences.push(text!("locks-not-resumed", locks = Text::List(stopped)));
    }
    sentences
}

fn pause_summary(run: &Run, locks: &[&Row]) -> Option<Text> {
    let pauses = locks
        .iter()
        .filter_map(|row| run.with_workload(row, Workload::HolderPause));
    let pauses = Vec::from_iter(pauses.filter(|it| count(it, CONFIRMED_FAULTS) > 0));
    let lost = pauses
        .iter()
        .filter(|it| count(it, SECOND_HOLDERS) > 0)
        .count();
    (lost > 0).then(|| text!("locks-pause-summary", count = lost, locks = pauses.len()))
}

/// Gives the method and the conditions of the faults that the run had, and names the option for the others.
pub(super) fn notes(run: &Run) -> Vec<Text> {
    let mut notes = vec![text!("locks-outage-note")];
    notes.push(match run.rows_with(Workload::HolderPause).next() {
        Some(_) => text!("locks-pause-note"),
        None => text!("locks-pause-not-run"),
    });
    let libraries = run.libraries();
    let failovers = Vec::from_iter(libraries.iter().flat_map(|row| failovers_of(run, row)));
    let Some(repeats) = failovers.iter().map(|it| count(it, CONFIRMED_FAULTS)).max() else {
        notes.extend((!run.is_replicated()).then(|| text!("locks-failover-not-run")));
        return notes;
    };
    let method = text!("locks-failover-note", count = repeats, rate = BUYERS_PER_S);
    let timeouts = if run.plan.has_default_sentinels {
        text!("locks-default-timeouts")
    } else {
        text!("locks-short-sentinel-timeouts")
    };
    notes.push(Text::Sentences(vec![method, timeouts]));

    let mut rows = libraries.iter();
    notes.push(if rows.any(|it| had_two_holders(run, it) == Some(true)) {
        text!("locks-two-holders-note")
    } else {
        text!("locks-no-two-holders-note")
    });
    for trials in failovers {
        notes.extend(caveats(trials, repeats));
    }
    notes
}

/// Returns what the outage of `trials` does not show. Other rows had up to `repeats` confirmed faults.
fn caveats(trials: &Row, repeats: usize) -> Vec<Text> {
    let row = || trials.label();
    let mut caveats = Vec::new();
    if let Some((last_ms, outage_ms)) = trials.figure(LAST_FAILURE).zip(trials.figure(OUTAGE_MAX))
        && last_ms > outage_ms + PARTIAL_RECOVERY_MS
    {
        let seconds = format_number(last_ms / 1e3);
        caveats.push(text!(
            "locks-partial-recovery",
            row = row(),
            seconds = seconds
        ));
    }
    if let Some(percent) = trials
        .figure(SERVED_WITHOUT_RECOVERY)
        .filter(|it| *it > 0.0)
    {
        let percent = format_number(percent);
        caveats.push(text!(
            "locks-served-without-recovery",
            row = row(),
            percent = percent
        ));
    }
    if count(trials, STALE_TOKENS) > 0 {
        caveats.push(text!("locks-stale-tokens", row = row()));
    }
    let confirmed = count(trials, CONFIRMED_FAULTS);
    if confirmed < repeats.max(1) && trials.failure().is_none() {
        caveats.push(text!(
            "locks-unconfirmed-note",
            row = row(),
            count = confirmed,
            trials = trials.trials
        ));
    }
    caveats
}
