//! `flashlock faults` on real servers.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::fault::{Cell, matrix};
use serde_json::Value;
use tempfile::TempDir;

use super::{Finished, finish, flashlock, report_json};

/// A misused or expired lock oversells exactly the units that other clients bought meanwhile.
/// Fencing prevents this unless the stock was read before the lock was acquired.
const LOCK_MISUSE: [&str; 9] = [
    "constant_token.db-unique-insert.fence.write",
    "holder_pause.db-unique-insert.fence.write",
    "holder_pause.db-unique-insert.none.close",
    "holder_pause.db-unique-insert.none.write",
    "long_work_unrenewed.db-unique-insert.none.write",
    "read_before_lock.db-unique-insert.fence.read",
    "read_before_lock.db-unique-insert.none.read",
    "release_before_commit.db-unique-insert.fence.write",
    "release_before_commit.db-unique-insert.none.write",
];
const DESIGNS: [&str; 5] = [
    "long_work.redis-set-nx+sku-locks.fence.other_sku",
    "redis_empty.db-version+gate.none.write",
    "holder_pause.db-buckets.none.write",
    "holder_pause.db-conditional-update+deduct-on-payment.none.pay",
    "node_hang.db-conditional-update+shared-limits.none.write",
];

/// A finished run.
struct Faults {
    dir: TempDir,
    output: String,
    /// The rows of `report.json`.
    rows: Vec<Value>,
}

fn command() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    command.arg("faults");
    command
}

#[track_caller]
fn run(command: &mut Command, status: i32) -> Faults {
    let dir = tempfile::tempdir().unwrap();
    let Finished { code, output } = finish(command.arg("--out").arg(dir.path()));
    assert_ne!(code, Some(2), "{output}");

    let rows = report_json(dir.path())["faults"]
        .as_array()
        .unwrap()
        .clone();
    let faults = Faults { dir, output, rows };
    if code != Some(status) {
        let scenarios = faults.scenarios();
        let surprises = scenarios.iter().filter(|row| row["is_expected"] != true);
        let rows: Vec<_> = surprises
            .map(|row| faults.row(row["cell"].as_str().unwrap()).to_string())
            .collect();
        panic!("status {code:?}\n{}\n{}", faults.output, rows.join("\n"));
    }
    faults
}

impl Faults {
    /// Returns the rows of `faults.json`.
    fn scenarios(&self) -> Vec<Value> {
        serde_json::from_slice(&fs::read(self.dir.path().join("faults.json")).unwrap()).unwrap()
    }

    fn row(&self, name: &str) -> &Value {
        let row = self.rows.iter().find(|row| row["cell"]["name"] == name);
        row.unwrap_or_else(|| panic!("{name} did not run"))
    }

    fn check(&self) -> Finished {
        flashlock(&["check", self.dir.path().to_str().unwrap()])
    }
}

/// Returns the scenarios above, and one for each fault that they leave out.
fn one_scenario_per_fault() -> Vec<String> {
    let mut cells = Vec::from_iter(matrix());
    // Scenarios of one strategy share a testbed, and this one needs a single small server.
    cells.sort_by_key(|cell| cell.strategy != StrategyKind::RedisSetNx);

    let chosen = LOCK_MISUSE.iter().chain(&DESIGNS);
    let mut covered: BTreeSet<_> = chosen.clone().flat_map(|it| it.split('.').next()).collect();
    cells.retain(|cell| covered.insert(cell.fault.name));
    let others = cells.iter().map(Cell::name);
    chosen.map(|name| name.to_string()).chain(others).collect()
}

fn assert_every_fault_meets_its_prediction(database: &str) {
    let mut scenarios = one_scenario_per_fault();
    if database == "postgres" {
        // The replicated comparison has these, which take over a minute.
        let outages = ["process_loss", "process_freeze", "node_loss", "node_freeze"];
        scenarios.retain(|name| !outages.iter().any(|outage| name.starts_with(outage)));
    }
    let faults = run(command().args(["--database", database]).args(&scenarios), 0);
    assert_eq!(faults.rows.len(), scenarios.len());

    assert_lock_misuse_oversells(&faults);
    assert_the_queue_loses_only_what_redis_lost(&faults);
    let metric = |scenario, name: &str| faults.row(scenario)["figures"][name]["value"].as_f64();
    assert_eq!(metric(DESIGNS[3], "refunded_buyers"), Some(1.0));
    assert!(metric(DESIGNS[0], "selling_rate_during") > Some(0.0));

    // The database's stock matches its orders, so only the gate can violate S2.
    let leaked = &faults.row("leaked_reservation.redis-lua.none.write")["checks"]["S2"];
    assert_eq!(leaked["verdict"], "violated");
    let says = leaked["says"].as_str().unwrap();
    let evidence = [
        "0 of 20 units are available",
        "live orders hold 20",
        "Redis has",
    ];
    assert!(evidence.iter().all(|part| says.contains(part)), "{says}");

    // Evidence that goes missing makes the verdict unknown.
    for event in [r#"{"gate":{"#, r#"{"write":{"#, r#"{"lock":{"#] {
        let originals = remove_events(faults.dir.path(), event);
        let Finished { code, output } = faults.check();
        assert_eq!(code, Some(3), "without {event}: {output}");
        for (file, journal) in originals {
            fs::write(file, journal).unwrap();
        }
    }
}

