//! The table of locks: the libraries of `--lock`, beside ordinary transactions without one.

mod faults;

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Conclusion, Outcome, Section, Table, format_number};
use flashlock_trial::check::{MUTUAL_EXCLUSION, Verdict};
use flashlock_trial::definition::Subject;
use flashlock_trial::metric::{DATABASE_CPU_US, LOCK_SERVER_COMMANDS, LOCK_SERVER_CPU_US};
use flashlock_trial::metrics::slice::{FAILED_CALLS, LONGEST_WAIT};
use flashlock_trial::metrics::steady::{P50, P99};
use flashlock_trial::ordinary::OWNERS;

pub(super) use self::faults::failover_cells;
use super::decision::crash_cell;
use super::ordinary::checks_cell;
use super::rates::rate;
use super::{headline, setup, steady};
use crate::by_id;
use crate::run::{Condition, Row, Run};

/// Returns the answer and its tables, if the run has any locks.
pub(super) fn conclusions(run: &Run) -> Vec<Conclusion> {
    if run.plan.locks.is_empty() {
        return Vec::new();
    }
    let mut notes = vec![method(run)];
    notes.extend(steady::note(run));
    notes.extend(faults::notes(run));
    notes.push(text!("locks-server-load-note"));
    notes.extend(lease_note(run));
    let have_passed = (have_all_passed(run) && !run.is_partial()).then(|| text!("locks-passed"));
    let tables = Conclusion {
        tables: vec![main_table(run), details_table(run)],
        notes,
        ..Conclusion::new(text!("locks-question"), Vec::from_iter(have_passed))
    };
    vec![answer(run), tables]
}

/// Says why each row that could not be measured, or whose holds could not be checked, is inconclusive.
pub(super) fn failures(run: &Run) -> Vec<Text> {
    let describe = |row: &Row| {
        let failure = run.all_workloads(row).find_map(Row::failure);
        let reason = failure
            .map(Text::from)
            .or_else(|| doubt_about_holds(run, row))?;
        let lock = row.design_label();
        Some(text!("locks-failed", lock = lock, reason = reason))
    };
    run.lock_rows().into_iter().filter_map(describe).collect()
}

fn doubt_about_holds(run: &Run, row: &Row) -> Option<Text> {
    let id = MUTUAL_EXCLUSION.id;
    let is_unknown = |load: &&Row| {
        load.checks
            .get(id)
            .is_some_and(|it| it.verdict == Verdict::Unknown)
    };
    let load = run.all_workloads(row).find(is_unknown)?;
    (run.lock_verdict(row) == Verdict::Unknown).then(|| load.descriptions[id].clone())
}

pub(super) fn sections(run: &Run) -> Vec<Section> {
    Vec::from_iter(differences(run))
}

/// Returns those of `rows` whose checks have passed, the fastest first.
fn passed<'a>(run: &Run, mut rows: Vec<&'a Row>) -> Vec<&'a Row> {
    rows.retain(|row| run.has_passed(row) && rate(row) > 0.0);
    rows.sort_by(|a, b| rate(b).total_cmp(&rate(a)));
    rows
}

pub(super) fn answer(run: &Run) -> Conclusion {
    let locks = passed(run, run.libraries());
    let [fastest, others @ ..] = &locks[..] else {
        return Conclusion::new(text!("locks-none"), vec![run.outcome.summary()]);
    };
    if run.outcome == Outcome::NotValid {
        return Conclusion::new(run.outcome.summary(), Vec::new());
    }
    let speed = |row: &Row| format_number(rate(row));
    let rates = match others.last() {
        None => text!(
            "locks-one",
            lock = fastest.design_label(),
            rate = speed(fastest)
        ),
        Some(slowest) => text!(
            "locks-range",
            low = speed(slowest),
            slowest = slowest.design_label(),
            high = speed(fastest),
            fastest = fastest.design_label()
        ),
    };
    let mut differences = Vec::new();
    // Beside strategies of the service, the summary has already opened with the headline.
    let mut conclusion = match headline::conclusion(run).filter(|_| run.has_only_locks()) {
        Some(conclusion) => {
            differences.push(rates);
            conclusion
        }
        None => Conclusion::new(rates, Vec::new()),
    };
    differences.extend(close_to(run, fastest, others));
    differences.extend(steady::range(run, &locks));
    differences.extend(faults::summary(run, &locks));
    if !differences.is_empty() {
        conclusion.reasons.push(Text::Sentences(differences));
    }
    if run.outcome != Outcome::Held {
        conclusion.reasons.push(run.outcome.summary());
    }
    conclusion
}

fn close_to(run: &Run, fastest: &Row, others: &[&Row]) -> Option<Text> {
    if run.passes_a_a_check(Condition::BASE) != Some(true) {
        return None;
    }
    let slower = run.slower_locks(fastest);
    let is_close = |row: &&&Row| !slower.iter().any(|it| it.name == row.name);
    let close = Vec::from_iter(others.iter().filter(is_close).map(|it| it.design_label()));
    let lock = fastest.design_label();
    (!close.is_empty()).then(|| text!("locks-close", lock = lock, others = Text::List(close)))
}

/// Lists the libraries and then the designs, each from the fastest unless the run is partial.
pub(super) fn ordered(run: &Run) -> Vec<&Row> {
    let mut rows = run.lock_rows();
    if !run.is_partial() {
        rows.sort_by(|a, b| rate(b).total_cmp(&rate(a)));
        rows.sort_by_key(|row| !row.trial.subject.is_library());
    }
    rows
}

