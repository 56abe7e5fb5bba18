//! Decides whether a run can be compared with a baseline.

use std::collections::BTreeSet;
use std::path::Path;

use flashlock_document::Outcome;
use flashlock_document::text::{Text, text};
use flashlock_trial::run_directory::has_journals;

use super::baseline::counterpart;
use super::section::inconclusive;
use crate::plan::PlanFile;
use crate::run::Run;

/// The options in `plan.json` that may differ. Every other one must be equal, so that a new option
/// cannot pass for a change in speed.
const MAY_DIFFER: &[&str] = &[
    "seed",
    // These select the rows.
    "strategies",
    "guards",
    "booking",
    "batch_max",
    "ordinary",
    "locks",
    "only",
    // These decide how often and for how long the rows are measured.
    "profile",
    "blocks",
    "capacity_blocks",
    "time_max_s",
    // Latencies are compared only if the rates that the runs used are equal.
    "latency_rate",
    // The durability that the servers reported is compared instead.
    "database_durability",
    "lock_durability",
    // The load of a reader's own sale has fields of its own, and its buyers are compared too.
    "requirements",
];
/// The properties of the machine that must be equal in both runs.
const MATCHING_HARDWARE: &[&str] = &["cpu", "cores"];

/// Fails if `path` has a run's reports but not its journals, which alone have the metrics of each block.
pub(super) fn ensure_journals(path: &Path) -> Result<(), Text> {
    let name = path.display().to_string();
    if path.is_file() {
        Err(text!("against-file", path = name))
    } else if path.is_dir() && !has_journals(path) {
        Err(if path.join("report.json").is_file() {
            text!("against-only-reports", path = name)
        } else {
            text!("against-no-journals", path = name)
        })
    } else {
        Ok(())
    }
}

/// Fails with the cause and its remedy if `run` cannot be compared with any other.
fn ensure_conclusive(run: &Run, name: Text) -> Result<(), Text> {
    if run.is_partial() {
        return Err(text!("against-partial", run = name));
    }
    match run.outcome {
        Outcome::NotValid => Err(text!("against-invalid", run = name)),
        Outcome::Unknown => {
            let causes = Text::Sentences(inconclusive::causes(run));
            Err(text!("against-inconclusive", run = name, causes = causes))
        }
        Outcome::Held | Outcome::Violated | Outcome::BeyondLimit => Ok(()),
    }
}

/// Fails unless both runs are conclusive and used the same load, hardware and durability.
pub(super) fn ensure_comparable(run: &Run, baseline: &Run) -> Result<(), Text> {
    ensure_conclusive(run, text!("against-this-run"))?;
    ensure_conclusive(baseline, text!("against-baseline"))?;

    let mut differences = differing_options(&run.plan_file, &baseline.plan_file);
    differences.extend(
        MATCHING_HARDWARE
            .iter()
            .filter(|name| run.machine_fact(name) != baseline.machine_fact(name)),
    );
    if own_buyers(run) != own_buyers(baseline) {
        differences.push("buyers");
    }
    if run.database() != baseline.database() && !differences.contains(&"database") {
        differences.push("database");
    }

    let durability_differs = run.rows_without_faults().any(|row| {
        counterpart(row, baseline)
            .is_some_and(|old| run.durability(row) != baseline.durability(old))
    });
    if durability_differs {
        differences.push("durability");
    }

    if differences.is_empty() {
        return Ok(());
    }
    let names = Text::list(differences.into_iter().map(with_flag));
    Err(text!("against-differences", names = names))
}

fn differing_options<'a>(plan: &'a PlanFile, other: &'a PlanFile) -> Vec<&'a str> {
    let options = plan.options().chain(other.options());
    let names: BTreeSet<_> = options.map(|(name, _)| name).collect();
    names
        .into_iter()
        .filter(|name| !MAY_DIFFER.contains(name) && plan.option(name) != other.option(name))
        .collect()
}

fn own_buyers(run: &Run) -> Option<usize> {
    let candidate = run.choices().next().filter(|_| run.is_own_sale())?;
    candidate.trial.buyers()
}

/// Adds the flag to the name of an option, if it is spelled differently.
fn with_flag(name: &str) -> String {
    if name.contains('_') {
        format!("{name} (--{})", name.replace('_', "-"))
    } else {
        name.to_string()
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::{Value as Json, json};

    use super::*;

    #[test]
    fn every_option_must_match_unless_it_is_known_not_to_matter() {
        let old = json!({"stock": 100, "servers": "lab", "rtt_ms": 1, "seed": 1});
        for (name, value, differs) in [
            ("seed", json!(2), false),
            ("strategies", json!(["etcd"]), false),
            ("locks", json!([{"label": "redisson"}]), false),
            ("rtt_ms", json!(1.0), false),
            ("extra_statements", json!(0), false),
            ("replicated", json!(false), false),
            ("vary", Json::Null, false),
            ("extra_statements", json!(2), true),
            ("servers", json!("config"), true),
            ("rtt_ms", Json::Null, true),
            ("replicated", json!(true), true),
            ("option_of_a_later_release", json!(1), true),
        ] {
            let mut new = old.clone();
            new[name] = value;
            let [old, new] = [&old, &new].map(|it| PlanFile::deserialize(it).unwrap());
            let expected = Vec::from_iter(differs.then_some(name));
            assert_eq!(differing_options(&new, &old), expected, "{new:?}");
            assert_eq!(differing_options(&old, &new), expected, "{new:?}");
        }
    }
}
