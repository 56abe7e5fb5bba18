//! The parameters and labels of a single trial.

use std::cmp::Reverse;

use flashlock_lab::server::Database;
use flashlock_service::domain::activity::{Booking, Guard};
use flashlock_service::domain::strategy::{Server, StrategyKind};
use serde::{Deserialize, Serialize};

use super::{Arrivals, Deduction, Design, Front, Purpose, Variant, Workload, guard_name};
use crate::queueing::Demand;

/// The parameters of one sale. They form the first line of its journal.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Trial {
    /// The repetition that the trial belongs to, counted from 0.
    pub block: u16,
    /// The name of a [`StrategyKind`].
    pub strategy: String,
    /// The name of a [`Guard`]. With [`Variant::Library`], it names the lock and its backend instead.
    pub guard: String,
    /// The database that stores the orders.
    pub database: Database,
    /// Whether the service responds before or after the order is committed.
    pub booking: Booking,
    /// Whether this is the A/A run: a repeat of the baseline that measures noise.
    pub is_twin: bool,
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
    /// The rate as a percentage of the strategy's measured capacity.
    pub load_percent: Option<u8>,
    /// The maximum number of purchases per critical section.
    pub batch_max: u16,
    /// The seed for the arrival times.
    pub seed: u64,
    /// The time after which unpaid orders expire. The default outlasts the trial.
    pub pay_window_s: Option<u32>,
    /// The lock's lease, or `None` for the service's default.
    pub lease_ms: Option<u64>,
    /// Whether lease renewal is disabled.
    pub is_unrenewed: bool,
    /// The latency that is added to each round trip to a server.
    pub rtt_ms: f64,
    /// The delay that is added to each stock write while its row is locked.
    pub hold_ms: f64,
    /// The number of service processes that receive requests, or `None` for all.
    pub processes: Option<u16>,
    /// The name and value of the parameter that a sweep has set.
    pub varied: Option<(String, f64)>,
    /// A description of the injected fault and its injection point.
    pub fault: Option<String>,
    /// Whether rate limits and event delivery are on, and every buyer pays.
    pub is_whole_flow: bool,
    /// The optional design that is added to the strategy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub variant: Option<Variant>,
}

/// The fixed order that breaks ties. Fields are compared from top to bottom, and less is simpler.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Complexity {
    /// The number of nodes in a typical production deployment, apart from the database.
    nodes: usize,
    /// The position in the list of strategies, which starts with the simplest.
    strategy: usize,
    design: Option<Design>,
    is_async: bool,
    /// Batching is the service's default, so it needs no configuration.
    batch_max: Reverse<u16>,
}

impl Trial {
    /// Returns the strategy.
    ///
    /// Plans and [`journal::read`](crate::bench::journal::read) produce only valid names. A trial
    /// constructed without one, such as `Trial::default()`, counts as the control.
    pub fn kind(&self) -> StrategyKind {
        self.strategy.parse().unwrap_or(StrategyKind::NoLock)
    }

    /// Returns a label for the configuration: strategy, guard, batch size and booking mode.
    pub fn way(&self) -> String {
        let guard = self.named_guard();
        let guard = guard.map(|it| format!(" + {it}")).unwrap_or_default();
        let batch = if self.batch_max > 1 {
            format!(", batch {}", self.batch_max)
        } else {
            String::new()
        };
        let booking = if self.booking == Booking::Async {
            ", async"
        } else {
            ""
        };
        format!("{}{guard}{batch}{booking}", self.qualified_strategy())
    }

