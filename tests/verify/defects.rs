//! Each mistake is reported as the right defect, with a timeline that shows it.

use super::{Run, verify};
use crate::docs::read;

const BROKEN: &str = "examples/adapters/broken.py";
const UNUSUAL: &str = "tests/verify/unusual.py";

fn run(script: &str, variant: &str, check: &str, status: i32) -> Run {
    let adapter: Vec<_> = ["python3", script]
        .into_iter()
        .chain(variant.split(' '))
        .collect();
    verify(&format!("--backend redis --only {check}"), &adapter, status)
}

struct Mistake {
    variant: &'static str,
    check: &'static str,
    defect: &'static str,
    /// A step of the defect's timeline.
    step: &'static str,
}

impl Mistake {
    fn assert_found(&self, script: &str) {
        let run = run(script, self.variant, self.check, 1);
        assert!(
            run.column("checks", "reason").contains(&self.defect.into()),
            "{}",
            run.output
        );
        run.assert_prints("Time (ms)");

        let page = read(run.file("report.md"));
        let findings = page
            .split("\n## ")
            .find(|chapter| chapter.starts_with("Findings"));
        assert!(findings.unwrap().contains(self.step), "{page}");
    }
}

/// The runs mostly wait for leases, so they share one test.
fn assert_all_found(script: &str, mistakes: &[Mistake]) {
    std::thread::scope(|threads| {
        for mistake in mistakes {
            threads.spawn(move || mistake.assert_found(script));
        }
    });
}

#[test]
fn the_broken_variants_are_caught() {
    let mistakes = [
        Mistake {
            variant: "plain-del",
            check: "stale-release",
            defect: "foreign-release",
            step: "Calls release",
        },
        Mistake {
            variant: "setnx-then-expire",
            check: "interleaving",
            defect: "never-expires",
            step: "Request is held: EXPIRE",
        },
        Mistake {
            variant: "get-then-del",
            check: "interleaving",
            defect: "foreign-release",
            step: "Request is held: DEL",
        },
        Mistake {
            variant: "unchecked-renewal",
            check: "stale-holder",
            defect: "foreign-extension",
            step: "Resumes",
        },
        Mistake {
            variant: "constant-owner",
            check: "stale-release",
            defect: "foreign-release",
            step: "Calls release",
        },
    ];
    assert_all_found(BROKEN, &mistakes);
}

#[test]
fn other_mistakes_are_caught_under_other_key_names() {
    let mistakes = [
        Mistake {
            variant: "ExistsThenSet",
            check: "interleaving",
            defect: "overlap",
            step: "Request is held: SET",
        },
        Mistake {
            variant: "ExpireWhenRefused",
            check: "contention",
            defect: "foreign-extension",
            step: "Key outlives its expiry",
        },
        Mistake {
            variant: "SetWithoutNx",
            check: "load",
            defect: "overlap",
            step: "Acquires",
        },
    ];
    assert_all_found(UNUSUAL, &mistakes);
}

#[test]
fn a_wrong_lease_and_a_failure_on_a_healthy_server_are_defects() {
    let lease = run(UNUSUAL, "MillisecondsAsSeconds", "crash,holder_pause", 1);
    lease.assert_prints("The library or its adapter has a defect");
    lease.assert_prints("2,000 s, expected 2 s");
    assert!(lease.column("faults", "fault").is_empty(), "the run stops");

    let failure = run(UNUSUAL, "RaisesWhenRefused", "contention", 1);
    failure.assert_prints("keeps failing on a healthy server");
    failure.assert_prints("TypeError('no retry delay')");
}

#[test]
fn an_inconclusive_run_prints_the_librarys_error() {
    let run = run(
        UNUSUAL,
        "RaisesWhenExtending extend no-renewal",
        "extend",
        3,
    );
    run.assert_prints("TypeError('no lease')");
}

#[test]
fn an_accepted_defect_hides_no_other() {
    let adapter = ["python3", BROKEN, "plain-del"];
    let options = "--backend redis --accept foreign-release:stale-release --only stale-release";
    let accepted = verify(options, &adapter, 0);
    accepted.assert_prints("Accepted defects: foreign-release:stale-release.");
    assert!(!accepted.output.contains('✗'), "{}", accepted.output);

    let other = verify(&format!("{options},interleaving"), &adapter, 1);
    other.assert_prints("--accept takes: foreign-release:interleaving.");
    assert_eq!(other.junit(), "stale-release:skipped interleaving:failure");
    verify("--backend redis --accept late", &adapter, 2).assert_prints("is not one of");
}

