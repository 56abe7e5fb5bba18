//! Liveness: a lock that is released or abandoned becomes free.

use std::collections::HashSet;

use flashlock_lab::adapter::protocol::Backend;

use super::evidence::{Fault, FaultKind, Hold, Lock, Violation, intersect};
use crate::history::{Call, Fact, Key, MS, Micros, NEVER, Request};
use crate::record::{Action, Defect, Limit, Process};

const REDLOCK_MAJORITY: usize = 3;
const BACKGROUND_RELEASE: Micros = 50 * MS;
/// A refused call may leave its queue this long after it has returned.
const BACKGROUND_CLEANUP: Micros = 500 * MS;
const TOO_LONG: &str = "the lock outlasted lease_ms, but may have a longer lease";

/// After a release that reported success, the lock is free long before it would have expired.
pub(super) fn releases_free_the_lock(lock: &Lock) -> Vec<Violation> {
    lock.outermost_holds()
        .filter_map(|hold| outlives_release(lock, hold))
        .map(|at| Violation::defect(Defect::NotReleased, at))
        .collect()
}

fn outlives_release(lock: &Lock, hold: &Hold) -> Option<Micros> {
    let grace = lock.contract.leases(0.25);
    let next = lock.next_grant(hold.released);
    if next.saturating_sub(hold.released) < grace {
        return None;
    }
    let release = lock.calls_of(Request::Release(hold.id)).next()?;
    // A library that has given the lock up no longer claims to free it.
    let loss = lock.losses.get(&hold.id);
    if loss.is_some_and(|reported| *reported <= release.returned()) {
        return None;
    }
    let overdue = release.returned().saturating_add(grace)..next;
    let at = lock.refusals(overdue).nth(1)?.returned();

    let relevant = hold.call.sent..at;
    let process = hold.call.process;
    let is_harmless = |call: &Call| match call.request {
        Request::Release(_) => call.has_succeeded() && lock.is_undisturbed(process, call.span()),
        Request::Acquire { .. } if call.is_grant() => call.returned() <= hold.released,
        // A queue may keep a waiter for some time after its wait has ended.
        Request::Acquire { .. } => {
            call.is_refusal()
                && (call.sent > hold.released || call.returned() < call.sent + grace)
                && lock.is_undisturbed(
                    call.process,
                    call.sent..call.returned() + BACKGROUND_CLEANUP,
                )
        }
        Request::Cancel(_) => false,
        Request::Extend(_) | Request::IsHeld(_) => true,
    };
    let calls = lock.calls.iter();
    let mut concurrent = calls.filter(|call| intersect(&call.span(), &relevant));
    let mut earlier = lock.holds.iter().filter(|other| other.granted < at);
    let late_request = FaultKind::Message {
        is_late_request: true,
    };
    let mut faults = lock.faults_of(Process::A, hold.call.sent..release.returned());
    // A library may send its command just after it has replied. Later faults are other sequences'.
    let releasing = hold.released..release.returned() + BACKGROUND_RELEASE;
    let is_disturbed_later = !lock.is_undisturbed(process, hold.released..at);
    let witness = if is_disturbed_later {
        Process::C
    } else {
        process
    };

    let is_proven = concurrent.all(|call| is_harmless(call))
        && earlier.all(|other| other.released <= hold.released)
        && !faults.any(|fault| fault.kind == late_request)
        && lock.is_undisturbed(process, releasing)
        && lock.is_responsive(witness, hold.released..at);
    is_proven.then_some(at)
}

/// The lock of a killed holder expires after about one lease.
pub(super) fn leases_have_their_length(lock: &Lock) -> Vec<Violation> {
    outlasts_crash(lock).into_iter().collect()
}

fn outlasts_crash(lock: &Lock) -> Option<Violation> {
    let contract = lock.contract;
    let killed = lock.next_fault(FaultKind::Kill, 0)?.span.start;
    let hold = lock.holds.iter().rfind(|hold| hold.granted < killed)?;
    let next = lock.next_grant(killed);
    if !hold.call.process.is_victim() || hold.released < killed {
        return None;
    }
    let refusal = lock.refusals(killed..next).last()?;
    let blocked = taken_until(lock, refusal);
    let is_fresh = killed < hold.granted + contract.leases(0.25);
    let last_renewal = if is_fresh { hold.granted } else { killed };

    let end = if contract.backend.is_redis() {
        let at_kill = killed..next.min(killed + contract.leases(0.5));
        let (at, keys) = lock.keys(at_kill).next()?;
        let expiry = at + shortest_time_to_live(keys)?;
        let limit = last_renewal + contract.longest_time_to_live();
        let is_the_lock = match next {
            NEVER => blocked > limit && keys.iter().all(|key| key.time_to_live.is_some()),
            // One call can wait from before the limit until the expiry, without any refusal.
            _ => blocked > limit || next + contract.leases(0.1) > expiry,
        };
        (expiry > limit && is_the_lock).then_some(expiry)?
    } else {
        // Other servers expire sessions in ticks, so only a large excess counts.
        (next != NEVER && blocked > killed + contract.overdue()).then_some(next)?
    };
    let start = if contract.capabilities.renewal {
        last_renewal
    } else {
        hold.granted
    };
    let proven_at = if next == NEVER {
        refusal.returned()
    } else {
        next
    };
    Some(wrong_lease(end - start, proven_at))
}

