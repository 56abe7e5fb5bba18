//! `flashlock verify` passes correct locks, finds the defects of broken ones, and rejects faulty
//! adapters.

mod defects;
mod faulty;
mod search;

use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::docs::read;

const FLASHLOCK: &str = env!("CARGO_BIN_EXE_flashlock");
const TEXTBOOK: [&str; 2] = ["python3", "examples/adapters/textbook.py"];

/// A finished command.
struct Run {
    dir: TempDir,
    /// Its stdout and stderr.
    output: String,
}

fn command(dir: &TempDir, options: &str, adapter: &[&str]) -> Command {
    let mut command = Command::new(FLASHLOCK);
    command
        .args(["verify", "--out"])
        .arg(dir.path().join("run"));
    // A busy machine needs longer. Exploration would use up any limit.
    if !options.contains("search") && !options.contains("--time-limit-s") {
        command.args(["--time-limit-s", "900"]);
    }
    command.args(options.split(' ')).arg("--").args(adapter);
    command
        .env("PYTHONPATH", "examples/adapters")
        .env("SCRATCH", dir.path());
    // The backend `mysql` is MariaDB unless MySQL is in PATH, as it is for the ignored tests.
    command.env("TOPOLOGY_TOOLS", "/nonexistent");
    command
}

#[track_caller]
fn verify(options: &str, adapter: &[&str], status: i32) -> Run {
    let dir = tempfile::tempdir().unwrap();
    let result = command(&dir, options, adapter).output().unwrap();
    let output = String::from_utf8([result.stdout, result.stderr].concat()).unwrap();
    assert_eq!(result.status.code(), Some(status), "{adapter:?}: {output}");
    Run { dir, output }
}

impl Run {
    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join("run").join(name)
    }

    fn report(&self) -> Value {
        serde_json::from_str(&read(self.file("report.json"))).unwrap()
    }

    #[track_caller]
    fn assert_prints(&self, text: &str) {
        assert!(
            self.output.contains(text),
            "{text:?} is not in {}",
            self.output
        );
    }

    /// Returns `NAME:RESULT` for each test in `junit.xml`, as Python's XML parser reads it.
    fn junit(&self) -> String {
        let script = "import sys, xml.etree.ElementTree as xml
print(*(case.get('name') + ':' + case[0].tag for case in xml.parse(sys.argv[1]).iter('testcase')), end='')";
        let mut python = Command::new("python3");
        let parsed = python
            .args(["-c", script])
            .arg(self.file("junit.xml"))
            .output()
            .unwrap();
        assert!(parsed.status.success(), "{parsed:?}");
        String::from_utf8(parsed.stdout).unwrap()
    }

    /// Returns a field of each element of a list in the report.
    fn column(&self, list: &str, field: &str) -> Vec<Value> {
        let report = self.report();
        report[list]
            .as_array()
            .unwrap()
            .iter()
            .map(|row| row[field].clone())
            .collect()
    }
}

#[test]
fn a_damaged_history_makes_a_pass_inconclusive_and_hides_no_defect() {
    let broken = ["python3", "examples/adapters/broken.py", "plain-del"];
    for (adapter, before, after) in [(&TEXTBOOK[..], 0, 3), (&broken[..], 1, 1)] {
        let run = verify("--backend redis --only stale-release", adapter, before);
        let path = run.file("histories.ndjson");
        std::fs::write(&path, &read(&path)[1..]).unwrap();
        for command in ["report", "check"] {
            let result = Command::new(FLASHLOCK)
                .arg(command)
                .arg(run.file(""))
                .output()
                .unwrap();
            assert_eq!(result.status.code(), Some(after), "{command}: {result:?}");
        }
        assert_eq!(run.report()["damaged_lines"], 1);
    }
}

#[test]
fn our_lock_is_not_lost_in_a_failover_to_a_stalled_replica() {
    let options = "--backend redis-sentinel --only failover";
    let run = verify(options, &[FLASHLOCK, "adapter"], 0);
    assert_eq!(run.column("checks", "verdict"), ["pass", "pass"]);
}

