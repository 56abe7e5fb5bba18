//! Selects and orders the sections of a report.

mod decision;
mod designs;
pub(super) mod faults;
mod method;
mod notes;
mod overview;
mod performance;
mod safety;
mod summary;

use std::path::Path;

pub(super) use self::notes::unrecorded_gates;
pub(super) use self::safety::finding_cell;
use crate::harness::document::{Chapter, Document, Section};
use crate::harness::run::{Row, Run};
use crate::harness::text::{Text, text};

/// Lays out the report on `run`, omitting sections without data. `dir` is the run's directory,
/// which appears in the commands that the report suggests.
pub(super) fn document(run: &Run, dir: &Path) -> Document {
    let dir = shell_word(&dir.display().to_string());
    let mut safety = faults::sections(run);
    safety.extend(safety::violations(run, &dir));

    let method = vec![
        method::method(run),
        method::limitations(),
        method::reproduction(run, &dir).collapsed(),
        method::environment(run).collapsed(),
        safety::invariants(run).collapsed(),
    ];

    let mut chapters = vec![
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
        summary: summary::summary(run),
        chapters,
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
    let (controls, strategies): (Vec<&Row>, Vec<&Row>) =
        run.results.iter().partition(|row| row.is_control());
    let Some(first) = strategies.first() else {
        return performance::sweep(run).into_iter().collect();
    };

    let mut sections = vec![match first.trial.rate {
        Some(rate) => performance::latency(&strategies, rate),
        None => Section {
            chart: overview::batched_chart(run),
            ..performance::throughput(&strategies)
        },
    }];
    sections.extend(performance::capacity(run));
    sections.extend(performance::whole_flow(run));
    sections.extend(performance::sweep(run));

    if first.trial.rate.is_none() {
        sections.extend(performance::ranking(run, &strategies).map(Section::collapsed));
        sections.push(performance::sales(&strategies).collapsed());
    }
    sections.push(performance::cost(&strategies).collapsed());
    if !controls.is_empty() {
        sections.push(performance::controls(&controls).collapsed());
    }
    sections
}

/// Quotes `word` for a POSIX shell, unless it needs no quoting.
pub(super) fn shell_word(word: &str) -> String {
    if word
        .chars()
        .all(|c| c.is_alphanumeric() || "-_./,=".contains(c))
    {
        word.to_string()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// Returns the distinct items in the order of their first appearance.
fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for item in items {
        if !distinct.contains(&item) {
            distinct.push(item);
        }
    }
    distinct
}
