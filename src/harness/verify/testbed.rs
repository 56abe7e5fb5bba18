//! Three adapter processes that contend for one lock, and the timeline of what they do.

use std::cell::{Cell, RefCell};
use std::io;
use std::time::Duration;

use futures::{FutureExt, try_join};
use rustix::process::Signal;
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::expiry::{self, Key};
use super::record::Process::{A, B, C};
use super::record::{Action, Defect, Event, Finding, Process};
use crate::harness::bench::journal::now;
use crate::harness::lab::proxy::Proxy;
use crate::harness::lab::{Lab, LabError, Node};
use crate::harness::server::{ServerKind, etcd, postgres, redis, zookeeper};
use crate::harness::verify::adapter::protocol::{Acquired, Backend, Done, HoldState, Operation};
use crate::harness::verify::adapter::{Adapter, AdapterError, Launch, Pending, Problem};
use crate::harness::verify::faults::{direct, proxied};

/// The wait of one attempt. It is short, so that the start of a granted lease is known closely.
pub(super) const ATTEMPT_WAIT_MS: u64 = 100;
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(30);
/// The time for commands that a library sends after it has replied.
pub(super) const SETTLE: Duration = Duration::from_millis(100);
const FREE_LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a check ended early.
pub(super) enum Stop {
    Found(Finding),
    Adapter(AdapterError),
}

/// What is needed to start a testbed.
#[derive(Clone, Copy)]
pub(super) struct Site<'a> {
    pub lab: &'a Lab,
    pub launch: &'a Launch,
    /// The servers of all testbeds, unless the backend is Redis.
    pub shared: &'a [Node],
}

pub(super) struct AdapterTestbed<'a> {
    pub site: Site<'a>,
    pub lease: Duration,
    adapters: [Adapter; 3],
    /// The proxies between A and each server.
    pub proxies: Vec<Proxy>,
    /// Redis servers are not shared, so that all their keys belong to this testbed's locks.
    pub redis: Vec<Node>,
    /// The keys that existed before the check, while the lock was free.
    idle_keys: Vec<Key>,
    lock: String,
    started: u64,
    timeline: RefCell<Vec<Event>>,
    pub has_killed: Cell<bool>,
}

/// An `acquire` whose reply has not been read.
pub(super) struct Attempt {
    process: Process,
    asked: u64,
    pending: Pending,
}

/// A granted lock. The server granted it no later than `granted`, and may not expire it before
/// `valid_until`. Delays only shorten this interval, so they cannot produce a false overlap.
#[derive(Clone, Copy)]
pub(super) struct Hold {
    pub process: Process,
    pub id: u64,
    pub granted: u64,
    pub valid_until: u64,
}

pub(super) enum Reply {
    Granted(Hold),
    Refused,
    Failed,
}

pub(super) fn server_kind(backend: Backend) -> &'static ServerKind {
    match backend {
        Backend::Redis => &redis::REDIS,
        Backend::Redlock => &redis::REDLOCK,
        Backend::Zookeeper => &zookeeper::ZOOKEEPER,
        Backend::Etcd => &etcd::ETCD,
        Backend::Postgres => &postgres::POSTGRES,
    }
}

/// Returns the nanoseconds after an `acquire` was sent for which its lease is certainly valid.
pub(super) fn validity_ns(backend: Backend, lease: Duration) -> u64 {
    let share = match backend {
        // Locks can share a session, whose last heartbeat came before the request.
        Backend::Zookeeper | Backend::Etcd => 0.5,
        // The rest allows for a library's own margin for clock drift.
        Backend::Redis | Backend::Redlock | Backend::Postgres => 0.9,
    };
    lease.mul_f64(share).as_nanos() as u64
}

pub(super) fn inconclusive(reason: &str) -> Stop {
    Stop::Found(Finding::Inconclusive(reason.to_string()))
}

