//! The run directories that releases wrote. `tests/fixtures/record/run.sh` has the latest commands.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output};

use flashlock_trial::journal;
use flashlock_trial::run_directory::delete_journals;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::assert_includes;
use crate::service::fixture::{
    Fixture, RELEASE_1BC9CDD, RELEASE_2A7F1A9, RELEASE_2AE70DC, RELEASE_095BFCC, RELEASE_222D87D,
    RELEASE_308C4F6, RELEASE_850AB16, RELEASE_2451D25, RELEASE_A54A5AB, RELEASE_A672D4F,
};

/// A working directory with copies of stored runs, because `report` writes into a run.
struct Workspace(TempDir);

impl Workspace {
    fn with(release: Fixture, runs: &[&str]) -> Self {
        let workspace = Self(tempfile::tempdir().expect("a temporary directory"));
        for run in runs {
            workspace.copy(release, run, run);
        }
        workspace
    }

    fn copy(&self, release: Fixture, run: &str, name: &str) {
        let copy = self.0.path().join(name);
        std::fs::create_dir(&copy).expect("the directory is created");
        for file in std::fs::read_dir(release.path(run)).expect("the run directory exists") {
            let file = file.expect("the entry is readable");
            std::fs::copy(file.path(), copy.join(file.file_name())).expect("the file is copied");
        }
    }

    /// Runs a subcommand, asserts its exit code, and returns its standard output.
    #[track_caller]
    fn flashlock(&self, arguments: &[&str], code: i32) -> String {
        String::from_utf8_lossy(&self.run(arguments, code).stdout).into_owned()
    }

    /// Runs a subcommand that must fail as a usage error, and returns its standard error.
    #[track_caller]
    fn refusal(&self, arguments: &[&str]) -> String {
        String::from_utf8_lossy(&self.run(arguments, 2).stderr).into_owned()
    }

    #[track_caller]
    fn run(&self, arguments: &[&str], code: i32) -> Output {
        let output = Command::new(env!("CARGO_BIN_EXE_flashlock"))
            .current_dir(&self.0)
            .args(arguments)
            .output()
            .expect("the binary runs");
        assert_eq!(
            output.status.code(),
            Some(code),
            "{arguments:?}: {output:?}"
        );
        output
    }

    /// Runs `report`, asserts its exit code, and returns the `report.json` that it wrote.
    fn report(&self, run: &str, code: i32) -> Value {
        self.flashlock(&["report", run], code);
        let report = crate::docs::read(self.0.path().join(run).join("report.json"));
        serde_json::from_str(&report).expect("the report is JSON")
    }
}

/// Asserts that `report` has the results that a release recorded in schema 2, after the step in
/// `docs/upgrading.md`.
#[track_caller]
fn assert_upgraded(report: &Value, recorded: &Value, name: &str) {
    let mut upgraded = recorded.as_object().expect("an object").clone();
    assert_eq!(upgraded.insert("schema".into(), json!(3)), Some(json!(2)));

    let ordinary_map = upgraded.remove("ordinary_map");
    if let Some(map) = ordinary_map.filter(|map| *map != json!([])) {
        upgraded["map"] = map;
    }
    if upgraded.get("conclusion") == Some(&Value::Null) {
        upgraded["conclusion"] = json!({"name": null});
    }
    if recorded["plan"]["requirements"].is_object() {
        let name = &recorded["recommendation"];
        upgraded.insert("conclusion".into(), json!({ "name": name }));
    }
    upgraded.retain(|field, _| !field.contains("recommendation"));
    assert_includes(report, &upgraded.into(), name);
}

/// Returns the report of a release that showed S2 as ok in fault scenarios without reading the gate.
fn report_without_unread_gates(release: Fixture) -> Value {
    let mut report: Value = release.json("report.json");
    for row in report["faults"].as_array_mut().expect("an array") {
        if row["trial"]["strategy"] == "redis-lua" {
            row["checks"]["S2"]["verdict"] = "not_tried".into();
            if let Some(says) = row["checks"]["S2"].get_mut("says") {
                *says = "gate not recorded".into();
            }
        }
    }
    report
}

#[test]
fn a_comparison_of_222d87d_gives_the_recorded_results() {
    let mut report = report_without_unread_gates(RELEASE_222D87D);
    // The release called a safe row `not_tried` if any invariant did not apply to it.
    for row in report["results"].as_array_mut().expect("an array") {
        if row["safety"]["verdict"] == "not_tried" {
            row["safety"]["verdict"] = "ok".into();
        }
    }
    assert_recorded_results(RELEASE_222D87D, &report);
}

