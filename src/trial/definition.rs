//! Describes a trial: what it measures, under which load, and under which conditions.

mod conditions;
mod design;
mod parameter;
mod stored;
mod subject;
mod target;
mod trial;
mod variant;
mod workload;

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::server::redis::{REDIS, REDLOCK};
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_service::domain::strategy::{Server, StrategyKind};
use serde::{Deserialize, Serialize};

pub use self::conditions::{CROSS_ZONE_RTT_MS, FITTED_RTT_MS, RunConditions};
pub use self::design::{Contention, Deduction, Design, Front};
pub use self::parameter::Parameter;
pub use self::subject::{COMPARED_BATCH_MAX, Configuration, Listing, Subject, Transactions};
pub use self::target::{Target, TargetOptions};
pub use self::trial::{Complexity, Conditions, Trial};
pub use self::variant::Variant;
pub use self::workload::{Failover, Failure, Load, Purpose, Workload};

/// The negative control, which sells without a lock. If it does not oversell, the
/// workload exposes no races and the run is not valid.
pub const CONTROL: StrategyKind = StrategyKind::NoLock;
/// The stock of a timed trial, which is large enough never to sell out.
pub const UNLIMITED_STOCK: u32 = 1_000_000;
/// The survivor of a crash sells these few units, so that its trial ends with a sell-out.
const CRASH_STOCK: u32 = 20;
/// Each of two processes sells one unit before a holder pauses, and both then want the last.
const HOLDER_PAUSE_STOCK: u32 = 3;

/// Returns the servers that `strategy` needs in addition to the database.
pub fn servers_of(strategy: StrategyKind) -> &'static [&'static ServerKind] {
    kinds_of(strategy.spec().server)
}

/// Returns the lab's definition of `server`, if there is a server.
pub fn kinds_of(server: Option<Server>) -> &'static [&'static ServerKind] {
    match server {
        Some(Server::Redis) => &[&REDIS],
        Some(Server::Redlock) => &[&REDLOCK],
        Some(Server::Zookeeper) => &[&ZOOKEEPER],
        Some(Server::Etcd) => &[&ETCD],
        None => &[],
    }
}

/// The arrival process of an open-loop workload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Arrivals {
    /// Evenly spaced requests
    Constant,
    /// Independent requests at random intervals
    #[default]
    Poisson,
    /// 10% of the rate for one second, then the full rate, as when a sale opens
    Step,
    /// A ramp: the rate rises by 20% each second until the service is overloaded
    Stairs,
}

impl Trial {
    /// Returns the trial that kills a process of this row, unless its orders lock no stock row.
    pub fn crash(&self) -> Option<Self> {
        let load = Load {
            stock: CRASH_STOCK,
            skus: 1,
            ..self.load
        };
        (self.deduction() != Some(Deduction::InsertOnly)).then(|| self.under(Workload::Crash, load))
    }

    /// Returns the trial that pauses a holder of this row's lock.
    pub fn holder_pause(&self) -> Self {
        let load = Load {
            stock: HOLDER_PAUSE_STOCK,
            skus: 1,
            ..self.load
        };
        self.under(Workload::HolderPause, load)
    }
}
