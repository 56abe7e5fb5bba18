//! Lock libraries as rows of a comparison, and the steady load that gives each row a latency.

mod failover;

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Finished, finish, flashlock, report_json};
use crate::service::api::check_schema;

const BINARY: &str = env!("CARGO_BIN_EXE_flashlock");
const SMALL: &str = "--blocks 1 --stock 20 --crowd 40 --rtt-ms 0";

/// The buyer who gets the last unit when a lock's holder is paused.
enum Winner {
    Paused,
    Rival,
}

/// A finished comparison.
struct Comparison {
    dir: TempDir,
    code: Option<i32>,
    /// The output on one line.
    output: String,
    report: Value,
}

impl Comparison {
    /// Each lock has a label, a backend and a command.
    fn run(locks: &[[&str; 3]], options: &str) -> Self {
        let mut command = Command::new(BINARY);
        command.arg("compare").args(SMALL.split(' '));
        for lock in locks {
            command.arg("--lock").args(lock);
        }
        Self::of(command.args(options.split_whitespace()))
    }

    fn of(command: &mut Command) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let Finished { code, output } = finish(command.arg("--out").arg(dir.path()));
        assert!(dir.path().join("report.json").exists(), "{output}");
        let report = report_json(dir.path());
        let schema = include_str!("../../../docs/report.schema.json");
        check_schema(
            serde_json::from_str(schema).unwrap(),
            &report,
            "report.json",
        );
        Self {
            dir,
            code,
            output: Vec::from_iter(output.split_whitespace()).join(" "),
            report,
        }
    }

    fn row(&self, array: &str, name: &str) -> &Value {
        let mut rows = self.report[array].as_array().unwrap().iter();
        let row = rows.find(|row| row["name"] == name);
        row.unwrap_or_else(|| panic!("{array} lacks {name}: {}", self.output))
    }

    fn figure(&self, array: &str, name: &str, metric: &str) -> f64 {
        let row = self.row(array, name);
        let value = row["figures"][metric]["value"].as_f64();
        value.unwrap_or_else(|| panic!("no {metric} in {row}"))
    }

    /// Checks that the last unit was sold once, and that the buyer who wrote second was refused.
    fn check_paused_holder(&self, label: &str, winner: Winner) {
        let name = format!("{label}, holder paused");
        assert_eq!(self.figure("pauses", &name, "confirmed_faults"), 1.0);
        for invariant in ["S1", "S2", "S7", "L1"] {
            let row = self.row("pauses", &name);
            assert_eq!(row["checks"][invariant]["verdict"], "ok", "{row}");
        }

        let journals = self.dir.path().read_dir().unwrap().filter_map(|entry| {
            let name = entry.unwrap().file_name().into_string().unwrap();
            name.starts_with("lock-pause").then(|| self.read(&name))
        });
        let mut journals = journals.filter(|it| it.contains(&format!("\"{label} on ")));
        let journal = journals.next().unwrap();

        // A request that times out as the lease ends may still take the lock, and so may its retry.
        let has_timed_out = journal.contains(r#""user":"rival","key":0,"answer":"open""#);
        let (user, sold, grants) = match winner {
            Winner::Paused => ("paused", 0, 0.0..=0.0),
            Winner::Rival if has_timed_out => ("rival", 1, 1.0..=2.0),
            Winner::Rival => ("rival", 1, 1.0..=1.0),
        };
        let second_holders = self.figure("pauses", &name, "second_holders");
        assert!(grants.contains(&second_holders), "{journal}");
        for event in [
            format!(r#""user":"{user}","state":"PENDING_PAYMENT""#),
            format!(r#""landed":{{"sold":{sold},"#),
        ] {
            assert!(journal.contains(&event), "{event} is not in {journal}");
        }
    }

    fn path(&self) -> &str {
        self.dir.path().to_str().unwrap()
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.dir.path().join(file)).unwrap()
    }
}

fn own_adapter() -> String {
    format!("'{BINARY}' adapter")
}

fn file_lock(dir: &Path, behaviour: &str) -> String {
    let dir = dir.display();
    format!("python3 tests/compare/file_lock.py '{dir}' {behaviour}")
}

/// Returns the numbers in the names of the files in `dir` that have `extension`.
fn numbers(dir: &Path, extension: &str) -> Vec<u32> {
    let paths = dir.read_dir().unwrap().map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.extension().is_some_and(|it| it == extension))
        .map(|path| path.file_stem().unwrap().to_str().unwrap().parse().unwrap())
        .collect()
}

