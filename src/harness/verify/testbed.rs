//! Three adapter processes that contend for one lock, and the timeline of what they do.

mod operations;

use std::cell::{Cell, RefCell};
use std::io;
use std::time::Duration;

use futures::{FutureExt, try_join};
use rustix::process::Signal;
use tokio::sync::Mutex;
use tokio::time::sleep;
use uuid::Uuid;

pub(super) use self::operations::{Attempt, Hold, Reply};
use super::clock::Clock;
use super::expiry::{self, Key};
use super::record::Process::{A, A2, B, C};
use super::record::{Action, Defect, Event, Finding, Limit, Process};
use crate::harness::bench::journal::now;
use crate::harness::lab::proxy::{Proxy, Side};
use crate::harness::lab::{Lab, LabError, Node};
use crate::harness::verify::adapter::protocol::{Backend, Capabilities};
use crate::harness::verify::adapter::{Adapter, AdapterError, Launch};
use crate::harness::verify::servers::{self, direct, proxied};

/// The wait of one attempt. It is short, so that the start of a granted lease is known closely.
pub(super) const ATTEMPT_WAIT_MS: u64 = 100;
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(30);
/// The time for commands that a library sends after it has replied.
pub(super) const SETTLE: Duration = Duration::from_millis(100);
const COMMAND_CHARS_MAX: usize = 80;

/// Why a check ended early.
pub(crate) enum Stop {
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
    /// Testbeds start their adapters in turn, because fifteen JVMs at once can miss their deadline.
    pub starting: &'a Mutex<()>,
}

/// What a check needs from its testbed. Checks with the same setup can share one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Setup {
    pub lease_ms: u64,
    pub has_clock: bool,
    pub has_rival_proxies: bool,
}

pub(super) struct AdapterTestbed<'a> {
    pub site: Site<'a>,
    pub setup: Setup,
    pub lease: Duration,
    adapters: [Adapter; 3],
    /// The proxies between A and each server.
    pub proxies: Vec<Proxy>,
    /// The proxies between B and each server, if the setup has them.
    pub rival_proxies: Vec<Proxy>,
    /// The wall clock of A, if the setup has it.
    pub clock: Option<Clock>,
    /// Redis servers are not shared, so that all their keys belong to this testbed's locks.
    pub redis: Vec<Node>,
    /// The keys that existed before the check, while the lock was free.
    idle_keys: Vec<Key>,
    /// The lock that the current check is about.
    pub lock: Uuid,
    pub started: u64,
    timeline: RefCell<Vec<Event>>,
    pub has_killed: Cell<bool>,
    /// Whether A and A2 are persistent owners, as opposed to new ones each time.
    pub reuses_owner: Cell<bool>,
    /// When the last attempt that was refused had been sent.
    pub last_refusal: Cell<u64>,
}

/// Returns the nanoseconds after an `acquire` was sent for which its lease is certainly valid.
pub(super) fn validity_ns(backend: Backend, lease: Duration) -> u64 {
    let share = if backend.has_sessions() {
        // Locks can share a session, whose last heartbeat came before the request.
        0.5
    } else {
        // The rest allows for a library's own margin for clock drift.
        0.9
    };
    lease.mul_f64(share).as_nanos() as u64
}

pub(super) fn inconclusive(reason: &str) -> Stop {
    Stop::Found(Finding::Inconclusive(reason.to_string()))
}

pub(super) fn untested(reason: &str) -> Stop {
    Stop::Found(Finding::Untested(reason.to_string()))
}

impl<'a> AdapterTestbed<'a> {
    pub(super) async fn start(site: Site<'a>, setup: Setup) -> Result<Self, Stop> {
        let mut launch = site.launch.clone();
        launch.hello.lease_ms = setup.lease_ms;
        let redis = if launch.hello.backend.is_redis() {
            servers::start(site.lab, launch.hello.backend).await?
        } else {
            Vec::new()
        };
        let servers = if redis.is_empty() {
            site.shared
        } else {
            &redis
        };
        let (mut victim, proxies) = proxied(site.lab, &launch, servers).await?;
        let clock = setup
            .has_clock
            .then(|| Clock::install(site.lab, &mut victim))
            .transpose()?;
        let observer = direct(&launch, servers);
        let (rival, rival_proxies) = if setup.has_rival_proxies {
            proxied(site.lab, &launch, servers).await?
        } else {
            (observer.clone(), Vec::new())
        };
        let _turn = site.starting.lock().await;
        let adapters = try_join!(
            Adapter::start(&victim),
            Adapter::start(&rival),
            Adapter::start(&observer)
        )?;

        Ok(Self {
            site,
            setup,
            lease: Duration::from_millis(setup.lease_ms),
            adapters: adapters.into(),
            proxies,
            rival_proxies,
            clock,
            redis,
            idle_keys: Vec::new(),
            lock: Uuid::nil(),
            started: now(),
            timeline: RefCell::default(),
            has_killed: Cell::new(false),
            reuses_owner: Cell::new(false),
            last_refusal: Cell::new(0),
        })
    }

    /// Switches to a new lock, and has every process use it once to connect and load scripts.
    pub(super) async fn reset(&mut self) -> Result<(), Stop> {
        self.lock = Uuid::new_v4();
        self.reuses_owner.set(self.capabilities().owners);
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

    pub(super) fn capabilities(&self) -> Capabilities {
        self.adapter(A).library.capabilities
    }

    pub(super) fn adapter(&self, process: Process) -> &Adapter {
        let [victim, rival, observer] = &self.adapters;
        match process {
            A | A2 => victim,
            B => rival,
            C => observer,
        }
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

    /// Drops the request of A that a proxy holds, and closes its connection.
    pub(super) fn drop_request(&self) {
        self.proxies.iter().for_each(Proxy::cut);
        self.note(A, Action::RequestDropped);
    }

    /// Has the server answer the request of A that a proxy holds with an error.
    pub(super) fn reject_request(&self) {
        self.proxies.iter().for_each(Proxy::reject);
        self.note(A, Action::RequestRejected);
    }

    /// Notes the `commands` of A, the last of which a proxy holds.
    pub(super) fn note_held(&self, commands: &[String], side: Side) {
        for (command, number) in commands.iter().zip(1..) {
            let command = command.chars().take(COMMAND_CHARS_MAX).collect();
            let action = match side {
                _ if number < commands.len() => Action::Sent { command },
                Side::Request => Action::RequestHeld { command },
                Side::Reply => Action::ReplyHeld { command },
            };
            self.note(A, action);
        }
    }

    pub(super) fn note(&self, process: Process, action: Action) {
        self.note_on(self.lock, process, action);
    }

    /// Appends an event. Of a series of equal events, only the first and the last are kept.
    pub(super) fn note_on(&self, lock: Uuid, process: Process, action: Action) {
        let is_other_lock = lock != self.lock;
        let mut timeline = self.timeline.borrow_mut();
        let is_same = |event: &Event| {
            event.process == process
                && event.is_other_lock == is_other_lock
                && event.action == action
        };
        if timeline
            .last_chunk::<2>()
            .is_some_and(|last| last.iter().all(is_same))
        {
            timeline.pop();
        }
        timeline.push(Event {
            at_ms: self.elapsed_ms(now()),
            process,
            is_other_lock,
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

impl From<Defect> for Stop {
    fn from(defect: Defect) -> Self {
        Self::Found(Finding::Defect(defect))
    }
}

impl From<Limit> for Stop {
    fn from(limit: Limit) -> Self {
        Self::Found(Finding::Limit(limit))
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