#[test]
fn a_stored_run_is_checked_again_from_its_histories() {
    let run = run(BROKEN, "plain-del", "stale-release", 1);
    run.assert_prints("Is refused after");
    let record = run.file("verify.json");
    let mut stored: serde_json::Value = serde_json::from_str(&read(&record)).unwrap();
    stored["checks"][0]["reason"] = "overlap".into();
    std::fs::write(record, stored.to_string()).unwrap();

    let mut report = std::process::Command::new(super::FLASHLOCK);
    let report = report.arg("report").arg(run.file("")).output().unwrap();
    assert_eq!(report.status.code(), Some(1));
    assert_eq!(run.column("checks", "reason"), ["foreign-release"]);
}

/// A renewal can pass for a further command of `acquire`, which later calls then do not send.
#[test]
fn a_command_that_was_not_sent_hides_neither_the_other_results_nor_the_stall() {
    let run = verify("--backend redis --only lost-reply", &super::TEXTBOOK, 0);
    let stall = run.report()["stall_after_lost_reply_ms"].as_f64().unwrap();

    let record = run.file("verify.json");
    let mut stored: serde_json::Value = serde_json::from_str(&read(&record)).unwrap();
    let absent = serde_json::json!({
        "check": "lost-reply", "operation": "acquire", "command": 2, "lease_ms": 2000,
        "verdict": "untested", "reason": "the call sent fewer commands this time", "timeline": []
    });
    stored["checks"].as_array_mut().unwrap().push(absent);
    std::fs::write(record, stored.to_string()).unwrap();

    let mut report = std::process::Command::new(super::FLASHLOCK);
    let report = report.arg("report").arg(run.file("")).output().unwrap();
    let output = String::from_utf8(report.stdout).unwrap();
    assert!(output.contains("? partly tested"), "{output}");
    assert!(output.contains("command 2 of acquire"), "{output}");
    assert_eq!(run.report()["stall_after_lost_reply_ms"], stall);
}

#[test]
fn a_lock_that_only_a_long_wait_takes_over_expires() {
    let run = run(
        UNUSUAL,
        "TakesOverAfterALease no-renewal no-loss_notification",
        "crash",
        0,
    );
    assert_eq!(run.column("checks", "verdict"), ["pass"]);
}

#[test]
fn an_unexplained_oversell_prints_its_timeline() {
    let run = run(UNUSUAL, "SetWithoutNx", "script_flush", 3);
    run.assert_prints("which no limit explains");
    run.assert_prints("Stale write accepted");
}

#[test]
fn a_quorum_of_the_reachable_servers_is_caught() {
    let adapter = ["python3", "tests/verify/minority.py"];
    let run = verify("--backend redlock --only quorum", &adapter, 1);
    assert_eq!(run.column("checks", "reason"), ["small-quorum"]);
    run.assert_prints("Reaches only servers 4, 5");
}

#[test]
fn mistakes_of_holders_and_waiters_are_caught() {
    let mistakes = [
        Mistake {
            variant: "RetakesOnRenewal",
            check: "retake",
            defect: "retaken",
            step: "is_held returns true",
        },
        Mistake {
            variant: "CountsTheWait",
            check: "long-wait",
            defect: "expired-grant",
            step: "Starts to wait",
        },
        Mistake {
            variant: "ExtendsBlindly extend no-renewal",
            check: "extend",
            defect: "false-extension",
            step: "extend returns true",
        },
        Mistake {
            variant: "ForgetsOuterHold owners reentrancy",
            check: "reentry",
            defect: "inner-release",
            step: "Calls release",
        },
    ];
    assert_all_found(UNUSUAL, &mistakes);
}

/// Some verdicts under faults need a responsive machine, so one test starts one run at a time.
fn assert_found_in_turn(mistakes: &[Mistake]) {
    for mistake in mistakes {
        mistake.assert_found(UNUSUAL);
    }
}

#[test]
fn mistakes_under_faults_of_requests_and_clocks_are_caught() {
    assert_found_in_turn(&[
        Mistake {
            variant: "IgnoresErrors",
            check: "failed-request",
            defect: "overlap",
            step: "Loses the request",
        },
        Mistake {
            variant: "StopsRenewingOnError",
            check: "failed-request",
            defect: "renewal-stopped",
            step: "Request is held: EVAL",
        },
        Mistake {
            variant: "RenewsUntilDeleted",
            check: "failed-request",
            defect: "never-expires",
            step: "Calls release",
        },
        Mistake {
            variant: "CountsResends",
            check: "late-reply",
            defect: "not-released",
            step: "Receives the reply",
        },
        Mistake {
            variant: "ExpiresByOwnClock",
            check: "clock",
            defect: "overlap",
            step: "Clock is set to -60 s",
        },
        Mistake {
            variant: "StealsByOwnClock",
            check: "clock",
            defect: "overlap",
            step: "Clock is set to +60 s",
        },
    ]);
}

