//! The model of a leased lock: a pure function from a history to a finding.
//!
//! The model derives when each owner certainly held its lock. Delays only shorten those intervals,
//! so a slow machine cannot make two of them overlap. A rule that relies on renewals also needs
//! samples that show the holder and the server to have been responsive.

mod awareness;
mod evidence;
mod exclusion;
mod expiry;
mod failures;
mod renewal;
#[cfg(test)]
mod tests;
mod waiters;

use std::cmp::Reverse;

use self::evidence::{Evidence, Lock, Violation};
use super::history::{Fact, History, LockId, Micros};
use super::record::{Action, Finding, Limit, Process};

/// Of two violations at the same time, that of the earlier rule is reported.
const RULES: [fn(&Lock) -> Vec<Violation>; 14] = [
    exclusion::holds_do_not_overlap,
    exclusion::only_held_locks_are_extended,
    exclusion::tokens_increase,
    exclusion::grants_reach_a_replica,
    renewal::held_locks_are_renewed,
    expiry::releases_free_the_lock,
    expiry::leases_have_their_length,
    expiry::unclaimed_locks_expire,
    expiry::paused_holders_lose_the_lock,
    expiry::only_owners_extend,
    waiters::releases_wake_the_waiter,
    awareness::grants_are_fresh,
    awareness::losses_are_noticed,
    failures::calls_succeed_on_a_healthy_server,
];

/// The worst finding about one part of a history.
pub(super) struct Conclusion {
    pub finding: Finding,
    /// When the finding was proven.
    pub at: Micros,
    pub lock: Option<LockId>,
    /// What the model has inferred, for the timeline.
    pub inference: Option<(Process, Action)>,
}

/// Returns the first defect that `part` of `history` proves, or else its worst other finding.
pub(super) fn check(history: &History, part: usize) -> Conclusion {
    let evidence = Evidence::new(history);
    let mut conclusions = Vec::new();
    for lock in evidence.locks(part) {
        let violations = RULES.iter().flat_map(|rule| rule(&lock));
        conclusions.extend(violations.map(|violation| Conclusion {
            finding: violation.finding,
            at: violation.at,
            lock: Some(lock.id),
            inference: violation.inference,
        }));
    }

    let entries = history.entries.iter();
    for entry in entries.filter(|entry| entry.parts.contains(&part)) {
        let finding = match &entry.fact {
            Fact::Gap(finding) => finding.clone(),
            Fact::Exited(_) => Finding::Limit(Limit::ExitsOnFailure),
            _ => continue,
        };
        conclusions.push(Conclusion::without_lock(finding, entry.at));
    }

    let worst = conclusions
        .into_iter()
        .min_by_key(|conclusion| (Reverse(severity(&conclusion.finding)), conclusion.at));
    let worst = worst.unwrap_or(Conclusion::without_lock(Finding::Pass, 0));
    Conclusion {
        finding: excuse_wrong_clock(history, worst.finding, worst.at),
        ..worst
    }
}

impl Conclusion {
    fn without_lock(finding: Finding, at: Micros) -> Self {
        Self {
            finding,
            at,
            lock: None,
            inference: None,
        }
    }
}

fn severity(finding: &Finding) -> u8 {
    match finding {
        Finding::Pass => 0,
        Finding::Untested(_) => 1,
        Finding::Limit(_) => 2,
        Finding::Inconclusive(_) => 3,
        Finding::Defect(_) => 4,
    }
}

fn excuse_wrong_clock(history: &History, finding: Finding, at: Micros) -> Finding {
    let is_excused = finding.is_defect()
        && history.contract.capabilities.needs_synchronized_clocks
        && history
            .actions()
            .any(|(entry, action)| entry.at < at && matches!(action, Action::ClockSet { .. }));
    if is_excused {
        Finding::Limit(Limit::NeedsSynchronizedClocks)
    } else {
        finding
    }
}
