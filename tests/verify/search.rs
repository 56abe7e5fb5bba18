//! Exploration finds defects that no check was written for, `--search` shrinks them, and `--replay` repeats it.

use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::{FLASHLOCK, Run, TEXTBOOK, command, verify};
use crate::docs::read;

const UNUSUAL: &str = "tests/verify/unusual.py";

#[track_caller]
fn replay(file: &Value, adapter: &[&str], status: i32) -> Run {
    let path = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&path, file.to_string()).unwrap();
    verify(
        &format!("--backend redis --replay {}", path.path().display()),
        adapter,
        status,
    )
}

/// Explores until the run has stored a defect whose name contains `name`, and returns its report.
#[track_caller]
fn explore_until(name: &str, adapter: &[&str]) -> Run {
    let mut run = Run {
        dir: tempfile::tempdir().unwrap(),
        output: String::new(),
    };
    let mut exploration = command(
        &run.dir,
        "--backend redis --only search --time-limit-s 150",
        adapter,
    )
    .stdout(Stdio::null())
    .stderr(Stdio::null())
    .spawn()
    .unwrap();
    let mut record = None;
    let mut status = None;
    let mut is_over = false;
    while !is_over {
        std::thread::sleep(Duration::from_millis(200));
        is_over = exploration.try_wait().unwrap().is_some();
        let latest = std::fs::read(run.file("verify.json")).ok();
        if latest != record {
            record = latest;
            let result = Command::new(FLASHLOCK)
                .arg("report")
                .arg(run.file(""))
                .output()
                .unwrap();
            status = result.status.code();
            run.output = String::from_utf8([result.stdout, result.stderr].concat()).unwrap();
            is_over |= status == Some(1) && run.report()["defects"].to_string().contains(name);
        }
    }
    exploration.kill().unwrap();
    exploration.wait().unwrap();
    assert_eq!(status, Some(1), "{adapter:?}: {}", run.output);
    run
}

fn file(steps: Value) -> Value {
    json!({"format": 1, "backend": "redis", "steps": steps})
}

#[test]
fn a_search_shrinks_a_failure_to_a_file_that_replays_it() {
    let adapter = [
        "python3",
        UNUSUAL,
        "ForgetsOuterHold",
        "owners",
        "reentrancy",
    ];
    let run = verify(
        "--backend redis --only search --search 20 --seed 1",
        &adapter,
        1,
    );
    let shrunken: Value = serde_json::from_str(&read(run.file("replay.json"))).unwrap();
    assert!(
        shrunken["steps"].as_array().unwrap().len() <= 3,
        "{shrunken}"
    );
    run.assert_prints("of 5 repetitions");

    assert_eq!(
        replay(&shrunken, &adapter, 1).column("checks", "reason"),
        ["inner-release"]
    );
    replay(&shrunken, &TEXTBOOK, 0);
}

#[track_caller]
fn assert_search_passes(backend: &str, adapter: &[&str]) {
    let run = verify(
        &format!("--backend {backend} --only search --search 30 --seed 1"),
        adapter,
        0,
    );
    assert!(run.report()["search"]["sequences"].as_u64() >= Some(5));
    assert_eq!(run.report()["search"]["coverage"][1]["planned"], 32);
}

#[test]
fn a_search_passes_the_textbook_lock() {
    assert_search_passes("redis", &TEXTBOOK);
}

#[test]
fn a_search_passes_our_lock_on_etcd() {
    assert_search_passes("etcd", &[FLASHLOCK, "adapter"]);
}

#[test]
fn exploration_finds_defects_that_pass_every_check() {
    for (variant, name) in [
        (
            "ReentersLocally owners reentrancy no-renewal no-loss_notification",
            "overlap:pause+reentry",
        ),
        ("SharesLocalLocks owners", "not-released:churn"),
    ] {
        let adapter: Vec<_> = ["python3", UNUSUAL]
            .into_iter()
            .chain(variant.split(' '))
            .collect();
        let run = explore_until(name, &adapter);
        let report = run.report();
        assert!(
            report["defects"].as_array().unwrap().contains(&name.into()),
            "{}",
            run.output
        );
        run.assert_prints("replay.json");
    }
}

/// These verdicts need a responsive machine.
mod alone {
    use super::{TEXTBOOK, UNUSUAL, explore_until, file, json, replay};

    #[test]
    fn repeated_delays_expose_a_renewal_that_drifts() {
        let sequence = file(json!([
            {"op": "take", "owner": "A", "lock": "first"},
            {"op": "delay-renewals", "names": 0, "ms": 9000},
        ]));
        let run = replay(&sequence, &["python3", UNUSUAL, "RenewalDrifts"], 1);
        assert_eq!(run.column("checks", "reason"), ["renewal-stopped"]);
        replay(&sequence, &TEXTBOOK, 0);
    }

    #[test]
    fn closing_the_connections_of_a_waiter_exposes_a_deadlock() {
        let sequence = file(json!([
            {"op": "take", "owner": "B", "lock": "first"},
            {"op": "acquire", "owner": "A", "lock": "first", "wait_ms": 3000},
            {"op": "disconnect", "ms": 2000},
        ]));
        let adapter = ["python3", UNUSUAL, "KeepsMutexAfterFailedWait"];
        let run = replay(&sequence, &adapter, 1);
        assert_eq!(run.column("checks", "reason"), ["fails-on-healthy-server"]);
        replay(&sequence, &TEXTBOOK, 0);
    }

