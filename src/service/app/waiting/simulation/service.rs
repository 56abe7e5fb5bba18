//! A process with the real limits, lines, batchers, turns and tickets. Sleeps stand for its servers.

use std::collections::HashSet;
use std::future::pending;
use std::ops::Range;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use uuid::Uuid;

use crate::app::batch::Batcher;
use crate::app::limit::concurrency::Limits;
use crate::app::lock;
use crate::app::waiting::caller::Caller;
use crate::app::waiting::line::{Entry, Line, LockTurns};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::store::{BatchPermit, Dialect, Lane, Permits, StoreError, Tickets, Workload};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// The longest wait for a row lock or a write permit.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strategy {
    Database,
    Gate,
    Lock,
}

#[derive(Debug, Clone)]
pub(crate) struct Setup {
    pub sales: usize,
    /// The rows of this many of the sales stay locked.
    pub blocked: usize,
    pub pool: usize,
    pub strategy: Strategy,
    pub batch_size: usize,
    pub stock: usize,
    /// A booking takes one for its read, and one for its write.
    pub round_trip: Duration,
    /// The database does not respond in this period after the start.
    pub stall: Range<Duration>,
    pub queue_wait: Duration,
}

#[derive(Clone)]
pub(crate) struct Database {
    setup: Arc<Setup>,
    places: Arc<Permits>,
    permit: BatchPermit,
    is_spare: bool,
    started: Instant,
}

/// What the servers hold of one sale.
struct Rows {
    id: Uuid,
    is_blocked: bool,
    distributed_lock: tokio::sync::Mutex<()>,
    buyers: Mutex<HashSet<usize>>,
}

pub(crate) struct Sale {
    pub line: Arc<Line<usize, ()>>,
    database: Database,
    rows: Arc<Rows>,
    limits: Limits,
    prechecks: Batcher<(), ()>,
    checked_at: Arc<Mutex<Option<Instant>>>,
    replays: Arc<Batcher<(), ()>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Response {
    Booked,
    SoldOut,
    Refused,
}

impl Setup {
    pub(crate) fn start(&self) -> Vec<Arc<Sale>> {
        let database = Database {
            setup: Arc::new(self.clone()),
            places: Arc::new(Permits::new(Dialect::Postgres, self.pool)),
            permit: BatchPermit::default(),
            is_spare: false,
            started: Instant::now(),
        };
        let reader = Database {
            is_spare: true,
            ..database.clone()
        };
        let replays = Arc::new(Batcher::new("replay", 1024, 1, move |batch| {
            reader.clone().read_twice(batch)
        }));
        let start = |number| Arc::new(Sale::start(number, database.clone(), Arc::clone(&replays)));
        (0..self.sales).map(start).collect()
    }
}

impl Database {
    fn lane(&self) -> Lane<'_> {
        if self.is_spare {
            Lane::Spare
        } else {
            Lane::Batch(&self.permit)
        }
    }

    async fn wait_for_turn(mut self) -> Self {
        self.permit = self.places.for_batch().await;
        self
    }

    async fn round_trip(&self) {
        sleep(self.setup.round_trip).await;
        if self.setup.stall.contains(&self.started.elapsed()) {
            sleep_until(self.started + self.setup.stall.end).await;
        }
    }

    async fn statement(&self) -> Result<(), StoreError> {
        let _place = self.places.for_statement(self.lane()).await?;
        self.round_trip().await;
        Ok(())
    }

    async fn read_twice(self, batch: Vec<()>) -> Result<Vec<()>, StoreError> {
        self.statement().await?;
        self.statement().await.map(|()| batch)
    }

    async fn book(
        self,
        rows: Arc<Rows>,
        batch: Vec<Entry<usize>>,
    ) -> Result<Vec<Option<()>>, StoreError> {
        let tickets = Tickets(batch.iter().map(|it| it.ticket.clone()).collect());
        let last_deadline = tickets.last_deadline().unwrap();
        let mut began = None;
        let mut _lock = None;
        if self.setup.strategy == Strategy::Lock {
            let acquired = timeout_at(last_deadline, rows.distributed_lock.lock()).await;
            _lock = Some(
                acquired
                    .ok()
                    .filter(|_| tickets.claim_all())
                    .ok_or(StoreError::TimedOut(BusyCause::QueueWait))?,
            );
            began = Some(Instant::now());
        }
        self.statement().await?;

        let wait = LOCK_TIMEOUT.min(last_deadline - Instant::now());
        let _permit = self
            .places
            .for_write(self.lane(), Workload::Stock(rows.id), wait)
            .await?;
        let _place = self.places.for_statement(self.lane()).await?;
        if !tickets.claim_all() {
            return Err(StoreError::TimedOut(BusyCause::QueueWait));
        }
        let began = began.unwrap_or_else(Instant::now);
        if rows.is_blocked {
            sleep(LOCK_TIMEOUT).await;
            return Err(StoreError::TimedOut(BusyCause::QueueWait));
        }
        self.round_trip().await;

        let mut buyers = lock(&rows.buyers);
        let book = |(index, entry): (usize, &Entry<usize>)| {
            let is_claimed = tickets.claim(index);
            assert_eq!(
                is_claimed,
                began < entry.ticket.deadline,
                "only its own deadline counts"
            );
            (is_claimed && buyers.len() < self.setup.stock)
                .then(|| assert!(buyers.insert(entry.purchase)))
        };
        Ok(batch.iter().enumerate().map(book).collect())
    }
}

