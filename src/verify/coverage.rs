//! The sequences that exploration tries: each operation under each fault and in each state of a hold,
//! then volume, and then pairs.

use flashlock_lab::adapter::protocol::Backend;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use strum::IntoEnumIterator;

use super::history::Contract;
use super::patterns::{INTERRUPTED_WAIT_MS, PATIENT_WAIT_MS, Patterns, REACTION_MS, State};
use super::record::Process::{A, A2, B};
use super::record::{LockOperation, Position};
use super::sequence::FaultKind::{DroppedRequest, ErrorReply, LateReply, LateRequest, LostReply};
use super::sequence::steps::{acquire, await_return, extend, notice, release, sleep, take};
use super::sequence::{ATTEMPT_WAIT_MS, FaultKind, Op, Sequence, Step};

const CHURN_NAMES: usize = 2000;
const CHURN_MS: u64 = 10_000;
const HAND_OVER_MS: u64 = 3000;
const HAND_OVER_MANY_MS: u64 = 15_000;
const NAMES_PER_RENEWAL: usize = 150;
const FLAPPING_MS: u64 = 2000;

/// Returns the faults after which A keeps running.
fn failures(backend: Backend) -> Vec<FaultKind> {
    let mut kinds = vec![LostReply, DroppedRequest];
    // The proxy cannot make up an error in the binary protocols of ZooKeeper and etcd.
    kinds.extend((!backend.has_sessions()).then_some(ErrorReply));
    kinds
}

fn states(backend: Backend) -> impl Iterator<Item = State> {
    // Nothing says in which table a library keeps its locks.
    State::iter().filter(move |state| *state != State::Deleted || !backend.is_sql())
}

/// Returns each fault at each of `positions`. The faults that need no wait for a lease come first.
pub(super) fn under_faults(contract: Contract, positions: &[Position]) -> Vec<Sequence> {
    let patterns = Patterns(contract);
    let mut sequences = Vec::new();
    for kind in failures(contract.backend) {
        sequences.extend(positions.iter().map(|at| patterns.fail(*at, kind)));
    }
    let cancellable = positions.iter().filter(|at| {
        contract.capabilities.cancel
            && matches!(at.operation, LockOperation::Acquire | LockOperation::Wait)
    });
    sequences.extend(cancellable.map(|at| patterns.cancel(*at)));
    for kind in [LateRequest, LateReply] {
        sequences.extend(positions.iter().filter_map(|at| patterns.race(*at, kind)));
    }
    for kind in [LateRequest, LateReply] {
        // The rival of an unsuccessful call has the lock from the start.
        let overtaken = positions
            .iter()
            .filter(|at| !at.operation.is_unsuccessful());
        sequences.extend(overtaken.map(|at| patterns.overtake(*at, kind)));
    }
    sequences.into_iter().map(Sequence).collect()
}

/// Returns each operation that the adapter declares, in each state of a hold.
pub(super) fn in_states(contract: Contract) -> Vec<Sequence> {
    let patterns = Patterns(contract);
    let capabilities = contract.capabilities;
    let again = || acquire(A, ATTEMPT_WAIT_MS);
    let operations = [
        (true, vec![release(A)]),
        (true, vec![acquire(A2, ATTEMPT_WAIT_MS)]),
        (true, vec![release(A), again()]),
        (capabilities.renewal, Vec::new()),
        (capabilities.extend, vec![extend(A)]),
        (capabilities.reentrancy, vec![again()]),
        (capabilities.reentrancy, vec![again(), release(A)]),
        (capabilities.try_once, vec![acquire(A2, 0)]),
        (capabilities.try_once, vec![release(A), acquire(A, 0)]),
    ];

    let mut sequences = Vec::new();
    for state in states(contract.backend) {
        let declared = operations.iter().filter(|(is_declared, _)| *is_declared);
        for (_, steps) in declared {
            sequences.push(in_state(patterns, state, steps));
        }
        if capabilities.is_held && matches!(state, State::Deleted | State::Expired) {
            let mut sequence = in_state(patterns, state, &[]);
            sequence.0.push(notice(A));
            sequences.push(sequence);
        }
    }
    sequences
}

fn in_state(patterns: Patterns, state: State, steps: &[Step]) -> Sequence {
    let aftermath = match state {
        State::Taken => patterns.spare_rival(),
        _ => vec![patterns.keep()],
    };
    Sequence([&patterns.reach(state), steps, &aftermath].concat())
}

