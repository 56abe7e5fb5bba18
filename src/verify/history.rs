//! Everything that one experiment did and observed. A history contains no verdict.

use std::collections::HashSet;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use flashlock_lab::adapter::protocol::{Backend, Capabilities};
use flashlock_platform::files::file_error;
use flashlock_platform::json_lines::{Damaged, JsonLines};
use serde::{Deserialize, Serialize};

use super::record::{Action, Finding, Process, Record};

const FILE: &str = "histories.ndjson";
/// The wait for an expiry on servers whose keys are not inspected. It exceeds the longest session
/// that the lab's ZooKeeper grants.
const BLIND_PATIENCE: Micros = 15_000 * MS;

/// A duration, or a time since the start of a history.
pub(super) type Micros = u64;
pub(super) const MS: Micros = 1000;
/// The time of something that has not happened.
pub(super) const NEVER: Micros = Micros::MAX;
/// The pause between two tests of whether a process responds.
pub(super) const SAMPLE_INTERVAL: Micros = 200 * MS;
/// The time that a process gets to reconnect and notice that it has lost a lock.
pub(super) const NOTICE_WAIT: Micros = 4000 * MS;
/// The number of consecutive errors after which a library is taken to fail for good.
pub(super) const ERRORS_MAX: usize = 5;

/// An index into [`History::calls`]. A hold is identified by the call that acquired it.
pub(super) type CallId = usize;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct History {
    pub contract: Contract,
    /// The calls in the order in which they were sent.
    pub calls: Vec<Call>,
    /// The faults and observations in the order of their times.
    pub entries: Vec<Entry>,
    /// When A and B answered a ping, and when C acquired and released an unrelated lock.
    pub samples: [Vec<Micros>; 3],
}

/// What the library was told, and what it declares.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Contract {
    pub backend: Backend,
    pub lease_ms: u64,
    pub capabilities: Capabilities,
}