#[track_caller]
fn assert_adapters_have_ended(dir: &Path) {
    let is_alive = |id: &u32| {
        let stat = std::fs::read_to_string(format!("/proc/{id}/stat"));
        stat.is_ok_and(|stat| stat.contains("python") && !stat.contains(") Z"))
    };
    let ids = numbers(dir, "pid");
    assert!(!ids.is_empty());
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    while ids.iter().any(is_alive) {
        assert!(std::time::Instant::now() < deadline, "{ids:?}");
        std::thread::yield_now();
    }
}

#[test]
fn every_row_has_a_rate_a_latency_and_an_outage() {
    let older = "python3 examples/adapters/textbook.py";
    // A row that cannot sustain the rate has no latency. On a busy machine, these locks sell 20 orders/s.
    let run = Comparison::run(
        &[
            ["own-1.0", "redis", &own_adapter()],
            ["older", "redis", older],
        ],
        "--ordinary batch --latency-rate 15",
    );
    assert_eq!(run.code, Some(0), "{}", run.output);

    // A killed holder keeps its lock for the rest of its lease, which it renews at every third.
    for (label, lease_ms, is_default) in [("own-1.0", 3000, true), ("older", 8000, false)] {
        let lock = run.row("locks", label);
        assert_eq!(lock["library"]["lease_ms"], lease_ms, "{lock}");
        assert_eq!(lock["library"]["is_default_lease"], is_default);
        assert!(
            lock["outage_ms"]["value"].as_f64() > Some(f64::from(lease_ms) / 3.0),
            "{lock}"
        );
        assert!(lock["selling_rate_per_s"]["value"].as_f64() > Some(0.0));
        assert!(run.figure("locks", label, "longest_wait_ms") > 0.0);
        for invariant in ["S1", "S2", "S3", "S4", "S5", "S6", "S7", "L1"] {
            assert_eq!(lock["checks"][invariant]["verdict"], "ok", "{lock}");
            let crash = run.row("crashes", &format!("{label}, crash"));
            // The buyers of a crash send no duplicates.
            let verdict = if invariant == "S3" { "not_tried" } else { "ok" };
            assert_eq!(crash["checks"][invariant]["verdict"], verdict, "{crash}");
        }
        run.check_paused_holder(label, Winner::Rival);
    }
    for name in ["own-1.0", "older", "ordinary batch"] {
        let load = format!("{name}, steady");
        assert_eq!(run.figure("latency", &load, "steady_buyers"), 1000.0);
        // On a busy machine, a lock can be overloaded until its calls fail, which gives `null`.
        let p50 = run.row("latency", &load)["figures"]["steady_p50_ms"].get("value");
        assert!(p50.is_some_and(|ms| ms.is_null() || ms.as_f64() > Some(0.0)));
        assert!(run.figure("crashes", &format!("{name}, crash"), "outage_ms") > 0.0);
    }
    let version = format!("flashlock {}", env!("CARGO_PKG_VERSION"));
    for text in [
        "not its default",
        "second holder; stock kept",
        "1,000 orders per row",
        &version,
    ] {
        assert!(run.read("report.md").contains(text), "{text}");
        assert!(run.read("report.html").contains(text), "{text}");
    }
    for text in ["p99 (ms) Outage (s) Safety", "older", "for about one lease"] {
        assert!(run.output.contains(text), "{text}: {}", run.output);
    }
    // Only `batch` has no holder to pause.
    assert_eq!(
        run.output.matches("safe under load").count(),
        1,
        "{}",
        run.output
    );
    let csv = run.read("report.csv");
    for (group, metric) in [
        ("locks,older,", ",selling_rate_per_s,"),
        ("latency,\"older, steady\",", ",steady_p99_ms,"),
        ("crashes,\"older, crash\",", ",outage_ms,"),
    ] {
        let is_record = |line: &str| line.starts_with(group) && line.contains(metric);
        assert!(csv.lines().any(is_record), "{group}{metric}");
    }

    for released in ["results", "curves", "ordinary", "map"] {
        let rows = run.report[released].as_array().unwrap();
        assert!(
            rows.iter().all(|row| row["name"] != "own-1.0"),
            "{released}"
        );
    }
    check_regression_rules(&run);
    check_other_rate(&run);
    check_partial(&run);
}

