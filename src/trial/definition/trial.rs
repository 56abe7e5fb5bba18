//! The parameters and labels of a single trial.

use std::cmp::Reverse;

use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::{Booking, Guard};
use flashlock_service::domain::strategy::{Server, StrategyKind};
use serde::{Deserialize, Serialize};

use super::stored::StoredTrial;
use super::{
    Configuration, Deduction, Design, Front, Load, Parameter, Purpose, Subject, Transactions,
    Variant, Workload,
};
use crate::queueing::Demand;

/// One sale of one subject under one workload. It forms the first line of the sale's journal.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(into = "StoredTrial", try_from = "StoredTrial")]
pub struct Trial {
    pub subject: Subject,
    pub workload: Workload,
    pub load: Load,
    pub conditions: Conditions,
    /// The repetition that the trial belongs to, counted from 0.
    pub block: u16,
    /// The seed for the arrival times.
    pub seed: u64,
    /// Whether this is the A/A run: a repeat of the baseline that measures noise.
    pub is_twin: bool,
}

/// The deployment in which a trial runs.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Conditions {
    /// The database that stores the orders.
    pub database: DatabaseKind,
    /// The latency that is added to each round trip to a server.
    pub rtt_ms: f64,
    /// The delay that is added to each stock write while its row is locked.
    pub hold_ms: f64,
    /// The number of service processes that receive requests, or `None` for all.
    pub processes: Option<u16>,
    /// The parameter that a sweep has set, and its value.
    pub varied: Option<(Parameter, f64)>,
}

/// The fixed order that breaks ties. Fields are compared from top to bottom, and less is simpler.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Complexity {
    /// The number of nodes in a typical production deployment, apart from the database.
    nodes: usize,
    strategy_rank: u16,
    design: Option<Design>,
    is_async: bool,
    /// Batching is the service's default, so it needs no configuration.
    batch_max: Reverse<u16>,
}

impl Trial {
    /// Returns the same subject in the same conditions and block, under another workload.
    pub(crate) fn under(&self, workload: Workload, load: Load) -> Self {
        Self {
            workload,
            load,
            ..self.clone()
        }
    }

    pub fn configuration(&self) -> Configuration {
        self.subject.configuration()
    }

    pub fn strategy(&self) -> StrategyKind {
        self.configuration().strategy
    }

    pub fn guard(&self) -> Guard {
        self.configuration().guard
    }

    pub fn booking(&self) -> Booking {
        self.configuration().booking
    }

    pub fn batch_max(&self) -> u16 {
        self.configuration().batch_max
    }

    pub fn variant(&self) -> Option<Variant> {
        match self.subject {
            Subject::Variant(_, variant) => Some(variant),
            Subject::Strategy(_) | Subject::Ordinary(_) | Subject::Library { .. } => None,
        }
    }

    /// Returns the description of the injected fault.
    pub fn fault(&self) -> Option<&str> {
        match &self.workload {
            Workload::Fault(description) => Some(description),
            _ => None,
        }
    }

    /// Returns the guard that the trial's name shows.
    pub fn named_guard(&self) -> Option<Guard> {
        Some(self.guard()).filter(|guard| *guard != Guard::None)
    }

    pub fn transactions(&self) -> Transactions {
        self.subject.transactions()
    }