impl<'a> AdapterTestbed<'a> {
    pub(super) async fn start(site: Site<'a>, lease_ms: u64) -> Result<Self, Stop> {
        let mut launch = site.launch.clone();
        launch.hello.lease_ms = lease_ms;
        let redis = match launch.hello.backend {
            backend @ (Backend::Redis | Backend::Redlock) => {
                site.lab.start(server_kind(backend), &[]).await?
            }
            _ => Vec::new(),
        };
        let servers = if redis.is_empty() {
            site.shared
        } else {
            &redis
        };
        let (victim, proxies) = proxied(site.lab, &launch, servers).await?;
        let other = direct(&launch, servers);
        let adapters = try_join!(
            Adapter::start(&victim),
            Adapter::start(&other),
            Adapter::start(&other)
        )?;

        Ok(Self {
            site,
            lease: Duration::from_millis(lease_ms),
            adapters: adapters.into(),
            proxies,
            redis,
            idle_keys: Vec::new(),
            lock: String::new(),
            started: now(),
            timeline: RefCell::default(),
            has_killed: Cell::new(false),
        })
    }

    /// Switches to a new lock, and has every process use it once to connect and load scripts.
    pub(super) async fn reset(&mut self) -> Result<(), Stop> {
        self.lock = Uuid::new_v4().to_string();
        self.proxies.iter().for_each(Proxy::open);
        for process in [A, B, C] {
            self.release(self.acquire_free(process).await?).await?;
        }
        sleep(SETTLE).await;
        self.idle_keys = expiry::keys(&self.redis).await?;
        self.take_timeline();
        self.started = now();
        Ok(())
    }

    pub(super) fn backend(&self) -> Backend {
        self.site.launch.hello.backend
    }

    pub(super) fn adapter(&self, process: Process) -> &Adapter {
        &self.adapters[process as usize]
    }

    /// Fails if an adapter has violated the protocol, or has exited without being killed.
    pub(super) fn check_adapters(&self) -> Result<(), AdapterError> {
        let mut alive = self.adapters.iter().skip(self.has_killed.get().into());
        alive
            .find_map(|adapter| adapter.failed().now_or_never())
            .map_or(Ok(()), Err)
    }

    /// Returns the Redis keys that were created or changed during the check.
    pub(super) async fn new_keys(&self) -> io::Result<Vec<Key>> {
        let mut keys = expiry::keys(&self.redis).await?;
        keys.retain(|key| !key.is_in(&self.idle_keys));
        Ok(keys)
    }

    pub(super) fn send_acquire(&self, process: Process, wait_ms: u64) -> Attempt {
        let name = self.lock.clone();
        Attempt {
            process,
            asked: now(),
            pending: self
                .adapter(process)
                .send(Operation::Acquire { name, wait_ms }),
        }
    }

    pub(super) async fn finish(&self, attempt: Attempt) -> Result<Reply, Stop> {
        let Attempt {
            process,
            asked,
            pending,
        } = attempt;
        let id = pending.id;
        let Some(Acquired { acquired, .. }) = self.reply(process, pending).await? else {
            return Ok(Reply::Failed);
        };
        if !acquired {
            self.note(process, Action::Refused);
            return Ok(Reply::Refused);
        }

        let valid_until = asked + validity_ns(self.backend(), self.lease);
        let valid_until_ms = self.elapsed_ms(valid_until);
        self.note(process, Action::Acquired { valid_until_ms });
        Ok(Reply::Granted(Hold {
            process,
            id,
            granted: now(),
            valid_until,
        }))
    }

    pub(super) async fn attempt(&self, process: Process) -> Result<Reply, Stop> {
        self.finish(self.send_acquire(process, ATTEMPT_WAIT_MS))
            .await
    }

