//! The incidents: for each, a load, the set-up that fails under it, and the set-up that does not.

use std::path::{Path, PathBuf};
use std::time::Duration;

use flashlock_document::text::{Text, text};
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::{Renewal, StrategyKind};
use flashlock_service::strategy::Flaw;
use serde::{Deserialize, Serialize};

use super::metric::Metric;
use crate::definition::{
    self, Arrivals, Conditions, Configuration, Subject, Trial, UNLIMITED_STOCK, Workload,
};

/// The options of `flashlock incident`.
#[derive(Debug, Default, clap::Args, Serialize, Deserialize)]
pub struct IncidentPlan {
    /// Incidents to run (default: all)
    #[arg(value_enum, value_name = "NAME")]
    pub incidents: Vec<Incident>,

    /// Number of concurrent clients, instead of each incident's own
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub clients: Option<u16>,
}

#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    clap::ValueEnum,
    Serialize,
    Deserialize,
    strum::Display,
    strum::IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Incident {
    /// Redis GET, then DECRBY, oversells
    CheckThenDecrement,
    /// Redis is the only stock check, and loses its last second
    LostAofTail,
    /// The work under a lock outlasts its lease
    ExpiredLock,
    /// FOR UPDATE waiters fill the connection pool, and unrelated pages stall
    PoolExhaustion,
    /// Thousands of clients retry a version check
    OptimisticLivelock,
}

/// One of an incident's two trials.
#[derive(Debug, Clone, Copy, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Version {
    Failure,
    Fix,
}

pub(super) struct Spec {
    pub load: Load,
    failure: Setup,
    fix: Setup,
    /// The failure is present if this metric reaches `threshold`.
    pub symptom: Metric,
    pub threshold: f64,
    /// The metrics that are reported with the symptom.
    pub context: &'static [Metric],
}

/// What both trials of an incident are subjected to.
pub(super) struct Load {
    pub clients: u16,
    stock: u32,
    /// The length of a trial that does not sell out.
    duration_ms: Option<u64>,
    /// Limits how fast new buyers arrive.
    buyers_per_s: Option<f64>,
    /// The delay that is added to inserting an order.
    work_ms: f64,
    lease_ms: Option<u64>,
    /// How long a client waits for a response.
    pub timeout: Duration,
    pub retry_delay: Duration,
    pub side_effect: Option<SideEffect>,
}

/// Something that happens during the purchases.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SideEffect {
    RedisPowerLoss,
    /// Visitors request the page of another activity.
    UnrelatedPageViews,
}

/// The configuration of the service and the activity.
pub(super) struct Setup {
    pub strategy: StrategyKind,
    guard: Guard,
    renewal: Renewal,
    pub flaw: Option<Flaw>,
    /// The purchases per second that each process admits.
    pub admitted_per_s: Option<u32>,
}

const SPIKE: Load = Load {
    clients: 400,
    stock: 100,
    duration_ms: None,
    buyers_per_s: None,
    work_ms: 0.0,
    lease_ms: None,
    timeout: Duration::from_secs(15),
    retry_delay: Duration::from_millis(20),
    side_effect: None,
};

const CHECK_THEN_DECREMENT: Spec = Spec {
    load: SPIKE,
    failure: flawed(StrategyKind::RedisLua, Flaw::CheckThenDecrement),
    // The database still checks nothing, so the script alone makes the difference.
    fix: flawed(StrategyKind::RedisLua, Flaw::TrustRedis),
    symptom: Metric::OversoldUnits,
    threshold: 1.0,
    context: &[Metric::Orders],
};

const LOST_AOF_TAIL: Spec = Spec {
    load: Load {
        clients: 16,
        stock: 400,
        buyers_per_s: Some(100.0),
        side_effect: Some(SideEffect::RedisPowerLoss),
        ..SPIKE
    },
    failure: CHECK_THEN_DECREMENT.fix,
    fix: production(StrategyKind::RedisLua),
    ..CHECK_THEN_DECREMENT
};

const EXPIRED_LOCK: Spec = Spec {
    load: Load {
        clients: 3,
        stock: 6,
        work_ms: 600.0,
        lease_ms: Some(400),
        ..SPIKE
    },
    failure: Setup {
        renewal: Renewal::None,
        ..production(StrategyKind::RedisSetNx)
    },
    fix: Setup {
        guard: Guard::Fence,
        ..production(StrategyKind::RedisSetNx)
    },
    ..CHECK_THEN_DECREMENT
};

