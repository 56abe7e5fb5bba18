//! Records the commands of the shop's processes, and tells when they have finished their work.

mod background;
mod breakpoint;
mod consumers;
mod observer;
mod transaction;
mod vocabulary;

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use flashlock_lab::proxy::recorder::{self, Observer};
use tokio::time::{Instant, sleep};

use self::background::Background;
use self::breakpoint::Breakpoint;
pub(super) use self::breakpoint::Hold;
use self::consumers::Consumers;
pub(super) use self::consumers::Message;
use self::observer::ProcessObserver;
use self::transaction::Transaction;
pub(super) use self::vocabulary::Phase;
use self::vocabulary::Vocabulary;
use super::history::{Event, EventKind, Lane, Reply, ReplyKind, Role};
use super::secrets::{MASK, is_sensitive};
use super::statement::{Statement, describe_row, short_value};

/// A timeline keeps its first commands, and the list of sent ones its last. A shop that polls can
/// send any number.
const EVENTS_MAX: usize = 20_000;
const SENT_MAX: usize = 5000;
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The silence after which a message that nobody has acknowledged counts as handled.
const MESSAGE_SILENCE: Duration = Duration::from_millis(400);

#[derive(Clone)]
pub(super) struct Traffic(Arc<Mutex<State>>);

/// A process of the shop.
#[derive(Debug, Clone)]
pub(super) struct Origin {
    pub process: usize,
    pub lane: Lane,
    /// Its name, unless `start` runs it.
    pub program: Option<String>,
}

/// A command that does not belong to a background job.
#[derive(Debug, Clone)]
pub(super) struct Sent {
    id: u64,
    pub at: Instant,
    pub origin: Origin,
    pub statement: Arc<Statement>,
    pub result: Option<Reply>,
}

struct State {
    started: Instant,
    events: Vec<Event>,
    sent: VecDeque<Sent>,
    last_id: u64,
    outstanding: HashMap<u64, Outstanding>,
    last_activity: Instant,
    transactions: HashMap<u64, Transaction>,
    vocabulary: Vocabulary,
    consumers: Consumers,
    background: Background,
    has_consumer: bool,
    breakpoint: Option<Breakpoint>,
}

struct Outstanding {
    connection: u64,
    lane: Lane,
    statement: Arc<Statement>,
    event: Option<usize>,
}

