//! Generates sequences from a seed. It guesses who holds each lock, so that most steps apply.

use flashlock_lab::adapter::protocol::{Backend, Capabilities};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::history::Contract;
use super::record::Process::{A, A2, B};
use super::record::{LockOperation, Position, Process};
use super::sequence::{ATTEMPT_WAIT_MS, FAULTS_MAX, Fault, FaultKind, Name, Op, Sequence, Step};

const STEPS: std::ops::RangeInclusive<usize> = 3..=9;
/// The most time that a sequence sleeps, in leases. Sleeping is what limits the search's speed.
const SLEEP_LEASES_MAX: u64 = 3;

/// An endless series of sequences.
pub(super) struct Generator {
    rng: StdRng,
    backend: Backend,
    lease_ms: u64,
    capabilities: Capabilities,
    positions: Vec<Position>,
}

/// A sequence under construction.
#[derive(Default)]
struct Draft {
    sequence: Sequence,
    /// The holds that should exist, including lost ones, from the oldest to the newest.
    holds: Vec<(Process, Name)>,
    /// The locks whose lease should still be valid.
    taken: Vec<Name>,
    slept_ms: u64,
}

impl Generator {
    pub(super) fn new(seed: u64, contract: Contract, positions: Vec<Position>) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            backend: contract.backend,
            lease_ms: contract.lease_ms,
            capabilities: contract.capabilities,
            positions,
        }
    }

    fn pick<T: Copy>(&mut self, options: &[T]) -> T {
        *options.choose(&mut self.rng).expect("there is an option")
    }

    fn add_step(&mut self, draft: &mut Draft) {
        let hold = draft.holds.choose(&mut self.rng).copied();
        let is_victim_holding = draft.holds.iter().any(|(owner, _)| owner.is_victim());
        match (self.rng.random_range(0..20), hold) {
            (0..=5, Some((owner, lock))) => self.release(draft, owner, lock),
            (6..=7, Some((owner, lock))) if self.capabilities.extend => {
                let commands = self.commands(LockOperation::Extend);
                let step = self.with_faults(draft, Op::Extend { owner, lock }, commands);
                self.push(draft, step, lock);
            }
            (8..=9, Some((_, lock)))
                if is_victim_holding && self.commands(LockOperation::Renew) > 0 =>
            {
                let step = self.with_faults(draft, Op::Renew, self.commands(LockOperation::Renew));
                self.push(draft, step, lock);
            }
            (10..=11, Some((_, lock))) if is_victim_holding => {
                draft.sequence.0.push(Op::Pause { process: A }.into());
                self.take_over(draft, lock);
            }
            (12..=13, Some(_)) => {
                let ms = self.pick(&[self.lease_ms / 2, self.lease_ms * 5 / 4]);
                self.sleep(draft, ms);
            }
            _ => self.acquire(draft),
        }
    }

    fn acquire(&mut self, draft: &mut Draft) {
        let owner = self.pick(&[A, A, A2, B]);
        let lock = self.pick(&[Name::First, Name::First, Name::Second]);
        let is_reentry = draft.holds.contains(&(owner, lock));
        if is_reentry && !self.capabilities.reentrancy {
            return;
        }

        let shortest_ms = if self.capabilities.try_once {
            0
        } else {
            ATTEMPT_WAIT_MS
        };
        let wait_ms = self.pick(&[shortest_ms, ATTEMPT_WAIT_MS, self.lease_ms / 2]);
        let op = Op::Acquire {
            owner,
            lock,
            wait_ms,
        };
        let step = self.with_faults(draft, op, self.commands(LockOperation::Acquire));
        let is_refused = draft.taken.contains(&lock) && !is_reentry;
        let is_unfinished = step.faults.iter().any(|fault| fault.kind.is_delay())
            || (is_refused && wait_ms > ATTEMPT_WAIT_MS);
        if !is_refused || is_unfinished {
            draft.holds.push((owner, lock));
            draft.taken.push(lock);
        }

        if is_unfinished && self.capabilities.cancel && self.rng.random_bool(0.3) {
            draft.sequence.0.extend([step, Op::Cancel { owner }.into()]);
        } else {
            self.push(draft, step, lock);
        }
    }

    fn release(&mut self, draft: &mut Draft, owner: Process, lock: Name) {
        if let Some(index) = draft.holds.iter().position(|hold| *hold == (owner, lock)) {
            draft.holds.remove(index);
        }
        if draft.holds.iter().all(|(_, held)| *held != lock) {
            draft.taken.retain(|taken| *taken != lock);
        }
        let step = self.with_faults(
            draft,
            Op::Release { owner, lock },
            self.commands(LockOperation::Release),
        );
        self.push(draft, step, lock);
    }

    /// Appends `step`. A delayed message matters most if the lock changes hands in the meantime.
    fn push(&mut self, draft: &mut Draft, step: Step, lock: Name) {
        let is_delayed = step.faults.iter().any(|fault| fault.kind.is_delay());
        draft.sequence.0.push(step);
        if is_delayed && self.rng.random_bool(0.7) {
            self.take_over(draft, lock);
        }
    }

    fn take_over(&mut self, draft: &mut Draft, lock: Name) {
        self.sleep(draft, self.lease_ms * 5 / 4);
        let op = Op::Acquire {
            owner: B,
            lock,
            wait_ms: ATTEMPT_WAIT_MS,
        };
        draft.sequence.0.push(op.into());
        draft.holds.push((B, lock));
        draft.taken.push(lock);
    }

    fn sleep(&self, draft: &mut Draft, ms: u64) {
        if draft.slept_ms + ms > self.lease_ms * SLEEP_LEASES_MAX {
            return;
        }
        draft.slept_ms += ms;
        draft.sequence.0.push(Op::Sleep { ms }.into());
        if ms > self.lease_ms && !self.capabilities.renewal {
            draft.taken.clear();
        }
    }

    /// Adds faults to some of A's operations, which send `commands` commands.
    fn with_faults(&mut self, draft: &Draft, op: Op, commands: usize) -> Step {
        use FaultKind::{DroppedRequest, ErrorReply, LateReply, LateRequest, LostReply};

        let mut step = Step::from(op);
        let mut chance = match op.owner() {
            Some(B) => 0.0,
            Some(_) => 0.35,
            None => 1.0,
        };
        while draft.sequence.fault_count() + step.faults.len() < FAULTS_MAX
            && self.rng.random_bool(chance)
        {
            // The proxy cannot make up an error in the binary protocols of ZooKeeper and etcd.
            let error = if self.backend.has_sessions() {
                DroppedRequest
            } else {
                ErrorReply
            };
            let kind = self.pick(&[
                DroppedRequest,
                error,
                LostReply,
                LateRequest,
                LateRequest,
                LateReply,
            ]);
            // The handling of a failure may take more commands than were traced.
            let command = self
                .rng
                .random_range(1..=commands.max(1) + step.faults.len());
            step.faults.push(Fault {
                kind,
                command,
                on_one_server: false,
            });
            // A second fault in one operation hits its retry or its clean-up.
            chance = if kind.is_delay() { 0.0 } else { 0.5 };
        }
        step
    }

    fn commands(&self, operation: LockOperation) -> usize {
        let positions = self.positions.iter().filter(|at| at.operation == operation);
        positions.map(|at| at.command).max().unwrap_or(0)
    }
}

