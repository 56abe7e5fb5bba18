//! What a library tells its caller about a hold matches what has become of it.

use super::evidence::{FaultKind, Hold, Lock, Violation};
use crate::history::{Answer, NOTICE_WAIT, Request};
use crate::record::{Defect, Limit};

/// A grant that follows a long wait is as good as any other.
pub(super) fn grants_are_fresh(lock: &Lock) -> Vec<Violation> {
    let has_waited =
        |hold: &&Hold| hold.granted.saturating_sub(hold.call.sent) > lock.contract.leases(1.0);
    let denial = |hold: &Hold| {
        let lease = lock.leases(hold).into_iter().next()?;
        let queries = lock.calls_of(Request::IsHeld(hold.id));
        let denials = queries.filter(|call| call.answer() == Some(&Answer::No));
        // A library that asks its servers can be wrong once, if they are slow.
        let second_denial = denials.map(|call| call.returned()).nth(1);
        let reported = lock.losses.get(&hold.id).copied();
        let at = second_denial.into_iter().chain(reported).min()?;
        (at < lease.end).then(|| Violation::defect(Defect::ExpiredGrant, at))
    };
    let holds = lock.outermost_holds();
    holds.filter(has_waited).filter_map(denial).collect()
}

pub(super) fn losses_are_noticed(lock: &Lock) -> Vec<Violation> {
    lock.outermost_holds()
        .filter(|hold| hold.call.process.is_victim())
        .filter_map(|hold| unnoticed_loss(lock, hold))
        .collect()
}

fn unnoticed_loss(lock: &Lock, hold: &Hold) -> Option<Violation> {
    let capabilities = lock.contract.capabilities;
    let lost = lock.successor(hold)?.granted;
    let query = lock.calls_of(Request::IsHeld(hold.id)).last()?;
    let at = query.returned();
    if query.sent < lost || lock.has_reentered(hold, hold.granted..at) {
        return None;
    }
    if !capabilities.is_held && !capabilities.loss_notification {
        return lock
            .last_claim(hold)
            .map(|_| Violation::limit(Limit::UnawareOfLoss, at));
    }

    let faults = lock.faults_of(hold.call.process, lost..query.sent);
    let able_since = faults.map(|fault| fault.span.end).max().unwrap_or(lost);
    if query.sent < able_since.saturating_add(NOTICE_WAIT) || lock.losses.contains_key(&hold.id) {
        return None;
    }
    if query.has_succeeded()
        && let Some(at) = excludes_others(lock, hold, query.sent)
    {
        return Some(Violation::defect(Defect::Retaken, at));
    }

    let mut faults = lock.faults_of(hold.call.process, hold.granted..lost);
    if capabilities.loss_notification && faults.any(|fault| fault.kind == FaultKind::Pause) {
        let reason = "the adapter declares loss_notification, but sent none";
        return Some(Violation::inconclusive(reason, at));
    }
    query
        .has_succeeded()
        .then(|| Violation::limit(Limit::UnawareOfLoss, at))
}

/// Returns when the lock was refused after `since`, although every owner but that of `hold` had left.
fn excludes_others(lock: &Lock, hold: &Hold, since: u64) -> Option<u64> {
    let refusal = lock.refusals(since..hold.released).next()?;
    let settled = since.saturating_sub(lock.contract.leases(0.25));
    let others = lock.holds.iter();
    let mut others = others.filter(|it| it.id != hold.id && it.call.sent < refusal.sent);
    let have_left = others.all(|other| {
        lock.calls_of(Request::Release(other.id))
            .any(|release| release.has_succeeded() && release.returned() < settled)
    });
    (have_left && lock.is_server_healthy(refusal.returned())).then(|| refusal.returned())
}
