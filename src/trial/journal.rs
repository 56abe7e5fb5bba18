//! The journal format: a JSON Lines file with the trial's parameters, followed by one event per
//! line.
//!
//! All verdicts and metrics are computed from these files alone.

mod bounds;
mod stored;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

pub use flashlock_platform::clock::now;
use flashlock_platform::json_lines::JsonLines;
pub use flashlock_service::strategy::locked::record::{LockStep, Step};
use serde::{Deserialize, Serialize};

use crate::definition::Trial;

type Text = Cow<'static, str>;

/// The line number of the first event in a journal file.
pub(super) const FIRST_EVENT_LINE: usize = 2;

/// A timestamp, the name of the observer, and the observation.
///
/// Timestamps are nanoseconds of `CLOCK_MONOTONIC`, which all processes on a machine share.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "stored::Line")]
pub struct Event(pub u64, pub Text, pub EventKind);

/// The content of an event.
#[derive(Debug, Clone, Serialize, Deserialize, strum::EnumTryAs)]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// A phase begins. It lasts until the next phase begins.
    Phase(Phase),
    /// A purchase request has completed.
    Call(Call),
    /// A payment or cancellation request has completed, an order has expired, or one of its events
    /// has been delivered.
    Change(Change),
    /// A product page request, sent at `sent`, has succeeded.
    Look { sent: u64 },
    /// The cumulative resource counters of one process, such as CPU time, commands and log bytes.
    Work(BTreeMap<Text, u64>),
    /// The journal must contain this evidence.
    #[serde(
        rename = "work",
        serialize_with = "stored::required",
        skip_deserializing
    )]
    Required(Evidence),
    /// The run was suspended, for `duration_ms` at the longest.
    #[serde(
        rename = "work",
        serialize_with = "stored::suspended",
        skip_deserializing
    )]
    Suspended {
        effect: Suspension,
        duration_ms: u64,
    },
    /// A service process has observed a lock event.
    Lock(LockStep),
    /// A database trigger has recorded a committed stock write.
    Write(StockWrite),
    /// A server or service process has exited unexpectedly.
    Died,
    /// The trial runs this fault scenario.
    Cell(Cell),
    /// The victim has reached the injection point, and the fault is injected.
    Struck,
    /// The fault has ended, and the victim continues.
    Healed,
    /// A note on the fault's outcome or on an independent observation of it.
    Fault(Text),
    /// An independent observation has confirmed the fault.
    Landed {
        /// The number of units that rivals bought during the fault.
        sold: i64,
        /// The number of transactions that were blocked when the fault ended.
        waiting: i64,
        /// The number of units that must be oversold at the end of the sale.
        oversold: i64,
        /// Whether the victim received the expected response, and rivals were excluded if they had
        /// to be.
        is_answer_right: bool,
    },
    /// The final stock of one SKU.
    Stock { total: i64, available: i64 },
    /// The final state of the gate: its available units and its reservations without an order.
    Gate { left: i64, holds: i64 },
    /// The final state of an order.
    Order {
        id: String,
        user: String,
        state: String,
        is_live: bool,
        /// The net quantity that the stock ledger has deducted for the order.
        units: i64,
        /// The number of the order's events in the outbox.
        events: i64,
    },
    /// The last line of a complete journal.
    End,
}

/// Events that only some trials record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Evidence {
    Gate,
    StockWrites,
    LockEvents,
}

/// What a suspension of the run did to a trial.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr)]
pub enum Suspension {
    /// An earlier attempt was suspended and discarded.
    #[strum(serialize = "repeated_after_ms")]
    Repeated,
    /// This attempt was suspended.
    #[strum(serialize = "suspended_ms")]
    Void,
}

/// The observer of a final state that was read through the API, which does not show the outbox.
pub const REST: &str = "rest";

/// A phase of the workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Lasts until the stock is sold out and all pending requests have completed.
    Selling,
    /// The load continues against the sold-out activity.
    Refusing,
    /// Some orders are paid and some cancelled, and the returned units are sold again.
    Returning,
    /// All requests have completed.
    Over,
}

/// One attempt to buy one unit.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Call {
    /// The scheduled start of the purchase, which all its retries share.
    pub due: u64,
    /// When this attempt was sent.
    pub sent: u64,
    /// The buyer's id.
    pub user: String,
    /// The idempotency key. Attempts with the same user and key belong to one purchase.
    pub key: u8,
    /// The outcome of this attempt.
    pub answer: Answer,
    /// The order id in the response, if any.
    pub order: Option<String>,
}

/// An attempted state transition of an order.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Change {
    /// When the request was first sent, the order expired, or the event occurred.
    pub sent: u64,
    /// `cancel`, `payments`, `expiry`, `delivery`, or `refund-due` for a payment that bought
    /// nothing.
    pub kind: Text,
    /// The order's id.
    pub order: String,
    /// Whether the transition succeeded.
    pub is_done: bool,
}

impl Change {
    // The values of `kind`. The first two are also the last segment of their API path.
    pub(super) const CANCEL: &str = "cancel";
    pub(super) const PAYMENT: &str = "payments";
    pub(super) const REFUND_DUE: &str = "refund-due";
    pub(super) const EXPIRY: &str = "expiry";
    pub const DELIVERY: &str = "delivery";

    pub(super) fn is_delivery(&self) -> bool {
        self.kind == Self::DELIVERY
    }

    pub(super) fn is_refund_due(&self) -> bool {
        self.kind == Self::REFUND_DUE
    }