    #[test]
    fn a_brief_delay_during_a_hand_over_exposes_races() {
        let variants = [
            (
                "SignalsOnlyListeners no-renewal no-loss_notification no-cancel",
                "missed-release:late-request",
            ),
            ("CancelsRenewalByName", "renewal-stopped:late-reply"),
        ];
        std::thread::scope(|threads| {
            for (variant, name) in variants {
                threads.spawn(move || {
                    let adapter: Vec<_> = ["python3", UNUSUAL]
                        .into_iter()
                        .chain(variant.split(' '))
                        .collect();
                    explore_until(name, &adapter).assert_prints(name);
                });
            }
        });
    }
}

#[test]
fn a_defect_of_one_operation_does_not_hide_the_commands_of_the_others() {
    let adapter = [
        "python3",
        UNUSUAL,
        "ReleasesWhenExtending",
        "extend",
        "no-renewal",
    ];
    let run = explore_until("extend", &adapter);
    // Five faults at one command of each of six operations, a cancellation of the two that wait, and
    // two delays during a hand-over for each of a wait and a release. Three more hit each of a
    // timeout and a refusal.
    assert_eq!(run.report()["search"]["coverage"][2]["planned"], 42);
}

#[test]
fn a_replay_injects_two_faults_into_one_release() {
    let faults =
        json!([{"kind": "error-reply", "command": 1}, {"kind": "late-request", "command": 2}]);
    let steps = json!([
        {"op": "acquire", "owner": "A", "lock": "first", "wait_ms": 100},
        {"op": "release", "owner": "A", "lock": "first", "faults": faults},
        {"op": "sleep", "ms": 2500},
        {"op": "acquire", "owner": "B", "lock": "first", "wait_ms": 100},
    ]);
    let run = replay(
        &file(steps),
        &["python3", UNUSUAL, "FallsBackToGetThenDel"],
        1,
    );
    run.assert_prints("Request is held: DEL");
}

#[test]
fn a_disconnect_hits_a_waiter_that_has_no_connection_between_its_attempts() {
    let sequence = file(json!([
        {"op": "take", "owner": "B", "lock": "first"},
        {"op": "acquire", "owner": "A", "lock": "first", "wait_ms": 3000},
        {"op": "disconnect", "ms": 0},
    ]));
    let run = replay(&sequence, &["python3", UNUSUAL, "IgnoresErrors"], 1);
    assert_eq!(run.column("checks", "reason"), ["overlap"]);
}

#[test]
fn a_replay_that_misses_a_fault_is_inconclusive() {
    let take = json!({"op": "take", "owner": "A", "lock": "first"});
    let release =
        |faults| json!({"op": "release", "owner": "A", "lock": "first", "faults": faults});
    let error = |command| json!({"kind": "error-reply", "command": command});
    for (steps, reason) in [
        (
            json!([{"op": "disconnect", "ms": 0}]),
            "A had no connection to close",
        ),
        (
            json!([release(vec![error(1)])]),
            "a step with a fault did not apply",
        ),
        (
            json!([take, release(vec![error(9)])]),
            "the call sent fewer commands this time",
        ),
        (
            json!([take, release(vec![error(1), error(9)])]),
            "the call sent no command for its second fault",
        ),
    ] {
        let run = replay(&file(steps), &["python3", UNUSUAL, "IgnoresErrors"], 3);
        assert_eq!(run.column("checks", "reason"), [reason]);

        let mut report = Command::new(FLASHLOCK);
        let stored = report.arg("report").arg(run.file("")).output().unwrap();
        assert_eq!(stored.status.code(), Some(3), "{reason}: {stored:?}");
    }
}

#[test]
fn an_invalid_replay_file_is_refused_with_its_reason() {
    let sleep = json!({"op": "sleep", "ms": 15_000});
    let fault = json!([{"kind": "lost-reply", "command": 0}]);
    for (file, reason) in [
        (json!([]), "invalid length"),
        (
            json!({"format": 2, "backend": "redis", "steps": []}),
            "format is not 1",
        ),
        (
            json!({"format": 1, "backend": "etcd", "steps": []}),
            "needs --backend etcd",
        ),
        (file(json!([])), "1 to 50 steps"),
        (
            file(json!([{"op": "partition"}])),
            "needs --backend redlock",
        ),
        (
            file(json!([{"op": "hand-over", "ms": 61_000}])),
            "the other steps exceed",
        ),
        (file(json!([sleep, sleep])), "step 2: the sleeps"),
        (
            file(json!([{"op": "renew", "faults": fault}])),
            "counted from 1",
        ),
        (
            file(json!([{"op": "pause", "faults": fault}])),
            "only to the commands",
        ),
        (
            file(json!([{"op": "cancel", "owner": "C"}])),
            "must be A, A2 or B",
        ),
        (
            file(json!([{"op": "extend", "owner": "A", "lock": "first"}])),
            "declares extend",
        ),
        (json!("x".repeat(70_000)), "exceeds 65536 bytes"),
    ] {
        replay(&file, &TEXTBOOK, 2).assert_prints(reason);
    }
}