    /// Retries until the lock is granted. The caller sets the deadline.
    pub(super) async fn acquire(&self, process: Process) -> Result<Hold, Stop> {
        loop {
            if let Reply::Granted(hold) = self.attempt(process).await? {
                return Ok(hold);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Acquires the lock when nobody should hold it.
    pub(super) async fn acquire_free(&self, process: Process) -> Result<Hold, Stop> {
        let hold = timeout(FREE_LOCK_TIMEOUT, self.acquire(process)).await;
        hold.unwrap_or_else(|_| Err(inconclusive("a free lock could not be acquired")))
    }

    /// Returns whether `process` can acquire an unrelated lock, which shows that it still works.
    pub(super) async fn is_working(&self, process: Process) -> Result<bool, Stop> {
        let name = Uuid::new_v4().to_string();
        let wait_ms = ATTEMPT_WAIT_MS;
        let pending = self
            .adapter(process)
            .send(Operation::Acquire { name, wait_ms });
        let hold = pending.id;
        let reply = self.reply::<Acquired>(process, pending).await?;
        let is_granted = reply.is_some_and(|reply| reply.acquired);
        if is_granted {
            let pending = self.adapter(process).send(Operation::Release { hold });
            self.reply::<Done>(process, pending).await?;
        }
        Ok(is_granted)
    }

    pub(super) fn send_release(&self, hold: Hold) -> Pending {
        self.note(hold.process, Action::Releasing);
        self.adapter(hold.process)
            .send(Operation::Release { hold: hold.id })
    }

    pub(super) async fn release(&self, hold: Hold) -> Result<(), Stop> {
        self.reply::<Done>(hold.process, self.send_release(hold))
            .await
            .map(drop)
    }

    pub(super) async fn is_held(&self, hold: Hold) -> Result<bool, Stop> {
        let pending = self
            .adapter(hold.process)
            .send(Operation::IsHeld { hold: hold.id });
        let state = self.reply::<HoldState>(hold.process, pending).await?;
        let held = state.is_some_and(|state| state.held);
        self.note(hold.process, Action::IsHeld { held });
        Ok(held)
    }

    /// Waits for a reply. Returns `None` if the library reported an error, as it may under a fault.
    pub(super) async fn reply<T: DeserializeOwned>(
        &self,
        process: Process,
        pending: Pending,
    ) -> Result<Option<T>, Stop> {
        match pending.reply().await {
            Ok(reply) => Ok(Some(reply)),
            Err(AdapterError {
                problem: Problem::Library { message, .. },
                ..
            }) => {
                self.note(process, Action::Failed { error: message });
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn pause(&self, process: Process) {
        self.adapter(process).signal(Signal::STOP);
        self.note(process, Action::Paused);
    }

    pub(super) fn resume(&self, process: Process) {
        self.note(process, Action::Resumed);
        self.adapter(process).signal(Signal::CONT);
    }

    /// Kills A, and discards any message of it that a proxy holds.
    pub(super) fn kill_victim(&self) {
        self.adapter(A).signal(Signal::KILL);
        self.proxies.iter().for_each(Proxy::cut);
        self.has_killed.set(true);
        self.note(A, Action::Killed);
    }

    /// Closes the connections on which a proxy holds a message of A.
    pub(super) fn disconnect_victim(&self) {
        self.proxies.iter().for_each(Proxy::cut);
        self.note(A, Action::Disconnected);
    }

    /// Appends an event. Of a series of equal events, only the first and the last are kept.
    pub(super) fn note(&self, process: Process, action: Action) {
        let mut timeline = self.timeline.borrow_mut();
        let is_same = |event: &Event| event.process == process && event.action == action;
        if timeline
            .last_chunk::<2>()
            .is_some_and(|last| last.iter().all(is_same))
        {
            timeline.pop();
        }
        timeline.push(Event {
            at_ms: self.elapsed_ms(now()),
            process,
            action,
        });
    }

    pub(super) fn take_timeline(&self) -> Vec<Event> {
        self.timeline.take()
    }

    fn elapsed_ms(&self, at: u64) -> f64 {
        (at.saturating_sub(self.started) / 1_000_000) as f64
    }
}

impl Hold {
    /// Fails if both leases were valid at the same time. Neither may have been released.
    pub(super) fn check_excludes(self, other: Self) -> Result<(), Stop> {
        if self.granted.max(other.granted) < self.valid_until.min(other.valid_until) {
            return Err(Defect::Overlap.into());
        }
        Ok(())
    }
}

impl From<Defect> for Stop {
    fn from(defect: Defect) -> Self {
        Self::Found(Finding::Defect(defect))
    }
}

impl From<AdapterError> for Stop {
    fn from(error: AdapterError) -> Self {
        Self::Adapter(error)
    }
}

impl From<LabError> for Stop {
    fn from(error: LabError) -> Self {
        inconclusive(&error.to_string())
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        inconclusive(&error.to_string())
    }
}
