//! Follows the commands of the shop's processes, and holds buyer A at a position.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

use super::history::{Event, EventKind, Lane, Role, Site};
use super::statement::{Statement, short_value};
use super::trial::Position;
use crate::harness::lab::proxy::recorder::{Action, Command, Observer};

/// Later commands of a trial are not recorded. A shop that polls can send any number.
const EVENTS_MAX: usize = 20_000;
const QUIET_POLL: Duration = Duration::from_millis(5);

#[derive(Clone)]
pub(super) struct Traffic(Arc<Mutex<State>>);

/// The observer of one process's proxies.
struct LaneObserver(Traffic, Lane);

/// Buyer A, held at a site. Dropping this releases it.
pub(super) struct Hold {
    pub site: Site,
    resume: oneshot::Sender<Action>,
}

/// A command that does not belong to a background job.
#[derive(Debug, Clone)]
pub(super) struct Sent {
    pub at: Instant,
    pub lane: Lane,
    pub shape: String,
    pub role: Role,
}

struct State {
    started: Instant,
    events: Vec<Event>,
    sent: Vec<Sent>,
    next_id: u64,
    outstanding: HashMap<u64, Outstanding>,
    last_activity: Instant,
    sessions: HashMap<u64, Session>,
    learning: Learning,
    /// The shapes of the commands that the shop sends when it has no request.
    idle_shapes: HashSet<String>,
    book_tables: BTreeSet<String>,
    has_seen_redis: bool,
    progress: Progress,
    breakpoint: Option<Breakpoint>,
}

struct Outstanding {
    connection: u64,
    lane: Lane,
    role: Role,
    event: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Learning {
    Nothing,
    /// All commands belong to background jobs.
    Background,
    /// All commands set the stock or read the books.
    BookTables,
}

/// How far buyer A has come.
#[derive(Default)]
struct Progress {
    step: usize,
    occurrences: HashMap<String, usize>,
    round_trips: u32,
}

struct Breakpoint {
    /// `None` holds at every position.
    position: Option<Position>,
    holds: mpsc::UnboundedSender<Hold>,
}

/// The transaction of one connection, as far as its statements show it.
#[derive(Default)]
struct Session {
    is_autocommit_off: bool,
    is_in_transaction: bool,
    /// Whether the transaction has a statement that an idle shop does not send.
    is_foreground: bool,
    touches_books: bool,
    /// The round trips of the housekeeping since the previous command.
    round_trips: u32,
}

impl Traffic {
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(State {
            started: Instant::now(),
            events: Vec::new(),
            sent: Vec::new(),
            next_id: 0,
            outstanding: HashMap::new(),
            last_activity: Instant::now(),
            sessions: HashMap::new(),
            learning: Learning::Nothing,
            idle_shapes: HashSet::new(),
            book_tables: BTreeSet::new(),
            has_seen_redis: false,
            progress: Progress::default(),
            breakpoint: None,
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("the mutex is not poisoned")
    }

    pub(super) fn observer(&self, lane: Lane) -> Arc<dyn Observer> {
        Arc::new(LaneObserver(self.clone(), lane))
    }

    pub(super) fn learn(&self, learning: Learning) {
        self.state().learning = learning;
    }

    pub(super) fn add_book_tables(&self, tables: BTreeSet<String>) {
        self.state().book_tables.extend(tables);
    }

    pub(super) fn has_seen_redis(&self) -> bool {
        self.state().has_seen_redis
    }

    pub(super) fn note(&self, lane: Lane, kind: EventKind) {
        self.state().note(lane, kind);
    }

    /// Returns the events since the previous call, and starts a new timeline.
    pub(super) fn take_events(&self) -> Vec<Event> {
        let mut state = self.state();
        state.started = Instant::now();
        state.sent.clear();
        state
            .outstanding
            .values_mut()
            .for_each(|command| command.event = None);
        std::mem::take(&mut state.events)
    }

    /// Returns the commands of the current timeline that were sent after `since`.
    pub(super) fn sent_since(&self, since: Instant) -> Vec<Sent> {
        let state = self.state();
        state
            .sent
            .iter()
            .filter(|it| it.at >= since)
            .cloned()
            .collect()
    }

    pub(super) fn awaits_database(&self, lane: Lane) -> bool {
        let state = self.state();
        state
            .outstanding
            .values()
            .any(|it| it.lane == lane && it.role != Role::Redis)
    }

    /// Waits until only background jobs have been active for `silence`. Returns false if that does not
    /// happen within `limit`.
    pub(super) async fn wait_for_quiet(&self, silence: Duration, limit: Duration) -> bool {
        let started = Instant::now();
        loop {
            let is_quiet = {
                let state = self.state();
                state.outstanding.is_empty()
                    && state.last_activity.max(started).elapsed() >= silence
            };
            if is_quiet || started.elapsed() > limit {
                return is_quiet;
            }
            sleep(QUIET_POLL).await;
        }
    }

    /// Holds A once at `position`, or else at every position. The channel closes with the breakpoint.
    pub(super) fn set_breakpoint(
        &self,
        position: Option<Position>,
    ) -> mpsc::UnboundedReceiver<Hold> {
        let (holds, receiver) = mpsc::unbounded_channel();
        let mut state = self.state();
        state.progress = Progress::default();
        state.breakpoint = Some(Breakpoint { position, holds });
        receiver
    }

    pub(super) fn has_breakpoint(&self) -> bool {
        self.state().breakpoint.is_some()
    }

    pub(super) fn clear_breakpoint(&self) {
        self.state().breakpoint = None;
    }

    /// Attributes the following commands of process A to `step`.
    pub(super) fn begin_step(&self, step: usize) {
        self.state().progress = Progress {
            step,
            ..Progress::default()
        };
    }

    /// Passes the position after the current step, which has sent `request`.
    pub(super) async fn end_step(&self, request: &str) {
        let resumed = self.state().pass(None, request, Role::Boundary, false);
        wait_for_release(resumed).await;
    }
}

impl Hold {
    pub(super) fn resume(self, action: Action) {
        let _connection_closed = self.resume.send(action);
    }
}

async fn wait_for_release(resumed: Option<oneshot::Receiver<Action>>) -> Action {
    match resumed {
        Some(resumed) => resumed.await.unwrap_or(Action::Forward),
        None => Action::Forward,
    }
}

impl State {
    fn note(&mut self, lane: Lane, kind: EventKind) -> usize {
        let at_ms = self.started.elapsed().as_millis() as u64;
        self.events.push(Event { at_ms, lane, kind });
        self.events.len() - 1
    }