#[test]
fn a_comparison_of_a54a5ab_gives_the_recorded_results() {
    assert_recorded_results(
        RELEASE_A54A5AB,
        &without_pauses_of_async(report_without_unread_gates(RELEASE_A54A5AB)),
    );
}

#[test]
fn a_comparison_of_850ab16_gives_the_recorded_results() {
    let recorded = without_pauses_of_async(RELEASE_850AB16.json("report.json"));
    assert_recorded_results(RELEASE_850AB16, &recorded);
}

/// Corrects a released report, which credited async booking with a pause that had run without it.
fn without_pauses_of_async(mut report: Value) -> Value {
    for group in ["results", "curves"] {
        let rows = report[group].as_array_mut().unwrap().iter_mut();
        for row in rows.filter(|row| row["booking"] == "async") {
            let checks = row["checks"].clone();
            let was_tried = |id: &Value| checks[id.as_str().unwrap()]["verdict"] != "not_tried";
            let safety = &mut row["safety"];
            safety["confirmed_faults"] = json!(0);
            safety["invariants"]
                .as_array_mut()
                .unwrap()
                .retain(was_tried);
        }
    }
    report
}

#[test]
fn the_other_runs_of_850ab16_give_the_recorded_results() {
    let workspace = Workspace::with(RELEASE_850AB16, &["sale", "faults", "verify"]);
    let recorded = |run| RELEASE_850AB16.json(&format!("{run}-report.json"));
    for run in ["sale", "faults"] {
        assert_upgraded(&workspace.report(run, 0), &recorded(run), run);
    }
    assert_includes(
        &workspace.report("verify", 1),
        &recorded("verify"),
        "verify",
    );
}

#[test]
fn a_comparison_of_1bc9cdd_gives_the_recorded_results() {
    assert_recorded_results(RELEASE_1BC9CDD, &RELEASE_1BC9CDD.json("report.json"));
}

#[test]
fn a_comparison_of_2451d25_gives_the_recorded_measurements_and_verdicts() {
    let workspace = Workspace::with(RELEASE_2451D25, &["run"]);
    let recorded = RELEASE_2451D25.json("report.json");
    assert_upgraded(&workspace.report("run", 0), &recorded, "report");
    assert_recorded_violations(RELEASE_2451D25, &workspace);
}

#[test]
fn the_comparisons_of_2ae70dc_give_the_recorded_maps_and_outages() {
    let workspace = Workspace::with(RELEASE_2AE70DC, &["run", "replicated"]);
    for (run, file) in [
        ("run", "report.json"),
        ("replicated", "replicated-report.json"),
    ] {
        let mut recorded: Value = RELEASE_2AE70DC.json(file);
        add_zookeepers_tick(&mut recorded);
        assert_upgraded(&workspace.report(run, 0), &recorded, run);
    }
    assert_recorded_violations(RELEASE_2AE70DC, &workspace);

    let page = crate::docs::read(workspace.0.path().join("replicated/report.md"));
    assert!(page.contains("ZooKeeper has tickTime 0.5 s"), "{page}");
}

/// Corrects a released report, whose bound on ZooKeeper's stall was the session timeout alone.
fn add_zookeepers_tick(report: &mut Value) {
    if *report == json!({"kind": "bounded", "seconds": 4, "setting": "sessionTimeout"}) {
        report["seconds"] = json!(6);
    }
    match report {
        Value::Array(items) => items.iter_mut().for_each(add_zookeepers_tick),
        Value::Object(fields) => fields.values_mut().for_each(add_zookeepers_tick),
        _ => {}
    }
}

#[test]
fn a_comparison_of_a672d4f_gives_the_recorded_batches_and_ordinary_map() {
    let workspace = Workspace::with(RELEASE_A672D4F, &["run"]);
    let recorded: Value = RELEASE_A672D4F.json("report.json");
    assert!(
        recorded["ordinary_map"]
            .to_string()
            .contains("ordinary batch")
    );
    assert_upgraded(&workspace.report("run", 0), &recorded, "report");
    assert_recorded_violations(RELEASE_A672D4F, &workspace);

    // The run is on PostgreSQL, where the Java reference shop does not start.
    let page = crate::docs::read(workspace.0.path().join("run/report.md"));
    assert!(page.contains(crate::docs::GUIDE), "{page}");
    assert!(!page.contains("See Batches.buy()"), "{page}");
}

