//! `flashlock audit` finds the classic bugs of shops, and passes their correct twins.

mod actions;
mod classic;
mod file;
mod isolation;
pub mod java;
mod lifecycle;
mod own_service;
mod project;
mod queues;
mod report;
mod steps;
mod symptoms;
mod target;
mod verdicts;
mod walk;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::docs::read;

const FLASHLOCK: &str = env!("CARGO_BIN_EXE_flashlock");
const PYTHON_SHOP: &str = "examples/shops/python/shop.toml";
const CART_SHOP: &str = "examples/shops/python/carts.toml";
const QUEUED_SHOP: &str = "tests/audit/queued/shop.toml";
const INCONCLUSIVE: i32 = 3;

/// A finished command.
struct Run {
    dir: TempDir,
    /// Its stdout and stderr.
    output: String,
}

/// The generous time limit keeps a busy machine from leaving trials out.
fn command(dir: &TempDir, file: &Path, options: &str) -> Command {
    let mut command = Command::new(FLASHLOCK);
    command
        .arg("audit")
        .arg(file)
        .args(options.split_whitespace());
    command.arg("--out").arg(dir.path().join("run"));
    if !options.contains("--seed") && !options.contains("--replay") {
        command.args(["--seed", "1"]);
    }
    if !options.contains("--time-max-s") {
        command.args(["--time-max-s", "900"]);
    }
    command
        .env("FLASHLOCK_BIN", FLASHLOCK)
        .env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

#[track_caller]
fn audit(file: impl AsRef<Path>, env: &[(&str, &str)], options: &str, status: i32) -> Run {
    let dir = tempfile::tempdir().unwrap();
    let result = command(&dir, file.as_ref(), options)
        .envs(env.iter().copied())
        .output()
        .unwrap();
    let output = String::from_utf8([result.stdout, result.stderr].concat()).unwrap();
    let actual = result.status.code();
    assert_eq!(actual, Some(status), "{env:?} {options}: {output}");
    Run { dir, output }
}

/// Audits a design of `more_designs.py`, with a changed copy of the Python shop's file.
#[track_caller]
fn audit_variant(design: &str, changes: &[(&str, &str)], options: &str, status: i32) -> Run {
    audit(
        with_more_designs(changes).path(),
        &[("DESIGN", design)],
        options,
        status,
    )
}

#[track_caller]
fn with_more_designs(changes: &[(&str, &str)]) -> Variant {
    let launch = [
        // The migration runs in `shop.py`, which knows only its own designs.
        (
            "python3 shop.py migrate",
            "DESIGN=no-lock python3 shop.py migrate",
        ),
        (
            "shop.py {{port}}",
            r#"\"$CARGO_MANIFEST_DIR/tests/audit/more_designs.py\" {{port}}"#,
        ),
        ("\"packages\"", "\".:packages\""),
    ];
    Variant::of(PYTHON_SHOP, &[&launch, changes].concat())
}

/// Audits a class of `more_cart_designs.py`, with a changed copy of the file of the shop with carts.
#[track_caller]
fn audit_carts(design: &str, changes: &[(&str, &str)], options: &str, status: i32) -> Run {
    let launch = [
        (
            "carts.py",
            r#"\"$CARGO_MANIFEST_DIR/tests/audit/more_cart_designs.py\""#,
        ),
        ("\"packages\"", "\".:packages\""),
    ];
    let variant = Variant::of(CART_SHOP, &[&launch, changes].concat());
    audit(variant.path(), &[("DESIGN", design)], options, status)
}

/// Returns the part of the file of the shop with carts from `start` up to `end`.
fn cart_section(start: &str, end: &str) -> String {
    let text = read(CART_SHOP);
    text[text.find(start).unwrap()..text.find(end).unwrap()].to_string()
}

#[track_caller]
fn audit_design(design: &str, options: &str, status: i32) -> Run {
    audit(PYTHON_SHOP, &[("DESIGN", design)], options, status)
}

#[track_caller]
fn wait_until(condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !condition() {
        assert!(Instant::now() < deadline);
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn install_drivers() {
    let status = Command::new("examples/shops/python/install.sh").status();
    assert!(status.unwrap().success());
}

/// A changed copy of a shop file, beside links to the other files of its directory.
struct Variant(TempDir);

impl Variant {
    #[track_caller]
    fn of(file: &str, replacements: &[(&str, &str)]) -> Self {
        let mut text = read(file);
        for (old, new) in replacements {
            assert!(text.contains(old), "{old}");
            text = text.replacen(old, new, 1);
        }
        // The copy links to the original's drivers.
        install_drivers();
        let dir = tempfile::tempdir().unwrap();
        for entry in Path::new(file)
            .canonicalize()
            .unwrap()
            .parent()
            .unwrap()
            .read_dir()
            .unwrap()
        {
            let entry = entry.unwrap();
            std::os::unix::fs::symlink(entry.path(), dir.path().join(entry.file_name())).unwrap();
        }
        std::fs::write(dir.path().join("variant.toml"), text).unwrap();
        Self(dir)
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).unwrap();
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("variant.toml")
    }
}

impl Run {
    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join("run").join(name)
    }

    fn report(&self) -> Value {
        serde_json::from_str(&read(self.file("report.json"))).unwrap()
    }

    /// Returns each finding as `severity symptom remedy`.
    fn findings(&self) -> Vec<String> {
        let report = self.report();
        let describe = |it: &Value| {
            ["severity", "symptom", "remedy"]
                .map(|field| it[field].as_str().unwrap())
                .join(" ")
        };
        report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .map(describe)
            .collect()
    }

    /// Expects a finding whose description starts with `expected`.
    #[track_caller]
    fn assert_finds(&self, expected: &str) {
        let findings = self.findings();
        let is_found = findings.iter().any(|it| it.starts_with(expected));
        assert!(is_found, "{expected}: {findings:?} {}", self.output);
    }

    /// Expects exactly these findings.
    #[track_caller]
    fn assert_findings(&self, expected: &[&str]) {
        assert_eq!(self.findings(), expected, "{}", self.output);
    }

    /// Ignores how the output is wrapped.
    #[track_caller]
    fn assert_prints(&self, text: &str) {
        let output = Vec::from_iter(self.output.split_whitespace()).join(" ");
        assert!(output.contains(text), "{text:?} is not in {}", self.output);
    }
}
