//! An owner-aware model of leased locks, which checks a history without touching a server.
//!
//! The model derives when each owner certainly held its lock. Delays only shorten those intervals,
//! so a slow machine cannot make two of them overlap.

use std::ops::Range;

use super::sequence::Name;
use crate::harness::verify::record::{Defect, Process};

/// The calls of one sequence, in the order in which they were sent. All times are in nanoseconds.
#[derive(Debug, Default)]
pub(super) struct History {
    pub calls: Vec<Call>,
    /// The times during which A was paused, or had a fault.
    pub faults: Vec<Range<u64>>,
    /// The holds whose loss the library has reported.
    pub lost: Vec<HoldId>,
    /// Whether the processes and the server were always quick enough to renew.
    pub is_responsive: bool,
    /// The time of the check.
    pub end: u64,
}

/// The position of an `acquire` among those of the sequence.
pub(super) type HoldId = usize;

#[derive(Debug, Clone, Copy)]
pub(super) struct Call {
    pub kind: Kind,
    pub owner: Process,
    pub lock: Name,
    pub hold: HoldId,
    pub sent: u64,
    /// `u64::MAX` until the call returns.
    pub returned: u64,
    pub result: Answer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Acquire,
    /// An `acquire` of a lock that the owner holds.
    Reenter,
    Extend,
    Release,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Yes,
    No,
    /// The call failed, was cancelled, or has not returned. It may have had an effect.
    Unknown,
}

/// What the library promises.
#[derive(Debug, Clone, Copy)]
pub(super) struct Model {
    pub lease: u64,
    /// The time after a request for which its lease is certainly valid.
    pub validity: u64,
    pub is_renewed: bool,
    pub has_sessions: bool,
}

impl Model {
    /// Returns the first defect that `history` proves.
    pub(super) fn check(self, history: &History) -> Option<Defect> {
        let find = |defect, is_shown_by: &dyn Fn(&Call) -> bool| {
            history.grants().any(is_shown_by).then_some(defect)
        };
        find(Defect::Overlap, &|grant| self.overlaps(history, grant))
            .or_else(|| {
                find(Defect::FalseExtension, &|grant| {
                    history.extends_after_loss(grant)
                })
            })
            .or_else(|| {
                find(Defect::RenewalStopped, &|grant| {
                    self.was_not_renewed(history, grant)
                })
            })
            .or_else(|| {
                find(Defect::NotReleased, &|grant| {
                    self.outlives_release(history, grant)
                })
            })
    }

    fn overlaps(self, history: &History, grant: &Call) -> bool {
        let own = self.certainly_held(history, grant);
        history.rivals(grant).any(|rival| {
            let other = self.certainly_held(history, rival);
            // A rival that was granted the lock needs no valid lease, if its whole call was inside.
            own.iter()
                .any(|own| contains(own, rival) || other.iter().any(|other| intersect(own, other)))
        })
    }

    /// Returns the leases of `grant` and of its extensions.
    fn certainly_held(self, history: &History, grant: &Call) -> Vec<Range<u64>> {
        let recently = grant.sent.saturating_sub(self.lease / 2)..grant.returned;
        // A session that has missed heartbeats can end at any time.
        if history.lost.contains(&grant.hold)
            || (self.has_sessions && history.has_fault(grant.owner, &recently))
        {
            return Vec::new();
        }
        let extensions = history
            .of(grant, Kind::Extend)
            .filter(|call| call.result == Answer::Yes);
        let released = history.release_time(grant);
        let lease = |call: &Call| call.returned..released.min(call.sent + self.validity);
        extensions.chain([grant]).map(lease).collect()
    }

    /// A library must renew a lock whose owner has met no fault, even if it reports the loss.
    fn was_not_renewed(self, history: &History, grant: &Call) -> bool {
        let held = grant.returned..history.release_time(grant);
        // A renewal may queue behind a request that has to time out first.
        let since = grant.sent.saturating_sub(self.lease * 2);
        self.is_renewed
            && history.is_responsive
            && history.rivals(grant).any(|rival| {
                contains(&held, rival) && !history.has_fault(grant.owner, &(since..rival.returned))
            })
    }

    /// If every release of a lock has succeeded, and nothing else can have taken it, it must be free.
    fn outlives_release(self, history: &History, grant: &Call) -> bool {
        let calls = || history.calls.iter().filter(|call| call.lock == grant.lock);
        let is_certain = |call: &Call| match (call.kind, call.result) {
            (_, Answer::Unknown) => false,
            (Kind::Acquire | Kind::Reenter, Answer::Yes) => {
                history.of(call, Kind::Release).next().is_some()
            }
            // A queue may keep a waiter for some time after its wait has ended.
            (Kind::Acquire, Answer::No) if call.returned - call.sent > self.lease / 4 => false,
            _ => !history.has_fault(call.owner, &(call.sent..call.returned)),
        };
        let last_change =
            calls().filter(|call| call.result == Answer::Yes && call.owner != Process::C);
        let Some(free_by) = last_change
            .map(|call| call.returned.saturating_add(self.lease / 4))
            .max()
        else {
            return false;
        };
        let refusals = calls().filter(|call| call.result == Answer::No && call.sent > free_by);
        history.is_responsive && calls().all(is_certain) && refusals.count() >= 2
    }
}

impl History {
    fn grants(&self) -> impl Iterator<Item = &Call> {
        let calls = self.calls.iter();
        calls.filter(|call| call.kind == Kind::Acquire && call.result == Answer::Yes)
    }

    /// Returns the grants of the same lock to other owners.
    fn rivals(&self, grant: &Call) -> impl Iterator<Item = &Call> {
        self.grants()
            .filter(|other| other.lock == grant.lock && other.owner != grant.owner)
    }

