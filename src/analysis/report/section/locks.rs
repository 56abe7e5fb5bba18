//! The table of locks: the libraries of `--lock`, beside ordinary transactions without one.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Conclusion, Outcome, Section, Status, Table, format_number};
use flashlock_trial::check::{MUTUAL_EXCLUSION, Verdict};
use flashlock_trial::definition::{Subject, Workload};
use flashlock_trial::metrics::outage::OUTAGE;
use flashlock_trial::metrics::slice::{FAILED_CALLS, LONGEST_WAIT};
use flashlock_trial::metrics::steady::{P50, P99};
use flashlock_trial::ordinary::OWNERS;

use super::rates::{Extremes, extremes, rate};
use super::{distinct, headline, setup, steady};
use crate::by_id;
use crate::run::{Condition, Row, Run};

/// Returns the answer and its tables, if the run has any locks.
pub(super) fn conclusions(run: &Run) -> Vec<Conclusion> {
    if run.plan.locks.is_empty() {
        return Vec::new();
    }
    let mut notes = vec![method(run)];
    notes.extend(steady::note(run));
    notes.push(text!("locks-outage-note"));
    let has_requested_lease = |row: &&Row| {
        let facts = run.library_facts(row);
        facts.is_some_and(|facts| !facts.is_default_lease)
    };
    if run.libraries().iter().any(has_requested_lease) {
        notes.push(text!("locks-requested-lease-note"));
    }
    notes.extend(library_notes(run));
    let have_passed = (have_all_passed(run) && !run.is_partial()).then(|| text!("locks-passed"));
    let tables = Conclusion {
        tables: vec![main_table(run), waits_table(run)],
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

pub(super) fn has_passed(run: &Run, row: &Row) -> bool {
    run.lock_verdict(row) == Verdict::Ok
}

/// Returns those of `rows` whose checks have passed, the fastest first.
fn passed<'a>(run: &Run, mut rows: Vec<&'a Row>) -> Vec<&'a Row> {
    rows.retain(|row| has_passed(run, row) && rate(row) > 0.0);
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
    differences.extend(outage_range(run, &locks));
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

fn outage_ms(run: &Run, row: &Row) -> Option<f64> {
    run.with_workload(row, Workload::Crash)?.figure(OUTAGE)
}

fn outage_range(run: &Run, locks: &[&Row]) -> Option<Text> {
    let Extremes { lowest, highest } = extremes(locks, |row| Some(outage_ms(run, row)? / 1e3))?;
    Some(text!(
        "locks-outage-range",
        low = format_number(lowest.value),
        best = lowest.name,
        high = format_number(highest.value),
        worst = highest.name
    ))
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
    rows.iter().all(|row| has_passed(run, row))
}

fn main_table(run: &Run) -> Table {
    let rows = ordered(run).into_iter().map(|row| {
        let load = run.with_workload(row, Workload::Steady);
        // The trials before a failure may already have suffered from it.
        let unless_failed = |cell| match row.failure() {
            Some(_) => Cell::Missing,
            None => cell,
        };
        vec![
            Cell::Text(row.design_label()),
            unless_failed(rate_cell(run, row)),
            unless_failed(steady::cell(run, load, P50)),
            unless_failed(steady::cell(run, load, P99)),
            outage_cell(run, row),
            lease_cell(run, row),
            if have_all_passed(run) {
                Cell::Missing
            } else {
                safety(run, row)
            },
        ]
    });
    let headings = [
        text!("decision-throughput"),
        by_id::metric(P50),
        by_id::metric(P99),
        text!("locks-outage"),
        text!("locks-lease"),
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

pub(super) fn outage_cell(run: &Run, row: &Row) -> Cell {
    match outage_ms(run, row) {
        None => Cell::Missing,
        Some(f64::INFINITY) => Cell::status(Status::Bad, text!("locks-no-recovery")),
        Some(ms) => Cell::number(Some(ms / 1e3)),
    }
}

fn lease_cell(run: &Run, row: &Row) -> Cell {
    let Some(facts) = run.library_facts(row) else {
        return Cell::Missing;
    };
    let seconds = facts.lease_ms as f64 / 1e3;
    if facts.is_default_lease {
        Cell::number(Some(seconds))
    } else {
        Cell::Text(text!("locks-requested-lease", seconds = seconds))
    }
}

/// Shows the worst verdict on any trial of `row`.
pub(super) fn safety(run: &Run, row: &Row) -> Cell {
    let checks = run.all_workloads(row).flat_map(|load| &load.checks);
    let violated = checks.filter(|(_, finding)| finding.verdict == Verdict::Violated);
    let violated = distinct(violated.map(|(id, _)| by_id::invariant(id)));
    match run.lock_verdict(row) {
        Verdict::Ok | Verdict::NotTried => {
            Cell::status(Status::Good, text!("verdict-safe-under-load"))
        }
        Verdict::Unknown => Cell::status(Status::Unknown, text!("verdict-unknown")),
        Verdict::Violated => Cell::status(
            Status::Bad,
            text!("locks-violated", invariants = Text::List(violated)),
        ),
    }
}

/// Shows what the throughput hides: the calls that gave up, and the buyer who waited longest.
fn waits_table(run: &Run) -> Table {
    let mut rows = ordered(run);
    rows.retain(|row| row.failure().is_none() && row.slices > 0);
    let rows = rows.into_iter().map(|row| {
        let backend = match row.trial.subject {
            Subject::Library { backend, .. } => Cell::text(backend.to_string()),
            Subject::Strategy(_) | Subject::Variant(..) | Subject::Ordinary(_) => Cell::Missing,
        };
        vec![
            Cell::Text(row.design_label()),
            backend,
            Cell::number(row.figure(FAILED_CALLS)),
            Cell::number(row.figure(LONGEST_WAIT)),
        ]
    });
    let headings = [
        text!("locks-backend"),
        by_id::metric(FAILED_CALLS),
        by_id::metric(LONGEST_WAIT),
    ];
    let mut table = Table::new(headings, rows);
    table.headings[0] = text!("locks-saturated");
    table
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

/// States the name, the version and the settings that the adapters have reported, once for the rows
/// that share them.
fn library_notes(run: &Run) -> Vec<Text> {
    let describe = |row: &Row| {
        let facts = run.library_facts(row)?;
        let name = format!("{} {}", facts.name, facts.version);
        Some(
            Vec::from_iter(
                [name, facts.settings]
                    .into_iter()
                    .filter(|it| !it.is_empty()),
            )
            .join(". "),
        )
    };
    let rows = run.libraries();
    let descriptions = distinct(rows.iter().filter_map(|row| describe(row)));
    let note = |description: String| {
        let alike = rows
            .iter()
            .filter(|row| describe(row).as_ref() == Some(&description));
        let labels = Text::list(alike.map(|row| row.design_label()));
        text!("labelled", label = labels, content = description)
    };
    descriptions.into_iter().map(note).collect()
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