#[test]
fn a_comparison_of_2a7f1a9_gives_the_recorded_conclusion() {
    let workspace = Workspace::with(RELEASE_2A7F1A9, &["run"]);
    let recorded: Value = RELEASE_2A7F1A9.json("report.json");
    assert!(recorded["conclusion"]["name"].is_string());
    assert_upgraded(&workspace.report("run", 0), &recorded, "report");
    assert_recorded_violations(RELEASE_2A7F1A9, &workspace);
}

#[test]
fn a_comparison_of_095bfcc_gives_the_recorded_library_latency_and_crash() {
    let workspace = Workspace::with(RELEASE_095BFCC, &["run"]);
    let recorded: Value = RELEASE_095BFCC.json("report.json");
    for rows in ["locks", "latency", "crashes"] {
        assert!(recorded[rows][0]["figures"].is_object(), "{rows}");
    }
    assert_upgraded(&workspace.report("run", 0), &recorded, "report");
    assert_recorded_violations(RELEASE_095BFCC, &workspace);
}

#[test]
fn a_comparison_of_308c4f6_gives_the_recorded_failovers() {
    let workspace = Workspace::with(RELEASE_308C4F6, &["run"]);
    let recorded: Value = RELEASE_308C4F6.json("report.json");
    assert_eq!(recorded["schema"], 3);
    assert!(recorded["failovers"][1]["figures"]["outage_max_ms"].is_object());
    assert_includes(&workspace.report("run", 0), &recorded, "report");
    assert_recorded_violations(RELEASE_308C4F6, &workspace);
}

#[test]
fn the_histories_of_1bc9cdd_give_the_recorded_results() {
    assert_recorded_findings(RELEASE_1BC9CDD);
}

#[test]
fn the_histories_of_2451d25_give_the_recorded_results() {
    assert_recorded_findings(RELEASE_2451D25);
}

fn assert_recorded_findings(release: Fixture) {
    for run in ["verify", "audit"] {
        let report = Workspace::with(release, &[run]).report(run, 1);
        let recorded = release.json(&format!("{run}-report.json"));
        assert_includes(&report, &recorded, run);
    }
}

#[test]
fn damage_that_splits_or_joins_lines_gives_no_check_the_history_of_another() {
    let recorded: Value = RELEASE_1BC9CDD.json("verify-report.json");
    for (old, new) in [(",", "\n"), ("\n", " ")] {
        let workspace = Workspace::with(RELEASE_1BC9CDD, &["verify"]);
        let path = workspace.0.path().join("verify/histories.ndjson");
        std::fs::write(&path, crate::docs::read(&path).replacen(old, new, 2)).unwrap();

        let report = workspace.report("verify", 1);
        assert_ne!(report["damaged_lines"], 0);
        assert_includes(&report["checks"], &recorded["checks"], "checks");
    }
}

#[test]
fn a_shop_file_and_a_replay_file_of_1bc9cdd_show_their_defect_only_in_the_broken_shop() {
    let findings = replay_audit(RELEASE_1BC9CDD, "no-lock", 1);
    assert_eq!(findings[0]["symptom"], "oversold");
    assert_eq!(replay_audit(RELEASE_1BC9CDD, "for-update", 0), json!([]));
}

#[test]
fn a_replay_file_of_2451d25_shows_its_defect_only_in_the_broken_consumer() {
    let findings = replay_audit(RELEASE_2451D25, "not-idempotent", 1);
    assert_eq!(findings[0]["remedy"], "idempotent-consumer");
    assert_eq!(replay_audit(RELEASE_2451D25, "reliable", 0), json!([]));
}

/// Runs a release's shop file and replay file on a design of the Python shop, asserts the exit
/// code, and returns the findings.
fn replay_audit(release: Fixture, design: &str, code: i32) -> Value {
    let workspace = Workspace::with(release, &["audit"]);
    let directory = workspace.0.path();
    let shop = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/shops/python");
    let installed = Command::new(shop.join("install.sh")).status();
    assert!(installed.expect("the script runs").success());
    for name in ["install.sh", "packages", "shop.py", "queued.py"] {
        symlink(shop.join(name), directory.join(name)).expect("the link is created");
    }
    std::fs::copy(release.path("shop.toml"), directory.join("shop.toml"))
        .expect("the file is copied");

    let output = Command::new(env!("CARGO_BIN_EXE_flashlock"))
        .current_dir(directory)
        .args(["audit", "shop.toml", "--replay", "audit/replay-1.json"])
        .args(["--time-max-s", "900", "--out", design])
        .env("DESIGN", design)
        .env("QUEUE", "stream")
        // On a busy machine, the relay would duplicate a slow publish.
        .env("RELAY_AFTER_S", "600")
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .output()
        .expect("the binary runs");
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    workspace.report(design, code)["findings"].take()
}