fn assert_lock_misuse_oversells(faults: &Faults) {
    let mut verdicts = Vec::new();
    for row in faults.scenarios() {
        let text = |name: &str| row[name].as_str().unwrap();
        if LOCK_MISUSE.contains(&text("cell")) {
            let parts = ["fault", "guard", "point", "verdict"].map(text).join(" ");
            verdicts.push(format!("{parts} {} refused", row["refused_by_fence"]));
        }
    }
    verdicts.sort();
    let expected = [
        "constant_token fence write violated 1.0 refused",
        "holder_pause fence write ok 1.0 refused",
        "holder_pause none close violated(3) 0.0 refused",
        "holder_pause none write violated(3) 0.0 refused",
        "long_work_unrenewed none write violated(3) 0.0 refused",
        "read_before_lock fence read violated(3) 0.0 refused",
        "read_before_lock none read violated(3) 0.0 refused",
        "release_before_commit fence write ok 1.0 refused",
        "release_before_commit none write violated(3) 0.0 refused",
    ];
    let output = &faults.output;
    assert_eq!(verdicts, expected, "{output}");
    assert!(output.contains("Seeded bugs detected"), "{output}");

    // `check` shows the writes that caused a violation.
    let output = faults.check().output;
    assert!(
        output.contains("FAULT INJECTED")
            && output.contains("overwriting the purchases of rival0, rival1, rival2"),
        "{output}"
    );
}

fn assert_the_queue_loses_only_what_redis_lost(faults: &Faults) {
    let report = fs::read_to_string(faults.dir.path().join("report.md")).unwrap();
    for (fault, lost) in [
        ("queue_consumer_kill", 0),
        ("queue_ack_lost", 0),
        ("queue_duplicate", 0),
        ("queue_aof_tail", 5),
        ("queue_failover", 5),
        ("queue_failover_wait", 0),
    ] {
        let name = format!("{fault}.redis-lua");
        let row = report
            .lines()
            .find(|line| line.starts_with('|') && line.replace('\\', "").contains(&name))
            .unwrap();
        assert_eq!(row.contains("orders lost"), lost > 0, "{row}");
        assert!(lost == 0 || row.contains(&format!("lost: {lost}")), "{row}");
    }
}

/// Removes the lines that contain `event` from all journals, and returns their earlier contents.
fn remove_events(dir: &Path, event: &str) -> Vec<(PathBuf, String)> {
    let mut originals = Vec::new();
    for file in flashlock_trial::journal::files(dir).unwrap() {
        let journal = fs::read_to_string(&file).unwrap();
        let kept: Vec<_> = journal.lines().filter(|it| !it.contains(event)).collect();
        fs::write(&file, kept.join("\n")).unwrap();
        originals.push((file, journal));
    }
    originals
}

/// The lock table and the stock share a clock, so the step also makes the stock read look old.
fn assert_a_clock_step_oversells_unless_fenced(database: &str) {
    let guards = [("none", "violated"), ("lease", "violated"), ("fence", "ok")];
    let scenario = |guard| format!("clock_step.db-unique-insert.{guard}.write");
    let mut command = command();
    command.args(["--database", database]);
    let faults = run(command.args(guards.map(|(guard, _)| scenario(guard))), 0);

    for (guard, verdict) in guards {
        let check = &faults.row(&scenario(guard))["checks"]["S1"];
        assert_eq!(check["verdict"], verdict, "{guard}");
    }
}

#[test]
fn a_step_of_mariadbs_clock_oversells_unless_the_write_is_fenced() {
    assert_a_clock_step_oversells_unless_fenced("mariadb");
}

#[test]
#[ignore = "needs MySQL"]
fn a_step_of_mysqls_clock_oversells_unless_the_write_is_fenced() {
    assert_a_clock_step_oversells_unless_fenced("mysql");
}

#[test]
fn a_missing_mysql_is_an_error_that_says_how_to_install_it() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(
        dir.path().join("sale.toml"),
        "stock = 5\ndatabase = 'mysql'",
    )
    .unwrap();
    for arguments in [
        "faults --database mysql",
        "compare --database mysql",
        "compare --database mysql --strategies db-version --replicated",
        "compare --requirements sale.toml",
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
        command.args(arguments.split(' ')).current_dir(&dir);
        command.env("PATH", "/usr/bin:/bin");
        let Finished { code, output } = finish(command.env("TOPOLOGY_TOOLS", "/nonexistent"));
        assert_eq!(code, Some(2), "{arguments}: {output}");
        assert!(output.contains("make mysql"), "{arguments}: {output}");
    }
}

