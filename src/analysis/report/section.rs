//! Selects and orders the sections of a report.

mod answer;
mod brief;
mod command;
mod contender;
mod decision;
mod designs;
mod entry;
mod explanation;
pub(super) mod faults;
mod first_chart;
mod headline;
mod latency;
mod locks;
mod map;
mod method;
mod notes;
mod ordinary;
mod overview;
mod own_sale;
mod performance;
mod rates;
mod safety;
pub(super) mod setup;
mod spike;
mod steady;
mod summary;
mod sweep;

use std::path::Path;

use flashlock_document::citation::citation;
pub(super) use flashlock_document::shell_word;
use flashlock_document::text::{Text, text};
use flashlock_document::{Chapter, Document, Section};

pub(super) use self::decision::{servers_cell, shortlist};
pub(super) use self::explanation::{code_reference, description};
pub(super) use self::notes::{busy_machine, machine_limits, unrecorded_gates};
pub(super) use self::own_sale::{demand_label, fit_cell, no_choice};
pub(super) use self::safety::finding_cell;
use super::WithoutDefaults;
use crate::advise;
use crate::run::Run;

/// Lays out the report on `run`, omitting sections without data. `dir` is the run's directory,
/// which appears in the commands that the report suggests.
pub(super) fn document(run: &Run, dir: &Path, without_defaults: WithoutDefaults) -> Document {
    let dir = shell_word(&dir.display().to_string());
    let map = advise::map(run);
    let mut safety = faults::sections(run);
    safety.extend(safety::violations(run, &dir));

    let method = vec![
        method::method(run).collapsed(),
        method::limitations(run).collapsed(),
        method::reproduction(run, &dir).collapsed(),
        method::environment(run).collapsed(),
        safety::invariants(run).collapsed(),
    ];

    let mut chapters = vec![
        chapter("locks", text!("chapter-locks"), locks::sections(run)),
        chapter("safety", text!("chapter-safety"), safety),
        chapter(
            "timelines",
            text!("chapter-timelines"),
            faults::timelines(run),
        ),
        chapter(
            "performance",
            text!("chapter-performance"),
            performance_sections(run),
        ),
        chapter("designs", text!("chapter-designs"), designs::sections(run)),
        chapter(
            "decision",
            text!("chapter-decision"),
            decision::sections(run),
        ),
        chapter("method", text!("chapter-method"), method),
    ];
    chapters.retain(|chapter| !chapter.sections.is_empty());

    Document {
        title: text!("report-title"),
        summary: summary::summary(run, &map, &dir),
        brief: summary::one_screen(run, &map, &dir),
        chapters,
        citation: citation(
            command::short_command(run, &dir, without_defaults),
            run.environment.get("machine"),
        ),
    }
}

fn chapter(anchor: &'static str, title: Text, sections: Vec<Section>) -> Chapter {
    Chapter {
        anchor,
        title,
        sections,
    }
}

fn performance_sections(run: &Run) -> Vec<Section> {
    if run.is_own_sale() {
        return own_sale::details(run).into_iter().collect();
    }
    if run.has_only_locks() {
        return steady::section(run).into_iter().collect();
    }
    let sections = [
        overview::batched_chart(run),
        ordinary::section(run),
        ordinary::designs(run),
        performance::database_cost(run),
        spike::checks(run),
        spike::section(run),
        sweep::section(run),
        steady::section(run),
        latency::saturation(run),
        latency::latency(run),
        performance::whole_flow(run),
        performance::throughput(run),
        performance::cost(run),
    ];
    sections.into_iter().flatten().collect()
}

/// Returns the distinct items in the order of their first appearance.
pub(super) fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for item in items {
        if !distinct.contains(&item) {
            distinct.push(item);
        }
    }
    distinct
}
