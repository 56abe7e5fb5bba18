//! The first screen of the report of `flashlock audit`.

use std::collections::BTreeSet;
use std::path::Path;

use flashlock_document::text::{Text, text};
use flashlock_document::{Conclusion, Outcome, Summary};

use super::{course, gaps, label, replay_command, walk};
use crate::critical_section::CriticalSection;
use crate::invariant::Severity;
use crate::results::{Audit, ExperimentResult, Verdict};
use crate::trial::Experiment;

/// The summary explains the first finding, gives the remedy of these many, and only names the others.
const REMEDIES_MAX: usize = 3;
const HEADLINES_MAX: usize = 6;
/// The verdicts of the experiments that apply, with the most serious first.
const VERDICTS: [Verdict; 5] = [
    Verdict::Defect,
    Verdict::Inconclusive,
    Verdict::Limit,
    Verdict::Warning,
    Verdict::Pass,
];

pub fn summary(audit: &Audit, dir: &Path) -> Summary {
    let total =
        |count: fn(&ExperimentResult) -> usize| audit.experiments.iter().map(count).sum::<usize>();
    let place = match &audit.database {
        Some(database) => text!(
            "audit-on-database",
            database = database.as_str(),
            count = audit.processes
        ),
        None => text!("audit-on-target", count = audit.processes),
    };
    let setup = text!(
        "audit-setup",
        name = audit.shop.as_str(),
        place = place,
        ran = total(|it| it.planned - it.left_out),
        planned = total(|it| it.planned),
        seconds = format!("{:.0}", audit.seconds)
    );

    let mut notes = verdicts(audit, &VERDICTS);
    if audit.outcome != Outcome::Violated {
        let uncovered = [
            verdicts(audit, &[Verdict::NotApplicable]),
            gaps::unexercised(audit),
        ]
        .concat();
        notes.extend((!uncovered.is_empty()).then(|| text!("audit-not-covered")));
        notes.extend(uncovered);
    } else {
        notes.extend(verdicts(audit, &[Verdict::NotApplicable]));
        notes.extend(gaps::unjudged(audit));
    }
    let untested = total(|it| it.untested);
    notes.extend((untested > 0).then(|| text!("audit-untested", count = untested)));
    notes.extend(audit.walk.iter().flat_map(walk::notes));
    notes.extend(left_out(audit));
    notes.extend(circumstances(audit));
    notes.extend(finding_names(audit));
    let is_measured =
        |it: &ExperimentResult| it.name == Experiment::CriticalSection && it.tested > 0;
    match &audit.critical_section {
        Some(section) => notes.push(critical_section(section)),
        None if audit.experiments.iter().any(is_measured) => {
            notes.push(text!("audit-section-unknown"))
        }
        None => {}
    }
    let replay = audit
        .findings
        .first()
        .map(|finding| replay_command(audit, finding, dir));
    Summary {
        alert: None,
        setup,
        lines_max: Summary::LINES_MAX,
        conclusions: conclusions(audit),
        warnings: Vec::new(),
        tables: Vec::new(),
        notes,
        next: replay.map(|command| text!("audit-replay", command = command)),
    }
}

fn conclusions(audit: &Audit) -> Vec<Conclusion> {
    let mut conclusions = match audit.outcome {
        Outcome::Violated => Vec::new(),
        Outcome::Held => vec![Conclusion::new(
            passing_headline(audit),
            gaps::unjudged(audit),
        )],
        _ => vec![Conclusion::new(
            text!("audit-inconclusive"),
            left_out_writes(audit)
                .into_iter()
                .chain(gaps::unjudged(audit))
                .collect(),
        )],
    };
    for (index, finding) in audit.findings.iter().enumerate().take(HEADLINES_MAX) {
        let reasons = match index {
            0 if finding.severity == Severity::Warning
                && !finding.symptom.concerns_stock()
                && finding.sequence.is_none() =>
            {
                label::explanation(finding)
            }
            0 => [course(finding), label::explanation(finding)].concat(),
            _ if index < REMEDIES_MAX => {
                [walk::evidence(finding), vec![label::remedy(finding.remedy)]].concat()
            }
            _ => Vec::new(),
        };
        conclusions.push(Conclusion::new(label::headline(finding), reasons));
    }
    if let Some(count @ 1..) = audit.findings.len().checked_sub(HEADLINES_MAX) {
        conclusions.push(Conclusion::new(
            text!("audit-more-findings", count = count),
            Vec::new(),
        ));
    }
    conclusions
}

