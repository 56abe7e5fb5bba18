//! The line above every summary, which states the conditions of all numbers below it.

use std::cmp::Reverse;

use flashlock_document::citation::version;
use flashlock_document::format_number;
use flashlock_document::text::{Text, text};
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::Booking;
use flashlock_trial::definition::{Parameter, Transactions};
use flashlock_trial::metrics::{COMMIT, ROUND_TRIP};
use flashlock_trial::run_directory::{FSYNC_FIELD, TLS_FIELD};

use crate::by_id;
use crate::run::{Condition, Row, Run};

/// Describes the command, the database, the load, the machine and our version, as far as they are recorded.
pub(super) fn header(run: &Run) -> Text {
    let mut command = format!("flashlock {}", super::command::subcommand(run));
    if let Some(profile) = run.plan_file.option("profile").as_str() {
        command += &format!(" ({profile})");
    }
    let conditions = run.summary_conditions();
    let facts = [
        deployment(run, &conditions),
        load(run, &conditions),
        machine(run, &conditions),
        Vec::from_iter(unknown_encryption(run)),
        Vec::from_iter(run.environment.get("machine").and_then(version)),
    ];
    text!(
        "labelled",
        label = command,
        content = Text::List(facts.concat())
    )
}

/// States the conditions of a table or a chart, so that it can be cited alone.
pub(super) fn statement(run: &Run, conditions: &[Condition]) -> Text {
    statement_with_load(run, conditions, load(run, conditions))
}

/// States the conditions of a result that had a `load` of its own.
pub(super) fn statement_with_load(run: &Run, conditions: &[Condition], load: Vec<Text>) -> Text {
    let facts = [deployment(run, conditions), load, machine(run, conditions)];
    text!("decision-condition", facts = Text::List(facts.concat()))
}

/// States the exception to the run's number of clients.
pub(super) fn batch_clients(run: &Run) -> Option<Text> {
    let condition = run.headline_condition();
    let usual = representatives(run, &[condition]).first()?.trial.load.crowd;
    let others = run
        .rows_at(condition)
        .filter(|it| it.trial.load.crowd > usual && it.trial.load.rate.is_none());
    let trial = &others
        .min_by_key(|row| Reverse(row.trial.transactions()))?
        .trial;
    Some(match trial.transactions() {
        Transactions::Ordinary => text!("ordinary-batch-clients", count = trial.load.crowd),
        Transactions::Flashlock => text!("batched-clients", count = trial.load.crowd),
    })
}

/// Says that a chart's transactions are not those of its async `rows`, if it has any.
pub(super) fn async_exception<'a>(mut rows: impl Iterator<Item = &'a Row>) -> Option<Text> {
    rows.any(|row| row.trial.booking() == Booking::Async)
        .then(|| text!("chart-async"))
}

/// Names the database or the target, and the conditions that differ from a bare loopback.
pub(in crate::report) fn deployment(run: &Run, conditions: &[Condition]) -> Vec<Text> {
    let rows = representatives(run, conditions);
    let mut facts = Vec::new();
    if let Some(target) = &run.plan.target {
        let urls = target.urls.iter().map(String::as_str);
        facts.push(text!("setup-target", urls = Text::abbreviated(urls, 2)));
    } else {
        facts.extend(database(run));
        facts.extend(run.is_replicated().then(|| text!("setup-replicated")));
        facts.extend(
            values(&rows, |row| row.processes as f64).map(|count| match count.as_str() {
                "1" => text!("setup-process"),
                _ => text!("setup-processes", count = count),
            }),
        );
    }

    let above = |floor: f64, value: &dyn Fn(&Row) -> f64| {
        values(&rows, value).filter(|_| rows.iter().any(|row| value(row) > floor))
    };
    let added_ms = |row: &Row| run.added_rtt_ms(Condition::of(row));
    facts.extend(above(0.0, &added_ms).map(|ms| text!("setup-rtt", ms = ms)));
    facts.extend(
        above(0.0, &|row| row.trial.conditions.hold_ms).map(|ms| text!("setup-hold", ms = ms)),
    );
    facts.extend(
        above(1.0, &|row| row.trial.load.skus.into())
            .map(|count| text!("setup-skus", count = count)),
    );
    facts
}