#[test]
fn mistakes_under_faults_of_waiters_and_holders_are_caught() {
    assert_found_in_turn(&[
        Mistake {
            variant: "YieldsToWaiters no-renewal",
            check: "waiters",
            defect: "never-expires",
            step: "Is killed",
        },
        Mistake {
            variant: "NeverRenewsAfterLoss",
            check: "stale-holder",
            defect: "renewal-stopped",
            step: "The fault is over",
        },
        Mistake {
            variant: "ForgetsLateGrant",
            check: "waiters",
            defect: "never-expires",
            step: "Receives the reply",
        },
        Mistake {
            variant: "RenewsOncePerRelease",
            check: "abandon",
            defect: "renewal-stopped",
            step: "is_held returns false",
        },
        Mistake {
            variant: "SharesOwner owners repeat_release",
            check: "repeat-release",
            defect: "foreign-release",
            step: "Loses the reply",
        },
        Mistake {
            variant: "KeepsCancelledGrant",
            check: "cancel",
            defect: "never-expires",
            step: "Cancels the acquire",
        },
    ]);
}

#[test]
fn failover_is_a_defect_only_after_an_ignored_wait() {
    let options = "--backend redis-replica --only failover";
    let ignored = verify(options, &["python3", UNUSUAL, "IgnoresWait"], 1);
    assert_eq!(ignored.column("checks", "verdict"), ["untested", "defect"]);
    ignored.assert_prints("Sends WAIT 1 100");

    let plain = verify(options, &["python3", UNUSUAL, "Hashed"], 0);
    assert_eq!(plain.column("checks", "reason")[1], "lost-in-failover");
}

#[test]
fn limits_are_reported_without_failing() {
    for (variant, check, limit) in [
        (
            "StealsByOwnClock needs_synchronized_clocks",
            "clock",
            "needs-synchronized-clocks",
        ),
        ("ExitsOnError", "failed-request", "exits-on-failure"),
    ] {
        let run = run(UNUSUAL, variant, check, 0);
        assert!(
            run.column("checks", "reason").contains(&limit.into()),
            "{}",
            run.output
        );
    }
    let correct = run(UNUSUAL, "Extends extend no-renewal", "extend,long-wait", 0);
    assert_eq!(correct.column("checks", "verdict"), ["pass"; 4]);
}

#[test]
fn a_renewal_that_adds_a_lease_is_caught_after_a_long_hold() {
    let run = run(UNUSUAL, "AddsALeasePerRenewal", "crash", 1);
    assert_eq!(run.column("checks", "check")[1], "late-crash");
    assert_eq!(run.column("checks", "reason")[1], "wrong-lease");
}

#[test]
fn faults_reach_the_cleanup_of_a_refused_call() {
    let run = run(
        UNUSUAL,
        "KeepsTicketAfterFailedCleanup",
        "failed-request",
        1,
    );
    run.assert_prints("never-expires:failed-request");
    run.assert_prints("command 4 of refusal");
    assert!(
        run.column("checks", "operation")
            .contains(&"timeout".into())
    );
}

#[test]
fn errors_without_a_fault_cause_a_warning() {
    let run = run(UNUSUAL, "FailsEveryTenthRelease", "load,lost-reply", 0);
    let errors = &run.report()["unexplained_errors"];
    assert_eq!(errors["texts"]["KeyError('<timer>')"], errors["count"]);
    run.assert_prints("errors that no injected fault explains");
    run.assert_prints("× KeyError('<timer>')");
    assert!(!read(run.file("report.html")).contains("<timer>"));
}

/// A delay of a fifth of a second can move a measured lease across the threshold.
mod alone {
    use super::{UNUSUAL, verify};

    #[test]
    fn a_lease_is_wrong_from_one_and_a_half_times_the_declared_one() {
        let check = |factor: f64| {
            let setting = format!("FACTOR={factor}");
            let adapter = [
                "env",
                &setting,
                "python3",
                UNUSUAL,
                "ScalesItsLease",
                "no-renewal",
            ];
            let is_wrong = factor > 1.5;
            let run = verify("--backend redis --only crash", &adapter, is_wrong.into());
            assert_eq!(
                run.column("checks", "reason") == ["wrong-lease"],
                is_wrong,
                "{factor}"
            );
        };
        for factor in [1.4, 1.6] {
            check(factor);
        }
        std::thread::scope(|threads| {
            for factor in [2.0, 4.0, 5.0] {
                threads.spawn(move || check(factor));
            }
        });
    }
}