    pub(super) fn is_payment(&self) -> bool {
        self.kind == Self::PAYMENT
    }
}

/// The name and expectations of a fault scenario.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Cell {
    /// The scenario's name, such as `holder_pause.redis-set-nx.fence.write`.
    pub name: Text,
    /// The ids of the invariants that must be violated.
    pub breaks: Vec<Text>,
    /// The longest acceptable time from the injection to the next sale.
    pub recovery_ms_max: u64,
    /// The reason for the expected outcome.
    pub why: Text,
}

impl Cell {
    pub fn predicts_violation(&self, invariant: &str) -> bool {
        self.breaks.iter().any(|id| id == invariant)
    }
}

/// A committed update of the available stock.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StockWrite {
    /// The available units before the write.
    pub was: i64,
    /// The available units after the write.
    pub became: i64,
    /// The change that the transaction's orders justify: negative for purchases, positive for
    /// returns.
    pub moved: i64,
    /// The generation and fencing token in the stock row.
    pub fence: [i64; 2],
    /// The users whose orders the transaction wrote, separated by commas.
    pub buyers: String,
}

/// The outcome of a purchase request, as far as the client can know it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The order was created.
    Booked,
    /// A gate has reserved the stock, and the order will be written asynchronously.
    Accepted,
    /// An earlier request with the same idempotency key created the order.
    Replayed,
    /// No stock is available.
    SoldOut,
    /// The user already has a live order.
    AlreadyBought,
    /// This attempt had no effect and can be retried with the same key.
    Busy,
    /// The outcome is indeterminate, after a timeout, a connection reset or `outcome-unknown`.
    Open,
    /// The response violates the API contract.
    Unexpected,
}

impl Answer {
    /// Returns whether the client should repeat the request with the same idempotency key.
    pub(crate) fn is_retryable(self) -> bool {
        matches!(self, Self::Busy | Self::Open)
    }
}

/// Converts a past time in Unix milliseconds, as the database stores it, to the clock of [`now`].
pub fn then(unix_ms: i64) -> u64 {
    let age_ms = jiff::Timestamp::now().as_millisecond() - unix_ms;
    now().saturating_sub(u64::try_from(age_ms).unwrap_or_default() * 1_000_000)
}

/// An in-memory buffer for the events of a running trial.
#[derive(Debug, Default)]
pub struct Journal(Mutex<Vec<Event>>);

impl Journal {
    /// Appends an event with the current time and the observer `by`.
    pub fn add(&self, by: impl Into<Text>, kind: EventKind) {
        self.add_event(Event(now(), by.into(), kind));
    }

    /// Appends an event that already has a timestamp.
    pub fn add_event(&self, event: Event) {
        self.0
            .lock()
            .expect("the mutex is not poisoned")
            .push(event);
    }

    /// Declares that the journal must contain `evidence`. Otherwise, a check could not tell missing
    /// events from events that the trial does not record.
    pub fn require(&self, evidence: Evidence) {
        self.add(stored::REQUIRED, EventKind::Required(evidence));
    }

    /// Records that the run was suspended for `duration`.
    pub(crate) fn add_suspension(&self, effect: Suspension, duration: Duration) {
        let duration_ms = duration.as_millis() as u64;
        self.add(
            stored::WATCH,
            EventKind::Suspended {
                effect,
                duration_ms,
            },
        );
    }

    /// Returns a copy of the events in insertion order.
    pub fn events(&self) -> Vec<Event> {
        self.0.lock().expect("the mutex is not poisoned").clone()
    }

    /// Appends [`EventKind::End`] and writes the journal to `path` atomically.
    pub fn write(&self, path: &Path, trial: &Trial) -> io::Result<()> {
        self.add("journal", EventKind::End);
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

/// Returns the journal files in `dir`, sorted by name. If `dir` is a file, returns only that file.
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

/// Reads the trial of one journal, and returns it with an iterator that reads the events. The events end
/// before the first line that is unreadable or has a number out of [`bounds`]. If the trial has such a
/// number, there are none.
///
/// # Errors
///
/// Fails if the file cannot be opened, or if its first line is not a trial with a known strategy.
pub(crate) fn open(path: &Path) -> io::Result<(Trial, impl Iterator<Item = Event>)> {
    JsonLines::open(path)
        .and_then(parse)
        .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

fn parse(mut lines: JsonLines) -> io::Result<(Trial, impl Iterator<Item = Event>)> {
    let mut trial: Trial = lines.header()?;
    let is_trial_intact = bounds::enforce(&mut trial);

    // A journal is one trial, which is void without its last event.
    let lines = is_trial_intact
        .then(|| lines.values())
        .into_iter()
        .flatten();
    let events = lines.map_while(|line| line.ok().filter(bounds::contain));
    Ok((trial, events))
}

#[cfg(test)]
mod tests {
    use flashlock_service::domain::strategy::StrategyKind;

    use super::*;

    #[test]
    fn an_unknown_strategy_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("sale.jsonl");
        std::fs::write(&path, r#"{"strategy":"redis-set-nx"}"#).unwrap();
        assert_eq!(open(&path).unwrap().0.strategy(), StrategyKind::RedisSetNx);

        std::fs::write(&path, r#"{"strategy":"redis-setnx"}"#).unwrap();
        let error = open(&path).err().unwrap().to_string();
        assert!(
            error.ends_with(r#"sale.jsonl: unknown strategy "redis-setnx""#),
            "{error}"
        );
    }
}
