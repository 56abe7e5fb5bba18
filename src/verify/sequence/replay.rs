//! The file in which `--replay` finds a sequence.

use std::fs;
use std::io::{self, Read};
use std::path::Path;

use flashlock_lab::adapter::protocol::{Backend, Capabilities};
use flashlock_platform::files::file_error;
use serde::{Deserialize, Serialize};

use super::{FAULTS_MAX, Op, Sequence, Step};
use crate::record::Process;

const FORMAT: u64 = 1;
const FILE_BYTES_MAX: u64 = 64 * 1024;
const STEPS_MAX: usize = 50;
/// The limit of the sum of a sequence's sleeps, and of that of its waits.
const DURATION_MAX_MS: u64 = 20_000;
/// The same limit for the other steps that last for a given time.
const OTHER_DURATION_MAX_MS: u64 = 60_000;
const CLOCK_OFFSET_MAX_S: u64 = 86_400;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ReplayFile {
    format: u64,
    backend: Backend,
    steps: Sequence,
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
            file.steps.validate(backend).map_err(io::Error::other)?;
            Ok(file.steps)
        };
        read().map_err(|error| file_error(path, error))
    }

    pub(crate) fn write(&self, path: &Path, backend: Backend) -> io::Result<()> {
        let file = ReplayFile {
            format: FORMAT,
            backend,
            steps: self.clone(),
        };
        fs::write(path, serde_json::to_string_pretty(&file)? + "\n")
    }

    pub(crate) fn validate(&self, backend: Backend) -> Result<(), String> {
        if !(1..=STEPS_MAX).contains(&self.0.len()) {
            return Err(format!("it must have 1 to {STEPS_MAX} steps"));
        }
        if self.fault_count() > FAULTS_MAX {
            return Err(format!("it has more than {FAULTS_MAX} faults"));
        }

        let mut slept_ms: u64 = 0;
        let mut waited_ms: u64 = 0;
        let mut other_ms: u64 = 0;
        for (step, number) in self.0.iter().zip(1..) {
            match step.op {
                Op::Sleep { ms } => slept_ms = slept_ms.saturating_add(ms),
                Op::Acquire { wait_ms, .. } => waited_ms = waited_ms.saturating_add(wait_ms),
                op => other_ms = other_ms.saturating_add(op.duration_ms()),
            }
            let problem = if slept_ms.max(waited_ms) > DURATION_MAX_MS {
                format!("the sleeps or the waits exceed {DURATION_MAX_MS} ms in total")
            } else if other_ms > OTHER_DURATION_MAX_MS {
                format!("the other steps exceed {OTHER_DURATION_MAX_MS} ms in total")
            } else if let Some(problem) = step.problem(backend) {
                problem.to_string()
            } else {
                continue;
            };
            return Err(format!("step {number}: {problem}"));
        }
        Ok(())
    }

    /// Returns a capability that the sequence needs, and that the adapter does not declare.
    pub(crate) fn missing_capability(&self, declared: Capabilities) -> Option<&'static str> {
        self.ops().find_map(|op| match op {
            Op::Acquire { wait_ms: 0, .. } if !declared.try_once => Some("try_once"),
            Op::DelayRenewals { .. } if !declared.renewal => Some("renewal"),
            Op::Extend { .. } if !declared.extend => Some("extend"),
            Op::Cancel { .. } if !declared.cancel => Some("cancel"),
            Op::RepeatRelease { .. } if !declared.repeat_release => Some("repeat_release"),
            _ => None,
        })
    }
}

impl Step {
    fn problem(&self, backend: Backend) -> Option<&'static str> {
        let faults = &self.faults;
        let sends_commands = matches!(
            self.op,
            Op::Renew
                | Op::Acquire { .. }
                | Op::Release { .. }
                | Op::Extend { .. }
                | Op::IsHeld { .. }
        ) && self.op.owner().is_none_or(Process::is_victim);
        if !faults.is_empty() && !sends_commands {
            return Some("faults apply only to the commands of A and A2");
        }
        if faults.iter().any(|fault| fault.command == 0) {
            return Some("commands are counted from 1");
        }
        if faults.iter().rev().skip(1).any(|it| it.kind.is_delay()) {
            return Some("a delay must be the last fault of its step");
        }

        match self.op {
            Op::Cancel { owner: Process::C } => Some("the owner must be A, A2 or B"),
            Op::Pause { process } | Op::Resume { process }
                if !matches!(process, Process::A | Process::B) =>
            {
                Some("the process must be A or B")
            }
            Op::Delete if backend.is_sql() => Some("locks cannot be deleted from a SQL database"),
            Op::DelayRenewals { .. } if backend.has_sessions() => {
                Some("ZooKeeper and etcd renew sessions, and not locks")
            }
            Op::Partition if backend != Backend::Redlock => Some("it needs --backend redlock"),
            Op::StallReplication | Op::FailOver if !backend.has_replicas() => {
                Some("it needs a backend with replicas")
            }
            Op::SetClock { offset_s } if offset_s.unsigned_abs() > CLOCK_OFFSET_MAX_S => {
                Some("the clock may be wrong by one day at most")
            }
            _ => None,
        }
    }
}
