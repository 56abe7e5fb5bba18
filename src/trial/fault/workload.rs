//! The loads that faults interrupt. Each ends by selling the remaining stock.

mod backlog;
mod held_request;
mod standby_lag;
pub(super) mod steady_sale;

use flashlock_lab::LabError;
use futures::future::join_all;

pub(super) use self::backlog::Loss;
pub(super) use self::held_request::{HOLD_MAX, RIVALS, ZOOKEEPER_LEASE_MIN_MS, lease};
use super::{Cell, FaultTestbed, Injection};
use crate::lifecycle::Observation;
use crate::record::Record;
use crate::services::{Sale, Services};

/// The number of buyers in a group.
const GROUP: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// A proxy holds one request of the victim, while rivals buy.
    HeldRequest,
    /// Accepted orders wait in the queue.
    Backlog(Loss),
    /// Buyers order while the database's standby is behind.
    StandbyLag,
    /// Buyers arrive at a constant rate, and the servers are replicated.
    SteadySale,
}

impl Workload {
    /// Runs the load on the open activity of `record`, and injects the fault of `cell`.
    pub(super) async fn run(
        self,
        testbed: &mut FaultTestbed,
        cell: &Cell,
        injection: Injection,
        record: &Record,
    ) -> Result<Observation, LabError> {
        testbed.focus_on(record.activity).await?;
        match self {
            Self::HeldRequest => held_request::run(testbed, cell, injection, record).await,
            Self::Backlog(loss) => backlog::run(testbed, cell, loss, injection, record).await,
            Self::SteadySale => steady_sale::run(testbed, cell, injection, record).await,
            Self::StandbyLag => standby_lag::run(testbed, cell, injection, record).await,
        }
    }
}

/// Lets a group of users, whose names start with `name`, buy concurrently.
async fn buy_group(services: &Services, sale: &Sale<'_>, name: &str) {
    let users: Vec<_> = (0..GROUP).map(|n| format!("{name}{n}")).collect();
    let buy = |n: usize| services.buy(sale, 0, &users[n]);
    join_all((0..GROUP).map(buy)).await;
}