    /// Returns a label for the configuration: strategy, guard, batch size and booking mode.
    pub fn way(&self) -> String {
        let guard = self.named_guard();
        let guard = guard.map(|it| format!(" + {it}")).unwrap_or_default();
        let batch = if self.batch_max() > 1 {
            format!(", batch {}", self.batch_max())
        } else {
            String::new()
        };
        let booking = if self.booking() == Booking::Async {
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
        let load = match self.workload {
            Workload::SaturationStep => format!(", {} clients", self.load.crowd),
            Workload::Sale(Purpose::Spike) => ", spike".to_string(),
            Workload::Sale(Purpose::MapCheck) => format!(
                ", {} units at {}/s",
                self.load.stock,
                self.load.rate.unwrap_or_default()
            ),
            Workload::Latency { percent } => format!(", {percent} %"),
            Workload::WholeFlow => ", whole flow".to_string(),
            Workload::Ramp => ", stairs".to_string(),
            Workload::Steady => ", steady".to_string(),
            Workload::Crash => ", crash".to_string(),
            Workload::HolderPause => ", holder paused".to_string(),
            Workload::Failover(failover) => format!(", {failover}"),
            Workload::Sale(Purpose::Own)
            | Workload::SellOut
            | Workload::Slice
            | Workload::LongSlice
            | Workload::Expiry { .. }
            | Workload::Fault(_) => String::new(),
        };
        let varied = self
            .conditions
            .varied
            .map(|(name, value)| format!(", {name} {value}"))
            .unwrap_or_default();
        let ending = match &self.workload {
            Workload::Fault(description) => format!(", {description}"),
            Workload::Expiry { .. } => ", unpaid".to_string(),
            _ => String::new(),
        };
        format!("{}{repeat}{load}{varied}{ending}", self.way())
    }

    /// Returns the number of buyers that a timed open loop schedules.
    pub fn buyers(&self) -> Option<usize> {
        Some((self.load.rate? * self.load.lasts_ms? as f64 / 1e3).round() as usize)
    }

    /// Returns the size of a sale with a fixed number of buyers.
    pub fn demand(&self) -> Option<Demand> {
        Some(Demand {
            units: self.load.stock.into(),
            buyers: self.buyers()? as f64,
            buyers_per_s: self.load.rate?,
        })
    }

    /// Returns whether orders share transactions. The queue batches whatever `batch_max` is.
    pub fn is_batched(&self) -> bool {
        self.batch_max() > 1 || self.booking() == Booking::Async || self.is_ordinary_batch()
    }

    pub fn is_ordinary_batch(&self) -> bool {
        self.design() == Some(Design::BATCH)
    }

    /// Returns the name of the strategy, with that of the variant.
    pub fn qualified_strategy(&self) -> String {
        self.subject.name()
    }

    /// Returns the server that the trial needs in addition to the database.
    pub fn server(&self) -> Option<Server> {
        self.subject.server()
    }

    pub fn design(&self) -> Option<Design> {
        match self.subject {
            Subject::Ordinary(design) => Some(design),
            Subject::Strategy(_) | Subject::Variant(..) | Subject::Library { .. } => None,
        }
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
        self.deduction() == Some(Deduction::InsertOnly)
    }

    /// Returns whether orders of one SKU can lock different rows.
    pub fn has_several_stock_rows(&self) -> bool {
        self.strategy() == StrategyKind::DbBuckets || self.deduction() == Some(Deduction::UnitRows)
    }

    pub fn complexity(&self) -> Complexity {
        Complexity {
            nodes: match self.server() {
                None => 0,
                Some(Server::Redis) => 1,
                Some(Server::Zookeeper | Server::Etcd) => 3,
                Some(Server::Redlock) => 5,
            },
            strategy_rank: self
                .deduction()
                .map_or(self.strategy(), |it| it.facts().ranks_as)
                .spec()
                .rank,
            design: self.design(),
            is_async: self.booking() == Booking::Async,
            batch_max: Reverse(self.batch_max()),
        }
    }

    pub fn has_gate(&self) -> bool {
        self.strategy().has_gate() || self.variant() == Some(Variant::Gate)
    }

    /// Returns whether buyers take a while to pay, and some never do.
    pub fn has_checkout(&self) -> bool {
        matches!(
            self.variant(),
            Some(Variant::DeductOnOrder | Variant::DeductOnPayment)
        )
    }

    pub(crate) fn deducts_on_payment(&self) -> bool {
        self.variant() == Some(Variant::DeductOnPayment)
    }

    /// Returns a key that orders trials from the weakest guard to the strongest.
    pub fn guard_strength(&self) -> Option<usize> {
        [Guard::None, Guard::Lease, Guard::Fence]
            .into_iter()
            .position(|guard| self.has_guard(guard))
    }

    pub fn has_guard(&self, guard: Guard) -> bool {
        self.guard() == guard
    }
}
