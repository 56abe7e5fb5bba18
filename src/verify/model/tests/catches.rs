//! Each rule still finds what it found in a run on real servers.

use super::*;
use crate::model::RULES;
use crate::model::evidence::Evidence;

/// For each of the [`RULES`] in turn, the line of `histories.ndjson` that a run has stored, and its
/// finding. A name in camel case is a lock of `tests/verify/unusual.py`.
const CATCHES: [(&str, &str); RULES.len()] = [
    ("shedlock-release", "foreign-release"),
    ("shedlock-extend", "false-extension"),
    ("ConstantToken", "tokens do not increase"),
    ("IgnoresWait", "ignored-wait"),
    ("StopsRenewingOnError", "renewal-stopped"),
    ("CountsResends", "not-released"),
    ("redis-py-double-lease", "wrong-lease"),
    ("kazoo", "never-expires"),
    ("postgres-advisory", "bound-to-holder"),
    ("ExpireWhenRefused", "foreign-extension"),
    ("SignalsOnlyListeners", "missed-release"),
    ("CountsTheWait", "expired-grant"),
    ("RetakesOnRenewal", "retaken"),
    ("RaisesWhenRefused", "fails-on-healthy-server"),
];

#[test]
fn each_rule_repeats_its_catch() {
    for (rule, (name, expected)) in RULES.into_iter().zip(CATCHES) {
        let stored =
            std::fs::read(format!("../../tests/fixtures/catches/{name}.json")).expect(name);
        let history: History = serde_json::from_slice(&stored).expect(name);
        let evidence = Evidence::new(&history);
        let last_part = history.calls.iter().map(|call| call.lock.part).max();

        let locks = (0..=last_part.unwrap()).flat_map(|part| evidence.locks(part));
        let findings: Vec<_> = locks
            .flat_map(|lock| rule(&lock))
            .map(|it| it.finding)
            .collect();
        let findings = serde_json::to_string(&findings).unwrap();
        assert!(findings.contains(expected), "{name}: {findings}");
    }
}
