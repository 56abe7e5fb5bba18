//! The report of `flashlock verify`.

mod label;

use strum::IntoEnumIterator;

use crate::domain::activity::Guard;
use crate::harness::document::{
    Cell, Chapter, Document, Plot, Section, Summary, Table, Visibility,
};
use crate::harness::run::{Outcome, format_number};
use crate::harness::text::{Text, by_id, text};
use crate::harness::verify::faults::LONG_LEASE_MS;
use crate::harness::verify::record::{CheckResult, Finding, Group, Process, Record};
use crate::harness::verify::results::{FaultResult, Issuer, SaleVerdict, Verification};

/// The most inconclusive checks that the summary explains.
const REASONS_MAX: usize = 3;

/// Returns a timeline of each kind of defect that was found.
pub(crate) fn defects(results: &Verification) -> Vec<Section> {
    let defects = distinct_defects(&results.record);
    defects.into_iter().map(check_section).collect()
}

pub(crate) fn document(results: &Verification) -> Document {
    let record = &results.record;
    let chapter = |anchor, title, sections| Chapter {
        anchor,
        title,
        sections,
    };
    let (problems, others): (Vec<_>, Vec<_>) = record.checks.iter().partition(|result| {
        matches!(
            result.finding,
            Finding::Defect(_) | Finding::Inconclusive(_)
        )
    });
    let problems = problems.into_iter().map(check_section).collect();
    let others = others
        .into_iter()
        .map(|result| check_section(result).collapsed())
        .collect();
    let timelines = results
        .faults
        .iter()
        .enumerate()
        .filter_map(|(index, fault)| fault_section(results, index, fault));

    let mut chapters = vec![
        chapter("findings", text!("verify-findings"), problems),
        chapter("timelines", text!("chapter-timelines"), timelines.collect()),
        chapter("checks", text!("verify-passed-checks"), others),
        chapter("method", text!("chapter-method"), vec![method(results)]),
    ];
    chapters.retain(|chapter| !chapter.sections.is_empty());
    Document {
        title: text!("verify-title", name = record.library.name.as_str()),
        summary: summary(results),
        chapters,
    }
}

/// Returns the first check that found each kind of defect.
fn distinct_defects(record: &Record) -> Vec<&CheckResult> {
    let mut defects: Vec<_> = record
        .checks
        .iter()
        .filter(|result| matches!(result.finding, Finding::Defect(_)))
        .collect();
    defects.sort_by_key(|result| &result.finding);
    defects.dedup_by_key(|result| &result.finding);
    defects
}

pub(crate) fn summary(results: &Verification) -> Summary {
    let record = &results.record;
    let undecided = record
        .checks
        .iter()
        .filter(|result| matches!(result.finding, Finding::Inconclusive(_)));
    let mut reasons: Vec<_> = distinct_defects(record)
        .into_iter()
        .chain(undecided.take(REASONS_MAX))
        .map(|result| {
            text!(
                "verify-reason",
                check = label::check(result.check),
                finding = label::explanation(&result.finding)
            )
        })
        .collect();
    if !record.is_finished {
        reasons.push(text!("verify-unfinished"));
    }
    if !record.only.is_empty() {
        reasons.push(text!(
            "verify-partial",
            only = Text::list(record.only.clone())
        ));
    }

    let setup = text!(
        "verify-setup",
        name = record.library.name.as_str(),
        version = record.library.version.as_str(),
        backend = record.backend.to_string(),
        lease = record.lease_ms,
        capabilities = label::capabilities(record.library.capabilities)
    );
    let headline = match results.outcome {
        Outcome::Held => text!("verify-no-defect"),
        Outcome::Violated => text!("verify-defect"),
        _ => text!("verify-inconclusive"),
    };
    Summary {
        table: overview(results),
        notes: notes(results),
        ..Summary::new(setup, headline, reasons)
    }
}

/// Lists the worst finding of each group of checks, and then each fault.
fn overview(results: &Verification) -> Table {
    let mut rows = Vec::new();
    for group in Group::iter() {
        let checks = results
            .record
            .checks
            .iter()
            .filter(|result| result.check.group() == group);
        if let Some(worst) = checks.map(|result| &result.finding).max() {
            rows.push(vec![
                Cell::Text(label::group(group)),
                label::finding(worst),
                Cell::Missing,
            ]);
        }
    }

    for faults in results.faults.chunk_by(|a, b| a.fault == b.fault) {
        let name = &faults[0].fault;
        let mut row = vec![Cell::Text(by_id::fault(name))];
        row.extend([Guard::None, Guard::Fence].map(|guard| fault_cell(results, name, guard)));
        rows.push(row);
    }
    Table::new(
        [Guard::None, Guard::Fence].map(|guard| guard_label(results, guard)),
        rows,
    )
}

