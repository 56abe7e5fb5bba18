//! Who held the lock, and for how long, as the holders believed. Overlaps are figures and no verdict: what a fence is
//! for is that a belief has no effect.

use std::collections::HashMap;

use crate::harness::bench::figure::Part::Mean;
use crate::harness::bench::figure::{Figure, row};
use crate::harness::bench::journal::{Event, LockStep, Step};
use crate::harness::bench::seen::Seen;

#[rustfmt::skip]
pub const HOLDS: &[Figure] = &[
    row("overlap_belief_ms",   "ms with two holders",        |s| Mean(figure(s, overlap_ms))),
    row("overtaking_tokens",   "tokens out of order",        |s| Mean(figure(s, |holds| overtaking(holds).len() as f64))),
    row("late_holds",          "holds past their deadline",  |s| Mean(figure(s, |holds| holds.iter().filter(|hold| hold.is_late).count() as f64))),
    row("lock_wait_max_ms",    "longest wait for the lock, ms", |s| Mean(figure(s, wait_max_ms))),
];

/// From the answer that granted the lock until its holder gave it back, or knew that it was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hold {
    pub asked: u64,
    pub granted: u64,
    pub ended: u64,
    pub token: Option<i64>,
    /// It ended after its lease, by its holder's own clock.
    pub is_late: bool,
}

/// All holds of a trial, in the order in which they were granted.
pub fn holds(seen: &Seen) -> Vec<Hold> {
    // Others go on until their process notices that the lease has ended.
    let looks_at_clock = seen.trial.guard == "lease";
    let mut asked: HashMap<&str, u64> = HashMap::new();
    let mut open: HashMap<&str, (Hold, u64)> = HashMap::new();
    let mut holds = Vec::new();
    let end = |(mut hold, valid_until): (Hold, u64), at: u64| {
        hold.is_late = at > valid_until;
        hold.ended = if looks_at_clock {
            at.min(valid_until)
        } else {
            at
        }
        .max(hold.granted);
        hold
    };
    let steps = seen
        .events
        .iter()
        .filter_map(|Event(at, _, what)| Some((*at, what.try_as_lock_ref()?)));
    let mut steps: Vec<_> = steps.collect();
    steps.sort_by_key(|(at, _)| *at);
    let mut last = 0;
    for (at, LockStep { owner, step, .. }) in steps {
        last = last.max(at);
        match *step {
            Step::Called { .. } | Step::Returned => {}
            Step::Asked => drop(asked.insert(owner, at)),
            Step::Granted { token, valid_until } => {
                let asked = asked.remove(owner.as_str()).unwrap_or(at);
                open.insert(
                    owner,
                    (
                        Hold {
                            asked,
                            granted: at,
                            ended: at,
                            token,
                            is_late: false,
                        },
                        valid_until,
                    ),
                );
            }
            Step::Renewed { valid_until } => {
                open.entry(owner)
                    .and_modify(|(_, until)| *until = valid_until.max(*until));
            }
            Step::Lost | Step::Released => {
                holds.extend(open.remove(owner.as_str()).map(|hold| end(hold, at)))
            }
        }
    }
    // Whose process died held it until then at most, and its lease at most.
    holds.extend(open.into_values().map(|hold| end(hold, last.min(hold.1))));
    holds.sort_unstable_by_key(|hold| (hold.granted, hold.ended));
    holds
}

/// Nothing if the trial has no journal of its lock.
fn figure(seen: &Seen, of: impl Fn(&[Hold]) -> f64) -> Option<f64> {
    let holds = holds(seen);
    (!holds.is_empty()).then(|| of(&holds))
}

/// L1, L2: for how long two or more believed at the same time that they held the lock.
pub fn overlap_ms(holds: &[Hold]) -> f64 {
    let begins = holds.iter().map(|hold| (hold.granted, 1));
    let mut moves: Vec<(u64, i32)> = begins
        .chain(holds.iter().map(|hold| (hold.ended, -1)))
        .collect();
    moves.sort_unstable();
    let (mut holders, mut overlap, mut last) = (0, 0, 0);
    for (at, change) in moves {
        overlap += if holders > 1 { at - last } else { 0 };
        (holders, last) = (holders + change, at);
    }
    overlap as f64 / 1e6
}

/// L3: those whose token is no higher than that of one that was granted before they asked.
pub fn overtaking(holds: &[Hold]) -> Vec<Hold> {
    let mut by_grant: Vec<(u64, i64)> = holds
        .iter()
        .filter_map(|hold| Some((hold.granted, hold.token?)))
        .collect();
    by_grant.sort_unstable();
    let mut by_question = holds.to_vec();
    by_question.sort_unstable_by_key(|hold| hold.asked);
    let mut granted = by_grant.into_iter().peekable();
    let mut highest = i64::MIN;
    by_question.retain(|hold| {
        while let Some((_, earlier)) = granted.next_if(|(at, _)| *at < hold.asked) {
            highest = highest.max(earlier);
        }
        hold.token.is_some_and(|token| token <= highest)
    });
    by_question
}

/// The longest way from a question to its grant.
pub fn wait_max_ms(holds: &[Hold]) -> f64 {
    let waits = holds.iter().map(|hold| hold.granted - hold.asked);
    waits.max().unwrap_or_default() as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::harness::bench::journal::What;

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
        /// Beside what the definitions say, moment by moment and pair by pair.
        #[test]
        fn figures_are_what_they_say(holds in prop::collection::vec(hold(), 0..12)) {
            let held_at = |at: u64| holds.iter().filter(|hold| (hold.granted..hold.ended).contains(&at)).count();
            let overlap = (0..60).filter(|at| held_at(*at) > 1).count();
            prop_assert!((overlap_ms(&holds) * 1e6 - overlap as f64).abs() < 1e-6);
            let is_overtaken = |later: &Hold| {
                let before = holds.iter().filter(|earlier| earlier.granted < later.asked);
                before.filter_map(|earlier| earlier.token).any(|token| later.token.is_some_and(|own| own <= token))
            };
            prop_assert_eq!(overtaking(&holds).len(), holds.iter().filter(|hold| is_overtaken(hold)).count());
        }
    }

    /// A holder that slept through its lease, and another that was let in meanwhile.
    #[test]
    fn a_sleeping_holder_overlaps() {
        let step = |at: u64, owner: &str, step| {
            let lock = LockStep {
                name: "sale".to_string(),
                owner: owner.to_string(),
                step,
            };
            Event(at * 1_000_000, "service".into(), What::Lock(lock))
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
        let overlap = |guard: &str| {
            let trial = crate::harness::bench::plan::Trial {
                guard: guard.to_string(),
                ..Default::default()
            };
            overlap_ms(&holds(&Seen::new(&trial, &events)))
        };
        assert_eq!(
            [overlap("none"), overlap("fence"), overlap("lease")],
            [399.0, 399.0, 0.0]
        );
    }
}
