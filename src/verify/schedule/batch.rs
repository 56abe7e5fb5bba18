//! Groups sequences so that they share their waits for leases.

use std::collections::BTreeSet;

use crate::record::{Area, Check, CheckResult};
use crate::sequence::{Op, Sequence};

/// The sequences that run in lockstep. All their calls have to fit into one lease.
const ROUND_MAX: usize = 4;
/// C waits for each lock of a batch concurrently, and an adapter has at most 16 pending requests.
const LOCKS_MAX: usize = 8;
const DURATION_MAX_MS: u64 = 14_000;
/// The time that a sequence takes apart from its waits.
const OVERHEAD_MS: u64 = 700;

/// One run of a sequence.
pub(super) struct Trial {
    /// [`Check::Search`] unless the sequence is scripted.
    pub check: Check,
    /// The part of exploration that the sequence covers. A scripted one may cover some too.
    pub area: Option<Area>,
    pub sequence: Sequence,
    pub lease_ms: u64,
    pub purpose: Purpose,
}

pub(super) enum Purpose {
    First,
    /// The sequence was inconclusive in a batch.
    Alone,
    /// The check was inconclusive alone, and runs with a longer lease.
    Longer,
    /// The sequence has failed, which counts only if it happens again.
    Repeat {
        failure: Box<CheckResult>,
        was_alone: bool,
        repetitions_left: usize,
    },
}

/// Rounds that run one after another. The trials of a round run in lockstep.
pub(super) struct Batch(pub Vec<Vec<Trial>>);

impl Trial {
    pub(super) fn is_scripted(&self) -> bool {
        self.check != Check::Search
    }

    pub(super) fn again(&self, purpose: Purpose) -> Self {
        Self {
            sequence: self.sequence.clone(),
            purpose,
            ..*self
        }
    }

    fn shared_steps(&self) -> Vec<Op> {
        self.sequence.ops().filter(|op| op.is_shared()).collect()
    }

    fn is_solitary(&self) -> bool {
        self.sequence.ops().any(Op::is_solitary)
    }

    fn locks(&self) -> usize {
        let names = self.sequence.ops().filter_map(Op::lock);
        let names: BTreeSet<_> = names.map(|name| name as usize).collect();
        names.len().max(1)
    }
}

impl Batch {
    pub(super) fn alone(trial: Trial) -> Self {
        Self(vec![vec![trial]])
    }

    pub(super) fn trials(&self) -> impl Iterator<Item = &Trial> {
        self.0.iter().flatten()
    }

    pub(super) fn first(&self) -> &Trial {
        &self.0[0][0]
    }

    /// Returns whether the run may end without this batch.
    pub(super) fn is_optional(&self) -> bool {
        self.trials()
            .all(|it| !it.is_scripted() && !matches!(it.purpose, Purpose::Repeat { .. }))
    }

    fn has_room_for(&self, round: &[Trial]) -> bool {
        let locks: usize = self.trials().chain(round).map(Trial::locks).sum();
        let rounds = self.0.iter().map(Vec::as_slice).chain([round]);
        // A deletion would remove what an earlier round has left behind.
        let deletes = round[0].sequence.ops().any(|op| op == Op::Delete);
        locks <= LOCKS_MAX
            && rounds.map(duration_ms).sum::<u64>() <= DURATION_MAX_MS
            && self.first().lease_ms == round[0].lease_ms
            && self.first().is_scripted() == round[0].is_scripted()
            && !(deletes || self.first().is_solitary() || round[0].is_solitary())
    }
}

fn duration_ms(round: &[Trial]) -> u64 {
    let first = &round[0];
    let waits = first.sequence.ops().map(|op| match op {
        Op::Pause { process } if process.is_victim() => first.lease_ms,
        op => op.duration_ms(),
    });
    waits.sum::<u64>() + OVERHEAD_MS * round.len() as u64
}

/// Groups `trials`, roughly in their order.
///
/// A proxy holds one message at a time, so sequences with such faults only follow one another. Those
/// that put a hold into the same state run in lockstep.
pub(super) fn group(trials: impl IntoIterator<Item = Trial>) -> Vec<Batch> {
    let mut rounds: Vec<Vec<Trial>> = Vec::new();
    for trial in trials {
        let can_join = |round: &&mut Vec<Trial>| {
            let is_state = |it: &Trial| it.area == Some(Area::States) && !it.is_scripted();
            round.len() < ROUND_MAX
                && is_state(&trial)
                && is_state(&round[0])
                && round[0].shared_steps() == trial.shared_steps()
        };
        match rounds.iter_mut().find(can_join) {
            Some(round) => round.push(trial),
            None => rounds.push(vec![trial]),
        }
    }

    let mut batches: Vec<Batch> = Vec::new();
    for round in rounds {
        match batches.iter_mut().find(|batch| batch.has_room_for(&round)) {
            Some(batch) => batch.0.push(round),
            None => batches.push(Batch(vec![round])),
        }
    }
    batches
}
