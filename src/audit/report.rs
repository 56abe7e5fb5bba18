//! The report of `flashlock audit`.

mod gaps;
mod label;
mod summary;
mod timeline;
mod walk;

use std::io;
use std::path::Path;

use flashlock_document::citation::citation;
use flashlock_document::text::{Text, text};
use flashlock_document::{
    Cell, Chapter, Document, Outcome, Presentation, Section, Status, Table, TestCase, TestSuite,
    shell_word,
};
use flashlock_platform::files::write_json;

pub use self::summary::summary;
use super::results::{Audit, ExperimentResult, FindingResult, Verdict};

/// Writes the reports and the replay files of the audit in `dir`, and prints its summary.
pub fn present(audit: &Audit, dir: &Path, presentation: &Presentation) -> io::Result<Outcome> {
    write_json(dir, "report.json", audit)?;
    presentation.write_junit(dir, &test_suite(audit, dir))?;
    for (name, trial) in audit.replay_files() {
        write_json(dir, name, trial)?;
    }
    presentation.present(dir, &document(audit, dir), &[])?;
    Ok(audit.outcome)
}

pub(crate) fn document(audit: &Audit, dir: &Path) -> Document {
    let chapter = |anchor, title, sections| Chapter {
        anchor,
        title,
        sections,
    };
    let findings = audit
        .findings
        .iter()
        .flat_map(|it| finding_sections(audit, it, dir));
    let method = Section::new(Text::EMPTY, label::method(audit), Table::default());

    let mut chapters = vec![
        chapter("findings", text!("chapter-findings"), findings.collect()),
        chapter(
            "experiments",
            text!("audit-experiments"),
            [experiments(audit)]
                .into_iter()
                .chain(audit.walk.as_ref().map(walk::section))
                .collect(),
        ),
        chapter("method", text!("chapter-method"), vec![method]),
    ];
    chapters.retain(|chapter| !chapter.sections.is_empty());
    Document {
        title: text!("audit-title", name = audit.shop.as_str()),
        summary: summary(audit, dir),
        brief: None,
        data_files: &["report.json"],
        citation: citation(command(&audit.arguments), Some(&audit.machine)),
        chapters,
    }
}

/// Returns one test for each experiment. One whose finding does not fail the run counts as skipped, so
/// that the tests agree with the exit status.
pub(crate) fn test_suite(audit: &Audit, dir: &Path) -> TestSuite {
    let case = |experiment: &ExperimentResult| {
        let findings = audit
            .findings
            .iter()
            .filter(|it| it.experiments.contains(&experiment.name));
        let details = findings.flat_map(|finding| {
            let mut lines = vec![label::headline(finding)];
            lines.extend(course(finding));
            lines.extend(label::explanation(finding));
            lines.push(replay_command(audit, finding, dir).into());
            lines
        });
        TestCase {
            id: experiment.name.name(),
            status: match (experiment.outcome, experiment.verdict) {
                (Outcome::Held, Verdict::Pass) => Some(Status::Good),
                (Outcome::Held, _) => None,
                (Outcome::Violated, _) => Some(Status::Bad),
                _ => Some(Status::Unknown),
            },
            message: label::verdict(audit, experiment),
            details: details.collect(),
        }
    };
    TestSuite {
        name: audit.shop.as_str().into(),
        seconds: audit.seconds,
        cases: audit.experiments.iter().map(case).collect(),
    }
}

/// Returns `flashlock audit` with `arguments`, quoted for a shell.
pub(super) fn command(arguments: &[String]) -> String {
    let words = Vec::from_iter(arguments.iter().map(|it| shell_word(it)));
    format!("flashlock audit {}", words.join(" "))
}

fn replay_command(audit: &Audit, finding: &FindingResult, dir: &Path) -> String {
    let file = dir.join(&finding.replay_file).display().to_string();
    command(&[&audit.arguments[..], &["--replay".to_string(), file]].concat())
}

/// Returns one line for each flow of the file, which says whether it has succeeded in a walk.
pub(super) fn action_lines(audit: &Audit) -> impl Iterator<Item = Text> {
    audit
        .walk
        .iter()
        .flat_map(|it| &it.actions)
        .map(walk::outcome)
}

/// Returns the few lines that show how a finding has come about.
fn course(finding: &FindingResult) -> Vec<Text> {
    finding
        .sequence
        .iter()
        .flat_map(walk::lines)
        .chain(timeline::lines(finding))
        .collect()
}

fn finding_sections(audit: &Audit, finding: &FindingResult, dir: &Path) -> Vec<Section> {
    let note = Text::Sentences(label::explanation(finding));
    let section = |table| Section {
        command: Some(replay_command(audit, finding, dir).into()),
        ..Section::new(label::headline(finding), note, table)
    };
    let timeline = timeline::table(finding);
    let Some(sequence) = &finding.sequence else {
        return vec![section(timeline)];
    };
    let title = if sequence.cause.is_some() {
        text!("audit-last-commands")
    } else {
        text!("audit-raced-commands")
    };
    vec![
        section(walk::table(sequence)),
        Section::new(title, Text::EMPTY, timeline).collapsed(),
    ]
}

fn experiments(audit: &Audit) -> Section {
    let rows = audit.experiments.iter().map(|it| {
        let verdict = label::verdict(audit, it);
        let mut row = vec![
            Cell::Text(label::experiment(it.name)),
            match it.verdict {
                Verdict::Pass if it.is_partial_pass() => Cell::Text(verdict),
                Verdict::Pass => Cell::status(Status::Good, verdict),
                Verdict::Defect => Cell::status(Status::Bad, verdict),
                Verdict::Inconclusive => Cell::status(Status::Unknown, verdict),
                Verdict::Limit | Verdict::Warning | Verdict::NotApplicable => Cell::Text(verdict),
            },
        ];
        let counts = [it.tested, it.untested, it.inconclusive, it.left_out];
        row.extend(counts.map(|count| Cell::number((count > 0).then_some(count as f64))));
        row
    });
    let headings = [
        text!("column-result"),
        text!("audit-column-tested"),
        text!("audit-column-untested"),
        text!("audit-column-inconclusive"),
        text!("audit-column-left-out"),
    ];
    Section::new(Text::EMPTY, Text::EMPTY, Table::new(headings, rows))
}