#[test]
fn an_oversell_on_mariadb_names_the_buyers_of_the_lost_updates() {
    let scenarios = [
        "holder_pause.redis-set-nx.none.write",
        "holder_pause.redis-set-nx.fence.commit",
    ];
    let faults = run(command().args(["--database", "mariadb"]).args(scenarios), 0);

    let environment = &report_json(faults.dir.path())["environment"];
    assert_eq!(environment["mariadb"]["product"], "mariadb");
    let versions = environment["versions"].as_object().unwrap();
    assert_eq!(Vec::from_iter(versions.keys()), ["redis"]);
    let printed = finish(Command::new("redis-server").arg("--version")).output;
    let version = versions["redis"].as_str().unwrap();
    assert!(printed.contains(&format!(" v={version} ")), "{printed}");

    let explanation = faults.row(scenarios[0])["checks"]["S1"]["says"].to_string();
    assert!(
        explanation.contains("rival0, rival1, rival2"),
        "{explanation}"
    );
}

/// Runs `faults --spare`, which leaves the faults out, and returns the number of scenarios.
fn assert_none_is_confirmed(scenarios: &[&str]) -> usize {
    let mut command = command();
    command.arg("--spare").args(scenarios);
    let faults = run(command.env("TMPDIR", "/dev/shm"), 3);

    // Each sale ran to its end, so only the missing fault makes it inconclusive.
    for row in &faults.rows {
        assert_eq!(row["checks"]["S2"]["verdict"], "ok", "{row}");
        assert_eq!(row["checks"]["S7"]["verdict"], "ok", "{row}");
        assert!(row["landed"].is_null(), "{row}");
    }
    // A server whose data is on tmpfs must be reported as not durable.
    let environment = &report_json(faults.dir.path())["environment"];
    assert_eq!(environment["postgres"]["an answer survives"], "memory");
    faults.rows.len()
}

#[test]
fn a_fault_that_is_not_injected_is_never_confirmed() {
    let one_per_workload = [
        "holder_pause.redis-set-nx.fence.write",
        "queue_consumer_kill.redis-lua.none.backlog",
        "db_failover_sync.db-conditional-update.none.lag",
    ];
    assert_eq!(assert_none_is_confirmed(&one_per_workload), 3);
}

#[test]
fn a_database_without_a_server_is_refused() {
    let Finished { code, output } = flashlock(&["faults", "--database", "sqlite"]);
    assert_eq!(code, Some(2));
    assert!(output.contains("postgres, mariadb, mysql"), "{output}");
}

/// These runs start many testbeds concurrently, and their scenarios have deadlines.
mod alone {
    use super::*;

    #[test]
    fn every_fault_meets_its_prediction_on_postgres() {
        assert_every_fault_meets_its_prediction("postgres");
    }

    #[test]
    fn every_fault_meets_its_prediction_on_mariadb() {
        assert_every_fault_meets_its_prediction("mariadb");
    }

    #[test]
    #[ignore = "needs MySQL"]
    fn every_fault_meets_its_prediction_on_mysql() {
        assert_every_fault_meets_its_prediction("mysql");
    }

    #[test]
    fn no_fault_at_all_is_confirmed_in_a_dry_run() {
        let faults: BTreeSet<_> = Vec::from_iter(matrix())
            .iter()
            .map(|cell| cell.fault.name)
            .collect();
        assert_eq!(assert_none_is_confirmed(&["--profile=full"]), faults.len());
    }
}

#[test]
fn a_scenario_that_could_not_start_names_its_cause_and_is_repeated_alone() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("run");
    let out = out.to_str().unwrap();
    let broken = dir.path().join("etcd");
    std::fs::write(&broken, "#!/bin/sh\necho no space left; exit 1").unwrap();
    std::fs::set_permissions(&broken, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    std::fs::set_permissions(&dir, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let path = format!(
        "{}:{}",
        dir.path().display(),
        std::env::var("PATH").unwrap()
    );

    let scenarios = ["holder_pause.etcd.fence", "holder_pause.db-version"];
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_flashlock"));
    command.args(["faults", "--out", out]).args(scenarios);
    let failed = super::finish(command.env("PATH", path));
    let output = failed
        .output
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    assert_eq!(failed.code, Some(3), "{output}");
    assert!(
        output.contains("The cause: startup failed on etcd: it exited with status 1."),
        "{output}"
    );
    assert!(
        output.contains("no space left") && output.contains("faults --repeat"),
        "{output}"
    );
    assert!(
        !output.contains("damaged") && !output.contains("$IP"),
        "{output}"
    );

    let repeated = super::flashlock(&["faults", "--repeat", out]);
    assert_eq!(repeated.code, Some(0), "{}", repeated.output);
    assert_eq!(super::flashlock(&["faults", "--repeat", out]).code, Some(2));
}
