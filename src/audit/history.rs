//! Everything that an audit observes. The verdicts are computed from this alone.

mod command;
mod entry;
mod file;

use std::collections::{BTreeMap, BTreeSet};

use flashlock_platform::facts::Facts;
use serde::{Deserialize, Serialize};

pub(super) use self::command::{Access, Assignment, Command, Reply, ReplyKind, Verb};
pub(super) use self::entry::{BrokenInvariant, Change, Entry, Progress};
pub(super) use self::file::Writer;
use super::trial::{Experiment, Flow, Position, Trial};

/// The format of new histories. Those of 1bc9cdd have no number, and lack the fields with defaults.
pub(super) const FORMAT: u32 = 5;
/// The last format whose audits waited for the counter only if a unit was to spare, and only before late buyers.
pub(super) const FORMAT_2AE70DC: u32 = 4;
/// The last format whose commands have no [`Access`], and whose faults met a stock of two.
pub(super) const FORMAT_2451D25: u32 = 3;

#[derive(Debug)]
pub(super) struct History {
    pub header: Header,
    pub observations: Vec<Observation>,
    /// The runs that something else has spoiled, which their doubt names. Their trials ran again.
    pub spoiled: Vec<Observation>,
    /// The commands that the shop has sent without a request, and that are no position of any trial.
    pub background: Vec<String>,
    /// Whether the run ended by itself, which includes reaching its time limit.
    pub is_finished: bool,
    pub damaged_lines: usize,
}

/// What is known before the first trial.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Header {
    #[serde(default)]
    pub format: u32,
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
    #[serde(default)]
    pub is_strict: bool,
    /// The names in `--accept`.
    #[serde(default)]
    pub accepted: Vec<String>,
    /// The seed of the random walks, if any were to run.
    pub seed: Option<u64>,
    #[serde(default)]
    pub flows: Vec<Flow>,
    #[serde(default)]
    pub products: Vec<String>,
    pub stock_taken: Option<StockTaken>,
    /// The step of a purchase that adds a line to a cart.
    pub line_step: Option<usize>,
    /// The first step of a purchase after its cart has been filled.
    pub checkout_step: Option<usize>,
    /// The hardware, and the version of flashlock.
    #[serde(default)]
    pub machine: Facts,
}

/// When a unit leaves the shop's counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum StockTaken {
    Cart,
    Order,
    Payment,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Promises {
    pub one_order_per_user: bool,
    pub one_order_per_cart: bool,
    pub recover_s: Option<u32>,
    /// Shop files and histories may have this key. It has no effect, because sending `{{key}}` says the same.
    #[serde(rename = "idempotency_keys", skip_serializing)]
    _idempotency_keys: bool,
}

/// What undisturbed purchases have shown.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Behavior {
    pub sites: BTreeMap<Flow, Vec<Site>>,
    /// The normalized names of the Redis keys that serve as locks, with their time to live in milliseconds.
    pub leases: BTreeMap<String, u64>,
    /// Whether an order reaches the books after its response.
    pub is_queued: bool,
    /// Whether Redis was started, and received no command.
    pub ignores_redis: bool,
    /// Whether a request can cause work after its response, or in another process.
    pub has_consumer: bool,
    /// Whether the shop refuses both to cancel a paid order and to take payment for a cancelled one.
    pub is_payment_final: bool,
    /// The name and the rows of the largest table, if resets are slow.
    pub slow_table: Option<(String, u64)>,
    /// The time that one copy of the shop has taken to start.
    pub start_s: f64,
    /// Whether the unit of a cancelled order was seen to return to the stock.
    pub restocks: bool,
    pub kept_messages: Option<KeptMessages>,
    /// The actions that work only in the process that ran `prepare`, with the other one's response.
    pub one_process_actions: BTreeMap<Flow, String>,
    /// The quantities above one that the shop sells, with the shapes of such a purchase's commands.
    #[serde(skip)]
    pub quantities: BTreeMap<i64, BTreeSet<String>>,
}