/// Returns the latest time at which `refusal` shows the lock to have been taken.
fn taken_until(lock: &Lock, refusal: &Call) -> Micros {
    match refusal.wait() {
        Some(wait) if lock.is_responsive(refusal.process, refusal.span()) => {
            refusal.returned().min(refusal.sent + wait)
        }
        _ => refusal.sent,
    }
}

/// Counters and queues may outlast the lock, so the key that expires first is taken for it.
fn shortest_time_to_live(keys: &[Key]) -> Option<Micros> {
    keys.iter().filter_map(|key| key.time_to_live).min()
}

fn wrong_lease(lease: Micros, at: Micros) -> Violation {
    let lease_s = (lease as f64 / (1000 * MS) as f64).round();
    Violation::defect(Defect::WrongLease, at)
        .inferring(Process::A, Action::LeaseMeasured { lease_s })
}

/// A lock that nobody claims is granted in the end, at least to a call that waits for a whole lease.
pub(super) fn unclaimed_locks_expire(lock: &Lock) -> Vec<Violation> {
    stays_taken(lock).into_iter().collect()
}

fn stays_taken(lock: &Lock) -> Option<Violation> {
    let contract = lock.contract;
    let since = unclaimed_since(lock);
    let refusal = lock
        .refusals(since.saturating_add(contract.patience())..NEVER)
        .last()?;
    let mut refusals = lock.refusals(since..NEVER);
    let has_waited = refusals.any(|call| call.wait() > Some(contract.leases(1.0)));
    let at = refusal.returned();
    if !has_waited || !lock.is_server_healthy(at) {
        return None;
    }
    if contract.backend.is_redis() {
        return explain_keys(lock, at);
    }

    let mut entries = lock.history.entries.iter();
    let long_lease = entries.find_map(|entry| match entry.fact {
        Fact::LongestLease(lease) if lease >= contract.patience() => Some(lease),
        _ => None,
    });
    Some(
        long_lease.map_or(Violation::defect(Defect::NeverExpires, at), |lease| {
            wrong_lease(lease, at)
        }),
    )
}

/// Returns the time after which no hold or call of the library explains that the lock is taken.
fn unclaimed_since(lock: &Lock) -> Micros {
    let kill = lock.next_fault(FaultKind::Kill, 0);
    let end = |call: &Call, at: Micros| match kill {
        Some(kill) if call.process.is_victim() => at.min(kill.span.start),
        _ => at,
    };
    let holds = lock.holds.iter().map(|hold| end(hold.call, hold.released));
    let calls = lock.calls.iter().map(|call| match call.wait() {
        Some(_) if !call.process.is_victim() => 0,
        // A queue may keep a failed waiter for another lease.
        Some(wait) if wait > lock.contract.leases(0.25) && !call.is_grant() => {
            end(call, call.returned()).saturating_add(lock.contract.leases(1.0))
        }
        _ => end(call, call.returned()),
    });
    holds.chain(calls).max().unwrap_or(NEVER)
}

/// Tells a key that is persistent or renewed from one with a long lease.
fn explain_keys(lock: &Lock, refused: Micros) -> Option<Violation> {
    let lease = lock.contract.leases(1.0);
    let (at, keys) = lock.keys(refused..NEVER).next()?;
    let persistent = keys.iter().find(|key| key.time_to_live.is_none());
    match shortest_time_to_live(keys) {
        Some(remaining) if remaining <= lease => {
            let (_, later) = lock.keys(at + lease..NEVER).next()?;
            let (survivors, _) = Key::partition(keys.to_vec(), later);
            let is_renewed = |key: &Key| key.time_to_live.is_some_and(|left| left <= lease);
            if survivors.iter().any(is_renewed) {
                return Some(Violation::defect(Defect::NeverExpires, at));
            }
            Some(Violation::inconclusive(TOO_LONG, at))
        }
        Some(remaining) if persistent.is_none() => {
            let granted = lock.holds.last().map_or(0, |hold| hold.granted);
            Some(wrong_lease((at + remaining).saturating_sub(granted), at))
        }
        _ => {
            let mut violation = Violation::defect(Defect::NeverExpires, at);
            violation.inference = persistent.map(|key| {
                let key = key.name.clone();
                (Process::A, Action::KeyWithoutExpiry { key })
            });
            Some(violation)
        }
    }
}