/// Returns whether every row has passed its checks, which one sentence then says instead of a column.
fn have_all_passed(run: &Run) -> bool {
    let rows = run.lock_rows();
    rows.iter().all(|row| run.has_passed(row))
}

fn main_table(run: &Run) -> Table {
    let rows = ordered(run).into_iter().map(|row| {
        let [_, p99] = steady::cells(run, &[row]);
        // The trials before a failure may already have suffered from it.
        let unless_failed = |cell| match row.failure() {
            Some(_) => Cell::Missing,
            None => cell,
        };
        let [node_killed, node_frozen, cluster_killed, cluster_frozen] = failover_cells(run, row);
        vec![
            Cell::Text(row.design_label()),
            unless_failed(rate_cell(run, row)),
            unless_failed(p99),
            crash_cell(run, row),
            node_killed,
            node_frozen,
            cluster_killed,
            cluster_frozen,
            faults::pause_cell(run, row),
            faults::two_holders_cell(run, row),
            lease_cell(run, row),
            unless_failed(Cell::number(row.figure(LOCK_SERVER_COMMANDS))),
            unless_failed(Cell::number(row.figure(LOCK_SERVER_CPU_US))),
            if have_all_passed(run) {
                Cell::Missing
            } else {
                checks_cell(run, row)
            },
        ]
    });
    let headings = [
        text!("decision-throughput"),
        by_id::metric(P99),
        text!("locks-process-killed"),
        text!("locks-node-killed"),
        text!("locks-node-frozen"),
        text!("locks-cluster-killed"),
        text!("locks-cluster-frozen"),
        text!("locks-pause"),
        text!("locks-two-holders"),
        text!("locks-lease"),
        by_id::metric(LOCK_SERVER_COMMANDS),
        by_id::metric(LOCK_SERVER_CPU_US),
        text!("locks-checks"),
    ];
    Table::new(headings, rows)
}

fn rate_cell(run: &Run, row: &Row) -> Cell {
    match row.throughput() {
        Some(rate) if run.is_processor_bound(row) => Cell::text(rate.with_margin() + "*"),
        Some(rate) => Cell::Rate(rate),
        None => Cell::Missing,
    }
}

fn lease_cell(run: &Run, row: &Row) -> Cell {
    let Some(facts) = run.library_facts(row) else {
        return Cell::Missing;
    };
    let seconds = facts.lease_ms as f64 / 1e3;
    let mut parts = vec![Text::from(seconds.to_string())];
    parts.extend((facts.is_renewed == Some(false)).then(|| text!("locks-not-renewed")));
    if !facts.is_default_lease && run.plan.lease_ms.is_none() {
        parts.push(text!("locks-requested-lease"));
    }
    Cell::Text(Text::List(parts))
}

fn lease_note(run: &Run) -> Option<Text> {
    if run.plan.lease_ms.is_some() {
        return Some(text!("locks-fixed-lease-note"));
    }
    let mut facts = (run.libraries().into_iter()).filter_map(|row| run.library_facts(row));
    let has_requested_lease = facts.any(|facts| !facts.is_default_lease);
    has_requested_lease.then(|| text!("locks-requested-lease-note"))
}

/// Shows what the main table hides, such as the calls that gave up, and the buyer who waited longest.
fn details_table(run: &Run) -> Table {
    let mut rows = ordered(run);
    rows.retain(|row| row.failure().is_none() && row.slices > 0);
    let rows = rows.into_iter().map(|row| {
        let backend = match row.trial.subject {
            Subject::Library { backend, .. } => Cell::text(backend.to_string()),
            Subject::Strategy(_) | Subject::Variant(..) | Subject::Ordinary(_) => Cell::Missing,
        };
        let [p50, _] = steady::cells(run, &[row]);
        vec![
            Cell::Text(row.design_label()),
            backend,
            p50,
            Cell::number(row.figure(FAILED_CALLS)),
            Cell::number(row.figure(LONGEST_WAIT)),
            Cell::number(row.figure(DATABASE_CPU_US)),
        ]
    });
    let headings = [
        text!("locks-backend"),
        by_id::metric(P50),
        text!("locks-saturated", metric = by_id::metric(FAILED_CALLS)),
        text!("locks-saturated", metric = by_id::metric(LONGEST_WAIT)),
        by_id::metric(DATABASE_CPU_US),
    ];
    Table::new(headings, rows)
}

fn method(run: &Run) -> Text {
    let mut sentences = vec![text!("locks-method", owners = OWNERS)];
    sentences.extend(setup::batch_clients(run));
    let rows = run.lock_rows();
    if rows.iter().any(|row| run.is_processor_bound(row)) {
        sentences.push(text!("summary-processor-bound"));
    }
    Text::Sentences(sentences)
}

/// Lists the rows that each row is significantly faster than.
fn differences(run: &Run) -> Option<Section> {
    let rows = passed(run, run.lock_rows());
    let cells = rows.iter().map(|row| {
        let slower = passed(run, run.slower_locks(row));
        vec![
            Cell::Text(row.design_label()),
            Cell::value(row.throughput()),
            Cell::list(slower.into_iter().map(Row::design_label).collect()),
        ]
    });
    let headings = [text!("decision-throughput"), text!("locks-faster-than")];
    (rows.len() > 1 && !run.is_partial()).then(|| {
        Section::new(
            text!("locks-differences"),
            text!("locks-differences-note"),
            Table::new(headings, cells),
        )
    })
}
