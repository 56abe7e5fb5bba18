//! The summary: the recommendation, when to choose otherwise, and how far to trust the run.

use super::decision::{shortlist, stall_with_setting};
use super::overview::{self, rate};
use super::{distinct, faults};
use crate::domain::activity::{Booking, Guard};
use crate::harness::advise::{Requirements, rank, recommend};
use crate::harness::bench::check::Verdict;
use crate::harness::report::document::Summary;
use crate::harness::run::{Expectation, Outcome, Row, Run, format_number};
use crate::harness::text::{Text, by_id, text};

/// The most names or objections that the summary lists at once.
const LISTED_MAX: usize = 3;

pub(super) fn summary(run: &Run) -> Summary {
    let has_only_faults = run.results.is_empty() && !run.faults.is_empty();
    let mut summary = Summary {
        setup: setup(run),
        headline: text!("summary-no-recommendation"),
        reasons: Vec::new(),
        chart: overview::chart(run),
        table: if has_only_faults {
            faults::totals(run)
        } else {
            overview::table(run)
        },
        notes: notes(run),
    };

    if run.is_partial() {
        summary.headline = text!("summary-partial");
        summary.reasons.push(text!("summary-partial-advice"));
    } else if has_only_faults {
        summary.headline = faults::predictions(run);
        summary.reasons = vec![run.outcome.summary(), text!("summary-faults")];
    } else if let Some(best) = recommend(run) {
        summary.headline = text!("summary-recommendation", row = best.label());
        summary.reasons = reasons_for(run, best);
    } else if run.outcome == Outcome::Held {
        summary.reasons = objections(run);
    } else {
        summary.reasons.push(run.outcome.summary());
    }
    summary.reasons.extend(problems(run));
    summary
}

/// Describes the command, the database, the load and the machine, as far as they are recorded.
fn setup(run: &Run) -> Text {
    let fact = |server: &str, name: &str| run.environment.get(server)?.get(name);
    let mut facts = Vec::new();

    if let Some(row) = run.results.first().or(run.faults.first()) {
        let database = row.trial.database.to_string();
        let name = by_id::server(&database);
        let version = fact(&database, "server_version").and_then(|full| full.split('.').next());
        facts.push(match version {
            Some(version) => format!("{name} {version}").into(),
            None => name,
        });
    }
    if let Some(row) = run.results.first() {
        facts.push(text!("setup-processes", count = row.processes));
        facts.push(match row.trial.rate {
            Some(rate) => text!("setup-rate", rate = rate),
            None => text!("setup-clients", count = row.trial.crowd),
        });
    }
    facts
        .extend(fact("machine", "cores").map(|cores| text!("setup-cores", count = cores.as_str())));

    let mut command = format!("flashlock {}", super::method::subcommand(run));
    if let Some(profile) = run.plan["profile"].as_str() {
        command += &format!(" ({profile})");
    }
    text!("labelled", label = command, content = Text::List(facts))
}

fn reasons_for(run: &Run, best: &Row) -> Vec<Text> {
    let ranking = rank(run, &Requirements::default());
    let safe = || ranking.ranked.iter().map(|assessment| assessment.row);
    let faster = safe()
        .filter(|row| run.is_faster(row, best))
        .max_by(|a, b| rate(a).total_cmp(&rate(b)));

    let is_settled =
        |row: &Row| rate(row) < rate(best) || run.throughput_difference(row, best).is_ok();
    let speed = if faster.is_some() {
        text!("summary-fewest-servers")
    } else if safe().all(is_settled) {
        text!("summary-none-faster")
    } else {
        text!("summary-not-compared")
    };
    let mut reasons = vec![Text::Sentences(vec![speed, servers(best)])];

    if let Some(faster) = faster {
        let advice = text!(
            "summary-faster",
            limit = format_number(rate(best)),
            row = faster.label(),
            rate = format_number(rate(faster))
        );
        reasons.push(Text::Sentences(vec![advice, servers(faster)]));
    }
    reasons.extend(spike_advice(run, best));
    if !best.kind().has_lock()
        && let Some(lock) = safe()
            .filter(|row| row.kind().has_lock())
            .find(|row| !row.servers().is_empty())
    {
        reasons.push(text!("summary-lock", row = lock.label()));
    }
    reasons
}

