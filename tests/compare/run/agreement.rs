//! Whole reports agree with themselves, and with their `report.json`.

mod facts;
mod page;
mod rule;

use std::fs;
use std::path::{Path, PathBuf};

use flashlock_trial::journal;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Finished, check_schema, flashlock, report_json};
use crate::docs::read;

/// A comparison at 5 ms, with slices of orders and refusals, and an A/A run.
const TEMPLATE: &str = "tests/fixtures/2ae70dc/run";

struct Report {
    html: String,
    json: Value,
}

impl Report {
    fn of(run: &Path) -> Self {
        let Finished { code, output } = flashlock(&["report", run.to_str().unwrap()]);
        assert!(matches!(code, Some(0 | 3)), "{output}");
        let json = report_json(run);
        let schema = serde_json::from_str(&read("docs/report.schema.json")).unwrap();
        check_schema(schema, &json, "report.json");
        Self {
            html: read(run.join("report.html")),
            json,
        }
    }

    fn faults(&self, name: impl std::fmt::Display) -> Vec<String> {
        let faults = rule::faults(&self.html, &self.json).into_iter();
        faults.map(|fault| format!("{name}: {fault}")).collect()
    }
}

pub(super) fn copy_of(run: impl AsRef<Path>) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    for file in fs::read_dir(run).unwrap().map(Result::unwrap) {
        if file.path().is_file() {
            fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
        }
    }
    copy
}

/// Returns the comparisons and fault runs of all releases, and the run that `REPORT_RUN` names.
fn stored_runs() -> Vec<PathBuf> {
    let releases = fs::read_dir("tests/fixtures").unwrap().map(Result::unwrap);
    let mut runs = Vec::from_iter(releases.flat_map(|release| {
        ["run", "replicated", "sale", "faults"].map(|name| release.path().join(name))
    }));
    runs.retain(|run| run.is_dir());
    runs.extend(std::env::var_os("REPORT_RUN").map(PathBuf::from));
    runs
}

/// Creates a run from the journals of [`TEMPLATE`], with a variant and two batch sizes, both on loopback and
/// at each value of `parameter`. Each copy of a journal runs at another speed, so that no two rows agree by chance.
fn run_with_conditions(parameter: &str, values: &[f64], is_sweep: bool) -> TempDir {
    let run = copy_of(TEMPLATE);
    let mut plan: Value = serde_json::from_str(&read(run.path().join("plan.json"))).unwrap();
    plan["rtt_ms"] = Value::Null;
    if is_sweep {
        plan["vary"] = json!({"name": parameter, "values": values});
    }
    fs::write(run.path().join("plan.json"), plan.to_string()).unwrap();

    let mut slowdown = 1.0;
    for file in journal::files(run.path()).unwrap() {
        let journal = read(&file);
        let (trial, events) = journal.split_once('\n').unwrap();
        let mut trial: Value = serde_json::from_str(trial).unwrap();
        trial["rtt_ms"] = 0.into();
        fs::write(&file, format!("{trial}\n{events}")).unwrap();

        for (index, copy) in copies(&trial, parameter, values).iter().enumerate() {
            slowdown += 0.013;
            let events = events.lines().map(|line| {
                let mut event = serde_json::from_str(line).unwrap();
                slow_down(&mut event, slowdown);
                format!("{event}\n")
            });
            let journal = format!("{copy}\n{}", String::from_iter(events));
            fs::write(file.with_extension(format!("{index}.jsonl")), journal).unwrap();
        }
    }
    run
}

/// Returns the further trials that [`run_with_conditions`] makes of `trial`.
fn copies(trial: &Value, parameter: &str, values: &[f64]) -> Vec<Value> {
    let is_measurement = trial["fault"].is_null() && trial["pay_window_s"].is_null();
    if !is_measurement || trial["strategy"] == "no-lock" {
        return Vec::new();
    }
    let with = |field: &str, value: Value| {
        let mut copy = trial.clone();
        copy[field] = value;
        copy
    };

    let mut configurations = vec![trial.clone()];
    if trial["variant"].is_null() && trial["is_twin"] == false {
        configurations.push(with("batch_max", 64.into()));
        for strategy in ["db-conditional-update", "db-buckets"] {
            let mut copy = with("strategy", strategy.into());
            copy["guard"] = "none".into();
            configurations.extend((trial["guard"] == "fence").then_some(copy));
        }
    }

    let mut copies = configurations[1..].to_vec();
    for value in values {
        copies.extend(configurations.iter().cloned().map(|mut copy| {
            copy["varied"] = json!([parameter, value]);
            copy[parameter] = json!(value);
            copy
        }));
    }
    copies
}

