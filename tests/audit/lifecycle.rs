//! The audit uses only the servers that it has started, and leaves no process behind.

use std::process::Stdio;

use flashlock_lab::Lab;
use flashlock_lab::server::postgres::POSTGRES;

use super::{PYTHON_SHOP, Variant, audit, command, wait_until};
use crate::docs::read;

#[tokio::test]
async fn a_shop_that_uses_its_own_database_is_stopped_after_one_purchase() {
    let nodes = Lab::of_process().shared(&POSTGRES).await.unwrap();
    let own_url = nodes[0].create_database("audit_own").await.unwrap();
    let variant = Variant::of(
        PYTHON_SHOP,
        &[
            ("{{database_url}}", &own_url),
            (
                "\"SELECT COUNT(*) FROM orders WHERE state <> 'cancelled'\"",
                "\"SELECT 0\"",
            ),
            ("payments =", "# payments ="),
        ],
    );
    audit(variant.path(), &[], "", 2).assert_prints("may be using its own database");
    let orders = nodes[0]
        .sh("psql -h $IP -U flashlock audit_own -XAtc 'SELECT COUNT(*) FROM orders'")
        .await;
    assert_eq!(orders.unwrap().trim(), "1");
}

#[test]
fn a_killed_audit_leaves_no_process_and_keeps_its_finished_trials() {
    let variant = Variant::of(
        PYTHON_SHOP,
        &[(
            "python3 shop.py {{port}}",
            "echo $$ >> pids; exec python3 shop.py {{port}}",
        )],
    );
    let dir = tempfile::tempdir().unwrap();
    let mut command = command(&dir, &variant.path(), "--only interleaving,pairs");
    let mut child = command
        .env("DESIGN", "for-update")
        .stderr(Stdio::null())
        .spawn()
        .unwrap();

    let run = dir.path().join("run");
    wait_until(|| {
        std::fs::read_to_string(run.join("history.ndjson")).is_ok_and(|it| it.lines().count() > 2)
    });
    child.kill().unwrap();
    child.wait().unwrap();
    let pids = read(variant.0.path().join("pids"));
    assert!(pids.lines().count() >= 2);
    wait_until(|| {
        pids.lines()
            .all(|pid| std::fs::read_link(format!("/proc/{pid}/cwd")).is_err())
    });

    let report = std::process::Command::new(super::FLASHLOCK)
        .arg("report")
        .arg(&run)
        .output()
        .unwrap();
    assert_eq!(report.status.code(), Some(3));
    assert!(String::from_utf8_lossy(&report.stdout).contains("did not finish"));
}

#[test]
fn a_cache_replaces_the_setup() {
    for database in ["postgres", "mariadb"] {
        let variant = Variant::of(
            PYTHON_SHOP,
            &[(
                "setup = \"",
                "cache = \"dumps/shop.sql\"\nsetup = \"echo once >> setups && ",
            )],
        );
        for _ in 0..2 {
            let options = format!("--database {database} --only setup");
            audit(
                variant.path(),
                &[("DESIGN", "commit-before-unlock")],
                &options,
                0,
            );
        }
        assert_eq!(read(variant.0.path().join("setups")), "once\n");
    }
}

#[test]
fn a_restart_resets_a_flag_in_memory() {
    let flagged = [("SOLD_OUT_FLAG", "1")];
    let run = audit(super::QUEUED_SHOP, &flagged, "--only lease", 2);
    run.assert_prints("reset = \"restart\"");

    let variant = Variant::of(
        super::QUEUED_SHOP,
        &[("redis = true", "redis = true\nreset = \"restart\"")],
    );
    let run = audit(variant.path(), &flagged, "--only rush", 0);
    assert!(run.findings().is_empty(), "{}", run.output);
}