/// Messages that a consumer leaves unacknowledged without any fault.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct KeptMessages {
    pub queues: BTreeSet<String>,
    /// Whether their work is still to come. Otherwise, a second delivery would repeat it in a later trial.
    pub are_scheduled: bool,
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
    #[serde(default)]
    pub effect: Effect,
    /// Whether the command belongs to the consumer of the order, and not to the request.
    #[serde(default)]
    pub is_consumer: bool,
    #[serde(default)]
    pub verb: Verb,
    #[serde(default)]
    pub touches_stock: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Role {
    Read,
    Write,
    Commit,
    Redis,
    Publish,
    Deliver,
    /// A consumer settles its message, with or without success.
    Acknowledge,
    /// The end of an HTTP step.
    Boundary,
    /// A statement that only starts a transaction or sets up a session.
    Housekeeping,
}

/// What a command does to the shop's data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Effect {
    #[default]
    None,
    Change,
    /// It may both read and change, as a script or a stored procedure does.
    Routine,
    /// It takes or releases a named lock.
    Lock,
    /// It locks rows or tables until the end of its transaction.
    RowLock,
    /// It reads or prolongs the user's session.
    SessionRead,
    SessionChange,
}

/// A command that the shop still repeats when the time for recovery has passed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Repetition {
    pub command: String,
    pub result: Option<String>,
    pub count: usize,
}

