//! The summary: the recommendation, and when to choose otherwise.

use super::decision::shortlist;
use super::faults;
use super::notes::notes;
use super::overview::{self, rate};
use crate::domain::activity::Booking;
use crate::harness::advise::{Requirements, rank, recommend};
use crate::harness::bench::check::Verdict;
use crate::harness::bench::plan::Product;
use crate::harness::document::Summary;
use crate::harness::run::{ACCEPTANCE, Expectation, Outcome, Row, Run, format_number};
use crate::harness::text::{Text, by_id, text};

/// The most names or objections that the summary lists at once.
const LISTED_MAX: usize = 3;
/// The batch size of an activity that does not set one.
const DEFAULT_BATCH_MAX: u16 = 64;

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
        summary.headline = text!("summary-recommendation", row = short_label(best));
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

    facts.extend(database(run));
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

/// Names the database and its major version, which has two parts except for PostgreSQL.
fn database(run: &Run) -> Option<Text> {
    let product = run.product()?;
    let (field, parts) = match product {
        Product::Postgres => ("server_version", 1),
        Product::Mariadb | Product::Mysql | Product::Sqlite => ("version", 2),
    };
    let mut name = by_id::server(&product.to_string());
    if let Some(version) = run.database_fact(field) {
        let major: Vec<_> = version.split('.').take(parts).collect();
        name = format!("{name} {}", major.join(".")).into();
    }
    if run.has_stand_in() {
        name = text!("setup-stand-in", database = name);
    }
    Some(name)
}

fn reasons_for(run: &Run, best: &Row) -> Vec<Text> {
    let ranking = rank(run, &Requirements::default());
    let safe = || ranking.ranked.iter().map(|assessment| assessment.row);
    let faster = safe().find(|row| run.is_faster(row, best));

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
    if run.confirmed_faults(best).next().is_none() {
        reasons.push(text!("reason-no-fault"));
    }
    if run.purchase_durability(best).is_none() {
        reasons.push(text!("reason-unknown-durability"));
    }

    if let Some(faster) = faster {
        let advice = text!(
            "summary-faster",
            limit = format_number(rate(best)),
            row = short_label(faster),
            rate = format_number(rate(faster))
        );
        reasons.push(Text::Sentences(vec![advice, servers(faster)]));
    }
    reasons.extend(faster_but_untested(run, best));
    reasons.extend(spike_advice(run, best));
    if !best.kind().has_lock()
        && let Some(lock) = safe()
            .filter(|row| row.kind().has_lock())
            .find(|row| !row.servers().is_empty())
    {
        reasons.push(text!("summary-lock", row = short_label(lock)));
    }
    reasons
}

/// Names a fenced lock that beat `best`, but was ruled out because no fault tested it.
fn faster_but_untested(run: &Run, best: &Row) -> Option<Text> {
    run.choices()
        .filter(|row| row.kind().has_lock() && !row.can_oversell())
        .find(|row| run.confirmed_faults(row).next().is_none() && run.is_faster(row, best))
        .map(|row| text!("summary-untested", row = short_label(row)))
}

/// Names a configuration, without its batch size if that is the service's default.
fn short_label(row: &Row) -> Text {
    if row.trial.batch_max == DEFAULT_BATCH_MAX {
        row.with_booking(row.strategy_label())
    } else {
        row.label()
    }
}

fn servers(row: &Row) -> Text {
    match row.servers().first() {
        Some(server) => text!("reason-extra-servers", servers = by_id::server(server)),
        None => text!("reason-no-extra-server"),
    }
}

/// Suggests async booking if the run shows that it accepts purchases faster than `best` sells.
fn spike_advice(run: &Run, best: &Row) -> Option<Text> {
    // Rows are in the order of the strategies, so this finds the simplest.
    let row = run.choices().find(|row| {
        row.trial.booking == Booking::Async
            && run.verdict(row) == Verdict::Ok
            && row.name != best.name
            && run.accepts_faster(row, best)
    })?;
    Some(text!(
        "summary-spikes",
        limit = format_number(rate(best)),
        row = row.strategy_label(),
        rate = format_number(row.figure(ACCEPTANCE)?)
    ))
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
