//! What a report rests on: whether it is valid, where it ran, and how to repeat it.

use std::path::Path;

use serde_json::Value as Json;

use super::{Section, cell};
use crate::harness::bench::plan::CONTROL;
use crate::harness::report::{Row, Run};

/// Whether the run can carry a decision.
pub(super) fn validity(run: &Run) -> Section {
    let control = run
        .results
        .iter()
        .find(|row| row.trial.strategy == CONTROL && row.trial.guard == "none");
    let names = |is_so: fn(&Row) -> bool| {
        let names: Vec<_> = run
            .results
            .iter()
            .filter(|row| is_so(row))
            .map(|row| row.name.as_str())
            .collect();
        if names.is_empty() {
            "none".to_string()
        } else {
            names.join(", ")
        }
    };
    let planned = run.plan["blocks"].as_u64().unwrap_or_default();
    let blocks = run
        .choices()
        .map(|row| row.trials)
        .max()
        .unwrap_or_default();
    let oversold = control.map_or("–".to_string(), |row| {
        format!("{} of {}", row.oversold_in, row.trials)
    });
    let rows = [
        ("sales without a lock that oversold", oversold),
        (
            "the first strategy: second sale / first sale",
            run.band()
                .map_or("–".to_string(), |(_, times)| cell(&times)),
        ),
        ("blocks", format!("{blocks} of {planned}")),
        (
            "limited by the buyers themselves",
            names(Row::is_client_bound),
        ),
        ("lost a server", names(|row| row.void > 0)),
    ];
    let rows = rows
        .into_iter()
        .map(|(what, says)| vec![what.to_string(), says]);
    Section::new(
        "Can this run carry a decision?",
        "A decision needs a control that oversold, and a first strategy that is about as fast in both of its sales.",
        [""],
        rows,
    )
}

pub(super) fn place(run: &Run) -> Section {
    let options = run.plan.as_object().into_iter().flatten();
    let asked =
        options.map(|(name, value)| vec!["plan".to_string(), name.clone(), value.to_string()]);
    let facts = run.environment.iter().flat_map(|(name, facts)| {
        facts
            .iter()
            .map(move |(fact, value)| vec![name.clone(), fact.clone(), value.clone()])
    });
    let note = "As it was asked for, and as machine and servers said themselves.";
    Section::new("Where did it run?", note, ["", ""], asked.chain(facts))
}

/// How to get this report, or another run like it.
pub(super) fn again(run: &Run, dir: &Path) -> Section {
    let list = |values: &[Json]| values.iter().map(plain).collect::<Vec<_>>().join(",");
    let options = run
        .plan
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(|(name, value)| {
            let option = format!("--{}", name.replace('_', "-"));
            match value {
                Json::Null | Json::Bool(false) => None,
                Json::Bool(true) => Some(option),
                Json::Array(values) if values.is_empty() => None,
                // The faults that were named.
                Json::Array(values) if name == "only" => Some(list(values).replace(',', " ")),
                Json::Array(values) => Some(format!("{option} {}", list(values))),
                Json::Object(vary) => Some(format!(
                    "{option} {}={}",
                    plain(&vary["name"]),
                    list(vary["values"].as_array()?)
                )),
                Json::Number(_) | Json::String(_) => Some(format!("{option} {}", plain(value))),
            }
        });
    let command = if run.results.is_empty() && run.curves.is_empty() {
        "faults"
    } else {
        "compare"
    };
    let rows = [
        (
            "the same run",
            format!(
                "flashlock {command} {}",
                options.collect::<Vec<_>>().join(" ")
            ),
        ),
        ("this report", format!("flashlock report {}", dir.display())),
        (
            "the events behind a verdict",
            format!("flashlock check {}", dir.display()),
        ),
        (
            "a choice for other requirements",
            format!("flashlock advise --run {}", dir.display()),
        ),
    ];
    Section::new(
        "How do I repeat it?",
        "",
        [""],
        rows.into_iter()
            .map(|(what, line)| vec![what.to_string(), line]),
    )
}

fn plain(value: &Json) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_string)
}