impl Sale {
    fn start(number: usize, database: Database, replays: Arc<Batcher<(), ()>>) -> Self {
        let setup = &database.setup;
        let rows = Arc::new(Rows {
            id: Uuid::from_u128(number as u128),
            is_blocked: number < setup.blocked,
            distributed_lock: tokio::sync::Mutex::default(),
            buyers: Mutex::default(),
        });
        let limits = Limits::default();
        limits.resize(setup.stock as u64);

        let shared = (database.clone(), Arc::clone(&rows), LockTurns::default());
        let line = Line::start(setup.batch_size, setup.queue_wait, move || {
            let (mut database, rows, lock_turns) = shared.clone();
            async move {
                let mut lock_turn = None;
                if database.setup.strategy == Strategy::Lock {
                    lock_turn = Some(lock_turns.next(database.places.are_taken()).await);
                } else {
                    database = database.wait_for_turn().await;
                }
                move |batch| {
                    let _held = &lock_turn;
                    database.clone().book(Arc::clone(&rows), batch)
                }
            }
        });

        let checked_at = Arc::<Mutex<_>>::default();
        let shared = (database.clone(), Arc::clone(&checked_at));
        let prechecks = Batcher::taking_turns("look", 512, 1, move || {
            let (database, checked_at) = shared.clone();
            database.wait_for_turn().map(|database| {
                move |batch| {
                    let checked_at = Arc::clone(&checked_at);
                    database
                        .clone()
                        .read_twice(batch)
                        .inspect(move |_| *lock(&checked_at) = Some(Instant::now()))
                }
            })
        });
        Self {
            line: Arc::new(line),
            database,
            rows,
            limits,
            prechecks,
            checked_at,
            replays,
        }
    }

    pub(crate) fn sold(&self) -> usize {
        lock(&self.rows.buyers).len()
    }

    fn sells_out_in(&self) -> Duration {
        let setup = &self.database.setup;
        SECOND.mul_f64((setup.stock - self.sold()) as f64 / setup.capacity())
    }

    pub(crate) async fn buy(&self, buyer: usize) -> Response {
        match self.try_to_buy(buyer).await {
            Ok(Some(())) => Response::Booked,
            Ok(None) => Response::SoldOut,
            Err(refusal) => {
                assert!(matches!(refusal, Refusal::Busy { .. }), "{refusal:?}");
                let _no_replay = timeout(SECOND, self.replays.submit(())).await;
                Response::Refused
            }
        }
    }

    async fn try_to_buy(&self, buyer: usize) -> Result<Option<()>, Refusal> {
        let Database { setup, places, .. } = &self.database;
        let caller = Caller::arriving(setup.queue_wait, || pending().boxed());
        let can_skip =
            lock(&self.checked_at).is_some_and(|at| at.elapsed() < SECOND || places.are_taken());
        if !can_skip || self.sold() == setup.stock {
            caller
                .wait_for(pin!(self.prechecks.submit(()).map(|it| Ok(it?))))
                .await?;
        }
        let room = self
            .limits
            .enter(|| self.line.patience(self.sells_out_in()))
            .map(|it| it.ok_or(BusyCause::QueueFull.into()));
        let _room = caller.wait_for(pin!(room)).await?;
        let _place = Arc::clone(&self.line).reach_head(caller.arrived).await?;
        if self.sold() == setup.stock {
            return Ok(None);
        }
        if setup.strategy == Strategy::Gate {
            sleep(setup.round_trip).await;
        }
        self.line.book(buyer, caller.deadline).await
    }

    /// A payment reads its order, and then writes.
    pub(crate) async fn pay(&self) -> Result<(), StoreError> {
        self.database.statement().await?;
        let _permit = self
            .database
            .places
            .for_write(Lane::Shared, Workload::Payment(self.rows.id), LOCK_TIMEOUT)
            .await?;
        self.database.statement().await
    }
}