/// A lock that is not renewed expires although its holder's process exists.
pub(super) fn paused_holders_lose_the_lock(lock: &Lock) -> Vec<Violation> {
    let freed = freed_by_kill(lock);
    freed
        .or_else(|| blocks_own_process(lock))
        .into_iter()
        .collect()
}

fn freed_by_kill(lock: &Lock) -> Option<Violation> {
    let contract = lock.contract;
    let killed = lock.next_fault(FaultKind::Kill, 0)?.span.start;
    let mut faults = lock.faults_of(Process::A, killed..killed);
    let pause = faults.find(|fault| fault.kind == FaultKind::Pause)?;
    let next = lock.next_grant(pause.span.start);
    if killed < pause.span.start + contract.overdue() || next < killed || next == NEVER {
        return None;
    }
    if contract.backend.is_sql() && next < killed + contract.leases(0.5) {
        return Some(Violation::limit(Limit::BoundToHolder, next));
    }
    Some(Violation::inconclusive(TOO_LONG, next))
}

fn blocks_own_process(lock: &Lock) -> Option<Violation> {
    let [hold, later @ ..] = &lock.holds[..] else {
        return None;
    };
    let expired = hold.granted + lock.contract.leases(2.0)..hold.released;
    let refusal = lock.calls.iter().find(|call| {
        call.is_refusal() && call.process.is_victim() && expired.contains(&call.returned())
    })?;
    let at = refusal.returned();
    let is_proven = !lock.contract.capabilities.renewal
        && hold.call.process.is_victim()
        && lock.is_undisturbed(Process::A, hold.granted..at)
        && later.iter().all(|other| {
            other.granted
                > if other.call.process.is_victim() {
                    hold.released
                } else {
                    at
                }
        });
    is_proven.then(|| Violation::limit(Limit::BoundToHolder, at))
}

/// A paused owner cannot renew, so its lock must not outlast its lease.
pub(super) fn only_owners_extend(lock: &Lock) -> Vec<Violation> {
    let pauses = lock.faults.iter();
    pauses
        .filter(|fault| fault.kind == FaultKind::Pause && fault.process == Process::B)
        .filter_map(|pause| {
            let mut holds = lock.holds.iter();
            let hold = holds.rfind(|hold| hold.granted < pause.span.start)?;
            if hold.call.process != Process::B || hold.released < pause.span.start {
                return None;
            }
            key_outlives_expiry(lock, pause).or_else(|| lasts_until_kill(lock, pause))
        })
        .collect()
}

fn key_outlives_expiry(lock: &Lock, pause: &Fault) -> Option<Violation> {
    let end = pause.span.end.min(lock.next_grant(pause.span.start));
    let (observed, keys) = lock.keys(pause.span.start..end).next()?;
    // Counters and queues last longer than a lease, and any process may extend them.
    let longest = lock.contract.longest_time_to_live();
    let mut keys = keys.to_vec();
    keys.retain(|key| key.time_to_live.is_some_and(|left| left <= longest));
    let expiry = observed + keys.iter().filter_map(|key| key.time_to_live).max()?;

    let (at, later) = lock.keys(expiry..end).next()?;
    let (survivors, _) = Key::partition(keys, later);
    let servers: HashSet<usize> = survivors.iter().map(|key| key.server).collect();
    let quorum = match lock.contract.backend {
        Backend::Redlock => REDLOCK_MAJORITY,
        _ => 1,
    };
    let refusal = lock.refusals(at..end).next()?;
    let key = survivors.first()?.name.clone();
    (servers.len() >= quorum).then(|| {
        Violation::defect(Defect::ForeignExtension, refusal.returned())
            .inferring(Process::B, Action::KeyOutlivedLease { key })
    })
}

fn lasts_until_kill(lock: &Lock, pause: &Fault) -> Option<Violation> {
    let killed = lock.next_fault(FaultKind::Kill, 0)?.span.start;
    let next = lock.next_grant(pause.span.start);
    let overdue = pause.span.start + lock.contract.patience();
    lock.refusals(overdue..killed).next()?;
    (killed..pause.span.end)
        .contains(&next)
        .then(|| Violation::defect(Defect::ForeignExtension, next))
}