fn fault_cell(results: &Verification, name: &str, guard: Guard) -> Cell {
    let mut faults = results.faults.iter().enumerate();
    let Some((index, fault)) =
        faults.find(|(_, fault)| fault.fault == name && fault.guard == guard)
    else {
        return Cell::Missing;
    };
    let (status, text) = label::sale(fault);
    let link = fault.timeline.as_ref().map(|_| timeline_id(index));
    Cell::Status { status, text, link }
}

fn guard_label(results: &Verification, guard: Guard) -> Text {
    match (guard, results.tokens_issued_by) {
        (Guard::Fence, Issuer::Library) => text!("verify-fence-library"),
        (Guard::Fence, Issuer::Database) => text!("verify-fence-database"),
        _ => text!("verify-lock-alone"),
    }
}

fn notes(results: &Verification) -> Vec<Text> {
    let mut notes = Vec::new();
    let is_limit = |fault: &FaultResult| {
        matches!(
            fault.verdict,
            SaleVerdict::LeaseLimit | SaleVerdict::ServerLimit
        )
    };
    if results.faults.iter().any(is_limit) {
        notes.push(text!("verify-limits"));
    }
    notes.extend(
        results
            .stall_after_crash_ms
            .map(|ms| text!("verify-stall-crash", ms = ms)),
    );
    notes.extend(
        results
            .stall_after_lost_reply_ms
            .map(|ms| text!("verify-stall-reply", ms = ms)),
    );

    if let Some(performance) = &results.record.performance {
        notes.push(text!(
            "verify-throughput",
            alone = format_number(performance.uncontended_per_s),
            contended = format_number(performance.contended_per_s),
            wait = format_number(performance.longest_wait_ms)
        ));
        notes.push(text!(
            "verify-pipe",
            us = format_number(performance.pipe_round_trip_us)
        ));
    }
    notes
}

/// Shows a check as a timeline with one column per process.
fn check_section(result: &CheckResult) -> Section {
    let processes = [Process::A, Process::B, Process::C];
    let rows = result.timeline.iter().map(|event| {
        let mut row = vec![Cell::text(format!("{:.0}", event.at_ms))];
        row.extend(processes.map(|process| {
            Cell::Text(if process == event.process {
                label::action(&event.action)
            } else {
                Text::EMPTY
            })
        }));
        row
    });
    let headings = [
        text!("timeline-victim"),
        text!("timeline-rival"),
        text!("verify-observer"),
    ];
    let mut table = Table::new(headings, rows);
    table.headings[0] = text!("timeline-time");
    Section::new(
        label::check(result.check),
        label::explanation(&result.finding),
        table,
    )
}

/// Shows the timeline of a sale. Those after the first fault open from the summary.
fn fault_section(results: &Verification, index: usize, fault: &FaultResult) -> Option<Section> {
    let title = Text::List(vec![
        by_id::fault(&fault.fault),
        guard_label(results, fault.guard),
    ]);
    let (_, verdict) = label::sale(fault);
    let mut section = Section::new(title, verdict, Table::default())
        .with_chart(timeline_id(index), Plot::Timeline(fault.timeline.clone()?));
    if fault.fault != results.faults[0].fault && fault.verdict != SaleVerdict::Unexplained {
        section.visibility = Visibility::Linked;
    }
    Some(section)
}

fn timeline_id(index: usize) -> String {
    format!("timeline-{index}")
}

fn method(results: &Verification) -> Section {
    let library = &results.record.library;
    let mut rows = vec![vec![
        Cell::text(library.name.as_str()),
        Cell::text(library.settings.as_str()),
    ]];
    for (name, facts) in &results.environment {
        let facts = facts.iter().map(|(field, value)| {
            text!(
                "verify-fact",
                field = by_id::field(field),
                value = value.as_str()
            )
        });
        rows.push(vec![
            Cell::Text(by_id::server(name)),
            Cell::list(facts.collect()),
        ]);
    }
    let note = text!("verify-method", lease = LONG_LEASE_MS);
    Section::new(
        Text::EMPTY,
        note,
        Table::new([text!("verify-settings")], rows),
    )
}
