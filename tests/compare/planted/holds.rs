//! Seeds overlapping holds into the history of a library.

use flashlock_lab::adapter::protocol::Backend;
use flashlock_trial::check::{Verdict, worst};
use flashlock_trial::definition::{Subject, Trial};
use flashlock_trial::history::History;
use flashlock_trial::journal::{Event, EventKind, LockStep, Step};

use super::stock;

const LEASE: u64 = 30;

/// Returns the verdict on L1 and its count. Each hold has a lock's name, its grant and its release.
fn exclusion(holds: &[(&str, u64, u64)]) -> (Verdict, i64) {
    let mut events = Vec::new();
    for (owner, &(name, granted, released)) in holds.iter().enumerate() {
        let grant = Step::Granted {
            token: None,
            valid_until: granted + LEASE,
        };
        for (at, step) in [(granted, grant), (released, Step::Released)] {
            let lock = LockStep {
                name: name.to_string(),
                owner: owner.to_string(),
                step,
            };
            events.push(Event(at, "service".into(), EventKind::Lock(lock)));
        }
    }
    events.extend([stock(2), Event(99, "journal".into(), EventKind::End)]);
    let trial = Trial {
        subject: Subject::Library {
            label: "mine".to_string(),
            backend: Backend::Redis,
        },
        ..Trial::default()
    };
    let finding = &worst([History::new(&trial, &events)].iter())["L1"];
    (finding.verdict, finding.count)
}

#[test]
fn a_grant_during_another_hold_of_the_same_lock_is_a_violation() {
    let ok = (Verdict::Ok, 0);
    assert_eq!(exclusion(&[]), (Verdict::NotTried, 0));
    assert_eq!(exclusion(&[("a", 0, 10), ("a", 10, 20)]), ok);
    assert_eq!(exclusion(&[("a", 0, 10), ("b", 5, 20)]), ok);
    assert_eq!(
        exclusion(&[("a", 0, 10), ("a", 9, 20)]),
        (Verdict::Violated, 1)
    );
    assert_eq!(
        exclusion(&[("a", 0, 25), ("a", 2, 4), ("a", 6, 8)]),
        (Verdict::Violated, 2)
    );
}

#[test]
fn a_hold_that_outlasts_its_lease_without_a_fault_does_not_pass() {
    assert_eq!(
        exclusion(&[("a", 0, 50), ("a", 40, 45)]),
        (Verdict::Violated, 1)
    );
    assert_eq!(
        exclusion(&[("a", 0, 50), ("a", 50, 55)]),
        (Verdict::Unknown, 0)
    );
    assert_eq!(
        exclusion(&[("a", 0, LEASE), ("a", 50, 55)]),
        (Verdict::Ok, 0)
    );
}
