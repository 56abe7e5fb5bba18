//! Safety: a lock has one owner at a time.

use std::ops::Range;

use super::evidence::{FaultKind, Hold, Lock, Violation, intersect};
use crate::history::{Fact, Micros, Request};
use crate::record::{Action, Defect, Limit, Process};

/// This is the only place that decides whether two holds overlap.
pub(super) fn holds_do_not_overlap(lock: &Lock) -> Vec<Violation> {
    let mut violations = Vec::new();
    for hold in lock.outermost_holds() {
        for rival in lock.rivals(hold) {
            let others = lock.leases(rival);
            // A rival's grant that arrives during a lease is innocent only if it is so old that it
            // could have expired before that lease began.
            let is_recent = |lease: &Range<Micros>| {
                lease.start <= rival.call.sent
                    || others.first().is_some_and(|it| it.end > lease.start)
            };
            let meets_grant = |lease: &Range<Micros>| {
                (lease.contains(&rival.granted) && is_recent(lease))
                    || others.first().is_some_and(|other| intersect(lease, other))
            };
            let own = lock.leases(hold);
            if own.iter().any(|lease| {
                meets_grant(lease) || others.iter().any(|other| intersect(lease, other))
            }) {
                let is_extension = !meets_grant(&own[0]);
                violations.push(Violation::defect(
                    cause(lock, hold, rival, is_extension),
                    rival.granted,
                ));
            }
        }
    }
    violations
}

/// Names an overlap after the circumstance that explains it.
fn cause(lock: &Lock, hold: &Hold, rival: &Hold, is_extension: bool) -> Defect {
    let mut faults = lock.faults_of(hold.call.process, hold.call.span());
    let is_partitioned = faults.any(|fault| fault.kind == FaultKind::Partition);
    let has_left_inner_hold = lock
        .holds
        .iter()
        .any(|inner| inner.outer == Some(hold.id) && inner.released < rival.granted);
    let has_waited_long =
        |it: &Hold| it.granted.saturating_sub(it.call.sent) > lock.contract.leases(1.0);
    // If one release let both in, either reply can arrive first.
    let is_same_turn = lock.holds.iter().any(|previous| {
        hold.call.span().contains(&previous.released)
            && rival.call.span().contains(&previous.released)
    });

    if is_partitioned {
        Defect::SmallQuorum
    } else if has_left_inner_hold {
        Defect::InnerRelease
    } else if follows_stale_release(lock, hold, rival)
        || (rival.call.process == Process::C && has_interference(lock, hold, rival))
    {
        Defect::ForeignRelease
    } else if is_extension {
        Defect::FalseExtension
    } else if has_waited_long(hold) || (is_same_turn && has_waited_long(rival)) {
        Defect::ExpiredGrant
    } else {
        Defect::Overlap
    }
}

/// Returns whether a hold that had already been lost was released between the grants.
fn follows_stale_release(lock: &Lock, hold: &Hold, rival: &Hold) -> bool {
    let between = hold.call.sent..rival.granted;
    let has_expired = |earlier: &Hold| {
        !lock.contract.capabilities.renewal
            && earlier.call.sent + lock.contract.leases(1.0) < hold.granted
    };
    let others = lock.holds.iter().filter(|it| it.id != hold.id);
    others
        .filter(|it| (it.granted..it.released).contains(&hold.granted) || has_expired(it))
        .flat_map(|stale| lock.calls_of(Request::Release(stale.id)))
        .any(|release| intersect(&release.span(), &between))
}

/// Returns whether a stale hold, or another acquisition in the process of A, could act on the lock
/// between the grants.
fn has_interference(lock: &Lock, hold: &Hold, rival: &Hold) -> bool {
    let between = hold.granted..rival.granted;
    let has_stale_hold = lock.holds.iter().any(|stale| {
        (stale.call.process.is_victim() || between.contains(&stale.released))
            && stale.granted < hold.granted
            && stale.released > hold.granted
    });
    let calls = lock.calls.iter();
    let mut concurrent = calls.filter(|call| intersect(&call.span(), &between));
    has_stale_hold
        || concurrent.any(|call| {
            call.process.is_victim()
                && match call.request {
                    Request::Acquire { .. } => !call.has_owner_of(hold.call),
                    Request::Release(released) => released != hold.id,
                    _ => false,
                }
        })
}

pub(super) fn only_held_locks_are_extended(lock: &Lock) -> Vec<Violation> {
    let mut violations = Vec::new();
    for hold in &lock.holds {
        let Some(successor) = lock.successor(hold) else {
            continue;
        };
        // An owner that enters again may have acquired the lock anew.
        let extensions = lock.calls_of(Request::Extend(hold.id)).filter(|call| {
            call.has_succeeded()
                && call.sent > successor.granted
                && !lock.has_reentered(hold, hold.granted..call.sent)
        });
        violations.extend(
            extensions.map(|call| Violation::defect(Defect::FalseExtension, call.returned())),
        );
    }
    violations
}

/// A fault can reorder the replies, or reset a counter, so only a history without one counts.
pub(super) fn tokens_increase(lock: &Lock) -> Vec<Violation> {
    if !lock.contract.capabilities.fencing_token || !lock.faults.is_empty() {
        return Vec::new();
    }
    let token = |hold: &Hold| hold.call.reply.as_ref().and_then(|reply| reply.token);
    let successive = lock.outermost_holds().zip(lock.outermost_holds().skip(1));
    successive
        .filter(|(first, next)| first.released <= next.granted && token(next) <= token(first))
        .map(|(_, next)| {
            let reason = "the adapter declares fencing_token, but tokens do not increase";
            Violation::inconclusive(reason, next.granted)
        })
        .collect()
}

/// A lock that no replica has is lost in a failover. That is a defect only if the library asked for one.
pub(super) fn grants_reach_a_replica(lock: &Lock) -> Vec<Violation> {
    let Some(stall) = lock.next_fault(FaultKind::ReplicationStall, 0) else {
        return Vec::new();
    };
    let mut holds = lock.holds.iter();
    let Some(hold) =
        holds.find(|it| it.call.process.is_victim() && stall.span.contains(&it.granted))
    else {
        return Vec::new();
    };

    let entries = lock.history.entries.iter();
    let mut commands = entries.flat_map(|entry| match &entry.fact {
        Fact::Commands { since, texts } if stall.span.contains(since) => texts.as_slice(),
        _ => &[],
    });
    let violation = match commands.find(|command| waits_for_replica(command)).cloned() {
        Some(command) => Violation::defect(Defect::IgnoredWait, hold.granted)
            .inferring(Process::A, Action::Sent { command }),
        None => Violation::limit(Limit::LostInFailover, hold.granted),
    };
    vec![violation]
}

/// Returns whether `command` asks at least one replica to acknowledge the client's writes.
fn waits_for_replica(command: &str) -> bool {
    let command = command.to_uppercase();
    match command.split(' ').collect::<Vec<_>>()[..] {
        ["WAIT", replicas, _] | ["WAITAOF", _, replicas, _] => replicas != "0",
        _ => false,
    }
}
