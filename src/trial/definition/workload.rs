//! What the buyers of a trial do.

use std::fmt;

use super::Arrivals;

/// The size of a sale, and how its buyers arrive.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Load {
    /// The total number of units over all SKUs.
    pub stock: u32,
    /// The number of SKUs. Zero is treated as one.
    pub skus: u16,
    /// The number of concurrent clients in a closed loop.
    pub crowd: u16,
    /// Buyers per second in an open loop, or `None` for a closed loop.
    pub rate: Option<f64>,
    /// The arrival process of an open loop.
    pub arrivals: Arrivals,
    /// The time for which new buyers arrive. Without it, they arrive until the stock is sold out.
    pub lasts_ms: Option<u64>,
}

/// The kind of a trial.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Workload {
    /// Clients buy a small stock, cancel and pay.
    #[default]
    SellOut,
    /// A short closed loop, which measures a rate of the sell-out trial with the same name.
    Slice,
    /// A slice of several seconds, which can measure a lock that polls.
    LongSlice,
    /// A slice with more clients, in the search for the highest rate.
    SaturationStep,
    /// An open loop whose rate rises until it finds the capacity.
    Ramp,
    /// An open loop at this share of the capacity.
    Latency { percent: u8 },
    /// An open loop at the rate that all rows of a run share.
    Steady,
    /// A process is killed inside its transaction, and another sells the rest.
    Crash,
    /// The holder of a library's lock pauses before its write, past its lease.
    HolderPause,
    /// A node of a library's server fails while the lock is held.
    Failover(Failover),
    /// A fixed number of buyers compete for a limited stock in an open loop.
    Sale(Purpose),
    /// A sell-out with rate limits, payments and event delivery.
    WholeFlow,
    /// Unpaid orders expire after this time.
    Expiry { pay_window_s: u32 },
    /// A fault is injected. The text describes it and its injection point.
    Fault(String),
}

/// Why a [`Workload::Sale`] runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// It compares designs with and without Redis, in the first cell of the map.
    Spike,
    MapCheck,
    /// It is the reader's own sale.
    Own,
}

/// How a process or a node fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// Its connections close, so its peers notice immediately.
    Killed,
    /// It goes silent, as a lost machine does, so its peers need a timeout.
    Frozen,
}

/// Which node fails, and how.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Failover {
    pub failure: Failure,
    /// Whether the lock has moved from its own server to a Redis Cluster, whose master fails.
    pub is_on_redis_cluster: bool,
}

impl Failover {
    pub const NODE_KILLED: Self = Self::new(Failure::Killed, false);
    pub const NODE_FROZEN: Self = Self::new(Failure::Frozen, false);
    pub const CLUSTER_KILLED: Self = Self::new(Failure::Killed, true);
    pub const CLUSTER_FROZEN: Self = Self::new(Failure::Frozen, true);
    pub const ALL: [Self; 4] = [
        Self::NODE_KILLED,
        Self::NODE_FROZEN,
        Self::CLUSTER_KILLED,
        Self::CLUSTER_FROZEN,
    ];

    const fn new(failure: Failure, is_on_redis_cluster: bool) -> Self {
        Self {
            failure,
            is_on_redis_cluster,
        }
    }
}

impl fmt::Display for Failover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = if self.is_on_redis_cluster {
            "Cluster master"
        } else {
            "node"
        };
        match self.failure {
            Failure::Killed => write!(f, "{node} killed"),
            Failure::Frozen => write!(f, "{node} frozen"),
        }
    }
}

impl Workload {
    /// Returns whether the trial ends with its stock count, and without reading its orders.
    pub fn is_slice(&self) -> bool {
        matches!(
            self,
            Self::Slice | Self::LongSlice | Self::SaturationStep | Self::Steady
        )
    }

    pub fn is_sale(&self) -> bool {
        matches!(self, Self::Sale(_))
    }

    pub fn is_own_sale(&self) -> bool {
        *self == Self::Sale(Purpose::Own)
    }

    /// Returns whether this is a sale that the comparison has chosen, to test its model.
    pub fn checks_model(&self) -> bool {
        self.is_sale() && !self.is_own_sale()
    }

    /// Returns whether this tries another load on a configuration that has a row of its own.
    pub fn is_load_test(&self) -> bool {
        matches!(
            self,
            Self::SaturationStep | Self::Ramp | Self::Latency { .. } | Self::Steady
        ) || self.checks_model()
            || self.stalls_holder()
    }

    pub fn fails_node(&self) -> bool {
        matches!(self, Self::Failover(_))
    }

    /// Returns whether the trial keeps a buyer inside its critical section, in order to inject a fault.
    pub fn stalls_holder(&self) -> bool {
        matches!(self, Self::Crash | Self::HolderPause) || self.fails_node()
    }
}