#[test]
fn a_replay_file_of_850ab16_shows_its_defect_only_in_the_broken_lock() {
    let file = RELEASE_850AB16.path("verify/replay.json");
    let replay = |adapter: &[&str], code| {
        let workspace = Workspace::with(RELEASE_850AB16, &[]);
        let output = Command::new(env!("CARGO_BIN_EXE_flashlock"))
            .args(["verify", "--backend", "redis", "--replay"])
            .arg(&file)
            .arg("--out")
            .arg(workspace.0.path().join("replay"))
            .args(["--", "python3"])
            .args(adapter)
            .env("PYTHONPATH", "examples/adapters")
            .output()
            .expect("the binary runs");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        workspace.report("replay", code)["checks"][0].take()
    };

    let broken = replay(&["tests/verify/unusual.py", "IgnoresErrors"], 1);
    assert_eq!(broken["reason"], "overlap");
    let correct = replay(&["examples/adapters/textbook.py"], 0);
    assert_eq!(correct["verdict"], "pass");
}

#[test]
fn a_fault_journal_of_a54a5ab_shows_its_gate_as_not_recorded() {
    let workspace = Workspace::with(RELEASE_A54A5AB, &["faults"]);
    let finding = &workspace.report("faults", 0)["faults"][0]["checks"]["S2"];
    assert_eq!(finding["verdict"], "not_tried");
    assert_eq!(finding["says"], "gate not recorded");

    let page = crate::docs::read(workspace.0.path().join("faults/report.md"));
    assert!(page.contains("gate not recorded"), "{page}");
    for command in ["report", "check"] {
        let output = workspace.flashlock(&[command, "faults"], 0);
        assert!(output.contains("gate is not recorded"), "{output}");
    }
}

/// Asserts what `report`, `advise` and `check` find in the release's comparison.
fn assert_recorded_results(release: Fixture, report: &Value) {
    let workspace = Workspace::with(release, &["run"]);
    assert_upgraded(&workspace.report("run", 0), report, "report");

    // These releases assumed no delay.
    let advise = |sale: String| -> Value {
        let file = workspace.0.path().join("sale.toml");
        std::fs::write(file, sale + "\nrtt_ms = 0").expect("the file is written");
        let command = [
            "advise",
            "--run",
            "run",
            "--requirements",
            "sale.toml",
            "--json",
        ];
        serde_json::from_str(&workspace.flashlock(&command, 0)).expect("the advice is JSON")
    };
    let mut recorded: Value = release.json("advice.json");
    recorded["requirements"]["rtt_ms"] = json!(0);
    assert_includes(
        &advise(release.read("requirements.toml")),
        &recorded,
        "advice",
    );
    if let Some(recommendation) = report.get("recommendation") {
        assert_eq!(&advise(String::new())["ranked"][0]["name"], recommendation);
    }
    assert_recorded_violations(release, &workspace);
}

fn assert_recorded_violations(release: Fixture, workspace: &Workspace) {
    let violations = workspace.flashlock(&["check", "run"], 0);
    for journal in release.read("violations.txt").lines() {
        assert!(
            violations.contains(journal),
            "`check` finds no violation in {journal}:\n{violations}"
        );
    }
}

#[test]
fn a_verification_of_a54a5ab_gives_the_recorded_results() {
    let workspace = Workspace::with(RELEASE_A54A5AB, &["verify"]);
    let recorded = RELEASE_A54A5AB.json("verify-report.json");
    assert_includes(&workspace.report("verify", 1), &recorded, "report");
}

#[test]
fn stored_runs_keep_their_exit_codes() {
    assert_recorded_exit_codes(RELEASE_A54A5AB, &["run", "faults", "verify"]);
    assert_recorded_exit_codes(RELEASE_850AB16, &["run", "sale", "faults", "verify"]);
    assert_recorded_exit_codes(RELEASE_1BC9CDD, &["run", "verify", "audit"]);
    assert_recorded_exit_codes(RELEASE_2451D25, &["run", "verify", "audit"]);
    assert_recorded_exit_codes(RELEASE_2AE70DC, &["run", "replicated"]);
    assert_recorded_exit_codes(RELEASE_A672D4F, &["run"]);
    assert_recorded_exit_codes(RELEASE_2A7F1A9, &["run"]);
    assert_recorded_exit_codes(RELEASE_095BFCC, &["run"]);
    assert_recorded_exit_codes(RELEASE_308C4F6, &["run"]);
}