#[test]
fn a_limit_has_its_own_mark_and_is_no_passed_check() {
    let run = verify(
        "--backend redis-replica --only failover,contention",
        &["python3", "tests/verify/unusual.py", "Hashed"],
        0,
    );
    assert_eq!(run.column("checks", "verdict").last().unwrap(), "limit");
    assert!(run.junit().ends_with("failover:skipped"), "{}", run.junit());

    let markdown = read(run.file("report.md"));
    for text in [&run.output, &markdown, &read(run.file("report.html"))] {
        assert!(
            text.contains("! limit: a failover can lose the lock"),
            "{text}"
        );
    }
    let (_, passed) = markdown.split_once("## Passed checks").unwrap();
    assert!(!passed.contains("stale replica"), "{markdown}");
}

#[test]
fn the_textbook_lock_passes_and_oversells_only_without_a_fence() {
    let checks = "load,contention,crash,renewal,stale-holder,stale-release,lost-reply,interleaving";
    let options = format!("--backend redis --only {checks},holder_pause");
    let run = verify(&options, &TEXTBOOK, 0);
    // Eight fixed checks, and three for the one command of each of acquire, renew and release.
    assert_eq!(run.column("checks", "verdict"), ["pass"; 17]);
    assert_eq!(run.column("faults", "verdict"), ["lease-limit", "safe"]);
    assert_eq!(run.column("faults", "oversold"), [1, 0]);
    run.assert_prints("limit of leases");
    assert!(!run.output.contains('✗'), "{}", run.output);
    assert!(
        run.junit()
            .ends_with("sales-unfenced:skipped sales-fenced:system-out")
    );
    assert_eq!(
        run.report()["untested"],
        json!(["reentry", "extend", "repeat-release"])
    );
    run.assert_prints("database's tokens");
    assert!(read(run.file("charts/timeline-0.svg")).contains("Stale write accepted"));

    let report = run.report();
    for metric in [
        "uncontended_per_s",
        "contended_per_s",
        "longest_wait_ms",
        "pipe_round_trip_us",
    ] {
        assert!(
            report["performance"][metric].as_f64() > Some(0.0),
            "{metric}"
        );
    }
    assert!(report["stall_after_crash_ms"].is_number());
    assert!(report["stall_after_lost_reply_ms"].is_number());
}

#[test]
fn a_lock_call_without_a_timeout_passes_through_the_kit() {
    let adapter = ["python3", "tests/verify/blocking.py"];
    verify(
        "--backend redis --only load,contention,crash,renewal",
        &adapter,
        0,
    );
}

#[test]
fn a_librarys_tokens_fence_a_sale_and_the_stored_run_can_be_checked() {
    let adapter = [
        "python3",
        "tests/verify/unusual.py",
        "Counting",
        "fencing_token",
    ];
    let run = verify("--backend redis --only redis_empty", &adapter, 0);
    assert_eq!(run.column("faults", "verdict"), ["server-limit", "safe"]);
    run.assert_prints("library's tokens");
    assert_eq!(
        run.junit(),
        "sales-unfenced:skipped sales-fenced:system-out"
    );

    let statuses = || {
        ["report", "check"].map(|name| {
            let result = Command::new(FLASHLOCK).arg(name).arg(run.file("")).output();
            result.unwrap().status.code()
        })
    };
    assert_eq!(statuses(), [Some(0); 2]);
    std::fs::remove_file(run.file("fault-redis_empty-fence.jsonl")).unwrap();
    assert_eq!(statuses(), [Some(3); 2]);
}

#[test]
fn our_own_locks_pass_on_the_other_backends() {
    for backend in [
        "redis-replica",
        "redlock",
        "zookeeper",
        "etcd",
        "postgres",
        "mysql",
    ] {
        let options = format!("--backend {backend} --only contention");
        let run = verify(&options, &[FLASHLOCK, "adapter"], 0);
        assert_eq!(run.column("checks", "verdict"), ["pass"; 2]);
    }
}

#[test]
fn the_textbook_lock_passes_every_check() {
    let run = verify("--backend redis --only checks", &TEXTBOOK, 0);
    let verdicts = run.column("checks", "verdict");
    assert!(verdicts.iter().all(|it| it == "pass"), "{}", run.output);
    assert_eq!(
        run.report()["unexplained_errors"]["count"],
        0,
        "{}",
        run.output
    );
}

