//! Selects and orders the sections of a report.

mod answer;
mod brief;
mod command;
mod condition;
mod contender;
mod decision;
mod designs;
mod entry;
mod explanation;
pub(super) mod faults;
mod first_chart;
pub(super) mod headline;
pub(super) mod inconclusive;
mod latency;
mod legend;
mod locks;
mod map;
mod method;
mod missing;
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
use flashlock_document::{Chapter, Document, Outcome, Section, Visibility};

pub(super) use self::decision::{servers_cell, shortlist};
pub(super) use self::explanation::{code_reference, description};
pub(super) use self::notes::{busy_machine, machine_limits, unrecorded_gates};
pub(super) use self::own_sale::{demand_label, fit_cell, no_choice};
pub(super) use self::safety::finding_cell;
use super::WithoutDefaults;
use crate::advise;
use crate::run::Run;

/// The most names or objections that one sentence lists.
const LISTED_MAX: usize = 3;

/// Lays out the report on `run`, omitting sections without data. `dir` is the run's directory,
/// which appears in the commands that the report suggests.
pub(super) fn document(run: &Run, dir: &Path, without_defaults: WithoutDefaults) -> Document {
    let dir = shell_word(&dir.display().to_string());
    let map = advise::map(run);
    let has_map = !map.is_empty();
    let mut safety = faults::sections(run);
    safety.extend(faults::details(run).map(|it| for_look_up(run, it)));
    safety.extend(
        safety::violations(run, &dir).map(|section| match run.outcome {
            // These are only the control's expected violations.
            Outcome::Held => for_look_up(run, section),
            _ => section,
        }),
    );

    let method = vec![
        method::method(run, has_map).collapsed(),
        method::limitations(run).collapsed(),
        method::reproduction(run, &dir, has_map).collapsed(),
        for_look_up(run, method::environment(run)),
        for_look_up(run, safety::invariants(run)),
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
        data_files: &["report.csv", "report.json"],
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

/// Collapses a table that has a row for every trial or setting. A comparison that passed needs none of
/// them to be understood, so its Markdown leaves them out.
fn for_look_up(run: &Run, mut section: Section) -> Section {
    section.visibility = if run.outcome == Outcome::Held && !run.results().is_empty() {
        Visibility::Appendix
    } else {
        Visibility::Collapsed
    };
    section
}

fn performance_sections(run: &Run) -> Vec<Section> {
    if run.is_own_sale() {
        return own_sale::details(run).into_iter().collect();
    }
    if run.has_only_locks() {
        return steady::section(run).into_iter().collect();
    }
    // The summary has every rate and latency of a quick run, and these tables add only their details.
    let detail = |section| {
        if run.plan.has_map() {
            section
        } else {
            for_look_up(run, section)
        }
    };
    let sections = [
        overview::batched_chart(run),
        ordinary::section(run),
        performance::database_cost(run),
        spike::checks(run),
        spike::section(run),
        sweep::section(run),
        steady::section(run).map(detail),
        latency::saturation(run),
        latency::latency(run),
        performance::whole_flow(run),
        performance::throughput(run).map(detail),
        performance::cost(run).map(|it| for_look_up(run, it)),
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