fn check_regression_rules(run: &Comparison) {
    let dir = run.path();
    for (rule, code) in [
        ("own-1.0.selling_rate_per_s < 0.9 * baseline", 0),
        ("own-1.0.selling_rate_per_s < 2 * baseline", 4),
        ("older.steady_p50_ms > 0", 4),
        ("ordinary batch.steady_p50_ms > 0.5 * baseline", 4),
        ("older.outage_ms > 1000", 4),
        ("newer.outage_ms > 1000", 2),
    ] {
        let finished = flashlock(&["report", dir, "--against", dir, "--fail-if", rule]);
        assert_eq!(finished.code, Some(code), "{rule}: {}", finished.output);
        assert!(
            finished.output.contains("steady_p99_ms"),
            "{}",
            finished.output
        );
    }
}

/// A latency is compared only with one at the same rate.
fn check_other_rate(run: &Comparison) {
    let baseline = tempfile::tempdir().unwrap();
    for entry in run.dir.path().read_dir().unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if name.contains(".json") {
            let content = run.read(&name).replace(r#""rate":15.0"#, r#""rate":20.0"#);
            std::fs::write(baseline.path().join(name), content).unwrap();
        }
    }
    let baseline = baseline.path().to_str().unwrap();
    let rule = "older.steady_p99_ms > 2 * baseline";
    let Finished { code, output } = flashlock(&[
        "report",
        run.path(),
        "--against",
        baseline,
        "--fail-if",
        rule,
    ]);
    assert!(
        code == Some(3) && output.contains("another --latency-rate"),
        "{output}"
    );
}

fn check_partial(run: &Comparison) {
    assert_eq!(run.report["validity"]["is_partial"], false);
    std::fs::remove_file(run.dir.path().join("lock-crash-01.jsonl")).unwrap();
    flashlock(&["report", run.path()]);
    assert_eq!(report_json(run.dir.path())["validity"]["is_partial"], true);
}

#[test]
fn locks_run_on_mariadb_and_on_each_kind_of_server() {
    let own = own_adapter();
    let backends = ["mysql", "zookeeper", "redis-sentinel"];
    let labels = backends.map(|backend| format!("on-{backend}"));
    let locks = Vec::from_iter((0..3).map(|n| [labels[n].as_str(), backends[n], &own]));
    let options = "--database mariadb --ordinary none --latency-rate 0 --skus 2";
    let run = Comparison::run(&locks, options);
    assert_eq!(run.code, Some(0), "{}", run.output);
    for label in &labels {
        let lock = run.row("locks", label);
        assert_eq!(lock["checks"]["L1"]["verdict"], "ok", "{lock}");
        assert!(lock["outage_ms"]["value"].as_f64() > Some(1000.0), "{lock}");
        run.check_paused_holder(label, Winner::Rival);
    }
    assert_eq!(
        run.report["environment"]["lock on-zookeeper"]["tickTime"],
        "2000"
    );
    assert_eq!(run.report["latency"], json!([]));
}

#[test]
fn sixteen_buyers_wait_inside_the_library_and_a_double_grant_fails_its_row() {
    let [correct, broken] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let run = Comparison::run(
        &[
            ["correct", "postgres", &file_lock(correct.path(), "correct")],
            [
                "broken",
                "postgres",
                &file_lock(broken.path(), "grants-twice"),
            ],
        ],
        "--ordinary none --latency-rate 0",
    );
    assert_eq!(run.code, Some(1), "{}", run.output);
    assert_eq!(numbers(correct.path(), "waiters").iter().max(), Some(&16));
    // The paused process is replaced. The kernel keeps its lock for as long as it lives.
    assert_eq!(numbers(correct.path(), "pid").len(), 3);
    run.check_paused_holder("correct", Winner::Paused);
    assert_eq!(run.row("locks", "correct")["verdict"], "ok");

    let checks = &run.row("locks", "broken")["checks"];
    assert_eq!(checks["S1"]["count"], 0);
    assert_eq!(checks["L1"]["verdict"], "violated");
    assert!(run.output.contains("correct sold "), "{}", run.output);
    let Finished { code, output } = flashlock(&["check", run.path()]);
    assert!(
        code == Some(1) && output.contains("One holder at a time"),
        "{output}"
    );

    let html = run.read("report.html");
    assert!(html.contains("&lt;b&gt;file") && !html.contains("<b>file"));
    assert_adapters_have_ended(correct.path());
}

