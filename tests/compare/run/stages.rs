//! End-to-end tests of the optional stages of a comparison, and of the servers that it runs on.

use std::fs;
use std::path::Path;
use std::process::Command;

use flashlock_lab::Lab;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use serde_json::{Value, json};
use sqlx::AnyPool;

use super::{Finished, finish, report_json};

const BINARY: &str = env!("CARGO_BIN_EXE_flashlock");
const SMALL: &str = "compare --blocks 1 --stock 20 --crowd 16 --guards fence --batch-max 4";

/// Runs a small comparison, and returns `report.json` or the output of a command that cannot run.
fn compare(command: &mut Command, options: &str) -> Result<Value, String> {
    let out = tempfile::tempdir().unwrap();
    command.args(SMALL.split(' ')).args(options.split(' '));
    let Finished { code, output } = finish(command.arg("--out").arg(out.path()));
    if code == Some(2) {
        return Err(output);
    }
    assert_eq!(code, Some(0), "{output}");
    Ok(report_json(out.path()))
}

/// Fills `dir` with links to all programs except the lock servers.
fn link_programs_without_lock_servers(dir: &Path) {
    for program in fs::read_dir("/usr/bin").unwrap().map(Result::unwrap) {
        let name = program.file_name();
        if !["redis-server", "java", "etcd"]
            .iter()
            .any(|server| name == *server)
        {
            std::os::unix::fs::symlink(program.path(), dir.join(name)).unwrap();
        }
    }
}

#[test]
fn a_renamed_binary_compares_what_is_installed() {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    link_programs_without_lock_servers(dir.path());
    let renamed = dir.path().join("flashlock-v2");
    fs::hard_link(BINARY, &renamed).unwrap();
    let run = |options| compare(Command::new(&renamed).env("PATH", dir.path()), options);

    let report = run("--database sqlite").unwrap();
    assert_eq!(report["environment"]["skipped"]["redis"], "redis-server");
    assert_eq!(report["validity"]["is_partial"], false);
    assert!(report["conclusion"].is_object());
    assert_eq!(
        report["plan"]["strategies"],
        json!(["db-conditional-update", "db-unique-insert"])
    );
    assert_eq!(report["results"][0]["safety"]["confirmed_faults"], 1);

    let error = run("--database sqlite --strategies etcd").unwrap_err();
    assert!(error.contains("apt install etcd-server"), "{error}");
}

#[test]
fn the_standard_profile_runs_two_delays_the_whole_flow_and_both_times_of_deduction() {
    let options =
        "--profile standard --capacity-blocks 0 --batch-max 1 --strategies db-conditional-update";
    let report = compare(&mut Command::new(BINARY), options).unwrap();

    // The same configurations ran again with latency, which the journals confirm.
    let results = report["results"].as_array().unwrap();
    assert!(results.iter().all(|row| row["trial"]["rtt_ms"] == 0.0));
    let curves = report["curves"].as_array().unwrap();
    assert_eq!(
        curves[0]["name"],
        "db-conditional-update, batch 4 (again), rtt_ms 1"
    );
    for row in curves {
        let round_trip_ms = row["figures"]["round_trip_ms"]["value"].as_f64();
        assert!(round_trip_ms >= Some(1.0), "{row}");
    }
    assert_eq!(report["faults"][0]["trial"]["rtt_ms"], 1.0);
    assert_eq!(report["crashes"][0]["trial"]["rtt_ms"], 1.0);
    assert!(results[0]["model"]["round_trips_per_order"].is_number());

    let mut loads = report["loads"].as_array().unwrap().iter();
    let flow = loads
        .find(|row| row["trial"]["is_whole_flow"] == true)
        .unwrap();

    assert_eq!(flow["checks"]["S6"]["verdict"], "ok");
    for metric in ["paid_per_s", "delivery_p90_ms"] {
        assert!(
            flow["figures"][metric]["value"].as_f64() > Some(0.0),
            "{flow}"
        );
    }

    // Deducting on order leaves units with non-payers, and deducting on payment leaves none.
    let counts = |variant: &str| {
        let mut loads = report["loads"].as_array().unwrap().iter();
        let row = loads
            .find(|row| row["trial"]["variant"] == variant)
            .unwrap();
        ["paid_units", "unpaid_units", "refunded_buyers"]
            .map(|metric| row["figures"][metric]["value"].as_f64().unwrap().round() as u32)
    };
    assert_eq!(counts("deduct-on-order"), [15, 5, 0]);
    let on_payment = counts("deduct-on-payment");
    assert!(
        matches!(on_payment, [20, 0, refunded] if refunded > 0),
        "{on_payment:?}"
    );
}

#[tokio::test]
async fn postgres_is_used_only_without_foreign_data() {
    check_own_database(&POSTGRES).await;
}

#[tokio::test]
async fn mariadb_is_used_only_without_foreign_data() {
    check_own_database(&MARIADB).await;
}

async fn check_own_database(kind: &'static ServerKind) {
    let nodes = Lab::of_process().shared(kind).await.unwrap();
    let url = nodes[0].create_database("compared").await.unwrap();
    sqlx::any::install_default_drivers();
    let pool = AnyPool::connect(&url).await.unwrap();
    let execute = async |sql: &'static str| sqlx::raw_sql(sql).execute(&pool).await;
    let options = format!(
        "--servers config --strategies db-version --database {}",
        kind.name
    );
    let run = || compare(Command::new(BINARY).env(kind.option, &url), &options);

    execute("CREATE TABLE customer AS SELECT 1 AS id")
        .await
        .unwrap();
    let error = run().unwrap_err();
    assert!(
        error.contains("customer") && error.contains("no comparison wrote"),
        "{error}"
    );
    execute("SELECT 1 FROM activity")
        .await
        .expect_err("the refused run created no tables");

    execute("DELETE FROM customer").await.unwrap();
    let report = run().unwrap();
    assert_eq!(report["results"][0]["durability"]["database"], "fsync");

    // The tables are now the service's own, but this activity is not a comparison's.
    execute("UPDATE activity SET id = '01980000-0000-7000-8000-000000000001'")
        .await
        .unwrap();
    let error = run().unwrap_err();
    assert!(error.contains("the table activity has data"), "{error}");
}