    /// Returns whether a command touches the books, or `None` if it is housekeeping or belongs to a
    /// background job.
    ///
    /// A transaction is in the background as long as it has only statements that an idle shop sends.
    /// Its text alone would not do, because every transaction ends with the same `COMMIT`.
    fn classify(&mut self, connection: u64, statement: &Statement) -> Option<bool> {
        match self.learning {
            Learning::Background => drop(self.idle_shapes.insert(statement.shape.clone())),
            Learning::BookTables if !self.idle_shapes.contains(&statement.shape) => {
                self.book_tables.extend(statement.tables.iter().cloned());
            }
            Learning::BookTables | Learning::Nothing => {}
        }
        self.has_seen_redis |= statement.role == Role::Redis;
        let is_idle = self.idle_shapes.contains(&statement.shape) || statement.waits_for_jobs();
        let touches_books = !statement.tables.is_disjoint(&self.book_tables);

        let session = self.sessions.entry(connection).or_default();
        match statement.role {
            Role::Housekeeping => {
                session.follow(&statement.text);
                None
            }
            Role::Commit => {
                session.is_in_transaction = false;
                let touches_books = std::mem::take(&mut session.touches_books);
                std::mem::take(&mut session.is_foreground).then_some(touches_books)
            }
            _ if session.is_in_transaction || session.is_autocommit_off => {
                session.is_foreground |= !is_idle;
                session.touches_books |= touches_books;
                session.is_foreground.then_some(touches_books)
            }
            _ => (!is_idle).then_some(touches_books),
        }
    }