impl Traffic {
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(State {
            started: Instant::now(),
            events: Vec::new(),
            sent: VecDeque::new(),
            last_id: 0,
            outstanding: HashMap::new(),
            last_activity: Instant::now(),
            transactions: HashMap::new(),
            vocabulary: Vocabulary::default(),
            consumers: Consumers::default(),
            background: Background::default(),
            has_consumer: false,
            breakpoint: None,
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("the mutex is not poisoned")
    }

    pub(super) fn observer(&self, origin: Origin) -> Arc<dyn Observer> {
        Arc::new(ProcessObserver {
            traffic: self.clone(),
            origin,
        })
    }

    pub(super) fn vocabulary<T>(&self, access: impl FnOnce(&mut Vocabulary) -> T) -> T {
        access(&mut self.state().vocabulary)
    }

    pub(super) fn consumers<T>(&self, access: impl FnOnce(&mut Consumers) -> T) -> T {
        access(&mut self.state().consumers)
    }

    pub(super) fn enter(&self, phase: Phase) {
        let state = &mut *self.state();
        if state.vocabulary.phase == Phase::Idle {
            // These wait for ever, as a standby does for its leader's lock.
            let shapes = state
                .outstanding
                .drain()
                .map(|(_, it)| it.statement.shape.clone());
            state.vocabulary.idle_shapes.extend(shapes);
        }
        state.vocabulary.phase = phase;
    }

    /// From now on, attributes the commands of both lanes to the buyer who is active.
    pub(super) fn expect_consumer(&self) {
        self.state().has_consumer = true;
    }

    pub(super) fn has_consumer(&self) -> bool {
        self.state().has_consumer
    }

    pub(super) fn note(&self, lane: Lane, kind: EventKind) {
        self.state().note(lane, None, kind);
    }

    pub(super) fn note_at(&self, origin: &Origin, kind: EventKind) {
        self.state().note(origin.lane, origin.program.clone(), kind);
    }

    /// Returns the events since the previous call, and starts a new timeline.
    pub(super) fn take_events(&self) -> Vec<Event> {
        let mut state = self.state();
        state.started = Instant::now();
        state
            .outstanding
            .values_mut()
            .for_each(|command| command.event = None);
        std::mem::take(&mut state.events)
    }

    pub(super) fn sent_since(&self, since: Instant) -> Vec<Sent> {
        let sent = &self.state().sent;
        sent.range(sent.partition_point(|it| it.at < since)..)
            .cloned()
            .collect()
    }

    /// Returns whether a process in one of `lanes` waits for the result of an SQL statement.
    pub(super) fn awaits_database(&self, lanes: &[Lane]) -> bool {
        self.state()
            .outstanding
            .values()
            .any(|it| lanes.contains(&it.lane) && it.statement.role.is_sql())
    }

    /// Returns whether only background jobs have been active for `silence`, after `since`.
    pub(super) fn is_quiet(&self, silence: Duration, since: Instant) -> bool {
        let state = self.state();
        let is_settled = !state.has_consumer
            || state.consumers.message == Message::Settled
            || state.last_activity.elapsed() >= MESSAGE_SILENCE;
        is_settled
            && state.outstanding.is_empty()
            && state.last_activity.max(since).elapsed() >= silence
    }
}

/// Returns whether `condition` has become true within `limit`.
pub(super) async fn wait_until(limit: Duration, condition: impl Fn() -> bool) -> bool {
    let started = Instant::now();
    while !condition() {
        if started.elapsed() > limit {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}

impl Sent {
    pub(super) fn has_changed_data(&self) -> bool {
        let kind = self.result.as_ref().map(|it| it.kind);
        let has_no_rows = matches!(
            kind,
            Some(ReplyKind::Written { rows: 0 } | ReplyKind::Selected { rows: 0 })
        );
        self.statement.effect.changes_data() && !self.has_failed() && !has_no_rows
    }

    pub(super) fn has_failed(&self) -> bool {
        self.result.as_ref().is_some_and(Reply::is_error)
    }
}

impl State {
    fn note(&mut self, lane: Lane, program: Option<String>, kind: EventKind) -> usize {
        let at_ms = self.started.elapsed().as_millis() as u64;
        self.events.push(Event {
            at_ms,
            lane,
            program,
            kind,
        });
        self.events.len() - 1
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Completes `statement`. Returns its round trips, or `None` if it is not to be recorded.
    fn classify(
        &mut self,
        connection: u64,
        statement: &mut Statement,
        round_trips: u32,
    ) -> Option<u32> {
        self.vocabulary.apply(statement);
        self.note_if_background(statement);
        let is_idle = self.vocabulary.idle_shapes.contains(&statement.shape);
        self.transactions
            .entry(connection)
            .or_default()
            .follow(statement, is_idle, round_trips)
    }

    fn record(&mut self, connection: u64, origin: &Origin, statement: Statement) -> u64 {
        let id = self.next_id();
        self.last_activity = Instant::now();
        let command = EventKind::Command(statement.to_command());
        // A fault's event refers to the command after it.
        let is_shown =
            !statement.effect.is_session() || self.events.last().is_some_and(Event::is_fault);
        let event = (is_shown && self.events.len() < EVENTS_MAX)
            .then(|| self.note(origin.lane, origin.program.clone(), command));

        let statement = Arc::new(statement);
        if self.sent.len() == SENT_MAX {
            self.sent.pop_front();
        }
        self.sent.push_back(Sent {
            id,
            at: self.last_activity,
            origin: origin.clone(),
            statement: Arc::clone(&statement),
            result: None,
        });
        self.outstanding.insert(
            id,
            Outstanding {
                connection,
                lane: origin.lane,
                statement,
                event,
            },
        );
        id
    }

    fn complete(&mut self, id: u64, reply: recorder::Reply) {
        let Some(Outstanding {
            statement, event, ..
        }) = self.outstanding.remove(&id)
        else {
            return;
        };
        self.last_activity = Instant::now();
        let is_secret = statement.role == Role::Redis
            && !statement.touches_books
            && is_sensitive(&statement.shape);
        let shown = reply
            .result
            .map(|it| if is_secret { MASK } else { short_value(&it) }.to_string())
            .map(Reply::from);
        if let Some(sent) = self.sent.iter_mut().rfind(|it| it.id == id) {
            sent.result.clone_from(&shown);
        }
        if let Some(EventKind::Command(command)) = event.map(|index| &mut self.events[index].kind) {
            command.result = shown;
            command.row = describe_row(&reply.row).filter(|_| statement.touches_books);
        }
    }
}