pub(in crate::report) fn load(run: &Run, conditions: &[Condition]) -> Vec<Text> {
    let rows = representatives(run, conditions);
    let mut facts = Vec::new();
    match rows.first().and_then(|row| row.trial.load.rate) {
        Some(rate) => facts.push(text!("setup-rate", rate = format_number(rate))),
        None => facts.extend(
            values(&rows, |row| row.trial.load.crowd.into())
                .map(|count| text!("setup-clients", count = count)),
        ),
    }
    if run.varied_parameter() == Some(Parameter::Stock) {
        facts.extend(
            values(&rows, |row| row.trial.load.stock.into())
                .map(|count| text!("setup-stock", count = count)),
        );
    }
    facts
}

/// States the processor, the time of an fsync, and the round trip and encryption of the database's link.
pub(in crate::report) fn machine(run: &Run, conditions: &[Condition]) -> Vec<Text> {
    let mut facts = Vec::new();
    if !run.is_remote() {
        facts.extend(
            run.machine_fact("cpu")
                .filter(|it| !it.is_empty())
                .map(Text::from),
        );
        facts.extend(
            run.machine_fact("cores")
                .map(|count| text!("setup-cores", count = count)),
        );
    }
    facts.extend(
        run.machine_fact(FSYNC_FIELD)
            .map(|ms| text!("setup-fsync", ms = ms)),
    );

    let shown = if run.varied_parameter() == Some(Parameter::RttMs) {
        conditions
    } else {
        &conditions[..conditions.len().min(1)]
    };
    facts.extend(medians(run, shown, ROUND_TRIP.name).map(|ms| text!("setup-round-trip", ms = ms)));
    facts.extend(medians(run, shown, COMMIT.name).map(|ms| text!("setup-commit", ms = ms)));
    match run.database_fact(TLS_FIELD) {
        Some("on") => facts.push(text!("setup-tls-on")),
        Some("off") => facts.push(text!("setup-tls-off")),
        _ => {}
    }
    facts
}

/// Says so if the run measured a database server without recording the encryption of its link.
pub(super) fn unknown_encryption(run: &Run) -> Option<Text> {
    let has_link = run.results().first()?.database() != DatabaseKind::Sqlite && !run.is_remote();
    (has_link && run.database_fact(TLS_FIELD).is_none()).then(|| text!("setup-tls-unknown"))
}

/// Lists the median of `metric` under each of `conditions`, unless the run did not measure it.
fn medians(run: &Run, conditions: &[Condition], metric: &str) -> Option<String> {
    let medians = conditions.iter().filter_map(|it| median(run, *it, metric));
    let medians: Vec<_> = medians.map(format_number).collect();
    (!medians.is_empty()).then(|| medians.join(" / "))
}

fn median(run: &Run, condition: Condition, metric: &str) -> Option<f64> {
    let mut times: Vec<_> = run
        .rows_at(condition)
        .filter_map(|row| row.figure(metric))
        .collect();
    times.sort_by(f64::total_cmp);
    times.get(times.len() / 2).copied()
}

/// Returns a row for each condition that ran with the run's usual load.
fn representatives<'a>(run: &'a Run, conditions: &[Condition]) -> Vec<&'a Row> {
    let usual = |condition: &Condition| {
        let rows = run.rows_at(*condition);
        rows.min_by_key(|row| {
            (
                row.failure().is_some(),
                row.is_control(),
                !row.trial.subject.is_strategy(),
                row.trial.load.crowd,
            )
        })
    };
    conditions.iter().filter_map(usual).collect()
}

/// Lists the distinct values of `rows`, unless there are no rows.
fn values(rows: &[&Row], value: impl Fn(&Row) -> f64) -> Option<String> {
    let values = super::distinct(rows.iter().map(|row| value(row).to_string()));
    (!values.is_empty()).then(|| values.join(" / "))
}

/// Names the database and its major version, which has two parts except for PostgreSQL.
fn database(run: &Run) -> Option<Text> {
    let product = run.database()?;
    let (field, parts) = match product {
        DatabaseKind::Postgres => ("server_version", 1),
        DatabaseKind::Mariadb | DatabaseKind::Mysql | DatabaseKind::Sqlite => ("version", 2),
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
