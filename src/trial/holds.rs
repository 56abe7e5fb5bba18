//! Reconstructs the intervals in which clients believed that they held a lock.
//!
//! For our own locks, overlapping intervals are a metric and not a violation: fencing does not stop a stale holder
//! from believing that it has the lock, only from writing.

use std::collections::{BTreeMap, HashMap};

use flashlock_service::domain::activity::Guard;

use crate::definition::{Subject, Trial, Variant, Workload};
use crate::history::History;
use crate::journal::{Event, LockStep, Step};
use crate::metric::Part::Mean;
use crate::metric::{self, Metric, row};

/// The metrics that are computed from lock events.
pub(crate) const HOLDS: &[Metric] = &[
    row(
        metric::OVERLAP_BELIEF_MS,
        "ms with two holders",
        |history| Mean(measure(history, overlap_ms)),
    ),
    row("overtaking_tokens", "tokens out of order", |history| {
        Mean(measure(history, |holds| overtaking(holds).len() as f64))
    }),
    row("late_holds", "holds past their deadline", |history| {
        Mean(measure(history, |holds| {
            holds.iter().filter(|hold| hold.is_late).count() as f64
        }))
    }),
    row(
        "lock_wait_max_ms",
        "longest wait for the lock, ms",
        |history| Mean(measure(history, wait_max_ms)),
    ),
];

/// One acquisition of a lock, as its holder observed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Hold {
    /// When the lock was requested.
    pub asked: u64,
    /// When the grant was received.
    pub granted: u64,
    /// When the holder released the lock or learned that it was lost.
    pub ended: u64,
    /// The fencing token, if the lock issues one.
    pub token: Option<i64>,
    /// Whether the hold outlasted its lease, by the holder's own clock.
    pub is_late: bool,
}

/// A hold that has not ended yet.
struct OpenHold {
    hold: Hold,
    valid_until: u64,
}

impl OpenHold {
    fn end(self, at: u64, trial: &Trial) -> Hold {
        // With the guard `lease`, a holder checks its clock and so never acts after its lease.
        // Other holders continue until their process notices the loss.
        let ended = if trial.has_guard(Guard::Lease) {
            at.min(self.valid_until)
        } else {
            at
        };
        // A paused holder stops renewing a session that may have begun long before its grant. Libraries renew
        // within half a lease.
        let expiry = match trial.workload {
            Workload::HolderPause => self.hold.granted.midpoint(self.valid_until),
            _ => self.valid_until,
        };
        Hold {
            ended: ended.max(self.hold.granted),
            is_late: at > expiry,
            ..self.hold
        }
    }
}

/// Returns the holds of each lock. Locks of different SKUs may overlap, and count their own tokens.
pub(super) fn holds_by_lock(history: &History) -> Vec<Vec<Hold>> {
    let subject = &history.trial.subject;
    let has_sku_locks = matches!(
        subject,
        Subject::Variant(_, Variant::SkuLocks) | Subject::Library { .. }
    );
    let mut locks: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (at, step) in lock_steps(history) {
        locks
            .entry(has_sku_locks.then_some(&step.name))
            .or_default()
            .push((at, step));
    }
    locks
        .into_values()
        .map(|steps| holds_of(steps, history.trial))
        .filter(|holds| !holds.is_empty())
        .collect()
}

fn lock_steps<'a>(history: &History<'a>) -> impl Iterator<Item = (u64, &'a LockStep)> {
    history
        .events
        .iter()
        .filter_map(|Event(at, _, kind)| Some((*at, kind.try_as_lock_ref()?)))
}

fn holds_of(mut steps: Vec<(u64, &LockStep)>, trial: &Trial) -> Vec<Hold> {
    steps.sort_by_key(|(at, _)| *at);
    let last_event_at = steps.last().map_or(0, |(at, _)| *at);

    let mut requested: HashMap<&str, u64> = HashMap::new();
    let mut open: HashMap<&str, OpenHold> = HashMap::new();
    let mut holds = Vec::new();
    for (at, LockStep { owner, step, .. }) in steps {
        let owner = owner.as_str();
        match *step {
            Step::Called { .. } | Step::Returned => {}
            Step::Asked => {
                requested.insert(owner, at);
            }
            Step::Granted { token, valid_until } => {
                let hold = Hold {
                    asked: requested.remove(owner).unwrap_or(at),
                    granted: at,
                    ended: at,
                    token,
                    is_late: false,
                };
                open.insert(owner, OpenHold { hold, valid_until });
            }
            Step::Renewed { valid_until } => {
                if let Some(hold) = open.get_mut(owner) {
                    hold.valid_until = hold.valid_until.max(valid_until);
                }
            }
            Step::Lost | Step::Released => {
                holds.extend(open.remove(owner).map(|hold| hold.end(at, trial)));
            }
        }
    }

    // The hold of a killed process ends with its lease or the journal, whichever is first.
    for hold in open.into_values() {
        let at = last_event_at.min(hold.valid_until);
        holds.push(hold.end(at, trial));
    }
    holds.sort_unstable_by_key(|hold| (hold.granted, hold.ended));
    holds
}

/// Returns the highest value of a metric for any lock, or `None` if no holds were recorded.
fn measure(history: &History, of: impl Fn(&[Hold]) -> f64) -> Option<f64> {
    holds_by_lock(history)
        .iter()
        .map(|holds| of(holds))
        .reduce(f64::max)
}

