//! A sequence of lock operations and faults, and the file in which `--replay` finds it.

use std::io::{self, Read};
use std::path::Path;
use std::{fs, iter};

use serde::{Deserialize, Serialize};

use crate::harness::run::file_error;
use crate::harness::verify::adapter::protocol::{Backend, Capabilities};
use crate::harness::verify::record::Process;

const FORMAT: u64 = 1;
const FILE_BYTES_MAX: u64 = 64 * 1024;
const STEPS_MAX: usize = 50;
pub(super) const FAULTS_MAX: usize = 2;
/// The limit of the sum of a sequence's sleeps, and of that of its waits.
const DURATION_MAX_MS: u64 = 20_000;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sequence(pub Vec<Step>);

/// An action, and the faults that hit its commands, one after another.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Step {
    #[serde(flatten)]
    pub op: Op,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
}

/// An operation that does not apply when its turn comes, such as a release after a refusal, is
/// skipped. So any step can be removed from a sequence.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case")]
pub(crate) enum Op {
    Acquire {
        owner: Process,
        lock: Name,
        wait_ms: u64,
    },
    Release {
        owner: Process,
        lock: Name,
    },
    Extend {
        owner: Process,
        lock: Name,
    },
    /// Cancels the owner's unfinished `acquire`.
    Cancel {
        owner: Process,
    },
    /// Waits for the next command of A, which is a renewal if its owners are idle.
    Renew,
    /// Pauses A until the next operation of one of its owners.
    Pause,
    Sleep {
        ms: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Name {
    First,
    Second,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Fault {
    pub kind: FaultKind,
    /// Counted from 1, from the start of the operation or from its previous fault.
    pub command: usize,
}

/// A delay lasts until the owner's next operation, or until the next fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FaultKind {
    DroppedRequest,
    ErrorReply,
    LostReply,
    LateRequest,
    LateReply,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ReplayFile {
    format: u64,
    backend: Backend,
    steps: Sequence,
}

impl FaultKind {
    pub(super) fn is_delay(self) -> bool {
        matches!(self, Self::LateRequest | Self::LateReply)
    }
}

impl Op {
    pub(super) fn owner(self) -> Option<Process> {
        match self {
            Self::Acquire { owner, .. }
            | Self::Release { owner, .. }
            | Self::Extend { owner, .. }
            | Self::Cancel { owner } => Some(owner),
            Self::Renew | Self::Pause | Self::Sleep { .. } => None,
        }
    }

    fn lock(self) -> Option<Name> {
        match self {
            Self::Acquire { lock, .. } | Self::Release { lock, .. } | Self::Extend { lock, .. } => {
                Some(lock)
            }
            _ => None,
        }
    }

    /// Returns whether the operation sends commands through the proxies.
    fn can_have_faults(self) -> bool {
        self == Self::Renew
            || (self.lock().is_some() && self.owner().is_some_and(Process::is_victim))
    }
}

impl From<Op> for Step {
    fn from(op: Op) -> Self {
        Self {
            op,
            faults: Vec::new(),
        }
    }
}

impl Sequence {
    pub(crate) fn read(path: &Path, backend: Backend) -> io::Result<Self> {
        let read = || {
            let mut json = Vec::new();
            fs::File::open(path)?
                .take(FILE_BYTES_MAX + 1)
                .read_to_end(&mut json)?;
            if json.len() as u64 > FILE_BYTES_MAX {
                return Err(io::Error::other(format!(
                    "it exceeds {FILE_BYTES_MAX} bytes"
                )));
            }
            let file: ReplayFile = serde_json::from_slice(&json)?;
            if file.format != FORMAT {
                return Err(io::Error::other(format!("its format is not {FORMAT}")));
            }
            if file.backend != backend {
                return Err(io::Error::other(format!(
                    "it needs --backend {}",
                    file.backend
                )));
            }
            file.steps.validate().map_err(io::Error::other)?;
            Ok(file.steps)
        };
        read().map_err(|error| file_error(path, error))
    }

    pub(super) fn write(&self, path: &Path, backend: Backend) -> io::Result<()> {
        let file = ReplayFile {
            format: FORMAT,
            backend,
            steps: self.clone(),
        };
        fs::write(path, serde_json::to_string_pretty(&file)? + "\n")
    }

    pub(super) fn validate(&self) -> Result<(), String> {
        if !(1..=STEPS_MAX).contains(&self.0.len()) {
            return Err(format!("it must have 1 to {STEPS_MAX} steps"));
        }
        if self.fault_count() > FAULTS_MAX {
            return Err(format!("it has more than {FAULTS_MAX} faults"));
        }

        let mut slept_ms: u64 = 0;
        let mut waited_ms: u64 = 0;
        for (step, number) in self.0.iter().zip(1..) {
            match step.op {
                Op::Sleep { ms } => slept_ms = slept_ms.saturating_add(ms),
                Op::Acquire { wait_ms, .. } => waited_ms = waited_ms.saturating_add(wait_ms),
                _ => {}
            }
            let problem = if slept_ms.max(waited_ms) > DURATION_MAX_MS {
                format!("the sleeps or the waits exceed {DURATION_MAX_MS} ms in total")
            } else if step.op.owner() == Some(Process::C) {
                "the owner must be A, A2 or B".to_string()
            } else if !step.faults.is_empty() && !step.op.can_have_faults() {
                "faults apply only to the commands of A and A2".to_string()
            } else if step.faults.iter().any(|fault| fault.command == 0) {
                "commands are counted from 1".to_string()
            } else if step
                .faults
                .iter()
                .rev()
                .skip(1)
                .any(|fault| fault.kind.is_delay())
            {
                "a delay must be the last fault of its step".to_string()
            } else {
                continue;
            };
            return Err(format!("step {number}: {problem}"));
        }
        Ok(())
    }

    /// Returns a capability that the sequence needs, and that the adapter does not declare.
    pub(crate) fn missing_capability(&self, declared: Capabilities) -> Option<&'static str> {
        self.0.iter().find_map(|step| match step.op {
            Op::Acquire { wait_ms: 0, .. } if !declared.try_once => Some("try_once"),
            Op::Extend { .. } if !declared.extend => Some("extend"),
            Op::Cancel { .. } if !declared.cancel => Some("cancel"),
            _ => None,
        })
    }

    pub(super) fn fault_count(&self) -> usize {
        self.0.iter().map(|step| step.faults.len()).sum()
    }

    /// Returns the sequences that lack some part of this one, the shortest first.
    pub(super) fn simplifications(&self) -> Vec<Self> {
        let without = |is_removed: &dyn Fn(usize, Op) -> bool| {
            let kept = self
                .0
                .iter()
                .enumerate()
                .filter(|(n, step)| !is_removed(*n, step.op));
            Self(kept.map(|(_, step)| step.clone()).collect())
        };
        let mut simpler = Vec::new();
        for lock in [Name::First, Name::Second] {
            simpler.push(without(&|_, op| op.lock() == Some(lock)));
        }
        for owner in [Process::A, Process::A2, Process::B] {
            simpler.push(without(&|_, op| op.owner() == Some(owner)));
        }
        for (index, step) in self.0.iter().enumerate() {
            simpler.push(without(&|n, _| n == index));
            for fault in 0..step.faults.len() {
                let mut sequence = self.clone();
                sequence.0[index].faults.remove(fault);
                simpler.push(sequence);
            }
        }

        simpler.sort_by_key(|sequence| sequence.0.len());
        let mut distinct: Vec<Self> = Vec::new();
        for sequence in simpler {
            let is_known = distinct
                .iter()
                .chain(iter::once(self))
                .any(|known| *known == sequence);
            if !is_known && !sequence.0.is_empty() {
                distinct.push(sequence);
            }
        }
        distinct
    }
}
