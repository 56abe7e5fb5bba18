//! What was seen in a trial, one line per event. Verdicts and figures follow from these lines alone.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use serde::{Deserialize, Serialize};

use crate::harness::bench::plan::Trial;
pub use crate::service::strategy::locked::record::{LockStep, Step, now};

type Text = Cow<'static, str>;

/// When (nanoseconds of CLOCK_MONOTONIC, which all processes of a machine share), by whom, and what.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Event(pub u64, pub Text, pub What);

#[derive(Debug, Clone, Serialize, Deserialize, strum::EnumTryAs)]
#[serde(rename_all = "snake_case")]
pub enum What {
    /// Everything up to the next phase belongs to this one.
    Phase(Phase),
    /// A buyer's request for a unit, written when its answer came.
    Call(Call),
    /// A buyer's request to pay or to cancel, written when its answer came.
    Change(Change),
    /// The product page was read while it sold.
    Look { sent: u64 },
    /// Work that a server, or all services, or the buyers had done by then: processor time, commands, bytes of log.
    Work(BTreeMap<Text, u64>),
    /// What happened to a lock, as a service saw it.
    Lock(LockStep),
    /// A write of the stock that was committed, as a trigger saw it.
    Write(StockWrite),
    /// A server or a service ended, though the trial did not end it.
    Died,
    /// The cell of the matrix of faults that is played.
    Cell(Cell),
    /// The victim stands at its point, and the fault strikes.
    Struck,
    /// It is put right, and the victim goes on.
    Healed,
    /// What a witness that is not the victim saw of a fault.
    Fault(Text),
    /// The fault hit where it was meant to: rivals have `sold` or are `waiting`, and so many units must be
    /// oversold in the end. The database may have said something else to the victim than it had to.
    Landed {
        sold: i64,
        waiting: i64,
        oversold: i64,
        is_answer_right: bool,
    },
    /// A SKU, read from rest.
    Stock { total: i64, available: i64 },
    /// What the gate would still admit, and how many orders it has admitted that are not booked, read from rest.
    Gate { left: i64, holds: i64 },
    /// An order, read from rest; `units` by the ledger, `events` that wait in the outbox.
    Order {
        id: String,
        user: String,
        state: String,
        is_live: bool,
        units: i64,
        events: i64,
    },
    /// Nothing is missing before this line.
    End,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// From the first click until it is sold out, and everybody who came until then has an answer.
    Selling,
    /// More buyers come.
    Refusing,
    /// Some pay, some cancel, and what comes back is sold.
    Returning,
    /// All have their answers.
    Over,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Call {
    /// When the buyer wanted to buy; a repeat was `sent` later.
    pub due: u64,
    pub sent: u64,
    pub user: String,
    /// Of the Idempotency-Key: the same key is the same purchase.
    pub key: u8,
    pub answer: Answer,
    pub order: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Change {
    pub sent: u64,
    /// `cancel`, `payments` or, by itself, `expiry`.
    pub kind: Text,
    pub order: String,
    pub is_done: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Cell {
    /// Such as `holder_pause.redis-set-nx.fence.write`.
    pub name: Text,
    /// The checks that have to find something, and why, or why not.
    pub breaks: Vec<Text>,
    /// The next unit is sold within this, from the strike on.
    pub recovery_ms_max: u64,
    pub why: Text,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StockWrite {
    /// Units that were left before it, and after it.
    pub was: i64,
    pub became: i64,
    /// Units that its orders took (below zero), or gave back.
    pub moved: i64,
    /// Generation and token of the last who had claimed the stock.
    pub fence: [i64; 2],
    pub buyers: String,
}

/// What is certain after an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    Booked,
    /// A gate has let it in; booked later.
    Accepted,
    Replayed,
    SoldOut,
    AlreadyBought,
    /// Nothing was sold; the same key may be sent again.
    Busy,
    /// It may have been booked: a timeout, a reset, `outcome-unknown`.
    Open,
    /// Outside the contract.
    Unexpected,
}

/// The same clock at a moment in Unix milliseconds, as databases have it.
pub fn then(unix_ms: i64) -> u64 {
    let age_ms = jiff::Timestamp::now().as_millisecond() - unix_ms;
    now().saturating_sub(u64::try_from(age_ms).unwrap_or_default() * 1_000_000)
}

/// The events of a trial that is under way.
#[derive(Debug, Default)]
pub struct Journal(Mutex<Vec<Event>>);

impl Journal {
    pub fn add(&self, by: impl Into<Text>, what: What) {
        self.add_event(Event(now(), by.into(), what));
    }

    /// One that was written down elsewhere.
    pub fn add_event(&self, event: Event) {
        self.0
            .lock()
            .expect("nothing panics while it is held")
            .push(event);
    }

    pub fn events(&self) -> Vec<Event> {
        self.0
            .lock()
            .expect("nothing panics while it is held")
            .clone()
    }

    /// A trial's file has the trial in its first line, and is there as a whole or not at all.
    pub fn write(&self, path: &Path, trial: &Trial) -> io::Result<()> {
        self.add("journal", What::End);
        let part = path.with_extension("part");
        let mut file = BufWriter::new(File::create(&part)?);
        writeln!(file, "{}", serde_json::to_string(trial)?)?;
        for event in self.events() {
            writeln!(file, "{}", serde_json::to_string(&event)?)?;
        }
        file.flush()?;
        std::fs::rename(part, path)
    }
}

/// The files of trials in `dir`, in their order; or that one, if it is a file.
pub fn files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    if dir.is_file() {
        return Ok(vec![dir.to_path_buf()]);
    }
    let files = std::fs::read_dir(dir)?.map(|file| Ok(file?.path()));
    let mut files: Vec<_> = files.collect::<io::Result<_>>()?;
    files.retain(|path| path.extension().is_some_and(|ext| ext == "jsonl"));
    files.sort();
    Ok(files)
}

/// Every trial in `dir` with its events, in the order of the files. Of a file that is torn, what can be read.
pub fn read(dir: &Path) -> io::Result<Vec<(Trial, Vec<Event>)>> {
    let read = |path| {
        let mut lines = BufReader::new(File::open(path)?).lines();
        let trial = lines.next().ok_or(io::ErrorKind::UnexpectedEof)??;
        let events = lines.map_while(|line| serde_json::from_str(&line.ok()?).ok());
        Ok((serde_json::from_str(&trial)?, events.collect()))
    };
    files(dir)?.iter().map(read).collect()
}
