//! End-to-end tests of comparisons under the reader's conditions, and of the reader's own sale.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use super::{Finished, ON_DISK, finish, flashlock, report_json};

const BINARY: &str = env!("CARGO_BIN_EXE_flashlock");

/// Runs a comparison that must pass, and returns its `report.json` and its output on one line.
fn compare(options: &str, requirements: Option<&str>) -> (Value, String) {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("run");
    let mut command = Command::new(BINARY);
    command
        .arg("compare")
        .args(options.split_whitespace())
        .arg("--out")
        .arg(&out);
    if let Some(requirements) = requirements {
        let file = dir.path().join("sale.toml");
        std::fs::write(&file, requirements).unwrap();
        command.arg("--requirements").arg(file);
    }

    // A request to this proxy would never be answered.
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy_url = format!("http://{}", proxy.local_addr().unwrap());
    command.envs(["http_proxy", "HTTP_PROXY", "all_proxy"].map(|name| (name, &proxy_url)));
    command.env_remove("no_proxy").env_remove("NO_PROXY");

    let Finished { code, output } = finish(command.env("TMPDIR", ON_DISK));
    assert_eq!(code, Some(0), "{output}");
    proxy.set_nonblocking(true).unwrap();
    proxy.accept().expect_err("nothing connects to the proxy");
    (
        report_json(&out),
        output.split_whitespace().collect::<Vec<_>>().join(" "),
    )
}

fn figure(row: &Value, name: &str) -> f64 {
    row["figures"][name]["value"]
        .as_f64()
        .unwrap_or_else(|| panic!("{name} of {row}"))
}

#[test]
fn the_readers_own_sale_serves_every_buyer() {
    let requirements =
        "stock = 30\nbuyers = 150\npeak_rate_per_s = 100\ndatabase = 'sqlite'\np99_ms = 25000";
    let (report, output) = compare("--strategies db-version", Some(requirements));

    let sale = &report["results"][0];
    assert_eq!(report["conclusion"]["name"], "db-version, batch 500");
    assert_eq!(figure(sale, "units_sold").round(), 30.0);
    assert_eq!(figure(sale, "undecided_buyers"), 0.0);
    assert!(figure(sale, "loser_p99_ms") >= figure(sale, "loser_p50_ms"));
    for part in [
        "30 units, 150 buyers in 1.50 s; SQLite",
        "Use db-version",
        "met your p99 of 25,000 ms",
        "asynchronous standby",
        "run/requirements.toml",
    ] {
        assert!(output.contains(part), "{part}: {output}");
    }
}

#[test]
fn a_sale_that_cannot_be_run_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let [file, out] = ["sale.toml", "run"].map(|name| dir.path().join(name).display().to_string());
    for (requirements, problem) in [
        ("", "stock must be"),
        ("stock = 10\nbuyers = 2000000", "buyers must be"),
        (
            "stock = 10\nbuyers = 1000\npeak_rate_per_s = 1",
            "stopped after 45 s",
        ),
        ("stock = 10\nrtt_ms = 2", "differs from --rtt-ms"),
        ("stock = 10\ndatabase = 'oracle'", "unknown variant"),
    ] {
        std::fs::write(&file, requirements).unwrap();
        let Finished { code, output } = flashlock(&[
            "compare",
            "--rtt-ms=1",
            "--requirements",
            &file,
            "--out",
            &out,
        ]);
        assert!(code == Some(2) && output.contains(problem), "{output}");
    }
}

#[test]
fn a_slice_during_which_the_run_was_stopped_is_repeated() {
    let out = tempfile::tempdir().unwrap();
    let options = "compare --database sqlite --strategies db-conditional-update --stock 20 --crowd 16 \
        --guards fence --batch-max 4 --blocks 4 --out";
    let mut command = Command::new(BINARY);
    command.args(options.split_whitespace()).arg(out.path());
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();

    // Seven more slices follow this one, with almost no time between them.
    while !out.path().join("slice-000-00.jsonl").exists() {
        assert!(child.try_wait().unwrap().is_none());
        std::thread::sleep(Duration::from_millis(5));
    }
    // Even if one stop falls between two slices, the other does not.
    for _ in 0..2 {
        kill_process(Pid::from_child(&child), Signal::STOP).unwrap();
        std::thread::sleep(Duration::from_millis(500));
        kill_process(Pid::from_child(&child), Signal::CONT).unwrap();
        std::thread::sleep(Duration::from_millis(50));
    }

    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    assert!(String::from_utf8_lossy(&output.stdout).contains("The run was suspended"));
    let report = report_json(out.path());
    let suspensions = &report["validity"]["suspensions"];
    assert!(
        suspensions["repeated_trials"].as_u64() > Some(0),
        "{suspensions}"
    );
    assert_eq!(report["results"][0]["slices"], 4);
}