#[test]
fn advisory_locks_pass_although_they_end_with_their_connection() {
    let installed = Command::new("examples/shops/python/install.sh").status();
    assert!(installed.unwrap().success());
    let drivers = "PYTHONPATH=examples/shops/python/packages";
    let adapter = ["env", drivers, "python3", "examples/adapters/advisory.py"];
    for backend in ["postgres", "mysql"] {
        let checks = "contention,crash,stale-holder,lost-reply,failed-request";
        let run = verify(&format!("--backend {backend} --only {checks}"), &adapter, 0);
        run.assert_prints("Stall after the holder crashes");
    }
}

fn assert_our_lock_passes_every_check(backend: &str) -> Run {
    let options = format!("--backend {backend} --only checks");
    verify(&options, &[FLASHLOCK, "adapter"], 0)
}

#[test]
fn our_lock_passes_every_check_on_redis() {
    assert_our_lock_passes_every_check("redis");
}

#[test]
fn our_lock_passes_every_check_on_redis_sentinel() {
    assert_our_lock_passes_every_check("redis-sentinel");
}

#[test]
fn our_lock_passes_every_check_on_redis_cluster() {
    assert_our_lock_passes_every_check("redis-cluster");
}

#[test]
fn our_lock_passes_every_check_on_zookeeper() {
    assert_our_lock_passes_every_check("zookeeper");
}

#[test]
fn our_lock_passes_every_check_on_etcd() {
    assert_our_lock_passes_every_check("etcd");
}

#[test]
fn our_lock_passes_every_check_on_postgres() {
    assert_our_lock_passes_every_check("postgres");
}

#[test]
fn our_lock_passes_every_check_on_mariadb() {
    assert_our_lock_passes_every_check("mysql");
}

#[test]
#[ignore = "needs MySQL"]
fn our_lock_passes_every_check_on_mysql() {
    let report = assert_our_lock_passes_every_check("mysql").report();
    let environment = &report["environment"];
    assert_eq!(environment["mariadb"]["product"], "mysql", "{environment}");
}

#[test]
fn a_clock_that_the_adapter_does_not_read_is_untested() {
    let adapter = [&["env", "--unset=LD_PRELOAD"][..], &TEXTBOOK].concat();
    let run = verify("--backend redis --only clock", &adapter, 0);
    assert_eq!(run.column("checks", "verdict"), ["untested"]);
}

#[test]
fn what_the_time_limit_cuts_off_is_not_run() {
    let run = verify("--backend redis --time-limit-s 1", &TEXTBOOK, 3);
    run.assert_prints("--time-limit-s");
    run.assert_prints("sales under faults were not run");
    assert!(run.junit().contains("crash:error"));
    assert!(!run.output.contains("were safe"), "{}", run.output);
    assert!(
        run.report()["not_run"]
            .as_array()
            .unwrap()
            .contains(&"crash".into())
    );
}

#[test]
fn a_named_server_replaces_the_installed_one() {
    use std::os::unix::fs::PermissionsExt;

    let dir = tempfile::tempdir().unwrap();
    let server = dir.path().join("valkey-server");
    let options = format!("--backend redis --only load --server {}", server.display());
    verify(&options, &TEXTBOOK, 2).assert_prints("not an executable file");

    std::fs::write(
        &server,
        "#!/bin/sh\nexec redis-server \"$@\" --appendfsync no",
    )
    .unwrap();
    std::fs::set_permissions(&server, std::fs::Permissions::from_mode(0o755)).unwrap();
    let report = verify(&options, &TEXTBOOK, 0).report();
    assert_eq!(report["environment"]["redis"]["appendfsync"], "no");
}

#[test]
fn a_selection_must_name_something_that_applies() {
    verify("--backend etcd --only evict", &TEXTBOOK, 2).assert_prints("\"evict\" is not one of");
}

#[test]
fn the_service_runs_an_adapter_only_with_allow_control() {
    let result = Command::new(FLASHLOCK)
        .args(["serve", "--lock-adapter", "{}"])
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&result.stderr).contains("needs --allow-control"));
}

/// RedLock gives each of its servers only 250 ms to respond, and this run starts 25 of them at a time.
mod alone {
    use super::*;

    #[test]
    fn our_lock_passes_every_check_on_redlock() {
        assert_our_lock_passes_every_check("redlock");
    }
}