/// Only a complete run without warnings gets a tick.
fn passing_headline(audit: &Audit) -> Text {
    let planned: usize = audit.experiments.iter().map(|it| it.planned).sum();
    let tested: usize = audit.experiments.iter().map(|it| it.tested).sum();
    let warning = audit
        .findings
        .iter()
        .find(|it| it.severity == Severity::Warning && !it.is_accepted);

    let mut reservations =
        Vec::from_iter(warning.map(|it| text!("audit-with-warning", symptom = label::symptom(it))));
    reservations.extend(
        audit
            .findings
            .iter()
            .any(|it| it.is_accepted)
            .then(|| text!("audit-only-accepted")),
    );
    reservations.extend(
        (tested < planned).then(|| text!("audit-coverage", tested = tested, planned = planned)),
    );
    let untested = Vec::from_iter(
        audit
            .walk
            .iter()
            .flat_map(|it| it.untested())
            .map(|it| it.name.into()),
    );
    reservations.extend(
        (!untested.is_empty())
            .then(|| text!("audit-untested-actions", names = Text::List(untested))),
    );
    reservations.extend(unraced(audit));
    reservations.extend((!audit.unjudged.is_empty()).then(|| text!("audit-has-unjudged")));
    let has_untested_queue = audit.has_untested_messages
        || !audit.silent_queues.is_empty()
        || audit.kept_messages.is_some();
    reservations.extend(has_untested_queue.then(|| text!("audit-untested-queues")));
    if reservations.is_empty() {
        text!("audit-no-defect")
    } else {
        text!(
            "audit-with-reservations",
            reservations = Text::Sentences(reservations)
        )
    }
}

fn unraced(audit: &Audit) -> Option<Text> {
    let names = Vec::from_iter(audit.walk.as_ref()?.unraced().map(|it| it.name.into()));
    (!names.is_empty()).then(|| text!("audit-unraced", names = Text::List(names)))
}

/// Returns whatever else has limited or slowed the run.
fn circumstances(audit: &Audit) -> impl Iterator<Item = Text> {
    let untested_writes: usize = audit.experiments.iter().map(|it| it.untested_writes).sum();
    let list = |queues: &BTreeSet<String>| {
        Text::List(queues.iter().map(|it| label::quote(it).into()).collect())
    };
    let notes = [
        unraced(audit).filter(|_| audit.outcome != Outcome::Held),
        (!audit.silent_queues.is_empty())
            .then(|| text!("audit-silent-queues", queues = list(&audit.silent_queues))),
        audit.kept_messages.as_ref().map(|it| {
            if it.are_scheduled {
                text!("audit-scheduled-messages", queues = list(&it.queues))
            } else {
                text!("audit-kept-messages", queues = list(&it.queues))
            }
        }),
        (audit.is_strict && untested_writes > 0)
            .then(|| text!("audit-untested-writes", count = untested_writes)),
        (audit.damaged_lines > 0).then(|| text!("damaged-lines", count = audit.damaged_lines)),
        audit
            .has_untested_messages
            .then(|| text!("audit-untested-messages")),
        audit.ignores_redis.then(|| text!("audit-ignores-redis")),
        (audit.throttled_s > 0).then(|| text!("audit-throttled", seconds = audit.throttled_s)),
        audit
            .slow_table
            .as_ref()
            .map(|(name, rows)| text!("audit-slow-table", name = name.as_str(), rows = *rows)),
    ];
    notes.into_iter().flatten()
}