fn servers(row: &Row) -> Text {
    match row.servers().first() {
        Some(server) => text!("reason-extra-servers", servers = by_id::server(server)),
        None => text!("reason-no-extra-server"),
    }
}

/// Suggests async booking if the run shows that it accepts purchases faster than `best` sells.
fn spike_advice(run: &Run, best: &Row) -> Option<Text> {
    let limit = best.throughput()?;
    let (row, accepted) = run
        .choices()
        .filter(|row| {
            row.trial.booking == Booking::Async
                && run.verdict(row) == Verdict::Ok
                && row.name != best.name
        })
        .filter_map(|row| Some((row, row.metric("accepted_per_s")?)))
        .max_by(|(_, a), (_, b)| a.value.total_cmp(&b.value))?;

    (accepted.value > limit.value && accepted.is_apart(limit)).then(|| {
        text!(
            "summary-spikes",
            limit = format_number(limit.value),
            row = row.strategy_label(),
            rate = format_number(accepted.value)
        )
    })
}

/// Explains why no configuration qualifies although the run passed.
fn objections(run: &Run) -> Vec<Text> {
    rank(run, &Requirements::default())
        .ruled_out
        .into_iter()
        .filter(|assessment| shortlist(run).any(|row| row.name == assessment.row.name))
        .take(LISTED_MAX)
        .map(|assessment| {
            text!(
                "labelled",
                label = assessment.row.label(),
                content = Text::Sentences(assessment.reasons)
            )
        })
        .collect()
}

/// Names the rows, scenarios and files that keep the run from passing.
fn problems(run: &Run) -> Vec<Text> {
    let trials = run
        .rows_without_faults()
        .filter(|row| !row.is_control() && row.worst() >= Verdict::Unknown)
        .map(Row::label);
    let scenarios = run
        .faults
        .iter()
        .filter(|row| row.expectation() != Expectation::Met)
        .map(|row| faults::scenario_name(row).into());
    let rows: Vec<Text> = trials.chain(scenarios).collect();
    let files = run.damaged_journals();

    let mut problems = Vec::new();
    if !rows.is_empty() {
        problems.push(text!(
            "summary-problems",
            rows = Text::abbreviated(rows, LISTED_MAX)
        ));
    }
    if !files.is_empty() {
        problems.push(text!(
            "damaged-journals",
            files = Text::abbreviated(files, LISTED_MAX)
        ));
    }
    problems
}

fn notes(run: &Run) -> Vec<Text> {
    let stall = run.choices().next().map(|row| {
        text!(
            "summary-stall",
            stall = stall_with_setting(row.worst_stall())
        )
    });
    [
        fencing_note(run),
        control_note(run),
        precision_note(run),
        stall,
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn fencing_note(run: &Run) -> Option<Text> {
    let paused = || {
        run.faults
            .iter()
            .filter(|row| row.is_unguarded_lock() && row.is_fault_confirmed())
            .filter(|row| {
                row.scenario_id()
                    .is_some_and(|id| id.fault == "holder_pause")
            })
    };
    let total = distinct(paused().map(Row::kind)).len();
    let oversold = distinct(
        paused()
            .filter(|row| row.oversold_units() > 0)
            .map(Row::kind),
    );
    (total > 0).then(|| text!("summary-fencing", count = oversold.len(), total = total))
}

fn control_note(run: &Run) -> Option<Text> {
    let control = run
        .results
        .iter()
        .find(|row| row.is_control() && row.has_guard(Guard::None))?;
    if !control.validates_load() {
        return Some(text!(
            "summary-weak-control",
            count = control.oversold_in,
            total = control.trials
        ));
    }
    let stock = i64::from(control.trial.stock);
    Some(text!(
        "summary-control",
        sold = stock + control.oversold_units(),
        stock = stock
    ))
}

fn precision_note(run: &Run) -> Option<Text> {
    let (_, ratio) = run
        .band()
        .filter(|(row, _)| row.throughput().is_some() && !run.is_partial())?;
    Some(match run.detectable_difference() {
        Some(fraction) => text!(
            "summary-precision",
            percent = (fraction * 100.0).ceil(),
            ratio = ratio.to_string()
        ),
        None => text!("summary-no-precision"),
    })
}
