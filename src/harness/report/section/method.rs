//! The sections on a run's validity, its environment and how to reproduce it.

use serde_json::{Value as Json, json};

use super::{notes, shell_word};
use crate::domain::activity::Guard;
use crate::harness::advise::SaleRequirements;
use crate::harness::bench::plan::{
    ALPHA_FIELD, DEFAULT_BUDGET_FIELD, INTERLEAVED_FIELD, LOCKS_FIELD,
};
use crate::harness::bench::run_directory::{REQUIREMENTS_FILE, RUNNING_FIELD};
use crate::harness::document::{Cell, Section, Table};
use crate::harness::run::{DURABILITY_FIELD, Row, Run};
use crate::harness::text::{Text, by_id, text};

/// The field of a fault plan that holds the positional arguments of `flashlock faults`.
const POSITIONAL_FIELD: &str = "only";

/// Describes the method, with the control, the A/A ratio and anything that disturbed the run.
pub(super) fn method(run: &Run) -> Section {
    if run.results.is_empty() {
        return Section::new(
            text!("validity-title"),
            text!("method-faults"),
            Table::default(),
        );
    }

    let control = run
        .results
        .iter()
        .find(|row| row.is_control() && row.has_guard(Guard::None));
    let oversold = control.map_or(Cell::Missing, |row| {
        Cell::Text(text!(
            "validity-control-result",
            count = row.oversold_in,
            total = row.trials,
            sold = i64::from(row.trial.stock) + row.oversold_units(),
            stock = i64::from(row.trial.stock)
        ))
    });
    let a_a_ratio = Cell::value(run.a_a_ratio(run.headline_condition()));

    let planned = run.plan["blocks"].as_u64().unwrap_or(0);
    let completed = run
        .rows_at(run.headline_condition())
        .map(|row| row.trials.max(row.slices))
        .max()
        .unwrap_or(0);
    let blocks = Cell::Text(text!("count-of-total", count = completed, total = planned));

    let client_bound = results_where(run, Row::is_client_bound);
    let disturbed = results_where(run, |row| row.is_disturbed);

    let cores = run.choices().filter_map(|row| row.figure("buyers_cores"));
    let cores = Cell::number(cores.reduce(f64::max));

    let mut rows = vec![
        vec![Cell::Text(text!("validity-control")), oversold],
        vec![Cell::Text(text!("validity-a-a-ratio")), a_a_ratio],
        vec![Cell::Text(text!("validity-blocks")), blocks],
        vec![Cell::Text(text!("validity-generator")), cores],
        vec![Cell::Text(text!("validity-client-bound")), client_bound],
        vec![Cell::Text(text!("validity-disturbed")), disturbed],
    ];
    rows.retain(|row| !matches!(row[1], Cell::Missing));
    let table = Table::new([Text::EMPTY], rows);
    let mut note = vec![if run.is_own_sale() {
        text!("method-own-sale")
    } else {
        text!("validity-note")
    }];
    if run.has_slices() {
        note.insert(0, text!("method-slices"));
    }
    if run.plan["rate"].is_number() && control.is_some_and(|row| row.trial.rate.is_none()) {
        note.push(text!("method-closed-control"));
    }
    if is_selective(run) {
        note.push(text!("method-selection"));
    }
    if run.faults.iter().any(|row| row.timeline.is_some()) {
        note.push(text!("method-faults"));
    }
    Section::new(text!("validity-title"), Text::Sentences(note), table)
}

fn is_selective(run: &Run) -> bool {
    run.plan[ALPHA_FIELD].is_number()
}

pub(super) fn limitations(run: &Run) -> Section {
    let machine = if run.is_remote() {
        text!("limitations-remote")
    } else {
        text!("limitations-local")
    };
    let mut sentences = vec![machine];
    sentences.extend(notes::flattery(run));
    sentences.extend(notes::lower_bounds(run));
    sentences.extend([text!("limitations-intervals"), text!("limitations-note")]);
    Section::new(
        text!("limitations-title"),
        Text::Sentences(sentences),
        Table::default(),
    )
}

fn results_where(run: &Run, predicate: fn(&Row) -> bool) -> Cell {
    let labels: Vec<_> = run
        .results
        .iter()
        .filter(|row| predicate(row))
        .map(Row::label)
        .collect();
    if labels.is_empty() {
        Cell::Text(text!("validity-none"))
    } else {
        Cell::list(labels)
    }
}

/// Lists the run's options and the settings that the machine and the servers reported.
pub(super) fn environment(run: &Run) -> Section {
    let mut rows = Vec::new();
    for (name, value) in plan_fields(run) {
        rows.push(["plan".into(), by_id::field(name), value.to_string().into()]);
    }
    for (server, settings) in &run.environment {
        for (name, value) in settings {
            let server = Text::from(server.as_str());
            if name == DURABILITY_FIELD {
                rows.push([server, text!("durability"), by_id::durability(value)]);
            } else {
                rows.push([server, by_id::field(name), value.as_str().into()]);
            }
        }
    }

    let rows = rows.into_iter().map(|row| row.map(Cell::Text).into());
    let table = Table::new([Text::EMPTY; 2], rows);
    Section::new(text!("environment-title"), text!("environment-note"), table)
}