    /// Advances buyer A by one position. Returns a channel to wait on if it is held there.
    fn pass(
        &mut self,
        shape: Option<&str>,
        text: &str,
        role: Role,
        touches_books: bool,
    ) -> Option<oneshot::Receiver<Action>> {
        let breakpoint = self.breakpoint.as_ref()?;
        let occurrences = self
            .progress
            .occurrences
            .entry(shape.unwrap_or_default().to_string())
            .or_default();
        let position = Position {
            step: self.progress.step,
            command: shape.map(str::to_string),
            occurrence: std::mem::replace(occurrences, *occurrences + 1),
        };
        let round_trips = std::mem::take(&mut self.progress.round_trips);
        if breakpoint
            .position
            .as_ref()
            .is_some_and(|it| *it != position)
        {
            return None;
        }

        let (resume, resumed) = oneshot::channel();
        let site = Site {
            position,
            text: text.to_string(),
            role,
            touches_books,
            round_trips,
            holds_lease: false,
        };
        breakpoint.holds.send(Hold { site, resume }).ok()?;
        self.breakpoint
            .take_if(|breakpoint| breakpoint.position.is_some());
        Some(resumed)
    }

    fn record(
        &mut self,
        connection: u64,
        lane: Lane,
        statement: Statement,
        touches_books: bool,
    ) -> u64 {
        let Statement {
            text, shape, role, ..
        } = statement;
        let at = Instant::now();
        self.last_activity = at;
        let event = (self.events.len() < EVENTS_MAX).then(|| {
            self.sent.push(Sent {
                at,
                lane,
                shape,
                role,
            });
            let result = None;
            self.note(
                lane,
                EventKind::Command {
                    text,
                    role,
                    touches_books,
                    result,
                },
            )
        });
        self.next_id += 1;
        self.outstanding.insert(
            self.next_id,
            Outstanding {
                connection,
                lane,
                role,
                event,
            },
        );
        self.next_id
    }
}

impl Session {
    /// Follows a statement that may start a transaction, or switch autocommit.
    fn follow(&mut self, sql: &str) {
        let sql = sql.to_uppercase().replace(' ', "");
        self.is_in_transaction |= sql.starts_with("BEGIN") || sql.starts_with("START");
        if let Some((_, value)) = sql.split_once("AUTOCOMMIT=") {
            self.is_autocommit_off = value.starts_with('0') || value.starts_with("OFF");
        }
    }
}

#[async_trait]
impl Observer for LaneObserver {
    async fn request(&self, connection: u64, command: Command, round_trips: u32) -> (u64, Action) {
        /// No recorded command has this id.
        const IGNORED: (u64, Action) = (0, Action::Forward);

        let Self(traffic, lane) = self;
        let statement = Statement::new(&command);
        let (touches_books, resumed) = {
            let mut state = traffic.state();
            let touches_books = state.classify(connection, &statement);
            let session = state.sessions.entry(connection).or_default();
            session.round_trips += round_trips;
            if statement.role == Role::Housekeeping {
                return IGNORED;
            }
            let round_trips = std::mem::take(&mut session.round_trips);
            let Some(touches_books) = touches_books else {
                return IGNORED;
            };
            let Statement {
                shape, text, role, ..
            } = &statement;
            let resumed = (*lane == Lane::A).then(|| {
                state.progress.round_trips = round_trips;
                state.pass(Some(shape), text, *role, touches_books)
            });
            (touches_books, resumed.flatten())
        };

        let action = wait_for_release(resumed).await;
        (
            traffic
                .state()
                .record(connection, *lane, statement, touches_books),
            action,
        )
    }

    fn response(&self, id: u64, outcome: Option<String>) {
        let mut state = self.0.state();
        let Some(command) = state.outstanding.remove(&id) else {
            return;
        };
        state.last_activity = Instant::now();
        let event = command.event.map(|index| &mut state.events[index].kind);
        if let Some(EventKind::Command { result, .. }) = event {
            *result = outcome.map(|outcome| short_value(&outcome).to_string());
        }
    }

    fn closed(&self, connection: u64) {
        let mut state = self.0.state();
        state.sessions.remove(&connection);
        state
            .outstanding
            .retain(|_, command| command.connection != connection);
    }
}
