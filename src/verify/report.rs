//! The report of `flashlock verify`.

mod label;
mod suite;
mod summary;

use std::io;
use std::path::Path;

use flashlock_analysis::by_id;
use flashlock_document::citation::citation;
use flashlock_document::text::{Text, text};
use flashlock_document::timeline::{self, Timeline};
use flashlock_document::{
    Cell, Chapter, Document, Outcome, Plot, Presentation, Section, Table, Visibility,
};
use flashlock_platform::files::write_json;
use flashlock_service::domain::activity::Guard;

pub(crate) use self::suite::test_suite;
pub use self::summary::summary;
use crate::faults::LONG_LEASE_MS;
use crate::record::{CheckResult, Finding, Process};
use crate::results::{FaultResult, SaleVerdict, Verification};

/// Returns the timelines that the terminal shows: one of each kind of defect or, without a defect,
/// one of an unexplained oversell.
pub(crate) fn evidence(results: &Verification) -> Vec<Section> {
    let defects = summary::distinct_defects(&results.record);
    if !defects.is_empty() {
        return defects.into_iter().map(check_section).collect();
    }
    let mut faults = results.faults.iter();
    let unexplained = faults.find(|fault| fault.verdict == SaleVerdict::Unexplained);
    let section = unexplained.and_then(|fault| {
        let table = steps(fault.timeline.as_ref()?);
        Some(Section::new(
            label::scenario(results, fault),
            label::sale(fault).1,
            table,
        ))
    });
    section.into_iter().collect()
}

/// Writes the reports of the verification in `dir`, and prints its evidence and its summary.
pub fn present(
    results: &Verification,
    dir: &Path,
    presentation: &Presentation,
) -> io::Result<Outcome> {
    write_json(dir, "report.json", results)?;
    presentation.write_junit(dir, &test_suite(results))?;
    presentation.present(dir, &document(results), &evidence(results))?;
    Ok(results.outcome)
}

pub(crate) fn document(results: &Verification) -> Document {
    let record = &results.record;
    let chapter = |anchor, title, sections| Chapter {
        anchor,
        title,
        sections,
    };
    let sections = |is_selected: fn(&Finding) -> bool| {
        let results = record
            .checks
            .iter()
            .filter(move |it| is_selected(&it.finding));
        results.map(check_section)
    };
    let problems = sections(|it| matches!(it, Finding::Defect(_) | Finding::Inconclusive(_)));
    let limits = sections(|it| matches!(it, Finding::Limit(_))).map(Section::collapsed);
    let untested = sections(Finding::is_untested).map(Section::collapsed);
    let passed = sections(|it| *it == Finding::Pass).map(Section::collapsed);
    let timelines = results
        .faults
        .iter()
        .enumerate()
        .filter_map(|(index, fault)| fault_section(results, index, fault));

    let mut chapters = vec![
        chapter("findings", text!("chapter-findings"), problems.collect()),
        chapter("limits", text!("verify-limited-checks"), limits.collect()),
        chapter(
            "sales",
            text!("verify-sales"),
            sales(results).into_iter().collect(),
        ),
        chapter("timelines", text!("chapter-timelines"), timelines.collect()),
        chapter(
            "untested",
            text!("verify-untested-checks"),
            untested.collect(),
        ),
        chapter("checks", text!("verify-passed-checks"), passed.collect()),
        chapter("method", text!("chapter-method"), vec![method(results)]),
    ];
    chapters.retain(|chapter| !chapter.sections.is_empty());
    Document {
        title: text!("verify-title", name = record.library.name.as_str()),
        summary: summary(results),
        brief: None,
        data_files: &["report.json"],
        citation: citation(results.command.clone(), results.environment.get("machine")),
        chapters,
    }
}

/// Shows each fault without and with a fence.
fn sales(results: &Verification) -> Option<Section> {
    let guards = [Guard::None, Guard::Fence];
    let rows = results
        .faults
        .chunk_by(|a, b| a.fault == b.fault)
        .map(|faults| {
            let name = &faults[0].fault;
            let mut row = vec![Cell::Text(by_id::fault(name))];
            row.extend(guards.map(|guard| fault_cell(results, name, guard)));
            row
        });
    let table = Table::new(guards.map(|guard| label::guard(results, guard)), rows);
    (!results.faults.is_empty()).then(|| Section::new(Text::EMPTY, text!("verify-limits"), table))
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

/// Shows a check as a timeline with one column per process.
fn check_section(result: &CheckResult) -> Section {
    let processes = [Process::A, Process::B, Process::C];
    let rows = result.timeline.iter().map(|event| {
        let mut row = vec![Cell::text(format!("{:.0}", event.at_ms))];
        row.extend(processes.map(|process| {
            let is_second_owner = process == Process::A && event.process == Process::A2;
            Cell::Text(if process == event.process || is_second_owner {
                label::event(event)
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
    Section::new(label::subject(result), label::explanation(result), table)
}

/// Shows the timeline of a sale. Those after the first fault open from the summary.
fn fault_section(results: &Verification, index: usize, fault: &FaultResult) -> Option<Section> {
    let title = label::scenario(results, fault);
    let (_, verdict) = label::sale(fault);
    let mut section = Section::new(title, verdict, Table::default()).with_chart(
        timeline_id(index),
        Text::EMPTY,
        Plot::Timeline(fault.timeline.clone()?),
    );
    if fault.fault != results.faults[0].fault && fault.verdict != SaleVerdict::Unexplained {
        section.visibility = Visibility::Linked;
    }
    Some(section)
}

/// Shows the timeline of a sale as a table.
fn steps(Timeline { steps }: &Timeline) -> Table {
    let processes = [timeline::Process::Victim, timeline::Process::Rival];
    let rows = steps.iter().map(|step| {
        let time = (!step.action.is_inferred()).then(|| format!("{:.0}", step.at_ms));
        let mut row = vec![Cell::text(time.unwrap_or_default())];
        row.extend(processes.map(|process| {
            Cell::Text(if process == step.process {
                step.action.label(steps)
            } else {
                Text::EMPTY
            })
        }));
        row
    });
    let mut table = Table::new([text!("timeline-victim"), text!("timeline-rival")], rows);
    table.headings[0] = text!("timeline-time");
    table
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