#[test]
fn an_interrupt_keeps_the_finished_trials_of_the_first_block() {
    let out = tempfile::tempdir().unwrap();
    // Each trial takes two seconds, so the first line of progress comes in the middle of the block.
    let options = "compare --database sqlite --strategies db-version --rate 10 --stock 20 --guards fence \
        --batch-max 1,2,3,4,5,6,7,8,9,10,11,12 --out";
    let mut command = Command::new(BINARY);
    command.args(options.split_whitespace()).arg(out.path());
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    let mut progress = BufReader::new(child.stderr.take().unwrap()).lines();
    progress
        .find(|line| line.as_ref().unwrap().starts_with("Sell-out trials"))
        .unwrap()
        .unwrap();
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();

    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(130));
    assert!(String::from_utf8_lossy(&output.stdout).contains("Partial report"));
    let report = report_json(out.path());
    let results = report["results"].as_array().unwrap();
    let finished = results
        .iter()
        .find(|row| row["strategy"] == "db-version")
        .unwrap();
    assert_eq!(finished["checks"]["S1"]["verdict"], "ok");
    assert!(report["conclusion"].is_null());
}

#[test]
fn the_control_oversells_in_a_run_whose_buyers_hardly_ever_meet() {
    let (report, _) = compare(
        "--database sqlite --strategies db-conditional-update --rate 20 --arrivals constant \
        --stock 20 --crowd 1 --batch-max 1 --guards fence --blocks 1",
        None,
    );
    assert_eq!(
        report["validity"]["control_oversold"],
        serde_json::json!([1, 1])
    );
}

fn assert_conditions_combine(database: &str) {
    let options = format!(
        "--database {database} --strategies db-buckets,redis-set-nx --guards fence --batch-max 1 \
         --blocks 1 --stock 20 --crowd 16 --rtt-ms 2 --processes 3 --skus 2 --vary hold_ms=50"
    );
    let (report, output) = compare(&options, None);
    let header = "3 service processes, 2 ms added to each round trip, 50 ms of work per order under the lock, 2 SKUs";
    assert!(output.contains(header), "{output}");

    for row in report["curves"].as_array().unwrap() {
        // The 16 clients cannot buy faster than this if each purchase is delayed.
        assert!(figure(row, "selling_rate_per_s") <= 16.0 / 0.05, "{row}");
        assert!(figure(row, "round_trip_ms") >= 2.0, "{row}");
    }
    let pauses = report["faults"].as_array().unwrap();
    assert!(
        pauses
            .iter()
            .any(|row| row["trial"]["strategy"] == "redis-set-nx")
    );
    assert!(
        pauses
            .iter()
            .all(|row| row["trial"]["rtt_ms"] == 2.0 && row["trial"]["skus"] == 2)
    );
}

#[test]
fn conditions_combine_on_postgres() {
    assert_conditions_combine("postgres");
}

#[test]
fn conditions_combine_on_mariadb() {
    assert_conditions_combine("mariadb");
}

#[test]
#[ignore = "needs MySQL"]
fn conditions_combine_on_mysql() {
    assert_conditions_combine("mysql");
}

#[test]
fn pause_scenarios_run_with_work_under_the_lock() {
    for database in ["postgres", "mariadb"] {
        let options = format!(
            "--database {database} --strategies db-conditional-update,redis-set-nx --batch-max 1 --blocks 1 \
             --stock 20 --hold-ms 20 --verbose"
        );
        let (report, output) = compare(&options, None);
        assert!(output.contains("1 of 1 locks oversold"), "{output}");
        assert!(figure(&report["results"][0], "selling_rate_per_s") <= 1.0 / 0.02);
    }
}