const POOL_EXHAUSTION: Spec = Spec {
    load: Load {
        clients: 200,
        stock: UNLIMITED_STOCK,
        duration_ms: Some(6000),
        work_ms: 20.0,
        timeout: Duration::from_secs(1),
        retry_delay: Duration::from_millis(500),
        side_effect: Some(SideEffect::UnrelatedPageViews),
        ..SPIKE
    },
    failure: flawed(StrategyKind::DbForUpdate, Flaw::UnboundedWaiters),
    fix: Setup {
        // Two processes then admit less than the 50 orders per second that the row lock allows.
        admitted_per_s: Some(15),
        ..production(StrategyKind::DbForUpdate)
    },
    symptom: Metric::PageP50Ms,
    threshold: 1000.0,
    context: &[
        Metric::Timeouts,
        Metric::Refusals,
        Metric::Orders,
        Metric::UnconfirmedOrders,
    ],
};

const OPTIMISTIC_LIVELOCK: Spec = Spec {
    load: Load {
        clients: 2000,
        stock: UNLIMITED_STOCK,
        duration_ms: Some(5000),
        ..SPIKE
    },
    failure: flawed(StrategyKind::DbVersion, Flaw::ClientRetries),
    fix: production(StrategyKind::DbConditionalUpdate),
    symptom: Metric::AttemptsPerOrder,
    threshold: 10.0,
    context: &[Metric::Orders, Metric::OrdersPerS],
};

const fn production(strategy: StrategyKind) -> Setup {
    Setup {
        strategy,
        guard: Guard::None,
        renewal: Renewal::Watchdog,
        flaw: None,
        admitted_per_s: None,
    }
}

const fn flawed(strategy: StrategyKind, flaw: Flaw) -> Setup {
    Setup {
        flaw: Some(flaw),
        ..production(strategy)
    }
}

impl Incident {
    pub(super) fn spec(self) -> Spec {
        match self {
            Self::CheckThenDecrement => CHECK_THEN_DECREMENT,
            Self::LostAofTail => LOST_AOF_TAIL,
            Self::ExpiredLock => EXPIRED_LOCK,
            Self::PoolExhaustion => POOL_EXHAUSTION,
            Self::OptimisticLivelock => OPTIMISTIC_LIVELOCK,
        }
    }

    /// Explains what goes wrong.
    pub fn failure(self) -> Text {
        match self {
            Self::CheckThenDecrement => text!("incident-decrement-failure"),
            Self::LostAofTail => text!("incident-aof-failure"),
            Self::ExpiredLock => text!("incident-lease-failure"),
            Self::PoolExhaustion => text!("incident-pool-failure"),
            Self::OptimisticLivelock => text!("incident-livelock-failure"),
        }
    }

    /// Explains what the second trial changes.
    pub fn fix(self) -> Text {
        match self {
            Self::CheckThenDecrement => text!("incident-decrement-fix"),
            Self::LostAofTail => text!("incident-aof-fix"),
            Self::ExpiredLock => text!("incident-lease-fix"),
            Self::PoolExhaustion => text!("incident-pool-fix"),
            Self::OptimisticLivelock => text!("incident-livelock-fix"),
        }
    }

    /// Returns the servers that must be installed.
    pub fn servers(self) -> &'static [&'static ServerKind] {
        if self.needs_redis() {
            &[&POSTGRES, &REDIS]
        } else {
            &[&POSTGRES]
        }
    }

    fn needs_redis(self) -> bool {
        self.spec().fix.strategy.spec().server.is_some()
    }

    /// Returns the path of a trial's journal in the run directory `dir`.
    pub fn journal(self, version: Version, dir: &Path) -> PathBuf {
        dir.join(format!("{self}-{version}.jsonl"))
    }
}

impl Version {
    pub(super) const BOTH: [Self; 2] = [Self::Failure, Self::Fix];
}

impl Spec {
    pub(super) fn setup(&self, version: Version) -> &Setup {
        match version {
            Version::Failure => &self.failure,
            Version::Fix => &self.fix,
        }
    }

    pub(super) fn trial(&self, incident: Incident, version: Version) -> Trial {
        let setup = self.setup(version);
        let handler = setup
            .flaw
            .map(|flaw| format!(" (replaced by --flaw {flaw})"));
        Trial {
            subject: Subject::Strategy(Configuration {
                guard: setup.guard,
                lease_ms: self.load.lease_ms,
                is_unrenewed: setup.renewal == Renewal::None,
                // This has no batching, which would flatter the fixes.
                ..Configuration::plain(setup.strategy)
            }),
            workload: Workload::Fault(format!(
                "{incident} {version}{}",
                handler.unwrap_or_default()
            )),
            load: definition::Load {
                skus: 1,
                stock: self.load.stock,
                crowd: self.load.clients,
                lasts_ms: self.load.duration_ms,
                rate: self.load.buyers_per_s,
                arrivals: Arrivals::Constant,
            },
            conditions: Conditions {
                hold_ms: self.load.work_ms,
                ..Conditions::default()
            },
            ..Trial::default()
        }
    }
}
