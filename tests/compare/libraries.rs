//! The rows of `make compare-libraries`, and the lease that the kits give a library in a comparison.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/compare-libraries.sh");
/// Stands in for a build tool that is installed, but cannot download anything.
const OFFLINE_TOOL: &str = r#"case "$*" in *version) exit ;; esac; echo 'no network' >&2; exit 1"#;

/// A run of the script in which every build fails, and flashlock only prints its arguments.
struct Offline {
    dir: TempDir,
    output: Output,
}

struct Row {
    label: String,
    command: String,
}

impl Offline {
    fn run(locks: &str) -> Self {
        Self::with_options(locks, &[])
    }

    fn with_options(locks: &str, options: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let tools = ["mvn", "javac", "go", "python3", "npm"].map(|name| (name, OFFLINE_TOOL));
        for (name, script) in [&tools[..], &[("flashlock", r#"printf '%s\n' "$@""#)]].concat() {
            let program = dir.path().join(name);
            fs::write(&program, format!("#!/bin/sh\n{script}\n")).unwrap();
            fs::set_permissions(program, fs::Permissions::from_mode(0o755)).unwrap();
        }

        let path = std::env::var("PATH").unwrap();
        let output = Command::new("bash")
            .args([SCRIPT, "flashlock"])
            .args(options)
            .current_dir(dir.path())
            .env("PATH", format!("{}:{path}", dir.path().display()))
            .env("LOCKS", locks)
            .output()
            .unwrap();
        Self { dir, output }
    }

    fn rows(&self) -> Vec<Row> {
        assert!(self.output.status.success(), "{}", self.errors());
        let printed = String::from_utf8_lossy(&self.output.stdout);
        let arguments = Vec::from_iter(printed.lines());
        let locks = arguments.windows(4).filter(|words| words[0] == "--lock");
        Vec::from_iter(locks.map(|words| Row {
            label: words[1].to_string(),
            command: words[3].to_string(),
        }))
    }

    fn labels(&self) -> Vec<String> {
        self.rows().into_iter().map(|row| row.label).collect()
    }

    fn errors(&self) -> String {
        String::from_utf8_lossy(&self.output.stderr).into_owned()
    }
}

/// Returns the labels that the script offers after an unknown one.
fn all_labels() -> Vec<String> {
    let run = Offline::run("redisson no-such-lock");
    assert_eq!(run.output.status.code(), Some(2));
    let errors = run.errors();
    let (_, labels) = errors.split_once("separated by spaces:").unwrap();
    labels.split_whitespace().map(String::from).collect()
}

#[test]
fn unpublished_rows_run_only_when_they_are_named() {
    let labels = all_labels();
    assert_eq!(Offline::run("").labels(), labels[..14]);
    let replicated = Offline::with_options("", &["--replicated"]);
    assert_eq!(replicated.labels(), labels[..19]);

    let named = Offline::run("shedlock\nredis-py  curator").labels();
    assert_eq!(named, ["curator", "shedlock", "redis-py"]);
}

#[test]
fn every_label_reaches_its_build_tool_and_a_failure_costs_only_its_row() {
    for labels in all_labels().chunks(20) {
        let run = Offline::run(&labels.join(" "));
        assert_eq!(run.labels(), labels);
        for Row { label, command } in run.rows() {
            if label.starts_with("flashlock-") {
                assert_eq!(command, "flashlock adapter");
                continue;
            }
            let mut shell = Command::new("sh");
            let row = shell.args(["-c", &command]).current_dir(run.dir.path());
            let reason = String::from_utf8(row.output().unwrap().stderr).unwrap();
            assert!(reason.contains("no network"), "{label}: {reason}");
        }
    }
}

#[test]
fn more_than_twenty_labels_are_refused_before_any_build() {
    let run = Offline::run(&all_labels()[..21].join(" "));
    assert_eq!(run.output.status.code(), Some(2));
    assert!(run.errors().contains("at most 20"), "{}", run.errors());
    assert!(!run.dir.path().join("target").exists());
}

/// Returns an adapter's reply to a `hello` that requests a lease of 8 s.
fn greet(adapter: &[&str], defaults: bool, fixed_lease: bool) -> Value {
    let hello = json!({
        "id": 1, "op": "hello", "protocol": 1, "backend": "redis", "servers": [],
        "lease_ms": 8000, "defaults": defaults, "fixed_lease": fixed_lease,
    });
    let mut process = Command::new(adapter[0])
        .args(&adapter[1..])
        .current_dir("examples/adapters")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    writeln!(process.stdin.as_ref().unwrap(), "{hello}").unwrap();
    let mut replies = BufReader::new(process.stdout.take().unwrap()).lines();
    let reply = replies.next().unwrap().unwrap();
    process.wait().unwrap();
    serde_json::from_str(&reply).unwrap()
}

/// Each adapter has a default lease of 30 s, and replies with the lease that it was started with as `used_ms`.
#[test]
fn a_fixed_lease_replaces_only_the_default_lease_of_a_kit() {
    let python = "import protocol
used_ms = []
protocol.serve(lambda _, lease_s: used_ms.append(round(lease_s * 1000)), 30, 'Defaults', used_ms=used_ms)";
    let node = "import { serve } from './protocol.mjs';
        serve({ hello: ({ lease_ms }) => ({ used_ms: [lease_ms] }) }, { lease_ms: 30000, settings: 'Defaults' });";

    for adapter in [
        &["python3", "-c", python][..],
        &["node", "--input-type=module", "--eval", node],
    ] {
        let verifying = greet(adapter, false, false);
        assert_eq!(verifying["used_ms"][0], 8000, "{verifying}");
        assert!(verifying["lease_ms"].is_null(), "{verifying}");

        for (fixed_lease, lease_ms) in [(false, 30_000), (true, 8000)] {
            let comparing = greet(adapter, true, fixed_lease);
            assert_eq!(comparing["used_ms"][0], lease_ms, "{comparing}");
            assert_eq!(comparing["lease_ms"], lease_ms, "{comparing}");
            assert_eq!(comparing["settings"], "Defaults", "{comparing}");
        }
    }
}
