//! A waiter receives a lock that has become free.

use super::evidence::{Hold, Lock, Violation};
use crate::history::{Call, Micros, NEVER, Request};
use crate::record::Defect;

/// A library may poll at any interval, so this applies only if it has woken another waiter promptly.
pub(super) fn releases_wake_the_waiter(lock: &Lock) -> Vec<Violation> {
    let handovers = || lock.holds.iter().zip(lock.holds.iter().skip(1));
    let mut missed = handovers().filter(|(previous, next)| is_slept_through(lock, previous, next));
    let first = missed.next().filter(|_| {
        handovers().any(|(previous, next)| {
            next.call.process.is_victim()
                && next.call.sent + lock.contract.leases(0.1) < previous.released
                && next.granted < previous.released.saturating_add(lock.contract.leases(0.15))
        })
    });
    let violation = first.map(|(_, next)| Violation::defect(Defect::MissedRelease, next.granted));
    violation.into_iter().collect()
}

/// Returns whether a call of A waited from before the release of `previous` until another process
/// found the lock free, at least half a lease later.
fn is_slept_through(lock: &Lock, previous: &Hold, next: &Hold) -> bool {
    let mut releases = lock.calls_of(Request::Release(previous.id));
    let Some(release) = releases.next().filter(|call| call.has_succeeded()) else {
        return false;
    };
    let is_free = !next.call.process.is_victim()
        && !previous.call.process.is_victim()
        && lock.refusals(release.sent..next.call.sent).next().is_none();

    is_free
        && lock.calls.iter().any(|call| {
            let is_waiting = call.process.is_victim()
                && call.wait().is_some()
                && call.sent < release.sent
                && call.returned() > next.granted;
            is_waiting && {
                let idle = release.returned().max(able_since(lock, call, next))..next.call.sent;
                idle.end > idle.start.saturating_add(lock.contract.leases(0.5))
                    && lock.is_responsive(call.process, idle)
            }
        })
}

/// Returns when the last delay of `waiter` ended. After any other fault, it may back off.
fn able_since(lock: &Lock, waiter: &Call, next: &Hold) -> Micros {
    let faults = lock.faults_of(waiter.process, waiter.sent..next.granted);
    let ends = faults.map(|fault| {
        if fault.is_delivered {
            fault.span.end
        } else {
            NEVER
        }
    });
    ends.max().unwrap_or(waiter.sent)
}