/// Lists the commands that repeat the run or analyse it again.
pub(super) fn reproduction(run: &Run, dir: &str) -> Section {
    let rows = [
        vec![
            Cell::Text(text!("reproduce-run")),
            Cell::text(command(run, dir)),
        ],
        command_row(text!("reproduce-report"), format!("report {dir}")),
        command_row(text!("reproduce-check"), format!("check {dir}")),
        command_row(text!("reproduce-advise"), format!("advise --run {dir}")),
    ];
    let table = Table::new([Text::EMPTY], rows);
    Section::new(text!("reproduce-title"), Text::EMPTY, table)
}

/// Returns the command that repeats the run in `dir`.
pub(super) fn command(run: &Run, dir: &str) -> String {
    let mut words = vec!["flashlock".to_string(), subcommand(run).to_string()];
    if run.is_own_sale() {
        words.push(format!("--requirements {dir}/{REQUIREMENTS_FILE}"));
    }
    let fields = plan_fields(run).filter(|(name, value)| is_option(run, name, value));
    words.extend(fields.filter_map(|(name, value)| match run.product() {
        // The plan names only the family.
        Some(product) if name == "database" => Some(format!("--database {product}")),
        _ => to_argument(name, value),
    }));
    if run.is_remote() {
        words.push("--create-real-orders".to_string());
    }
    words.join(" ")
}

/// Returns whether a field of the plan belongs on the command line. Most fields of a reader's own
/// sale follow from its file.
fn is_option(run: &Run, name: &str, value: &Json) -> bool {
    if !run.is_own_sale() {
        let is_default = (name == "time_max_s" && run.plan[DEFAULT_BUDGET_FIELD] == true)
            || (name == "blocks" && is_selective(run));
        return !is_default
            && ![
                RUNNING_FIELD,
                DEFAULT_BUDGET_FIELD,
                ALPHA_FIELD,
                INTERLEAVED_FIELD,
            ]
            .contains(&name);
    }
    let is_in_file = !run.plan["requirements"][name].is_null();
    match name {
        "database" => !is_in_file && value != "postgres",
        "rtt_ms" | "hold_ms" | "processes" | "skus" | "extra_statements" | "replicated" => {
            !is_in_file
        }
        "strategies" => *value != json!(SaleRequirements::of(run).candidates()),
        "servers" => value != "lab",
        _ => [
            "ordinary",
            "seed",
            "target",
            "database_durability",
            "lock_durability",
        ]
        .contains(&name),
    }
}

/// Returns the subcommand that recorded the run.
pub(super) fn subcommand(run: &Run) -> &'static str {
    if run.plan.get(POSITIONAL_FIELD).is_some() {
        "faults"
    } else {
        "compare"
    }
}

fn command_row(purpose: Text, arguments: String) -> Vec<Cell> {
    vec![
        Cell::Text(purpose),
        Cell::text(format!("flashlock {arguments}")),
    ]
}

fn plan_fields(run: &Run) -> impl Iterator<Item = (&String, &Json)> {
    run.plan.as_object().into_iter().flatten()
}

/// Converts a field of `plan.json` back into a command-line argument, unless it is unset.
fn to_argument(name: &str, value: &Json) -> Option<String> {
    let flag = format!("--{}", shell_word(&name.replace('_', "-")));
    match value {
        Json::Null | Json::Bool(false) => None,
        Json::Bool(true) => Some(flag),
        Json::Number(_) | Json::String(_) => Some(format!("{flag} {}", argument_value(value))),
        Json::Array(values) if values.is_empty() => None,
        Json::Array(locks) if name == LOCKS_FIELD => {
            let words = |lock: &Json| ["label", "backend", "command"].map(|it| lock[it].clone());
            let options = locks
                .iter()
                .map(|it| format!("--lock {}", join(&words(it), " ")));
            Some(Vec::from_iter(options).join(" "))
        }
        Json::Array(values) if name == POSITIONAL_FIELD => Some(join(values, " ")),
        Json::Array(values) => Some(format!("{flag} {}", join(values, ","))),
        // The only object in a plan is the value of `--vary`.
        Json::Object(_) => {
            let values = join(value["values"].as_array()?, ",");
            Some(format!(
                "{flag} {}={values}",
                argument_value(&value["name"])
            ))
        }
    }
}

fn join(values: &[Json], separator: &str) -> String {
    let values: Vec<_> = values.iter().map(argument_value).collect();
    values.join(separator)
}

fn argument_value(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), shell_word)
}