    fn of(&self, grant: &Call, kind: Kind) -> impl Iterator<Item = &Call> {
        self.calls
            .iter()
            .filter(move |call| call.hold == grant.hold && call.kind == kind)
    }

    fn release_time(&self, grant: &Call) -> u64 {
        self.of(grant, Kind::Release)
            .next()
            .map_or(self.end, |release| release.sent)
    }

    fn has_fault(&self, owner: Process, during: &Range<u64>) -> bool {
        owner.is_victim() && self.faults.iter().any(|fault| intersect(fault, during))
    }

    fn extends_after_loss(&self, grant: &Call) -> bool {
        let mut extensions = self
            .of(grant, Kind::Extend)
            .filter(|call| call.result == Answer::Yes);
        extensions.any(|extension| {
            let between = grant.returned..extension.sent;
            // An owner that enters again may have acquired the lock anew.
            let has_reentered = self.calls.iter().any(|call| {
                call.kind == Kind::Reenter
                    && call.owner == grant.owner
                    && between.contains(&call.sent)
            });
            !has_reentered && self.rivals(grant).any(|rival| contains(&between, rival))
        })
    }
}

fn intersect(a: &Range<u64>, b: &Range<u64>) -> bool {
    a.start.max(b.start) < a.end.min(b.end)
}

fn contains(interval: &Range<u64>, call: &Call) -> bool {
    interval.contains(&call.sent) && interval.contains(&call.returned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::verify::record::Process::{A, A2, B, C};

    const MODEL: Model = Model {
        lease: 100,
        validity: 90,
        is_renewed: false,
        has_sessions: false,
    };
    const RENEWED: Model = Model {
        is_renewed: true,
        ..MODEL
    };

    /// Returns a successful call on the first lock that takes one unit of time.
    fn call(kind: Kind, owner: Process, hold: HoldId, sent: u64) -> Call {
        Call {
            kind,
            owner,
            lock: Name::First,
            hold,
            sent,
            returned: sent + 1,
            result: Answer::Yes,
        }
    }

    fn history(calls: &[Call]) -> History {
        History {
            calls: calls.to_vec(),
            is_responsive: true,
            end: 1000,
            ..History::default()
        }
    }

    #[test]
    fn only_valid_leases_of_different_owners_on_one_lock_overlap() {
        let first = call(Kind::Acquire, A, 0, 0);
        let check = |second: Call| MODEL.check(&history(&[first, second]));
        assert_eq!(check(call(Kind::Acquire, A2, 1, 50)), Some(Defect::Overlap));
        assert_eq!(check(call(Kind::Reenter, A, 1, 50)), None);
        assert_eq!(check(call(Kind::Acquire, B, 1, 90)), None);
        assert_eq!(
            check(Call {
                lock: Name::Second,
                ..call(Kind::Acquire, B, 1, 50)
            }),
            None
        );
        assert_eq!(
            check(Call {
                returned: 95,
                ..call(Kind::Acquire, B, 1, 50)
            }),
            None
        );
    }

    #[test]
    fn only_the_outer_release_ends_a_hold() {
        let check = |released| {
            MODEL.check(&history(&[
                call(Kind::Acquire, A, 0, 0),
                call(Kind::Reenter, A, 1, 10),
                call(Kind::Release, A, released, 20),
                call(Kind::Acquire, C, 2, 30),
            ]))
        };
        assert_eq!(check(0), None);
        assert_eq!(check(1), Some(Defect::Overlap));
    }

    #[test]
    fn an_extension_prolongs_a_lease_unless_the_lock_has_changed_hands() {
        let check = |extended, taken| {
            MODEL.check(&history(&[
                call(Kind::Acquire, A, 0, 0),
                call(Kind::Extend, A, 0, extended),
                call(Kind::Acquire, B, 1, taken),
                call(Kind::Release, B, 1, taken + 5),
            ]))
        };
        assert_eq!(check(50, 120), Some(Defect::Overlap));
        assert_eq!(check(50, 150), None);
        assert_eq!(check(200, 120), Some(Defect::FalseExtension));
    }

    #[test]
    fn renewal_is_required_only_without_faults_on_a_responsive_machine() {
        let calls = [call(Kind::Acquire, A, 0, 0), call(Kind::Acquire, B, 1, 150)];
        assert_eq!(
            RENEWED.check(&history(&calls)),
            Some(Defect::RenewalStopped)
        );
        assert_eq!(
            RENEWED.check(&History {
                is_responsive: false,
                ..history(&calls)
            }),
            None
        );
        let mut paused = history(&calls);
        paused.faults.push(10..140);
        assert_eq!(RENEWED.check(&paused), None);
    }

    #[test]
    fn a_grant_that_arrives_after_its_lease_does_not_displace_the_next_owner() {
        let late = Call {
            returned: 160,
            ..call(Kind::Acquire, A, 0, 0)
        };
        assert_eq!(
            RENEWED.check(&history(&[late, call(Kind::Acquire, B, 1, 150)])),
            None
        );
    }

    #[test]
    fn a_released_lock_may_stay_taken_only_after_a_call_with_an_unknown_effect() {
        let refusal = |hold, sent| Call {
            result: Answer::No,
            ..call(Kind::Acquire, C, hold, sent)
        };
        let check = |result| {
            MODEL.check(&history(&[
                call(Kind::Acquire, A, 0, 0),
                Call {
                    result,
                    ..call(Kind::Release, A, 0, 10)
                },
                refusal(1, 50),
                refusal(2, 60),
            ]))
        };
        assert_eq!(check(Answer::Yes), Some(Defect::NotReleased));
        assert_eq!(check(Answer::Unknown), None);
    }
}
