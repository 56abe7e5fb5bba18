//! `flashlock incident` on real servers.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use super::{Finished, finish, flashlock, report_json};

/// Runs one incident, expects the exit status `status`, and returns its directory and result.
fn incident(arguments: &[&str], status: i32) -> (TempDir, Value) {
    let out = tempfile::tempdir().unwrap();
    let command = ["incident", "--out", out.path().to_str().unwrap()];
    let Finished { code, output } = flashlock(&[&command, arguments].concat());
    assert_eq!(code, Some(status), "{output}\n{}", check(out.path()).output);
    let result = report_json(out.path())["incidents"][0].take();
    (out, result)
}

fn check(path: &Path) -> Finished {
    flashlock(&["check", path.to_str().unwrap()])
}

fn assert_only_the_failure_oversells(result: &Value) {
    let stock = result["fix"]["trial"]["stock"].as_f64();
    assert!(
        result["failure"]["metrics"]["orders"].as_f64() > stock,
        "{result}"
    );
    assert_eq!(result["failure"]["checks"]["S1"]["verdict"], "violated");
    assert_eq!(result["fix"]["metrics"]["orders"].as_f64(), stock);
}

#[test]
fn check_then_decrement_oversells_and_the_journals_alone_decide() {
    let (out, result) = incident(&["check-then-decrement"], 0);
    assert_only_the_failure_oversells(&result);
    let failure = out.path().join("check-then-decrement-failure.jsonl");
    let fix = out.path().join("check-then-decrement-fix.jsonl");
    let codes = [out.path(), &failure, &fix].map(|path| check(path).code.unwrap());
    assert_eq!(codes, [0, 1, 0]);

    let chinese = flashlock(&["report", out.path().to_str().unwrap(), "--lang=zh"]).output;
    assert!(chinese.contains("已重现并修复"), "{chinese}");

    let whole = fs::read(&fix).unwrap();
    fs::write(&fix, &whole[..whole.len() / 2]).unwrap();
    assert_eq!(check(out.path()).code, Some(3));
    fs::remove_file(&fix).unwrap();
    assert_eq!(check(out.path()).code, Some(3));
    fs::copy(&failure, &fix).unwrap();
    assert_eq!(check(out.path()).code, Some(1));
}

#[test]
fn one_client_does_not_reproduce_a_race() {
    let (_, result) = incident(&["check-then-decrement", "--clients=1"], 5);
    assert_eq!(result["conclusion"], "not_reproduced");
}

#[test]
fn a_lost_aof_tail_oversells_unless_the_database_checks() {
    let (out, result) = incident(&["lost-aof-tail"], 0);
    assert_only_the_failure_oversells(&result);

    // A fix that met no fault proves nothing.
    let fix = out.path().join("lost-aof-tail-fix.jsonl");
    let journal = fs::read_to_string(&fix).unwrap();
    let lines: Vec<_> = journal
        .lines()
        .filter(|line| !line.contains("landed"))
        .collect();
    fs::write(&fix, lines.join("\n")).unwrap();
    assert_eq!(check(out.path()).code, Some(3));
}

#[test]
fn an_expired_lock_oversells_without_watchdog_and_fence() {
    assert_only_the_failure_oversells(&incident(&["expired-lock"], 0).1);
}

#[test]
fn version_checks_waste_attempts_but_keep_the_stock_right() {
    let (_, result) = incident(&["optimistic-livelock", "--clients=100"], 0);
    assert_eq!(result["failure"]["checks"]["S2"]["verdict"], "ok");
}

#[test]
fn an_unknown_name_lists_the_incidents() {
    let Finished { code, output } = flashlock(&["incident", "oversell"]);
    assert_eq!(code, Some(2));
    assert!(output.contains("lost-aof-tail"), "{output}");
}

#[test]
fn a_missing_server_is_named_before_anything_is_written() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("curl"), "").unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    command
        .arg("incident")
        .env("PATH", dir.path())
        .current_dir(dir.path());
    let Finished { code, output } = finish(&mut command);
    assert_eq!(code, Some(2));
    assert!(output.contains("is not installed: apt install"), "{output}");
    assert!(!dir.path().join("run").exists());
}

#[test]
fn unsafe_variants_need_allow_control() {
    for variant in ["--flaw=trust-redis", "--flaw=constant-token"] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
        // The database cannot be opened, so that no service is left running if this test fails.
        command.args(["serve", variant, "--database-url=sqlite:/dev/null/none"]);
        let Finished { code, output } = finish(command.env("FLASHLOCK_ALLOW_CONTROL", "false"));
        assert_eq!(code, Some(2));
        assert!(output.contains("--allow-control"), "{output}");
    }
}

/// The symptom of this incident is a stall, which other tests would cause too.
mod alone {
    use super::*;

    #[test]
    fn an_exhausted_pool_stalls_pages_but_keeps_the_stock_right() {
        let (_, result) = incident(&["pool-exhaustion"], 0);
        assert_eq!(result["failure"]["checks"]["S2"]["verdict"], "ok");
        assert!(result["failure"]["metrics"]["timeouts"].as_f64() > Some(0.0));
    }
}