/// Several sequences can share a history. Each is a *part* of it, and has its own locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct LockId {
    pub part: usize,
    pub number: usize,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Call {
    /// The id of the request in the protocol.
    pub id: u64,
    pub process: Process,
    /// Absent for an owner that makes only this acquisition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    pub lock: LockId,
    pub request: Request,
    pub sent: Micros,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reply: Option<Reply>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Request {
    Acquire { wait_ms: u64 },
    Release(CallId),
    Extend(CallId),
    IsHeld(CallId),
    Cancel(CallId),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Reply {
    pub at: Micros,
    pub answer: Answer,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<i64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Answer {
    Yes,
    No,
    /// The call may have had an effect.
    Error(String),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    pub at: Micros,
    pub process: Process,
    /// The parts on whose behalf this happened. A fault affects the others too.
    pub parts: Range<usize>,
    pub fact: Fact,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Fact {
    /// A fault began or ended.
    Action(Action),
    /// The library reported the loss of a hold.
    Lost(CallId),
    /// The commands that passed the proxies since the given time.
    Commands { since: Micros, texts: Vec<String> },
    /// The Redis keys that have been created or changed during the history.
    Keys(Vec<Key>),
    /// The longest lease that etcd has granted.
    LongestLease(Micros),
    /// The process exited with this error.
    Exited(String),
    /// The sequence could not go on as written, so its result is no better than this.
    Gap(Finding),
    /// The sequence went on without one of its faults, for this reason.
    MissedFault(String),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Key {
    /// The index of the key's server.
    pub server: usize,
    pub name: String,
    pub digest: String,
    /// Absent if the key does not expire.
    pub time_to_live: Option<Micros>,
}

impl Contract {
    pub(super) fn of(record: &Record) -> Self {
        Self {
            backend: record.backend,
            lease_ms: record.lease_ms,
            capabilities: record.library.capabilities,
        }
    }

    /// Returns the duration of `count` leases.
    pub(super) fn leases(self, count: f64) -> Micros {
        ((self.lease_ms * MS) as f64 * count) as Micros
    }

    /// Returns the time after the start of a lease for which it is certainly valid.
    pub(super) fn validity(self) -> Micros {
        if self.backend.has_sessions() {
            // Locks can share a session, whose last heartbeat came before the request.
            self.leases(0.5)
        } else {
            // The rest allows for a library's own margin for clock drift.
            self.leases(0.9)
        }
    }

    /// Returns the longest time to live of a Redis key whose lease has merely been rounded up.
    pub(super) fn longest_time_to_live(self) -> Micros {
        self.leases(1.5)
    }

    /// Returns the time after which a lease that is not renewed should have ended.
    pub(super) fn overdue(self) -> Micros {
        self.leases(2.5)
    }

    /// Returns the time after which a lock that is still taken is not expected to expire.
    pub(super) fn patience(self) -> Micros {
        if self.backend.is_redis() {
            self.overdue()
        } else {
            self.overdue().max(BLIND_PATIENCE)
        }
    }
}

pub(super) fn duration(micros: Micros) -> Duration {
    Duration::from_micros(micros)
}

impl Call {
    pub(super) fn returned(&self) -> Micros {
        self.reply.as_ref().map_or(NEVER, |reply| reply.at)
    }

    pub(super) fn answer(&self) -> Option<&Answer> {
        self.reply.as_ref().map(|reply| &reply.answer)
    }

    pub(super) fn has_succeeded(&self) -> bool {
        self.answer() == Some(&Answer::Yes)
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self.answer(), Some(Answer::Error(_)))
    }

    /// Returns the wait that an `acquire` asked for, or `None` for another request.
    pub(super) fn wait(&self) -> Option<Micros> {
        match self.request {
            Request::Acquire { wait_ms } => Some(wait_ms * MS),
            _ => None,
        }
    }

    pub(super) fn is_grant(&self) -> bool {
        self.wait().is_some() && self.has_succeeded()
    }

    pub(super) fn is_refusal(&self) -> bool {
        self.wait().is_some() && self.answer() == Some(&Answer::No)
    }

    pub(super) fn span(&self) -> Range<Micros> {
        self.sent..self.returned()
    }

    pub(super) fn has_owner_of(&self, other: &Self) -> bool {
        self.owner.is_some() && self.owner == other.owner && self.process == other.process
    }
}

impl Key {
    /// Returns those of `keys` that `others` contains with the same value, or those that it does not.
    pub(super) fn partition(keys: Vec<Self>, others: &[Self]) -> (Vec<Self>, Vec<Self>) {
        let others: HashSet<_> = others.iter().map(Self::identity).collect();
        keys.into_iter()
            .partition(|key| others.contains(&key.identity()))
    }

    pub(super) fn identity(&self) -> (usize, String, String) {
        (self.server, self.name.clone(), self.digest.clone())
    }
}

impl History {
    pub(super) fn new(contract: Contract) -> Self {
        Self {
            contract,
            calls: Vec::new(),
            entries: Vec::new(),
            samples: Default::default(),
        }
    }

    /// Returns the faults, and their ends.
    pub(super) fn actions(&self) -> impl Iterator<Item = (&Entry, &Action)> {
        self.entries.iter().filter_map(|entry| match &entry.fact {
            Fact::Action(action) => Some((entry, action)),
            _ => None,
        })
    }

    /// Returns the first call that, within the time of `hold`, granted its lock to another owner.
    pub(super) fn successor(&self, hold: CallId) -> Option<&Call> {
        let own = &self.calls[hold];
        let later = self.calls[hold..].iter();
        later
            .take_while(|call| call.request != Request::Release(hold))
            .filter(|call| call.lock == own.lock && call.sent >= own.returned())
            .find(|call| call.is_grant() && !call.has_owner_of(own))
    }

    /// Adds this history as a line to the file of the run in `dir`.
    pub(super) fn append(&self, dir: &Path) -> io::Result<()> {
        let path = dir.join(FILE);
        let mut line = serde_json::to_vec(self)?;
        line.push(b'\n');
        let file = OpenOptions::new().create(true).append(true).open(&path);
        file.and_then(|mut file| file.write_all(&line))
            .map_err(|error| file_error(&path, error))
    }

    /// Passes each history of the run in `dir` to `visit`, and returns the number of damaged lines. A run
    /// may have no history. Damage can split or join lines, so only the histories before it have a line number.
    pub(super) fn for_each(
        dir: &Path,
        mut visit: impl FnMut(Option<usize>, &Self),
    ) -> io::Result<usize> {
        let path = dir.join(FILE);
        if !path.exists() {
            return Ok(0);
        }
        let lines = JsonLines::open(&path).map_err(|error| file_error(&path, error))?;
        let mut damaged = 0;
        for (history, line) in lines.values::<Self>().zip(1..) {
            match history {
                Ok(history) if history.is_consistent() => {
                    visit((damaged == 0).then_some(line), &history);
                }
                Ok(_) | Err(Damaged) => damaged += 1,
            }
        }
        Ok(damaged)
    }

    fn is_consistent(&self) -> bool {
        let mut losses = self.entries.iter().filter_map(|entry| match entry.fact {
            Fact::Lost(hold) => Some(hold),
            _ => None,
        });
        losses.all(|hold| hold < self.calls.len())
    }
}