    /// Returns a label for the configuration and workload. Trials with the same name form one row
    /// of the report.
    pub fn name(&self) -> String {
        let repeat = if self.is_twin { " (again)" } else { "" };
        let load = match self.workload() {
            Workload::SaturationStep => format!(", {} clients", self.crowd),
            Workload::Sale(Purpose::Spike) => ", spike".to_string(),
            Workload::Sale(Purpose::MapCheck) => format!(
                ", {} units at {}/s",
                self.stock,
                self.rate.unwrap_or_default()
            ),
            Workload::Latency { percent } => format!(", {percent} %"),
            Workload::WholeFlow => ", whole flow".to_string(),
            Workload::Ramp => ", stairs".to_string(),
            Workload::Steady => ", steady".to_string(),
            Workload::Crash => ", crash".to_string(),
            Workload::Sale(Purpose::Own)
            | Workload::SellOut
            | Workload::Slice
            | Workload::LongSlice
            | Workload::Expiry
            | Workload::Fault => String::new(),
        };
        let varied = self
            .varied
            .as_ref()
            .map(|(name, value)| format!(", {name} {value}"))
            .unwrap_or_default();
        let fault = self
            .fault
            .as_ref()
            .map(|fault| format!(", {fault}"))
            .unwrap_or_default();
        let unpaid = if self.pay_window_s.is_some() {
            ", unpaid"
        } else {
            ""
        };
        format!("{}{repeat}{load}{varied}{fault}{unpaid}", self.way())
    }

    /// Returns the number of buyers that a timed open loop schedules.
    pub fn buyers(&self) -> Option<usize> {
        Some((self.rate? * self.lasts_ms? as f64 / 1e3).round() as usize)
    }

    /// Returns the size of a sale with a fixed number of buyers.
    pub fn demand(&self) -> Option<Demand> {
        Some(Demand {
            units: self.stock.into(),
            buyers: self.buyers()? as f64,
            buyers_per_s: self.rate?,
        })
    }

    /// Returns whether orders share transactions. The queue batches whatever `batch_max` is.
    pub fn is_batched(&self) -> bool {
        self.batch_max > 1 || self.booking == Booking::Async || self.is_ordinary_batch()
    }

    pub fn is_ordinary_batch(&self) -> bool {
        self.variant == Some(Variant::Batch)
    }

    /// Returns the name of the strategy, with that of the variant.
    pub fn qualified_strategy(&self) -> String {
        self.subject().name()
    }

    /// Returns the server that the trial needs in addition to the database.
    pub fn server(&self) -> Option<Server> {
        self.subject().server()
    }

    pub fn design(&self) -> Option<Design> {
        self.variant?.design()
    }

    /// Returns the front of an ordinary transaction.
    pub fn front(&self) -> Option<Front> {
        Some(self.design()?.front)
    }

    /// Returns the deduction of an ordinary transaction.
    pub fn deduction(&self) -> Option<Deduction> {
        Some(self.design()?.deduction)
    }

    /// Returns whether Redis is the only stock check.
    pub fn trusts_redis(&self) -> bool {
        self.variant == Some(Variant::Lua)
    }

    pub fn complexity(&self) -> Complexity {
        Complexity {
            nodes: match self.server() {
                None => 0,
                Some(Server::Redis) => 1,
                Some(Server::Zookeeper | Server::Etcd) => 3,
                Some(Server::Redlock) => 5,
            },
            strategy: self
                .deduction()
                .map_or(self.kind(), |it| it.facts().ranks_as) as usize,
            design: self.design(),
            is_async: self.booking == Booking::Async,
            batch_max: Reverse(self.batch_max),
        }
    }

    pub fn has_gate(&self) -> bool {
        self.kind().has_gate() || self.variant == Some(Variant::Gate)
    }

    /// Returns whether buyers take a while to pay, and some never do.
    pub fn has_checkout(&self) -> bool {
        matches!(
            self.variant,
            Some(Variant::DeductOnOrder | Variant::DeductOnPayment)
        )
    }

    pub(crate) fn deducts_on_payment(&self) -> bool {
        self.variant == Some(Variant::DeductOnPayment)
    }

    /// Returns a key that orders trials from the weakest guard to the strongest.
    pub fn guard_strength(&self) -> Option<usize> {
        [Guard::None, Guard::Lease, Guard::Fence]
            .into_iter()
            .position(|guard| self.has_guard(guard))
    }

    pub fn has_guard(&self, guard: Guard) -> bool {
        self.guard == guard_name(guard)
    }
}
