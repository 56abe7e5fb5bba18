//! The classic bugs of the Python shop, each under its own experiment.

use super::audit_design;

/// A design, its experiment, and the only finding.
const BUGS: [[&str; 3]; 9] = [
    ["no-lock", "interleaving", "oversold conditional-update"],
    [
        "unlock-before-commit",
        "interleaving",
        "oversold commit-before-unlock",
    ],
    [
        "ignored-row-count",
        "interleaving",
        "oversold check-row-count",
    ],
    ["local-lock", "interleaving", "oversold conditional-update"],
    [
        "no-unique-key",
        "double-click",
        "duplicate-order unique-key",
    ],
    ["get-then-decr", "interleaving", "oversold atomic-script"],
    ["no-restore", "failed-request", "stranded reconcile"],
    [
        "check-then-cancel",
        "double-cancel",
        "oversold conditional-transition",
    ],
    [
        "check-then-pay",
        "cancel-pay",
        "oversold conditional-transition",
    ],
];

/// A design, and the experiments of the bugs that it corrects.
const TWINS: [[&str; 2]; 4] = [
    ["for-update", "interleaving"],
    ["commit-before-unlock", "interleaving"],
    [
        "conditional-update",
        "interleaving,double-click,double-cancel,cancel-pay",
    ],
    ["reconciled-gate", "interleaving,failed-request"],
];

fn assert_bugs_are_found(database: &str) {
    for [design, experiment, finding] in BUGS {
        let run = audit_design(
            design,
            &format!("--database {database} --only {experiment}"),
            1,
        );
        let mut findings = run.findings();
        // A cancellation of `no-restore` can strand its unit too.
        findings.dedup();
        assert_eq!(
            findings,
            [format!("defect {finding}")],
            "{design}: {}",
            run.output
        );
    }
}

fn assert_twins_pass(database: &str) {
    for [design, experiments] in TWINS {
        let run = audit_design(
            design,
            &format!("--database {database} --only {experiments}"),
            0,
        );
        assert!(run.findings().is_empty(), "{design}: {}", run.output);
        for experiment in run.report()["experiments"].as_array().unwrap() {
            assert!(
                experiment["tested"].as_u64() >= Some(3),
                "{design}: {experiment}"
            );
        }
    }
}

#[test]
fn every_bug_is_found_on_postgres() {
    assert_bugs_are_found("postgres");
}

#[test]
fn every_bug_is_found_on_mariadb() {
    assert_bugs_are_found("mariadb");
}

#[test]
fn every_twin_passes_on_postgres() {
    assert_twins_pass("postgres");
}

#[test]
fn every_twin_passes_on_mariadb() {
    assert_twins_pass("mariadb");
}

#[test]
fn an_oversell_beyond_a_lease_is_a_limit() {
    let run = audit_design("commit-before-unlock", "--only lease", 0);
    assert_eq!(run.findings(), ["limit oversold fence"], "{}", run.output);
}

#[test]
fn a_killed_process_strands_a_unit_unless_the_gate_is_reconciled() {
    let run = audit_design("no-restore", "--only kill", 1);
    assert_eq!(run.findings()[0], "defect stranded reconcile");
    run.assert_prints("A is killed");
    assert!(
        audit_design("reconciled-gate", "--only kill", 0)
            .findings()
            .is_empty()
    );
}

#[test]
fn the_critical_section_runs_from_the_row_lock_to_the_commit() {
    for database in ["postgres", "mariadb"] {
        let run = audit_design(
            "for-update",
            &format!("--database {database} --only critical-section"),
            0,
        );
        let section = &run.report()["critical_section"];
        assert_eq!(
            section["starts_with"], "SELECT stock FROM product FOR UPDATE",
            "{}",
            run.output
        );
        assert_eq!(section["ends_with"], "COMMIT");
        // The update, the insert and the commit. psycopg prepares a statement once, in another.
        assert_eq!(section["round_trips"], 3, "{}", run.output);
        assert_eq!(section["has_retries"], false);
        run.assert_prints("at most about 333 orders/s");
    }
}
