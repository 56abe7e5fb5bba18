//! A library that renews keeps the lock of a responsive owner.

use std::collections::HashSet;

use flashlock_lab::adapter::protocol::Backend;

use super::evidence::{Fault, FaultKind, Hold, Lock, Violation};
use crate::history::{CallId, Fact, NEVER, NOTICE_WAIT, Request};
use crate::record::{Defect, Finding, Limit, Process};
use crate::sequence::{FAULTS_MAX, Name};

/// Only the volume steps make a process hold more locks.
const FEW_LOCKS_MAX: usize = 16;
const NOT_RENEWED: &str = "the adapter declares renewal, but its lease expired";
const TOO_BUSY: &str = "the machine was too busy to rely on renewals";

pub(super) fn held_locks_are_renewed(lock: &Lock) -> Vec<Violation> {
    if !lock.contract.capabilities.renewal {
        return Vec::new();
    }
    lock.outermost_holds()
        .filter_map(|hold| explain_loss(lock, hold, lock.successor(hold)?))
        .collect()
}

fn explain_loss(lock: &Lock, hold: &Hold, successor: &Hold) -> Option<Violation> {
    let process = hold.call.process;
    let at = successor.granted;
    let faults: Vec<&Fault> = lock
        .faults_of(process, hold.granted..at)
        .filter(|fault| !is_brief_delay_before(lock, fault, hold))
        .collect();
    let violation = match faults[..] {
        [] if had_a_bad_start(lock, hold) => return None,
        [] if follows_inner_release(lock, hold, at) => Violation::defect(Defect::InnerRelease, at),
        [] if process.is_victim() && !is_any_control_lost(lock) => {
            Violation::defect(Defect::RenewalStopped, at)
        }
        [] if !process.is_victim() && lock.last_claim(hold).is_some_and(|it| it.sent > at) => {
            Violation::defect(Defect::Overlap, at)
        }
        [] => Violation::inconclusive(NOT_RENEWED, at),
        [fault] if fault.kind == FaultKind::Failover => Violation::limit(Limit::LostInFailover, at),
        _ if faults.iter().all(|fault| fault.is_delivered) && tolerates_delays(lock) => {
            after_delays(lock, &faults, at)
        }
        [fault] if is_failed_renewal(lock, fault) => after_one_failure(lock, hold, fault, at),
        _ => return None,
    };

    if violation.finding.is_defect() && !lock.is_responsive(process, hold.granted..at) {
        return Some(Violation::inconclusive(TOO_BUSY, at));
    }
    if violation.finding == Finding::Defect(Defect::RenewalStopped)
        && holds_many_slots(lock, hold, at)
    {
        return Some(Violation::limit(Limit::TooManyLocks, at));
    }
    Some(violation)
}

/// On a cluster, one command renews the locks of only one slot. A library that sends these in turn
/// can miss the short lease of a test, although it would keep its default one.
fn holds_many_slots(lock: &Lock, hold: &Hold, lost: u64) -> bool {
    if lock.contract.backend != Backend::RedisCluster {
        return false;
    }
    let mut held = HashSet::new();
    let calls = lock.history.calls.iter().enumerate();
    for (id, call) in calls.filter(|(_, it)| it.process.is_victim() && it.sent < lost) {
        if call.is_grant() {
            held.insert(id);
        } else if let Request::Release(released) = call.request {
            held.remove(&released);
        }
        if id >= hold.id && held.len() > FEW_LOCKS_MAX {
            return true;
        }
    }
    false
}

/// Returns whether the lock was lost too soon after an inner release for it to have expired since.
fn follows_inner_release(lock: &Lock, hold: &Hold, lost: u64) -> bool {
    let recent = lost.saturating_sub(lock.contract.leases(0.5))..lost;
    let mut holds = lock.holds.iter();
    holds.any(|inner| inner.outer == Some(hold.id) && recent.contains(&inner.released))
}

/// Returns whether an earlier fault can have kept the first renewal of `hold` from being on time.
fn had_a_bad_start(lock: &Lock, hold: &Hold) -> bool {
    let contract = lock.contract;
    let call = hold.call;
    let before = |leases| call.sent.saturating_sub(contract.leases(leases))..hold.granted;

    let is_late = hold.granted.saturating_sub(call.sent) > contract.leases(0.25)
        && !lock.is_undisturbed(call.process, lock.lease_start(hold)..hold.granted);
    let is_session_at_risk =
        contract.backend.has_sessions() && !lock.is_undisturbed(call.process, before(1.0));
    // A renewal may queue behind a failed one that has to time out first.
    let mut recent = lock.faults_of(call.process, before(2.0));
    is_late
        || is_session_at_risk
        || lock.next_deletion(call.sent) < hold.granted
        || recent
            .any(|fault| is_in_background(lock, fault) && !is_brief_delay_before(lock, fault, hold))
}