/// Lists the findings by the names that `--accept` takes, and the accepted names without a finding.
fn finding_names(audit: &Audit) -> impl Iterator<Item = Text> {
    let open = audit
        .findings
        .iter()
        .filter(|it| !it.is_accepted && it.severity != Severity::Limit);
    let absent = audit
        .accepted
        .iter()
        .filter(|name| !audit.findings.iter().any(|it| it.is_named(name)));
    let list =
        |names: BTreeSet<&str>| (!names.is_empty()).then(|| Vec::from_iter(names).join(", "));
    let notes = [
        list(open.map(|it| it.name.as_str()).collect())
            .map(|names| text!("audit-finding-names", names = names)),
        list(absent.map(String::as_str).collect())
            .map(|names| text!("accepted-absent", names = names)),
    ];
    notes.into_iter().flatten()
}

/// Returns one line for each verdict, with the experiments that have it.
fn verdicts(audit: &Audit, order: &[Verdict]) -> Vec<Text> {
    let mut groups: Vec<(&str, Text, Vec<Text>)> = Vec::new();
    for &verdict in order {
        for result in audit.experiments.iter().filter(|it| it.verdict == verdict) {
            // A failed run needs its screen for the findings, and most files have no use for these.
            let is_optional = matches!(
                result.name,
                Experiment::SecondOrder | Experiment::SecondTab | Experiment::Actions
            );
            if is_optional
                && verdict == Verdict::NotApplicable
                && audit.outcome == Outcome::Violated
            {
                continue;
            }
            let mut words = label::verdict(audit, result);
            let mut name = label::experiment(result.name);
            if result.is_partial_pass() {
                words = text!("audit-verdict-partial");
            }
            if result.is_partial_pass() || result.is_cut_short() {
                name = text!(
                    "qualified",
                    name = name,
                    qualifier = label::coverage(audit, result)
                );
            }
            match groups.iter_mut().find(|(_, other, _)| *other == words) {
                Some((_, _, names)) => names.push(name),
                None => groups.push((label::symbol(result), words, vec![name])),
            }
        }
    }
    let line = |(symbol, words, names): (&str, Text, Vec<Text>)| {
        text!(
            "audit-verdict-line",
            symbol = symbol,
            verdict = words,
            experiments = Text::List(names)
        )
    };
    groups.into_iter().map(line).collect()
}

fn left_out_writes(audit: &Audit) -> Option<Text> {
    let count: usize = audit.experiments.iter().map(|it| it.left_out_writes).sum();
    (audit.is_finished && count > 0).then(|| text!("audit-left-out-writes", count = count))
}

fn left_out(audit: &Audit) -> Option<Text> {
    if !audit.is_finished {
        return Some(text!("audit-unfinished"));
    }
    let count: usize = audit.experiments.iter().map(|it| it.left_out).sum();
    let advice = match audit.whole_plan_s {
        Some(seconds) => text!(
            "audit-whole-plan",
            seconds = (seconds as u64)
                .max(audit.time_max_s + 1)
                .next_multiple_of(10)
        ),
        None => text!("audit-raise-limit"),
    };
    (count > 0).then(|| {
        Text::Sentences(vec![
            text!("audit-left-out", seconds = audit.time_max_s, count = count),
            advice,
        ])
    })
}

fn critical_section(section: &CriticalSection) -> Text {
    let (Some(end), Some(rate)) = (&section.ends_with, section.orders_per_s_at_1_ms) else {
        return text!("audit-no-critical-section");
    };
    let start = section
        .starts_with
        .as_ref()
        .map_or(text!("audit-first-request"), |it| label::quote(it).into());
    let mut sentences = vec![
        text!(
            "audit-blocks",
            count = u64::from(section.round_trips),
            start = start,
            end = label::quote(end)
        ),
        text!("audit-ceiling", rate = u64::from(rate)),
    ];
    sentences.extend(section.has_retries.then(|| text!("audit-section-retries")));
    sentences.extend((!section.is_complete).then(|| text!("audit-section-incomplete")));
    Text::Sentences(sentences)
}