/// One run of a trial.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Observation {
    pub trial: Trial,
    pub stock: i64,
    /// False if buyer A never came to the trial's position, or B took no part.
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
    /// Whether the time limit of the audit has ended it.
    #[serde(default)]
    pub is_cut_short: bool,
    pub repetition: Option<Repetition>,
    /// The last response to a purchase that has neither succeeded nor been refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unanswered: Option<String>,
    /// What still failed when the time to recover from the trial's fault had passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unrecovered: Option<String>,
    /// The queues whose consumers have received no message since the shop started.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub silent_queues: BTreeSet<String>,
    /// The time that requests have waited after a response with status 429.
    #[serde(default)]
    pub throttled_ms: u64,
    /// The time at its end, since the shop became ready.
    pub ended_s: f64,
    #[serde(default)]
    pub duration_s: f64,
    /// Whether its crash or error came after the faults of earlier trials, and did not return after a restart.
    #[serde(default)]
    pub follows_faults: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<Entry>,
    /// The file's invariants that have returned new rows at the end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub broken: Vec<BrokenInvariant>,
    /// The invariants that returned rows from the start. Those rows are ignored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub broken_before: Vec<String>,
    /// Whether a shorter walk shows its violation.
    #[serde(default)]
    pub is_shrunk: bool,
    /// Whether a limit has ended the shrinking at this walk.
    #[serde(default)]
    pub may_shrink_further: bool,
    /// For a race of moves that have all succeeded, the numbers of sold units that a serial order can explain.
    pub serial_sold: Option<BTreeSet<i64>>,
    /// What the last move has done, if it was traced.
    #[serde(skip)]
    pub trace: Trace,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Trace {
    pub sites: Vec<Site>,
    /// The tables and keys that it has changed through the proxies.
    pub written: BTreeSet<String>,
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
    /// Whether it was refused, and nothing tells the response from that for a lack of stock.
    #[serde(default)]
    pub is_sold_out: bool,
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

/// All but `left` count from the start of the trial.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Books {
    pub sold: i64,
    pub left: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<i64>,
    pub payments: Option<i64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Event {
    pub at_ms: u64,
    pub lane: Lane,
    /// The name of the process, unless it is one that `start` runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    #[serde(flatten)]
    pub kind: EventKind,
}

/// One of the two copies of the shop's processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Lane {
    A,
    B,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(super) enum EventKind {
    Command(Command),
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
    Restarted,
    Requeued,
    TablesLocked,
    /// The process ended by itself.
    Exited,
}

impl History {
    pub(super) fn new(header: Header) -> Self {
        Self {
            header,
            observations: Vec::new(),
            spoiled: Vec::new(),
            background: Vec::new(),
            is_finished: false,
            damaged_lines: 0,
        }
    }

    pub(super) fn runs_of(&self, trial: &Trial) -> impl Iterator<Item = &Observation> {
        self.observations
            .iter()
            .filter(move |it| it.trial == *trial)
    }
}

impl Behavior {
    pub(super) fn sites_of(&self, flow: Flow) -> &[Site] {
        self.sites.get(&flow).map_or(&[], Vec::as_slice)
    }

    pub(super) fn site_of(&self, trial: &Trial) -> Option<&Site> {
        self.sites_of(trial.flow)
            .iter()
            .find(|site| Some(&site.position) == trial.position.as_ref())
    }

    /// Returns whether the fault of `trial` strikes a consumer, and not a request.
    pub(super) fn fails_consumer(&self, trial: &Trial) -> bool {
        trial.experiment.is_failure() && self.site_of(trial).is_some_and(|it| it.is_consumer)
    }

    /// Returns whether the consumer of a purchase acknowledges its message.
    pub(super) fn acknowledges(&self) -> bool {
        let last = self
            .sites_of(Flow::Purchase)
            .iter()
            .rfind(|site| site.role.is_consumption());
        last.is_some_and(|site| site.role == Role::Acknowledge)
    }
}

impl Site {
    /// Returns whether a consumer writes to the tables of the books here.
    pub(super) fn is_deferred_write(&self) -> bool {
        self.is_consumer && self.role.is_sql() && self.changes_books()
    }

    /// Returns whether the command reads the books without a lock.
    pub(super) fn reads_books(&self) -> bool {
        self.touches_books
            && self.effect == Effect::None
            && matches!(self.role, Role::Read | Role::Redis)
    }

    pub(super) fn changes_books(&self) -> bool {
        self.touches_books && self.effect.changes_data()
    }
}

impl Role {
    pub(super) fn is_sql(self) -> bool {
        matches!(
            self,
            Self::Read | Self::Write | Self::Commit | Self::Housekeeping
        )
    }

    pub(super) fn is_consumption(self) -> bool {
        matches!(self, Self::Deliver | Self::Acknowledge)
    }
}

impl Effect {
    pub(super) fn is_session(self) -> bool {
        matches!(self, Self::SessionRead | Self::SessionChange)
    }

    pub(super) fn changes_data(self) -> bool {
        matches!(self, Self::Change | Self::Routine)
    }
}

impl Event {
    /// Returns `None` unless the event is a command.
    pub(super) fn role(&self) -> Option<Role> {
        self.command().map(|it| it.role)
    }

    pub(super) fn command(&self) -> Option<&Command> {
        match &self.kind {
            EventKind::Command(command) => Some(command),
            _ => None,
        }
    }

    pub(super) fn is_fault(&self) -> bool {
        matches!(
            self.kind,
            EventKind::ReplyLost | EventKind::RequestFailed | EventKind::Killed
        )
    }

    /// Returns whether it is neither a command nor a response.
    pub(super) fn is_interference(&self) -> bool {
        !matches!(
            self.kind,
            EventKind::Command(_) | EventKind::Response { .. }
        )
    }
}

impl Observation {
    pub(super) fn new(trial: Trial) -> Self {
        Self {
            stock: trial.stock(),
            is_reached: trial.position.is_none(),
            trial,
            rival: None,
            has_retried: false,
            attempts: Vec::new(),
            books: None,
            final_books: None,
            doubt: None,
            events: Vec::new(),
            is_cut_short: false,
            repetition: None,
            unanswered: None,
            unrecovered: None,
            silent_queues: BTreeSet::new(),
            throttled_ms: 0,
            ended_s: 0.0,
            duration_s: 0.0,
            follows_faults: false,
            entries: Vec::new(),
            broken: Vec::new(),
            broken_before: Vec::new(),
            is_shrunk: false,
            may_shrink_further: false,
            serial_sold: None,
            trace: Trace::default(),
        }
    }

    /// Returns whether the absence of a violation in this run means something.
    pub(super) fn is_decided(&self) -> bool {
        self.is_reached && self.doubt.is_none() && self.final_books.is_some()
    }
}

impl Books {
    /// Returns the units in orders and in the holds of carts.
    pub(super) fn taken(&self) -> i64 {
        self.sold + self.held.unwrap_or(0)
    }
}

impl Lane {
    pub(super) const BOTH: [Self; 2] = [Self::A, Self::B];

    pub(super) fn alternating(index: usize) -> Self {
        Self::BOTH[index % 2]
    }
}
