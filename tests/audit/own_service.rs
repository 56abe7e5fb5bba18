//! flashlock's own service, audited through a file like any other shop.

use super::{Run, audit};

#[track_caller]
fn audit_activity(settings: &str, only: &str, status: i32) -> Run {
    audit(
        "examples/shops/flashlock.toml",
        &[("SETTINGS", settings)],
        &format!("--only {only}"),
        status,
    )
}

#[test]
fn no_lock_oversells() {
    let run = audit_activity(
        r#""strategy": "no-lock", "guard": "none""#,
        "interleaving",
        1,
    );
    assert!(
        run.findings()[0].starts_with("defect oversold"),
        "{}",
        run.output
    );
}

#[test]
fn a_database_strategy_passes() {
    let run = audit_activity(
        r#""strategy": "db-for-update""#,
        "walk,interleaving,pairs,lost-reply",
        0,
    );
    assert!(run.findings().is_empty(), "{}", run.output);
}

#[test]
fn tables_that_the_held_buyer_has_locked_leave_the_audit_conclusive() {
    audit_activity(r#""strategy": "db-buckets""#, "interleaving", 0).assert_findings(&[]);
}

#[test]
fn a_fenced_lock_passes_where_an_unfenced_one_meets_the_limit_of_leases() {
    let fenced = audit_activity(r#""strategy": "redis-set-nx""#, "interleaving,lease", 0);
    assert!(
        !fenced.findings().iter().any(|it| it.contains("oversold")),
        "{}",
        fenced.output
    );
    let unfenced = audit_activity(r#""strategy": "redis-set-nx", "guard": "none""#, "lease", 0);
    assert_eq!(
        unfenced.findings(),
        ["limit oversold fence"],
        "{}",
        unfenced.output
    );
}