impl Iterator for Generator {
    type Item = Sequence;

    fn next(&mut self) -> Option<Sequence> {
        let mut draft = Draft::default();
        let length = self.rng.random_range(STEPS);
        while draft.sequence.0.len() < length {
            self.add_step(&mut draft);
        }
        Some(draft.sequence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sequences(seed: u64, capabilities: Capabilities) -> Vec<Sequence> {
        let operations = [
            LockOperation::Acquire,
            LockOperation::Renew,
            LockOperation::Release,
        ];
        let positions = operations.map(|operation| Position {
            operation,
            command: 1,
        });
        let contract = Contract {
            backend: Backend::Redis,
            lease_ms: 4000,
            capabilities,
        };
        let generator = Generator::new(seed, contract, positions.into());
        generator.take(500).collect()
    }

    #[test]
    fn a_seed_determines_its_sequences() {
        let capabilities = Capabilities::default();
        assert_eq!(sequences(1, capabilities), sequences(1, capabilities));
        assert_ne!(sequences(1, capabilities), sequences(2, capabilities));
    }

    #[test]
    fn every_sequence_and_its_simplifications_can_be_replayed() {
        let all = Capabilities {
            owners: true,
            reentrancy: true,
            extend: true,
            cancel: true,
            try_once: true,
            ..Capabilities::default()
        };
        for capabilities in [all, Capabilities::default()] {
            let sequences = sequences(3, capabilities);
            assert!(sequences.iter().any(|it| it.fault_count() == FAULTS_MAX));
            for sequence in sequences {
                assert_eq!(sequence.validate(Backend::Redis), Ok(()), "{sequence:?}");
                assert_eq!(sequence.missing_capability(capabilities), None);
                for simpler in sequence.simplifications() {
                    assert_eq!(simpler.validate(Backend::Redis), Ok(()));
                    assert!(
                        simpler.0.len() + simpler.fault_count()
                            < sequence.0.len() + sequence.fault_count()
                    );
                }
            }
        }
    }
}