fn assert_recorded_exit_codes(release: Fixture, runs: &[&str]) {
    let workspace = Workspace::with(release, runs);
    let recorded = release.read("exit-codes.txt");
    assert!(!recorded.is_empty(), "no exit code is recorded");

    for line in recorded.lines() {
        let (code, arguments) = line.split_once(' ').expect("a code and a command");
        let arguments: Vec<&str> = arguments.split(' ').collect();
        workspace.flashlock(&arguments, code.parse().expect("a number"));
    }
}

#[test]
fn stored_comparisons_are_baselines_for_limits() {
    const BEYOND_LIMIT: i32 = 4;

    // Runs are comparable only if they were recorded on the same kind of processor.
    for (current, release) in [
        (RELEASE_A54A5AB, RELEASE_222D87D),
        (RELEASE_A54A5AB, RELEASE_A54A5AB),
        (RELEASE_850AB16, RELEASE_850AB16),
        (RELEASE_1BC9CDD, RELEASE_1BC9CDD),
        (RELEASE_2451D25, RELEASE_2451D25),
        (RELEASE_2AE70DC, RELEASE_2AE70DC),
        (RELEASE_A672D4F, RELEASE_A672D4F),
        (RELEASE_2A7F1A9, RELEASE_2A7F1A9),
        (RELEASE_095BFCC, RELEASE_095BFCC),
    ] {
        let workspace = Workspace::with(current, &["run"]);
        let baseline = release.release;
        workspace.copy(release, "run", baseline);

        // A limit on either side of the rate shows that the baseline's own rate is read.
        for (factor, code) in [(0.01, 0), (100.0, BEYOND_LIMIT)] {
            let limit = format!("redis-set-nx.selling_rate_per_s < {factor} * baseline");
            let report = ["report", "run", "--against", baseline, "--fail-if", &limit];
            let output = workspace.flashlock(&report, code);
            assert!(output.contains("redis-set-nx + fence"), "{output}");
        }
    }
}

#[test]
fn a_run_that_cannot_be_a_baseline_names_its_cause_and_its_remedy() {
    let workspace = Workspace::with(RELEASE_095BFCC, &["run"]);
    let path = |name| workspace.0.path().join(name);
    for name in ["reports", "partial"] {
        workspace.copy(RELEASE_095BFCC, "run", name);
    }
    workspace.report("reports", 0);
    delete_journals(&path("reports")).unwrap();
    std::fs::remove_file(path("partial/unpaid-00.jsonl")).unwrap();
    std::fs::create_dir(path("empty")).unwrap();

    for (name, cause, remedy) in [
        (
            "reports",
            "reports has reports but no",
            "without --reports-only",
        ),
        ("reports/report.json", "is a file", "the run's directory"),
        ("empty", "empty has no journals", "--out"),
        ("partial", "is partial", "Run it again"),
    ] {
        for [run, baseline] in [["run", name], [name, "run"]] {
            let error = workspace.refusal(&["report", run, "--against", baseline]);
            assert!(error.contains(cause) && error.contains(remedy), "{error}");
        }
    }
}

#[test]
fn advice_on_a_quick_run_names_the_run_that_it_needs() {
    let workspace = Workspace::with(RELEASE_2AE70DC, &["run"]);
    let file = workspace.0.path().join("run/plan.json");
    let mut plan: Value = RELEASE_2AE70DC.json("run/plan.json");
    plan["omits_map"] = true.into();
    std::fs::write(file, plan.to_string()).unwrap();

    assert_eq!(workspace.report("run", 0)["map"], json!([]));
    for run in ["run", "run/report.json"] {
        let error = workspace.refusal(&["advise", "--run", run]);
        let command = "flashlock compare --database postgres --rtt-ms 5 --profile standard";
        assert!(error.contains(command), "{error}");
    }
}

#[test]
fn a_latency_that_one_run_skipped_is_named_as_not_compared() {
    let workspace = Workspace::with(RELEASE_095BFCC, &["run"]);
    workspace.copy(RELEASE_095BFCC, "run", "slow");
    let slow = workspace.0.path().join("slow");
    for file in journal::files(&slow).unwrap() {
        if file.to_string_lossy().contains("/steady-") {
            std::fs::remove_file(file).unwrap();
        }
    }
    let mut plan: Value = RELEASE_095BFCC.json("run/plan.json");
    plan["steady_rate"] = 1000.into();
    std::fs::write(slow.join("plan.json"), plan.to_string()).unwrap();

    for [run, baseline] in [["slow", "run"], ["run", "slow"]] {
        let output = workspace.flashlock(&["report", run, "--against", baseline], 0);
        let words = Vec::from_iter(output.split_whitespace()).join(" ");
        assert!(words.contains("ours is not compared"), "{output}");
    }
}
