//! End-to-end tests of the harness commands on real servers: their output and exit codes.

mod agreement;
mod conditions;
mod damage;
mod faults;
mod incident;
mod locks;
mod machine;
mod ordinary;
mod recorded;
mod replicated;
mod spike;
mod stages;
mod synthetic;
mod target;

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::service::api::check_schema;

/// `make test` keeps temporary files in memory, where a database is reported as not durable.
const ON_DISK: &str = "/var/tmp";

/// A finished command.
struct Finished {
    code: Option<i32>,
    /// Standard output followed by standard error.
    output: String,
}

fn flashlock(arguments: &[&str]) -> Finished {
    finish(Command::new(env!("CARGO_BIN_EXE_flashlock")).args(arguments))
}

fn finish(command: &mut Command) -> Finished {
    let process = command.output().unwrap();
    Finished {
        code: process.status.code(),
        output: String::from_utf8_lossy(&[process.stdout, process.stderr].concat()).into(),
    }
}

fn report_json(dir: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(dir.join("report.json")).unwrap()).unwrap()
}

fn results(dir: &Path) -> Vec<Value> {
    report_json(dir)["results"].as_array().unwrap().clone()
}

#[test]
fn only_the_control_and_unguarded_locks_oversell() {
    let out = tempfile::tempdir().unwrap();
    let out_path = out.path().to_str().unwrap();
    let strategies = "db-conditional-update,redis-set-nx,redis-lua";
    let run = [
        "compare",
        "--strategies",
        strategies,
        "--blocks",
        "1",
        "--stock",
        "40",
        "--out",
        out_path,
    ];
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    let Finished { code, output } = finish(command.args(run).env("TMPDIR", ON_DISK));
    assert_eq!(
        code,
        Some(0),
        "{output}\n{}",
        flashlock(&["check", out_path]).output
    );
    let results = results(out.path());
    let names: Vec<_> = results
        .iter()
        .map(|row| row["name"].as_str().unwrap())
        .collect();
    assert!(
        names.contains(&"redis-set-nx + fence") && names.contains(&"no-lock"),
        "{names:?}"
    );
    // With fencing but no lock, writers invalidate each other's tokens and may never sell out.
    for row in results
        .iter()
        .filter(|row| row["name"] != "no-lock + fence")
    {
        for field in [
            "strategy",
            "database",
            "guard",
            "booking",
            "batch_max",
            "answers_per_s_after",
        ] {
            assert!(row.get(field).is_some(), "{field} of {row}");
        }
        let is_unsafe = row["guard"] == "none"
            && !["db-conditional-update", "redis-lua"].contains(&row["strategy"].as_str().unwrap());
        let safety = &row["safety"];
        assert_eq!(
            (safety["verdict"] == "violated", safety["oversold"] != 0),
            (is_unsafe, is_unsafe),
            "{row}"
        );
        assert_eq!(row["durability"]["database"], "fsync");
        let is_control = row["strategy"] == "no-lock";
        assert!(
            is_control || row["selling_rate_per_s"]["value"].as_f64() > Some(0.0),
            "{row}"
        );
    }
    let queued = results
        .iter()
        .find(|row| row["booking"] == "async")
        .unwrap();
    let rate = |name: &str| queued["figures"][name]["value"].as_f64().unwrap();
    assert_eq!(queued["slices"], 1);
    assert!(rate("accepted_per_s") > 0.0 && rate("cpu_us") > 0.0);
    for file in ["report.md", "report.html", "plan.json", "environment.json"] {
        assert!(out.path().join(file).exists(), "{file}");
    }
    // Every trial ran with the quick profile's delay, which the journals confirm.
    let report = report_json(out.path());
    for row in results.iter().filter(|row| row["strategy"] != "no-lock") {
        let round_trip_ms = row["figures"]["round_trip_ms"]["value"].as_f64();
        assert!(round_trip_ms >= Some(1.0), "{row}");
        assert!(row["figures"]["refusals_per_s"].is_null(), "{row}");
    }
    assert_eq!(report["curves"], Value::Array(Vec::new()));
    assert_eq!(report["faults"][0]["trial"]["rtt_ms"], 1.0);

    // The lock outlives its killed holder by most of a lease of 10 s.
    let crashes = report["crashes"].as_array().unwrap();
    assert_eq!(crashes.len(), 3, "{crashes:?}");
    for row in crashes {
        let outage_ms = row["figures"]["outage_ms"]["value"].as_f64().unwrap();
        let has_lease = row["trial"]["strategy"] == "redis-set-nx";
        assert_eq!(outage_ms > 6000.0, has_lease, "{row}");
    }
    assert!(
        output.contains("1 ms added") && output.contains("fsync "),
        "{output}"
    );

    let schema = serde_json::from_str(include_str!("../../docs/report.schema.json")).unwrap();
    check_schema(schema, &report_json(out.path()), "report.json");
    // Each strategy has a trial in which unpaid orders expire and their units are resold.
    for n in 0..3 {
        let sale =
            std::fs::read_to_string(out.path().join(format!("unpaid-{n:02}.jsonl"))).unwrap();
        assert!(sale.matches(r#""kind":"expiry""#).count() > 5, "{sale}");
    }

    // The files are written even if the reader closes standard output early, as `head` does.
    std::fs::remove_file(out.path().join("report.html")).unwrap();
    let mut reporting = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    let reporting = reporting
        .args(["report", out_path])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut reporting = reporting.spawn().unwrap();
    drop(reporting.stdout.take());
    let output = reporting.wait_with_output().unwrap().stderr;
    assert_eq!(String::from_utf8_lossy(&output), "");
    assert!(out.path().join("report.html").exists());

    // A directory cannot be reused, because its journals would count towards the new run.
    let Finished { code, output } = flashlock(&run);
    assert!(
        code != Some(0) && output.contains("is not empty"),
        "{output}"
    );
}

#[test]
fn a_parameter_sweep_runs_on_sqlite() {
    let out = tempfile::tempdir().unwrap();
    let run = "compare --database sqlite --strategies db-version --vary crowd=1,8 \
        --batch-max 1 --blocks 1 --stock 20 --out";
    let run: Vec<_> = run.split(' ').chain(out.path().to_str()).collect();
    let Finished { code, output } = flashlock(&run);
    assert_eq!(code, Some(0), "{output}");
    let report = report_json(out.path());
    let curves = report["curves"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|row| row["strategy"] == "db-version");
    let points: Vec<_> = curves.map(|row| &row["trial"]["varied"][1]).collect();
    assert_eq!(points.len(), 2 * 2, "including the A/A run");
    assert_eq!(
        report["results"][0]["name"], "db-version",
        "the regular trials run in addition to the sweep"
    );
}

#[test]
fn a_run_can_keep_only_its_reports_and_show_its_progress_in_chinese() {
    let out = tempfile::tempdir().unwrap();
    let dir = out.path().to_str().unwrap();
    let run = "compare --database sqlite --strategies db-version --batch-max 1 --blocks 1 \
        --vary crowd=8 --stock 20 --lang zh --reports-only --out";
    let run: Vec<_> = run.split(' ').chain([dir]).collect();
    let Finished { code, output } = flashlock(&run);
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("启动：1/1"), "{output}");
    assert!(!output.contains("Sell-out trials"), "{output}");
    assert!(
        flashlock_trial::journal::files(out.path())
            .unwrap()
            .is_empty()
    );

    let report = report_json(out.path());
    let Finished { code, output } = flashlock(&["report", dir]);
    assert_eq!(code, Some(2), "{output}");
    assert_eq!(report_json(out.path()), report);

    let requirements = out.path().join("sale.toml");
    std::fs::write(&requirements, "").unwrap();
    let requirements = requirements.to_str().unwrap();
    let Finished { code, output } =
        flashlock(&["advise", "--run", dir, "--requirements", requirements]);
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("db-version"), "{output}");
}

#[test]
fn unknown_names_and_missing_servers_are_usage_errors() {
    for arguments in [
        &["faults", "holder_puase"][..],
        &["compare", "--strategies", "redis-setnx"],
    ] {
        let Finished { code, output } = flashlock(arguments);
        assert_eq!(code, Some(2), "{output}");
    }
    let out = tempfile::tempdir().unwrap();
    let run = [
        "compare",
        "--servers",
        "config",
        "--out",
        out.path().to_str().unwrap(),
    ];
    let Finished { code, output } = flashlock(&run);
    assert!(
        code == Some(2) && output.contains("needs FLASHLOCK_DATABASE_URL"),
        "{output}"
    );
    let left = std::fs::read_dir(out.path()).unwrap().count();
    assert_eq!(left, 0, "the corrected command can use the same directory");
}
