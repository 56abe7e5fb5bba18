//! Each mistake is reported as the right defect, with a timeline that shows it.

use super::{Run, verify};
use crate::docs::read;

const BROKEN: &str = "examples/adapters/broken.py";
const UNUSUAL: &str = "tests/verify/unusual.py";

fn run(script: &str, variant: &str, check: &str, status: i32) -> Run {
    verify(
        &format!("--backend redis --only {check}"),
        &["python3", script, variant],
        status,
    )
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
fn a_lease_that_is_merely_long_is_inconclusive() {
    let run = run(UNUSUAL, "FixedLease", "crash", 3);
    assert_eq!(run.column("checks", "verdict"), ["inconclusive"]);
}