#[test]
fn a_row_whose_holds_outlast_its_lease_does_not_pass() {
    let [locking, open] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    // Each hold lasts at least 2 ms, and both adapters report a lease of 1 ms.
    let run = Comparison::run(
        &[
            [
                "locking",
                "postgres",
                &file_lock(locking.path(), "correct 1"),
            ],
            [
                "open",
                "postgres",
                &file_lock(open.path(), "grants-twice 1"),
            ],
        ],
        "--ordinary none --latency-rate 0 --hold-ms 2",
    );
    assert_eq!(run.code, Some(1), "{}", run.output);
    assert_eq!(run.row("locks", "locking")["verdict"], "unknown");
    assert_eq!(run.row("locks", "open")["verdict"], "violated");
    for text in [
        &run.output,
        &run.read("report.md"),
        &run.read("report.html"),
    ] {
        assert!(!text.contains("safe under load"), "{text}");
        assert!(
            text.contains("locking is inconclusive: holds that outlasted the lease"),
            "{text}"
        );
    }
}

#[test]
fn a_faulty_adapter_costs_only_its_row() {
    let dir = tempfile::tempdir().unwrap();
    let python = |behaviour| file_lock(dir.path(), behaviour);
    let faults = [
        ("missing", "./no-such-adapter".to_string(), "cannot start"),
        (
            "unbuilt",
            "sh -c 'echo no Maven >&2; exit 1'".to_string(),
            "no Maven",
        ),
        ("dies", python("dies"), "exit status: 7"),
        ("babbles", python("babbles"), "INFO connected"),
        ("hangs", python("hangs"), "did not reply to acquire"),
        ("refuses", python("refuses"), "wrong password"),
    ];
    let correct = python("correct");
    let mut locks = Vec::from_iter(faults.iter().map(|it| [it.0, "postgres", it.1.as_str()]));
    locks.push(["correct", "postgres", &correct]);
    let options = "--ordinary none --latency-rate 0 --reply-timeout-s 5";
    let run = Comparison::run(&locks, options);

    assert_eq!(run.code, Some(3), "{}", run.output);
    assert_eq!(run.report["validity"]["is_partial"], false);
    assert!(
        run.output.contains(" 2 service processes"),
        "{}",
        run.output
    );
    assert_eq!(run.row("locks", "correct")["verdict"], "ok");
    for (label, _, reason) in faults {
        let lock = run.row("locks", label);
        assert_eq!(lock["verdict"], "unknown", "{lock}");
        assert!(lock["failure"].as_str().unwrap().contains(reason), "{lock}");
        assert!(run.output.contains(&format!("{label} is inconclusive")));
    }
    assert_adapters_have_ended(dir.path());
}

/// Each order holds its row for more than 12 ms, so no machine sells 100 per second.
#[test]
fn a_row_that_is_slower_than_the_steady_load_skips_it() {
    let options = "--strategies db-conditional-update --batch-max 1 --ordinary batch \
                   --hold-ms 12 --latency-rate 100";
    let run = Comparison::run(&[], options);
    assert_eq!(run.code, Some(0), "{}", run.output);

    // A latency at a rate that the row has just missed would only reflect the length of the trial.
    assert_eq!(run.report["latency"], json!([]));
    assert_eq!(run.report["validity"]["is_partial"], false);
    assert!(run.output.contains("could not sustain"), "{}", run.output);
}

mod alone {
    use super::*;

    #[test]
    #[ignore = "needs Maven and Go"]
    fn the_real_libraries_pass_on_postgres() {
        check_real_libraries("postgres");
    }

    /// The rows need more connections than MySQL allows by default.
    #[test]
    #[ignore = "needs Maven, Go and MySQL"]
    fn the_real_libraries_pass_on_mysql() {
        check_real_libraries("mysql");
    }

    fn check_real_libraries(database: &str) {
        let mut command = Command::new("bash");
        command.args([
            "scripts/compare-libraries.sh",
            BINARY,
            "--database",
            database,
        ]);
        let run = Comparison::of(command.args(["--blocks", "1", "--latency-rate", "100"]));
        assert_eq!(run.code, Some(0), "{}", run.output);

        assert_eq!(run.report["locks"].as_array().unwrap().len(), 14);
        for (label, lease_s) in [
            ("redisson", 30),
            ("redisson-fair", 30),
            ("curator", 40),
            ("spring-redis", 60),
            ("spring-redis-pubsub", 60),
            ("spring-jdbc", 10),
            ("redsync", 8),
            ("redsync-5", 8),
            ("etcd-go", 60),
        ] {
            let lock = run.row("locks", label);
            assert_eq!(lock["library"]["lease_ms"], lease_s * 1000, "{lock}");
            assert_eq!(lock["library"]["is_default_lease"], true, "{lock}");
            let outage_s = lock["outage_ms"]["value"].as_f64().unwrap() / 1e3;
            assert!(outage_s > f64::from(lease_s) / 2.0, "{lock}");
            run.check_paused_holder(label, Winner::Rival);
        }
    }
}