/// Returns the total time during which two or more clients believed that they held the lock.
pub(crate) fn overlap_ms(holds: &[Hold]) -> f64 {
    let begins = holds.iter().map(|hold| (hold.granted, 1));
    let mut changes: Vec<(u64, i32)> = begins
        .chain(holds.iter().map(|hold| (hold.ended, -1)))
        .collect();
    changes.sort_unstable();

    let mut holders = 0;
    let mut overlap = 0;
    let mut last = 0;
    for (at, change) in changes {
        overlap += if holders > 1 { at - last } else { 0 };
        holders += change;
        last = at;
    }
    overlap as f64 / 1e6
}

/// Returns each hold that was granted while another had not ended, after that other hold. Only a hold for
/// which `excludes` is true must keep later ones out.
pub(crate) fn overlaps(holds: &[Hold], excludes: impl Fn(&Hold) -> bool) -> Vec<[Hold; 2]> {
    let mut pairs = Vec::new();
    // Of the earlier holds, this is the one that ends last.
    let mut holder: Option<Hold> = None;
    for &hold in holds {
        pairs.extend(
            holder
                .filter(|it| hold.granted < it.ended)
                .map(|it| [it, hold]),
        );
        if excludes(&hold) && holder.is_none_or(|it| it.ended < hold.ended) {
            holder = Some(hold);
        }
    }
    pairs
}

/// Returns the holds that violate token monotonicity (L3): their token does not exceed one that was
/// granted before they were requested.
pub(crate) fn overtaking(holds: &[Hold]) -> Vec<Hold> {
    let mut by_grant: Vec<(u64, i64)> = holds
        .iter()
        .filter_map(|hold| Some((hold.granted, hold.token?)))
        .collect();
    by_grant.sort_unstable();
    let mut by_request = holds.to_vec();
    by_request.sort_unstable_by_key(|hold| hold.asked);

    let mut granted = by_grant.into_iter().peekable();
    let mut highest = i64::MIN;
    by_request.retain(|hold| {
        while let Some((_, earlier)) = granted.next_if(|(at, _)| *at < hold.asked) {
            highest = highest.max(earlier);
        }
        hold.token.is_some_and(|token| token <= highest)
    });
    by_request
}

/// Returns the longest time from a request to its grant.
pub(crate) fn wait_max_ms(holds: &[Hold]) -> f64 {
    let waits = holds.iter().map(|hold| hold.granted - hold.asked);
    waits.max().unwrap_or_default() as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use flashlock_service::domain::strategy::StrategyKind;

    use proptest::prelude::*;

    use super::*;
    use crate::definition::Configuration;
    use crate::journal::EventKind;

    fn hold() -> impl Strategy<Value = Hold> {
        (0..40_u64, 0..5_u64, 0..10_u64, prop::option::of(0..20_i64)).prop_map(
            |(asked, wait, time, token)| Hold {
                asked,
                granted: asked + wait,
                ended: asked + wait + time,
                token,
                is_late: false,
            },
        )
    }

    proptest! {
        /// Compares the sweep algorithms with brute-force versions of their definitions.
        #[test]
        fn metrics_match_their_definitions(holds in prop::collection::vec(hold(), 0..12)) {
            let held_at = |at: u64| {
                holds.iter().filter(|hold| (hold.granted..hold.ended).contains(&at)).count()
            };
            let overlap = (0..60).filter(|at| held_at(*at) > 1).count();
            prop_assert!((overlap_ms(&holds) * 1e6 - overlap as f64).abs() < 1e-6);
            let is_overtaken = |later: &Hold| {
                let before = holds.iter().filter(|earlier| earlier.granted < later.asked);
                before
                    .filter_map(|earlier| earlier.token)
                    .any(|token| later.token.is_some_and(|own| own <= token))
            };
            let overtaken = holds.iter().filter(|hold| is_overtaken(hold)).count();
            prop_assert_eq!(overtaking(&holds).len(), overtaken);
        }
    }

    #[test]
    fn a_pause_excuses_a_hold_once_its_session_can_have_expired() {
        let is_late = |workload, ended| {
            let hold = Hold {
                asked: 0,
                granted: 10,
                ended: 10,
                token: None,
                is_late: false,
            };
            let trial = Trial {
                workload,
                ..Trial::default()
            };
            let valid_until = 70;
            OpenHold { hold, valid_until }.end(ended, &trial).is_late
        };
        assert!(is_late(Workload::HolderPause, 55));
        assert!(!is_late(Workload::HolderPause, 35));
        assert!(!is_late(Workload::SellOut, 55));
    }

    /// Holder `a` pauses past its lease, and `b` acquires the lock before `a` notices.
    #[test]
    fn a_paused_holder_overlaps_with_its_successor() {
        let step = |at: u64, owner: &str, step| {
            let lock = LockStep {
                name: "sale".to_string(),
                owner: owner.to_string(),
                step,
            };
            Event(at * 1_000_000, "service".into(), EventKind::Lock(lock))
        };
        let granted = |token, until: u64| Step::Granted {
            token: Some(token),
            valid_until: until * 1_000_000,
        };
        let events = [
            step(0, "a", Step::Asked),
            step(1, "a", granted(1, 1000)),
            step(1100, "b", Step::Asked),
            step(1101, "b", granted(2, 2100)),
            step(1500, "a", Step::Lost),
            step(1601, "b", Step::Released),
        ];
        let overlap = |guard: Guard| {
            let trial = Trial {
                subject: Subject::Strategy(Configuration {
                    guard,
                    ..Configuration::plain(StrategyKind::RedisSetNx)
                }),
                ..Default::default()
            };
            let history = History::new(&trial, &events);
            overlap_ms(&holds_by_lock(&history).remove(0))
        };
        assert_eq!(
            [
                overlap(Guard::None),
                overlap(Guard::Fence),
                overlap(Guard::Lease)
            ],
            [399.0, 399.0, 0.0]
        );
    }
}
