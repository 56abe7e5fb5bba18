//! Three adapter processes, and the servers and proxies between them.

use std::io;
use std::sync::Arc;

use flashlock_lab::adapter::{Adapter, AdapterError, Launch};
use flashlock_lab::proxy::Proxy;
use flashlock_lab::{Lab, LabError, Node};
use futures::{FutureExt, try_join};
use tokio::sync::Mutex;

use super::clock::Clock;
use super::history::Contract;
use super::record::{Finding, Process};
use super::recorder::Recorder;
use super::servers::{self, direct, proxied};

/// Why a sequence cannot go on.
pub(super) enum Stop {
    /// The result of the sequence is no better than this.
    Gap(Finding),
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

/// What a sequence needs from its testbed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Setup {
    pub lease_ms: u64,
    pub has_clock: bool,
    pub has_rival_proxies: bool,
}

/// What has to be replaced before the next sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Damage {
    None,
    Victim,
    /// The current sequence can finish, but the servers have changed their roles.
    Servers,
    /// Not even the current sequence can finish.
    All,
}

pub(super) struct AdapterTestbed<'a> {
    pub site: Site<'a>,
    setup: Setup,
    adapters: [Arc<Adapter>; 3],
    /// How to start A, without a clock.
    victim: Launch,
    /// The proxies between A and each server.
    pub proxies: Vec<Proxy>,
    /// The proxies between B and each server, if the setup has them.
    pub rival_proxies: Vec<Proxy>,
    /// The wall clock of A, if the setup has it.
    pub clock: Option<Clock>,
    /// Redis servers are not shared, so that all their keys belong to this testbed's locks.
    pub redis: Vec<Node>,
    pub damage: Damage,
}

pub(super) fn inconclusive(reason: &str) -> Stop {
    Stop::Gap(Finding::Inconclusive(reason.to_string()))
}

pub(super) fn untested(reason: &str) -> Stop {
    Stop::Gap(Finding::Untested(reason.to_string()))
}

impl<'a> AdapterTestbed<'a> {
    /// Returns a testbed with `setup`, for which it reuses as much of `previous` as it can.
    pub(super) async fn prepare(
        site: Site<'a>,
        previous: Option<Self>,
        setup: Setup,
    ) -> Result<Self, Stop> {
        let reusable = previous.filter(|testbed| {
            testbed.damage <= Damage::Victim
                && testbed.setup.lease_ms == setup.lease_ms
                && testbed.setup.has_rival_proxies == setup.has_rival_proxies
        });
        let Some(mut testbed) = reusable else {
            return Self::start(site, setup).await;
        };
        testbed.proxies.iter().for_each(Proxy::open);
        if testbed.damage == Damage::Victim || testbed.setup != setup {
            testbed.adapter(Process::A).kill();
            let (launch, clock) = with_clock(site, &testbed.victim, setup)?;
            let _turn = site.starting.lock().await;
            testbed.adapters[0] = Arc::new(Adapter::start_patiently(&launch).await?);
            testbed.clock = clock;
            testbed.setup = setup;
            testbed.damage = Damage::None;
        }
        Ok(testbed)
    }

    async fn start(site: Site<'a>, setup: Setup) -> Result<Self, Stop> {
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
        let (victim, proxies) = proxied(site.lab, &launch, servers).await?;
        let (clocked_victim, clock) = with_clock(site, &victim, setup)?;
        let observer = direct(&launch, servers);
        let (rival, rival_proxies) = if setup.has_rival_proxies {
            proxied(site.lab, &launch, servers).await?
        } else {
            (observer.clone(), Vec::new())
        };
        let _turn = site.starting.lock().await;
        let adapters = try_join!(
            Adapter::start_patiently(&clocked_victim),
            Adapter::start_patiently(&rival),
            Adapter::start_patiently(&observer)
        )?;

        Ok(Self {
            site,
            setup,
            adapters: <[Adapter; 3]>::from(adapters).map(Arc::new),
            victim,
            proxies,
            rival_proxies,
            clock,
            redis,
            damage: Damage::None,
        })
    }

    pub(super) fn adapter(&self, process: Process) -> &Adapter {
        &self.adapters[process.index()]
    }

    /// Returns a recorder with an empty history and with new locks.
    pub(super) fn recorder(&self) -> Recorder {
        let contract = Contract {
            backend: self.site.launch.hello.backend,
            lease_ms: self.setup.lease_ms,
            capabilities: self.adapter(Process::A).library.capabilities,
        };
        Recorder::new(contract, self.adapters.clone())
    }

    /// Returns the error of `process` if it has exited or has violated the protocol.
    pub(super) fn failure(&self, process: Process) -> Option<AdapterError> {
        self.adapter(process).failed().now_or_never()
    }
}

impl Drop for AdapterTestbed<'_> {
    /// Tasks that are being cancelled may still refer to the adapters.
    fn drop(&mut self) {
        self.adapters.iter().for_each(|adapter| adapter.kill());
    }
}

fn with_clock(site: Site, victim: &Launch, setup: Setup) -> io::Result<(Launch, Option<Clock>)> {
    let mut launch = victim.clone();
    let clock = setup
        .has_clock
        .then(|| Clock::install(site.lab, &mut launch));
    Ok((launch, clock.transpose()?))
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