/// No row reaches the rate of the steady load, because each order takes 50 ms, whether or not it is batched.
fn assert_batches_pay_for_each_order(database: &str) {
    let options = format!(
        "--database {database} --strategies redis-lua --ordinary batch --blocks 1 --stock 20 \
         --hold-ms 50 --latency-rate 25"
    );
    let (report, output) = compare(&options, None);
    let rows = ["results", "ordinary"].map(|array| report[array].as_array().unwrap());
    let mut rows = Vec::from_iter(rows.into_iter().flatten());
    rows.retain(|row| row["strategy"] != "no-lock");
    assert_eq!(rows.len(), 4, "unbatched, batched, async and ordinary");
    for row in rows {
        assert!(figure(row, "selling_rate_per_s") <= 1.0 / 0.05, "{row}");
    }

    assert_eq!(report["plan"]["steady_rate"], 25.0);
    assert_eq!(report["latency"], Value::Array(Vec::new()));
    assert_eq!(report["validity"]["is_partial"], false);
    assert!(output.contains("was skipped, because"), "{output}");
    let (_, preview) = output
        .split_once("These are the orders per second")
        .unwrap();
    let (service, own_code) = preview.split_once("In your own code").unwrap();
    assert!(
        service.contains("redis-lua") && own_code.contains("batch"),
        "{preview}"
    );
}

#[test]
fn batches_pay_for_each_order_on_postgres() {
    assert_batches_pay_for_each_order("postgres");
}

#[test]
fn batches_pay_for_each_order_on_mariadb() {
    assert_batches_pay_for_each_order("mariadb");
}

#[test]
fn a_slow_candidate_is_stopped_and_reports_what_it_sold() {
    let requirements =
        "stock = 2000\nbuyers = 2500\npeak_rate_per_s = 100\nhold_ms = 50\nbatching = false";
    let (report, output) = compare("--strategies db-conditional-update", Some(requirements));

    let sale = &report["results"][0];
    assert!(
        (1.0..=45.0 / 0.05).contains(&figure(sale, "units_sold")),
        "{sale}"
    );
    assert!(figure(sale, "retried_share") > 0.0 && sale["time_to_sell_out_s"].is_null());
    assert!(
        output.contains("No design holds") && output.contains("in 45 s"),
        "{output}"
    );
}

#[test]
fn a_load_beyond_this_machine_rules_nothing_out() {
    let requirements = "stock = 100\nbuyers = 100000\npeak_rate_per_s = 50000000\np99_ms = 100";
    let (report, output) = compare("--strategies db-conditional-update", Some(requirements));
    assert!(report["conclusion"]["name"].is_null());
    assert!(output.contains("could not generate your load"), "{output}");
}

/// Runs a small comparison with the standard profile, and returns its directory.
fn standard_run(binary: &str, extra_options: &str) -> TempDir {
    let out = tempfile::tempdir().unwrap();
    let options = "compare --profile standard --strategies db-conditional-update,db-version \
        --batch-max 1,64 --blocks 5 --stock 50";
    let mut command = Command::new(binary);
    command
        .args(options.split_whitespace())
        .args(extra_options.split_whitespace());
    let Finished { code, output } = finish(command.arg("--out").arg(out.path()));
    assert_eq!(code, Some(0), "{output}");
    out
}

/// A standard run saturates the machine to measure capacity.
mod alone {
    use super::*;

    #[test]
    #[ignore = "needs the released binary"]
    fn a_baseline_of_the_last_release_is_compared_on_the_metrics_that_are_planned() {
        let released =
            std::env::var("FLASHLOCK_RELEASED_BIN").expect("the path of the last release");
        let baseline = standard_run(&released, "");
        let against_baseline = |run: &TempDir, limit| {
            let [run, baseline] = [run, &baseline].map(|dir| dir.path().to_str().unwrap());
            flashlock(&["report", run, "--against", baseline, "--fail-if", limit])
        };
        let throughput = "db-version.selling_rate_per_s < 100 * baseline";
        let capacity = "db-conditional-update.capacity_per_s < 100 * baseline";

        let run = standard_run(BINARY, "");
        for limit in [throughput, capacity] {
            let Finished { code, output } = against_baseline(&run, limit);
            assert_eq!(code, Some(4), "{limit}: {output}");
        }
        let Finished { output, .. } = against_baseline(&run, throughput);
        assert!(
            output.contains("db-version has ") && output.contains("db-version, batch 64 has "),
            "{output}"
        );

        let run = standard_run(BINARY, "--capacity-blocks 0 --rtt-ms 0");
        let Finished { code, output } = against_baseline(&run, capacity);
        assert!(code == Some(0) && output.contains("skipped"), "{output}");
        assert!(
            output.contains("db-version, batch 64") && !output.contains("rtt_ms"),
            "{output}"
        );
    }
}
