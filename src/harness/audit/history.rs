//! Everything that an audit observes. The verdicts are computed from this alone.
//!
//! The file has one JSON value per line, so that an interrupted run keeps its finished trials.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::trial::{Experiment, Flow, Position, Trial};
use crate::harness::run::file_error;

/// The extension differs from that of journals, which have another format.
const FILE: &str = "history.ndjson";

#[derive(Debug)]
pub(super) struct History {
    pub header: Header,
    pub observations: Vec<Observation>,
    /// Whether the run ended by itself, which includes reaching its time limit.
    pub is_finished: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Header(Box<Header>),
    Trial(Box<Observation>),
    End,
}

/// What is known before the first trial.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Header {
    pub name: String,
    /// The product and version of the database, or `None` for a running deployment.
    pub database: Option<String>,
    pub processes: usize,
    /// The arguments with which `flashlock audit` reaches the same shop.
    pub arguments: Vec<String>,
    pub promises: Promises,
    /// The flows that send an idempotency key.
    pub keyed_flows: Vec<Flow>,
    pub behavior: Behavior,
    /// The experiments that were selected. Those without a planned trial do not apply.
    pub experiments: Vec<Experiment>,
    pub planned: Vec<Trial>,
    pub time_max_s: u64,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Promises {
    pub one_order_per_user: bool,
    pub idempotency_keys: bool,
    pub recover_s: Option<u32>,
}

/// What undisturbed purchases have shown.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Behavior {
    pub sites: BTreeMap<Flow, Vec<Site>>,
    /// The normalized names of the Redis keys that a purchase gives an expiry and then deletes, with
    /// their time to live in milliseconds.
    pub leases: BTreeMap<String, u64>,
    /// Whether an order reaches the books after its response.
    pub is_queued: bool,
    /// Whether Redis was started, and received no command.
    pub ignores_redis: bool,
}

/// A position of a flow, and what happens there.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Site {
    pub position: Position,
    /// The command that is about to be sent, or the request that has just been completed.
    pub text: String,
    pub role: Role,
    pub touches_books: bool,
    /// The round trips since the previous site.
    pub round_trips: u32,
    pub holds_lease: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Role {
    Read,
    Write,
    Commit,
    Redis,
    /// The end of an HTTP step.
    Boundary,
    /// A statement that only starts a transaction or sets up a session.
    Housekeeping,
}

/// One run of a trial.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Observation {
    pub trial: Trial,
    pub stock: i64,
    /// False if buyer A never came to the trial's position.
    pub is_reached: bool,
    /// What B did while A was held.
    pub rival: Option<Rival>,
    /// Whether A sent a write to the books more often than it does when undisturbed.
    #[serde(default)]
    pub has_retried: bool,
    pub attempts: Vec<Attempt>,
    /// The books before the late buyers, and at the end.
    pub books: Option<Books>,
    pub final_books: Option<Books>,
    /// Why the books may not be final, if there is a reason.
    pub doubt: Option<String>,
    pub events: Vec<Event>,
    /// The time at its end, since the shop became ready.
    pub ended_s: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Rival {
    Finished(Answer),
    /// It waited for a database lock, or for a lock in Redis.
    Blocked,
    /// It made no progress, for no visible reason.
    Stalled,
}

/// One buyer's run through a flow.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Attempt {
    pub buyer: u64,
    pub flow: Flow,
    pub answer: Answer,
    /// Whether the buyer came after the race, to take what remained.
    pub is_late: bool,
    pub longest_request_ms: u64,
}

/// How a step, or a whole flow, has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Answer {
    Succeeded,
    Refused,
    /// The response was neither, or the connection failed. The step may have taken effect.
    Failed,
    TimedOut,
}

/// `sold` and `payments` count from the start of the trial.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Books {
    pub sold: i64,
    pub left: Option<i64>,
    pub payments: Option<i64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Event {
    pub at_ms: u64,
    pub lane: Lane,
    #[serde(flatten)]
    pub kind: EventKind,
}

/// One of the shop's two processes, and the buyer that it serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Lane {
    A,
    B,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(super) enum EventKind {
    Command {
        text: String,
        role: Role,
        touches_books: bool,
        result: Option<String>,
    },
    Response {
        request: String,
        status: Option<u16>,
        answer: Answer,
    },
    Held,
    Released,
    Blocked,
    LeaseExpired,
    ReplyLost,
    RequestFailed,
    Killed,
    /// The process ended by itself.
    Exited,
}

/// Appends to the history of a run.
pub(super) struct Writer {
    file: File,
    pub history: History,
}

impl History {
    /// Returns `None` if `dir` is not the directory of an audit. A truncated line ends the history.
    pub(super) fn read(dir: &Path) -> io::Result<Option<Self>> {
        let path = dir.join(FILE);
        if !path.is_file() {
            return Ok(None);
        }
        let bytes = fs::read(&path).map_err(|error| file_error(&path, error))?;
        let mut lines = serde_json::Deserializer::from_slice(&bytes).into_iter();
        let Some(Ok(Line::Header(header))) = lines.next() else {
            return Err(file_error(
                &path,
                io::Error::other("the first line is damaged"),
            ));
        };

        let mut history = Self::new(*header);
        for line in lines.map_while(Result::ok) {
            match line {
                Line::Trial(observation) => history.observations.push(*observation),
                Line::End => history.is_finished = true,
                Line::Header(_) => break,
            }
        }
        Ok(Some(history))
    }

    pub(super) fn new(header: Header) -> Self {
        Self {
            header,
            observations: Vec::new(),
            is_finished: false,
        }
    }

    pub(super) fn runs_of(&self, trial: &Trial) -> impl Iterator<Item = &Observation> {
        self.observations
            .iter()
            .filter(move |it| it.trial == *trial)
    }
}

impl Writer {
    pub(super) fn create(dir: &Path, header: Header) -> io::Result<Self> {
        let path = dir.join(FILE);
        let mut writer = Self {
            file: File::create_new(&path).map_err(|error| file_error(&path, error))?,
            history: History::new(header.clone()),
        };
        writer.write(&Line::Header(Box::new(header)))?;
        Ok(writer)
    }

    pub(super) fn add(&mut self, observation: Observation) -> io::Result<()> {
        self.write(&Line::Trial(Box::new(observation.clone())))?;
        self.history.observations.push(observation);
        Ok(())
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        self.write(&Line::End)
    }

    fn write(&mut self, line: &Line) -> io::Result<()> {
        let mut bytes = serde_json::to_vec(line)?;
        bytes.push(b'\n');
        self.file.write_all(&bytes)
    }
}

impl Behavior {
    pub(super) fn sites_of(&self, flow: Flow) -> &[Site] {
        self.sites.get(&flow).map_or(&[], Vec::as_slice)
    }
}

impl Observation {
    pub(super) fn new(trial: Trial) -> Self {
        Self {
            stock: trial.experiment.stock(),
            is_reached: trial.position.is_none(),
            trial,
            rival: None,
            has_retried: false,
            attempts: Vec::new(),
            books: None,
            final_books: None,
            doubt: None,
            events: Vec::new(),
            ended_s: 0.0,
        }
    }

    /// Returns whether the absence of a violation in this run means something.
    pub(super) fn is_decided(&self) -> bool {
        self.is_reached && self.doubt.is_none() && self.final_books.is_some()
    }
}

impl Lane {
    pub(super) const BOTH: [Self; 2] = [Self::A, Self::B];

    pub(super) fn alternating(index: usize) -> Self {
        Self::BOTH[index % 2]
    }
}