/// Multiplies the times of an event.
fn slow_down(event: &mut Value, factor: f64) {
    for pointer in [
        "/0",
        "/2/call/due",
        "/2/call/sent",
        "/2/change/sent",
        "/2/look/sent",
        "/2/lock/step/called/answer_by",
        "/2/lock/step/granted/valid_until",
        "/2/lock/step/renewed/valid_until",
    ] {
        if let Some(time) = event.pointer_mut(pointer) {
            *time = ((time.as_f64().unwrap() * factor) as u64).into();
        }
    }
}

#[track_caller]
fn assert_none(faults: &[String]) {
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// Checks the report of the comparison in `run`.
#[track_caller]
pub(super) fn assert_agrees(run: &Path) {
    assert_none(&Report::of(run).faults(run.display()));
}

#[test]
fn the_report_of_each_stored_run_agrees_with_itself() {
    let runs = stored_runs();
    assert!(runs.len() > 10, "{runs:?}");
    let faults = runs.iter().flat_map(|run| {
        let report = Report::of(copy_of(run).path());
        report.faults(run.display())
    });
    assert_none(&Vec::from_iter(faults));
}

#[test]
fn a_report_with_several_conditions_agrees_with_itself() {
    let runs = [
        ("rtt_ms", &[1.0, 3.0][..], false),
        ("rtt_ms", &[1.0, 2.0, 7.0], true),
        ("hold_ms", &[0.0, 10.0], true),
    ];
    let faults = runs.into_iter().flat_map(|(parameter, values, is_sweep)| {
        let report = Report::of(run_with_conditions(parameter, values, is_sweep).path());
        report.faults(format!("{parameter} {values:?}"))
    });
    assert_none(&Vec::from_iter(faults));
}

#[test]
fn each_kind_of_disagreement_is_found() {
    let Report { html, json } = Report::of(run_with_conditions("rtt_ms", &[1.0], false).path());
    let finds = |html: &str, json: &Value, fault: &str, place: &str| {
        let faults = rule::faults(html, json);
        let is_found = |it: &String| it.contains(fault) && it.contains(place);
        assert!(faults.iter().any(is_found), "{fault}, {place}: {faults:#?}");
    };

    for (metric, place) in [
        ("refusals_per_s", "Refusals/s"),
        ("selling_rate_per_s", "orders/s"),
    ] {
        let mut other = json.clone();
        for row in other["curves"].as_array_mut().unwrap() {
            row["figures"][metric] = json!({"value": 0.5});
            row[metric] = Value::Null;
        }
        finds(&html, &other, rule::MISSING, place);
    }
    let unlabelled = html.replace("loopback", "");
    finds(&unlabelled, &json, rule::UNLABELLED, "db-buckets");
    let unmarked = html.replace(rule::DERIVED_MARK, "");
    finds(&unmarked, &json, rule::UNMARKED, "stalls");
}

#[test]
fn every_row_of_a_run_is_in_its_json_and_its_csv() {
    for stored in stored_runs() {
        let copy = copy_of(&stored);
        let json = Report::of(copy.path()).json;
        let arrays = json.as_object().unwrap().values();
        let rows = arrays.filter_map(Value::as_array).flatten();
        let rows = rows.chain([&json["validity"]["a_a_run"]]);
        let exported = Vec::from_iter(rows.filter(|row| row["trial"].is_object()));
        let csv = read(copy.path().join("report.csv"));

        for row in flashlock_analysis::run::load(copy.path()).unwrap().rows() {
            let name = row.name.as_str();
            let is_in_json = exported.iter().any(|it| it["name"] == name);
            assert!(is_in_json && csv.contains(name), "{stored:?}: {name}");
        }
    }
}
