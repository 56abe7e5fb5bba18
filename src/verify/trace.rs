//! Learns which commands a library sends, from a history without faults.

use std::collections::{BTreeMap, HashSet};

use strum::IntoEnumIterator;

use super::history::{Contract, Fact, History};
use super::patterns::{Patterns, SETTLE_MS};
use super::record::Process::A;
use super::record::{LockOperation, Position};
use super::sequence::Sequence;
use super::sequence::steps::{await_return, sleep};

/// The commands of `acquire` and `release` are chosen among this many cycles.
const CYCLES: usize = 3;
/// A waiter may poll, so only its first commands count.
const WAIT_COMMANDS_MAX: usize = 3;
/// An unsuccessful call begins like any other, so only its last distinct commands count.
const CLEANUP_COMMANDS_MAX: usize = 2;
const TRACED_WAIT_MS: u64 = 400;
const RETURN_WAIT_MS: u64 = 5000;

/// Each operation has its own sequence, so that a defect in one does not hide the commands of others.
pub(super) struct Trace(Vec<Traced>);

struct Traced {
    operation: LockOperation,
    sequence: Sequence,
    /// The number of steps that only prepare the operation.
    preparation: usize,
}

impl Trace {
    pub(super) fn new(contract: Contract) -> Self {
        let patterns = Patterns(contract);
        let mut operations: Vec<_> = LockOperation::iter()
            .filter(|it| it.is_supported_by(contract.backend, contract.capabilities))
            .collect();
        operations.extend([LockOperation::Acquire, LockOperation::Release].repeat(CYCLES - 1));

        let traced = operations.into_iter().map(|operation| {
            let settle = || [await_return(A, RETURN_WAIT_MS), sleep(SETTLE_MS)];
            let mut steps = patterns.prepare(operation);
            steps.extend(settle());
            let preparation = steps.len();
            if operation == LockOperation::Renew {
                steps.push(sleep(contract.lease_ms));
            } else {
                steps.push(patterns.perform(operation, TRACED_WAIT_MS));
                if operation != LockOperation::Wait {
                    steps.extend(settle());
                }
            }
            Traced {
                operation,
                sequence: Sequence(steps),
                preparation,
            }
        });
        Self(traced.collect())
    }

    pub(super) fn rounds(&self) -> Vec<Vec<&Sequence>> {
        self.0.iter().map(|traced| vec![&traced.sequence]).collect()
    }

    /// Returns the position of each command in `history`, which is a run of this trace.
    pub(super) fn positions(&self, history: &History) -> Vec<Position> {
        let mut cycles: BTreeMap<LockOperation, Vec<Vec<String>>> = BTreeMap::new();
        for (part, traced) in self.0.iter().enumerate() {
            let entries = history.entries.iter();
            let by_step = entries.filter_map(|entry| match &entry.fact {
                Fact::Commands { texts, .. } if entry.parts.contains(&part) => Some(texts),
                _ => None,
            });
            let commands = by_step.skip(traced.preparation).flatten().cloned();
            cycles
                .entry(traced.operation)
                .or_default()
                .push(commands.collect());
        }

        let mut positions = Vec::new();
        for (operation, mut cycles) in cycles {
            cycles.sort_by_key(Vec::len);
            // A renewal can pass for part of an `acquire`, whereas a release may finish in the background.
            let typical = match operation {
                LockOperation::Acquire => 0,
                _ => cycles.len() / 2,
            };
            let mut commands = cycles.swap_remove(typical);
            let length = match operation {
                // An adapter that bypasses the proxy gets one check, which is then inconclusive.
                LockOperation::Acquire => commands.len().max(1),
                LockOperation::Renew => cycle_length(&commands),
                LockOperation::Wait => cycle_length(&commands).min(WAIT_COMMANDS_MAX),
                _ => commands.len(),
            };
            commands.resize(length, String::new());
            // `WAIT` changes nothing, so its failure is like a lost reply to the command before it.
            let numbered = (1..).zip(commands);
            let mut effective: Vec<_> = numbered
                .filter(|(_, text)| !text.to_uppercase().starts_with("WAIT"))
                .collect();
            if operation.is_unsuccessful() {
                keep_cleanup(&mut effective);
            }
            positions.extend(
                effective
                    .into_iter()
                    .map(|(command, _)| Position { operation, command }),
            );
        }
        positions
    }
}

/// Keeps the last commands that are not repetitions. Two polls may differ in their later arguments.
fn keep_cleanup(commands: &mut Vec<(usize, String)>) {
    let mut seen = HashSet::new();
    commands.retain(|(_, text)| seen.insert(text.split(' ').take(2).collect::<String>()));
    commands.drain(..commands.len().saturating_sub(CLEANUP_COMMANDS_MAX));
}

/// Returns the number of commands in one renewal or poll, given those of several: the distinct ones,
/// apart from an `EVAL` that only loads the script of a failed `EVALSHA`.
fn cycle_length(commands: &[String]) -> usize {
    let name = |n: usize| {
        commands[n]
            .split(' ')
            .next()
            .unwrap_or_default()
            .to_uppercase()
    };
    let is_fallback = |n: usize| n > 0 && name(n - 1) == "EVALSHA" && name(n) == "EVAL";
    (0..commands.len())
        .filter(|&n| !commands[..n].contains(&commands[n]) && !is_fallback(n))
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_is_counted_once_and_without_loading_its_script() {
        let length = |commands: &str| {
            cycle_length(&commands.split(',').map(String::from).collect::<Vec<_>>())
        };
        assert_eq!(length("GET a,PEXPIRE a 9,GET a,PEXPIRE a 9,GET a"), 2);
        assert_eq!(length("evalsha 1 a,eval script a,evalsha 1 a"), 1);
        assert_eq!(
            length("EVALSHA 1,EVALSHA 1,EVALSHA 2,EVALSHA 2,EVALSHA 1"),
            2
        );
    }
}
