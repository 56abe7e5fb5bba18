//! The command line that repeats a run, rebuilt from its plan.

use flashlock_document::shell_word;
use flashlock_trial::run_directory::REQUIREMENTS_FILE;
use serde_json::Value as Json;

use crate::plan::Origin;
use crate::report::WithoutDefaults;
use crate::run::Run;

/// The field of a fault plan that holds the positional arguments of `flashlock faults`.
const POSITIONAL_FIELD: &str = "only";

/// Returns the command that repeats the run in `dir`.
pub(super) fn command(run: &Run, dir: &str) -> String {
    command_line(run, options(run, dir))
}

/// Returns [`command`] without the options that only repeat a default.
pub(super) fn short_command(run: &Run, dir: &str, without_defaults: WithoutDefaults) -> String {
    let mut options = options(run, dir);
    if run.is_comparison() && !run.is_own_sale() {
        options = without_defaults(options);
    }
    command_line(run, options)
}

fn command_line(run: &Run, mut options: Vec<String>) -> String {
    options.insert(0, format!("flashlock {}", subcommand(run)));
    options.join(" ")
}

/// Returns each option of the run together with its values.
fn options(run: &Run, dir: &str) -> Vec<String> {
    let mut options = Vec::new();
    if run.is_own_sale() {
        options.push(format!("--requirements {dir}/{REQUIREMENTS_FILE}"));
    }
    let fields = run
        .plan_file
        .options()
        .filter(|(name, value)| is_option(run, name, value));
    options.extend(fields.filter_map(|(name, value)| match run.database() {
        // The plan names only the family.
        Some(product) if name == "database" => Some(format!("--database {product}")),
        _ => to_argument(name, value),
    }));
    if run.is_remote() {
        options.push("--create-real-orders".to_string());
    }
    options
}

/// Returns whether a field of the plan belongs on the command line. Most fields of a reader's own
/// sale follow from its file.
fn is_option(run: &Run, name: &str, value: &Json) -> bool {
    let Some(sale) = &run.plan.own_sale else {
        return true;
    };
    let is_in_file = !run.plan_file.option("requirements")[name].is_null();
    match name {
        "database" => !is_in_file && value != "postgres",
        "rtt_ms" | "hold_ms" | "processes" | "skus" | "extra_statements" | "replicated" => {
            !is_in_file
        }
        "strategies" => run.plan.strategies != sale.requirements.candidates(),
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
    if matches!(run.origin, Origin::Faults(_)) {
        "faults"
    } else {
        "compare"
    }
}

/// Converts a field of `plan.json` back into a command-line argument, unless it is unset.
fn to_argument(name: &str, value: &Json) -> Option<String> {
    let flag = format!("--{}", shell_word(&name.replace('_', "-")));
    match value {
        Json::Null | Json::Bool(false) => None,
        Json::Bool(true) => Some(flag),
        Json::Number(_) | Json::String(_) => Some(format!("{flag} {}", argument_value(value))),
        Json::Array(values) if values.is_empty() => None,
        Json::Array(locks) if name == "locks" => {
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
