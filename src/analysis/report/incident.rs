//! Lays out the report on a run of incidents.

use std::io;
use std::path::Path;

use flashlock_document::citation::{citation, version};
use flashlock_document::text::{Text, text};
use flashlock_document::{
    Cell, Chapter, Document, Outcome, Presentation, Section, Status, Summary, Table, format_number,
};
use flashlock_platform::files::write_json;
use flashlock_trial::check::{CHECKS, Verdict};
use flashlock_trial::incident::{Conclusion, IncidentResult, Measurement, Results, Version};

use super::section::{finding_cell, shell_word};
use crate::by_id;

/// Writes the reports of the incidents in `dir`, and prints all of them.
pub fn present(results: &Results, dir: &Path, presentation: &Presentation) -> io::Result<Outcome> {
    write_json(dir, "report.json", results)?;
    let presentation = Presentation {
        verbose: true,
        ..*presentation
    };
    presentation.present(dir, &document(results, dir), &[])?;
    Ok(results.outcome)
}

pub(super) fn document(results: &Results, dir: &Path) -> Document {
    let sections = results.incidents.iter().map(|result| section(result, dir));
    let names = Vec::from_iter(results.incidents.iter().map(|it| it.name.to_string()));
    let command = format!("flashlock incident {}", names.join(" "));
    Document {
        title: text!("incident-title"),
        summary: summary(results),
        brief: None,
        data_files: &["report.json"],
        citation: citation(command, results.environment.get("machine")),
        chapters: vec![Chapter {
            anchor: "incidents",
            title: text!("incident-chapter"),
            sections: sections.collect(),
        }],
    }
}

pub fn summary(results: &Results) -> Summary {
    let incidents = &results.incidents;
    let fixed = incidents
        .iter()
        .filter(|result| result.conclusion == Conclusion::ReproducedAndFixed);
    let headings = [
        text!("incident-symptom"),
        text!("incident-before"),
        text!("incident-after"),
        text!("result"),
    ];
    let headline = text!(
        "incident-headline",
        count = fixed.count(),
        total = incidents.len()
    );
    Summary {
        tables: vec![Table::new(headings, incidents.iter().map(summary_row))],
        notes: incidents.iter().filter_map(problem).collect(),
        ..Summary::new(setup(results), headline, Vec::new())
    }
}

fn setup(results: &Results) -> Text {
    let fact = |server: &str, name: &str| results.environment.get(server)?.get(name);
    let mut facts = Vec::new();
    for (server, field) in [("postgres", "server_version"), ("redis", "redis_version")] {
        if let Some(major) = fact(server, field).and_then(|version| version.split('.').next()) {
            facts.push(format!("{} {major}", by_id::server(server)).into());
        }
    }
    facts.extend(fact("machine", "cpu").map(|cpu| cpu.as_str().into()));
    facts
        .extend(fact("machine", "cores").map(|cores| text!("setup-cores", count = cores.as_str())));
    facts.extend(results.environment.get("machine").and_then(version));
    text!(
        "labelled",
        label = "flashlock incident",
        content = Text::List(facts)
    )
}

fn summary_row(result: &IncidentResult) -> Vec<Cell> {
    let [before, after] = result.values(result.symptom).map(Cell::number);
    let status = match result.conclusion {
        Conclusion::ReproducedAndFixed => Status::Good,
        Conclusion::NotReproduced | Conclusion::Inconclusive => Status::Unknown,
        Conclusion::FixFailed => Status::Bad,
    };
    vec![
        Cell::text(result.name.to_string()),
        Cell::Text(result.symptom.label()),
        before,
        after,
        Cell::status(status, result.conclusion.label()),
    ]
}

fn problem(result: &IncidentResult) -> Option<Text> {
    let threshold = format_number(result.threshold);
    let content = match result.conclusion {
        Conclusion::ReproducedAndFixed => return None,
        Conclusion::NotReproduced => text!("incident-not-reproduced-note", threshold = threshold),
        Conclusion::Inconclusive => text!("incident-inconclusive-note"),
        Conclusion::FixFailed => text!("incident-fix-failed-note", threshold = threshold),
    };
    Some(text!(
        "labelled",
        label = result.name.to_string(),
        content = content
    ))
}

fn section(result: &IncidentResult, dir: &Path) -> Section {
    let mut note = vec![result.name.failure(), result.name.fix()];
    note.extend(result.failure.as_ref().map(load));

    let mut rows = Vec::new();
    for metric in result.metrics() {
        let [before, after] = result.values(metric).map(Cell::number);
        rows.push(vec![Cell::Text(metric.label()), before, after]);
    }
    rows.extend(invariant_rows(result));

    let table = Table::new([text!("incident-before"), text!("incident-after")], rows);
    let mut section = Section::new(result.name.to_string().into(), Text::Sentences(note), table);
    let trials = [
        (Version::Fix, &result.fix),
        (Version::Failure, &result.failure),
    ];
    section.command = trials.into_iter().find_map(|(version, trial)| {
        trial.as_ref()?.invariants(Verdict::Violated).first()?;
        let journal = result.name.journal(version, dir).display().to_string();
        Some(format!("flashlock check {}", shell_word(&journal)).into())
    });
    section
}

fn load(Measurement { trial, .. }: &Measurement) -> Text {
    let mut facts = vec![text!(
        "setup-clients",
        count = format_number(trial.load.crowd.into())
    )];
    facts.extend(trial.load.rate.map(|rate| text!("setup-rate", rate = rate)));
    facts.push(match trial.load.lasts_ms {
        Some(ms) => text!("incident-duration", seconds = ms / 1000),
        None => text!("incident-stock", units = u64::from(trial.load.stock)),
    });
    if trial.conditions.hold_ms > 0.0 {
        facts.push(text!("incident-work", ms = trial.conditions.hold_ms));
    }
    facts.extend(
        trial
            .configuration()
            .lease_ms
            .map(|ms| text!("incident-lease", ms = ms)),
    );
    text!("incident-load", facts = Text::List(facts))
}

/// Returns a row for each invariant that either trial did not pass, or else one row for them all.
fn invariant_rows(result: &IncidentResult) -> Vec<Vec<Cell>> {
    let trials = [result.failure.as_ref(), result.fix.as_ref()];
    let row = |label: Text, cell: &dyn Fn(&Measurement) -> Cell| {
        let [before, after] = trials.map(|trial| trial.map_or(Cell::Missing, cell));
        vec![Cell::Text(label), before, after]
    };

    let mut rows = Vec::new();
    for check in CHECKS {
        let has_failed = |trial: &Measurement| trial.checks[check.id].verdict >= Verdict::Unknown;
        if trials.into_iter().flatten().any(has_failed) {
            let label = by_id::invariant_with_id(check.id);
            rows.push(row(label, &|trial| finding_cell(&trial.checks[check.id])));
        }
    }
    if rows.is_empty() {
        let passed = |_: &Measurement| Cell::status(Status::Good, text!("verdict-ok"));
        rows.push(row(text!("incident-invariants"), &passed));
    }
    rows
}