/// Returns whether `fault` delayed a message of an earlier hold, and was over before `hold` needed a
/// renewal.
fn is_brief_delay_before(lock: &Lock, fault: &Fault, hold: &Hold) -> bool {
    let sent = hold.call.sent;
    fault.is_delivered
        && fault.span.start < sent
        && fault.span.end < sent + lock.contract.leases(0.3)
        && fault.span.end < fault.span.start + lock.contract.leases(0.5)
}

/// A library with a short timeout takes every delayed renewal for a failure. This one does not if
/// its first lock has outlasted a series of them.
fn tolerates_delays(lock: &Lock) -> bool {
    let mut calls = lock.history.calls.iter().enumerate();
    calls.any(|(id, call)| {
        call.lock.part == lock.id.part
            && call.lock.number == Name::First as usize
            && call.process.is_victim()
            && call.is_grant()
            && has_outlasted_delays(lock, id)
    })
}

fn has_outlasted_delays(lock: &Lock, hold: CallId) -> bool {
    let grant = &lock.history.calls[hold];
    let Some(first) = lock
        .faults_of(grant.process, grant.returned()..NEVER)
        .next()
    else {
        return false;
    };
    let due = first.span.start + lock.contract.leases(2.0);
    let is_excluding = lock.history.calls[hold..]
        .iter()
        .take_while(|call| call.request != Request::Release(hold))
        .filter(|call| call.lock == grant.lock && call.process == Process::C)
        .any(|call| call.sent > due && call.is_refusal());
    let delays = lock.faults_of(grant.process, first.span.start..due);
    is_excluding
        && delays.filter(|fault| fault.is_delivered).count() > FAULTS_MAX
        && lock.losses.get(&hold).is_none_or(|at| *at > due)
}

/// Delays that a library tolerates one by one must not cost it a lock in the end.
fn after_delays(lock: &Lock, delays: &[&Fault], lost: u64) -> Violation {
    let longest = lock.contract.leases(0.15);
    if delays
        .iter()
        .all(|it| it.span.end - it.span.start < longest)
    {
        Violation::defect(Defect::RenewalStopped, lost)
    } else {
        Violation::inconclusive(TOO_BUSY, lost)
    }
}

/// B meets no message faults, so its locks show whether renewal works on this machine at all.
fn is_any_control_lost(lock: &Lock) -> bool {
    let mut calls = lock.history.calls.iter().enumerate();
    calls.any(|(id, call)| {
        let is_lost = || {
            let successor = lock.history.successor(id);
            successor.is_some_and(|it| lock.is_undisturbed(call.process, call.sent..it.returned()))
        };
        call.is_grant() && !call.process.is_victim() && is_lost()
    })
}

/// Returns whether `fault` hit a message that no call of A was waiting for.
fn is_in_background(lock: &Lock, fault: &Fault) -> bool {
    let mut calls = lock.history.calls.iter();
    matches!(fault.kind, FaultKind::Message { .. })
        && !calls.any(|call| call.process.is_victim() && call.span().contains(&fault.span.start))
}

fn is_failed_renewal(lock: &Lock, fault: &Fault) -> bool {
    fault.is_failed_message() && is_in_background(lock, fault)
}

/// After one failed renewal, a library must renew again or tell its caller.
fn after_one_failure(lock: &Lock, hold: &Hold, fault: &Fault, lost: u64) -> Violation {
    let mut queries = lock.calls_of(Request::IsHeld(hold.id));
    let has_told = lock.losses.contains_key(&hold.id)
        || queries.any(|call| call.returned() < lost && !call.has_succeeded());

    let is_silent = lock.history.entries.iter().any(|entry| match &entry.fact {
        Fact::Commands { since, texts } => {
            texts.is_empty()
                && (fault.span.end..lost).contains(since)
                && entry.at > since + lock.contract.leases(1.0)
        }
        _ => false,
    });
    let late_claim = lock
        .last_claim(hold)
        .filter(|claim| lock.contract.capabilities.is_held && claim.sent >= lost + NOTICE_WAIT);

    if !has_told && (is_silent || late_claim.is_some()) {
        Violation::defect(Defect::RenewalStopped, lost)
    } else {
        Violation::limit(Limit::LostAfterOneFailure, lost)
    }
}