/// Returns the sequences that look for races, for collisions between names, and for small faults
/// that add up.
pub(super) fn volume(contract: Contract) -> Vec<Sequence> {
    let patterns = Patterns(contract);
    let churn = |owner, ms| {
        let names = CHURN_NAMES;
        Step::from(Op::Churn { owner, names, ms })
    };
    // A lease that is not renewed ends during the first churn, so A then releases a stale hold. The
    // second churn fits into such a lease.
    let mut sequences = vec![vec![
        take(A),
        churn(A, CHURN_MS),
        acquire(A2, ATTEMPT_WAIT_MS),
        release(A),
        release(A2),
        take(A).on_second(),
        churn(A2, patterns.leases(0.5)),
        acquire(A2, ATTEMPT_WAIT_MS).on_second(),
    ]];
    sequences.push(vec![
        Op::HandOver { ms: HAND_OVER_MS }.into(),
        patterns.keep(),
    ]);
    if contract.capabilities.renewal && !contract.backend.has_sessions() {
        let ms = HAND_OVER_MANY_MS;
        sequences.push(vec![Op::HandOverMany { ms }.into()]);

        let ms = patterns.leases(4.0);
        let delay = |names| Step::from(Op::DelayRenewals { names, ms });
        // Spare timers of earlier holds could make up for a missed renewal, so they get time to end.
        let idle = sleep(patterns.leases(0.5));
        // A runtime that has not warmed up releases too few locks within a delay, so this runs twice.
        let many = delay(NAMES_PER_RENEWAL);
        sequences.push(vec![idle, take(A), delay(0), many.clone(), many]);
    }
    // The first wait ends without the lock, and the second with it.
    sequences.push(vec![
        take(B),
        acquire(A, FLAPPING_MS + INTERRUPTED_WAIT_MS),
        Op::Disconnect { ms: FLAPPING_MS }.into(),
        release(A),
        acquire(A, PATIENT_WAIT_MS),
        Op::Disconnect { ms: 0 }.into(),
        release(B),
    ]);
    sequences.into_iter().map(Sequence).collect()
}

/// Returns a failure at each of `positions` together with a second circumstance, in random order.
pub(super) fn pairs(contract: Contract, positions: &[Position], seed: u64) -> Vec<Sequence> {
    let patterns = Patterns(contract);
    let failures = failures(contract.backend);
    let mut sequences = Vec::new();
    for &at in positions {
        for &kind in &failures {
            let operation = patterns.perform(at.operation, INTERRUPTED_WAIT_MS);
            let failing = operation.with(kind, at.command);
            let prepared = |steps: Vec<Step>| [patterns.prepare(at.operation), steps].concat();

            // The second fault hits the retry or the clean-up.
            for &second in &failures {
                sequences.push(prepared(vec![failing.clone().with(second, 1)]));
            }
            let returned = await_return(A, patterns.leases(2.0));
            sequences.push(prepared(vec![failing.clone(), returned, patterns.keep()]));
            if contract.backend == Backend::Redlock {
                let mut failing = failing.clone();
                failing.faults[0].on_one_server = true;
                sequences.push(prepared(vec![failing, await_return(A, REACTION_MS)]));
            }

            let acts_on_hold = matches!(
                at.operation,
                LockOperation::Release | LockOperation::Extend | LockOperation::Reenter
            );
            let lost = states(contract.backend).filter(|state| *state != State::Valid);
            for state in lost.filter(|_| acts_on_hold) {
                sequences.push(in_state(patterns, state, std::slice::from_ref(&failing)).0);
            }
        }
    }
    sequences.shuffle(&mut StdRng::seed_from_u64(seed));
    sequences.into_iter().map(Sequence).collect()
}

#[cfg(test)]
mod tests {
    use flashlock_lab::adapter::protocol::Capabilities;

    use super::*;

    #[test]
    fn every_sequence_can_be_replayed_with_the_declared_capabilities() {
        let all = Capabilities {
            renewal: true,
            is_held: true,
            owners: true,
            reentrancy: true,
            extend: true,
            cancel: true,
            try_once: true,
            ..Capabilities::default()
        };
        let backends = [Backend::Redlock, Backend::Zookeeper, Backend::Mysql];
        for backend in backends {
            for capabilities in [all, Capabilities::default()] {
                let contract = Contract {
                    backend,
                    lease_ms: 4000,
                    capabilities,
                };
                let positions: Vec<_> = LockOperation::iter()
                    .filter(|operation| operation.is_supported_by(backend, capabilities))
                    .map(|operation| Position {
                        operation,
                        command: 1,
                    })
                    .collect();
                let sequences = [
                    under_faults(contract, &positions),
                    in_states(contract),
                    volume(contract),
                    pairs(contract, &positions, 1),
                ];
                for sequence in sequences.concat() {
                    assert_eq!(sequence.validate(backend), Ok(()), "{sequence:?}");
                    assert_eq!(sequence.missing_capability(capabilities), None);
                }
            }
        }
    }
}
