//! Faults that hit the backlog of an activity with async booking.
//!
//! Two groups of buyers are accepted while no consumer runs, and a data loss takes the second
//! group. A consumer then drains the queue, and the remaining stock is sold.

mod testbed;

use std::collections::HashSet;

use futures::future::join_all;
use futures::join;
use strum::IntoEnumIterator;

use self::testbed::{Testbed, Topology};
use super::scenario::Injection;
use super::*;
use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::journal::{Answer, Event, EventKind, Journal, now};
use crate::harness::bench::plan::Trial;
use crate::harness::bench::services::Sale;
use crate::harness::lab::Lab;

/// The number of buyers in each group.
const GROUP: usize = 5;
const ON_ONE_MASTER: Place = in_database("backlog", WRITE.point);
const ON_CLUSTER: Place = in_database("cluster_backlog", WRITE.point);

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter)]
pub(super) enum QueueFault {
    ConsumerKill,
    AckLost,
    Duplicate,
    AofTail,
    Failover,
    FailoverWithWait,
}

macro_rules! fault {
    ($name:literal, $why:literal) => {
        const {
            &Fault {
                name: $name,
                cells: &const { cells_with_reason($why) },
                // This covers reclaiming entries, and a cluster's recovery.
                recovery: Duration::from_secs(12),
                ..DEFAULTS
            }
        }
    };
}

const fn cells_with_reason(why: &'static str) -> [Cells; 3] {
    const fn row(profile: Profile, strategies: Strategies, at: Place, why: &'static str) -> Cells {
        cells(
            profile,
            strategies,
            &[Unguarded],
            at,
            Survives,
            ANY_RESPONSE,
            why,
        )
    }
    [
        row(Quick, Only(&[RedisLua]), ON_ONE_MASTER, why),
        row(Full, Only(&[RedisWatch]), ON_ONE_MASTER, why),
        row(Full, ALL_GATES, ON_CLUSTER, why),
    ]
}

impl QueueFault {
    pub(super) const fn definition(self) -> &'static Fault {
        match self {
            Self::ConsumerKill => fault!(
                "queue_consumer_kill",
                "Another consumer reclaims the entries and books them."
            ),
            Self::AckLost => fault!(
                "queue_ack_lost",
                "The next consumer finds the orders and only acknowledges them."
            ),
            Self::Duplicate => fault!(
                "queue_duplicate",
                "The primary key lets only one consumer book each order."
            ),
            Self::AofTail => fault!(
                "queue_aof_tail",
                "Accepted orders in the tail are lost, and their units are sold again."
            ),
            Self::Failover => fault!(
                "queue_failover",
                "Unreplicated accepted orders are lost, and their units are sold again."
            ),
            Self::FailoverWithWait => fault!(
                "queue_failover_wait",
                "Unreplicated purchases receive 503, so no accepted order is lost."
            ),
        }
    }

    pub(super) fn of(cell: &Cell) -> Option<Self> {
        Self::iter().find(|fault| fault.definition().name == cell.fault.name)
    }

    fn expected_losses(self) -> usize {
        match self {
            Self::AofTail | Self::Failover => GROUP,
            Self::ConsumerKill | Self::AckLost | Self::Duplicate | Self::FailoverWithWait => 0,
        }
    }

    pub(super) async fn sell(
        self,
        lab: &Lab,
        cell: &Cell,
        injection: Injection,
        trial: &Trial,
        journal: &Journal,
    ) -> Result<(), LabError> {
        let topology = if cell.of.at.name == ON_CLUSTER.name {
            Topology::Cluster
        } else {
            Topology::OneMaster
        };
        let fault = (injection == Injection::Enabled).then_some(self);
        let testbed = Testbed::start(lab, fault, topology, trial).await?;
        let sale = Sale {
            activity: testbed.activity,
            journal,
        };

        buy_group(&testbed, &sale, "first").await;
        testbed.prepare().await?;
        // Buyers who wait for a replica are still retrying when the fault is injected.
        let injected = async {
            testbed.wait_for_depth(2 * GROUP).await?;
            while answered_buyers(journal) < 2 * GROUP {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            journal.add("stage", EventKind::Struck);
            testbed.inject().await
        };
        let aftermath = join!(injected, buy_group(&testbed, &sale, "second")).0?;
        journal.add("stage", EventKind::Healed);

        testbed.shop.settle(sale.activity, usize::MAX).await;
        let unbooked = poll_accepted(&testbed, &sale).await?;
        if aftermath.before != aftermath.after {
            journal.add(
                "stage",
                EventKind::Landed {
                    sold: 0,
                    waiting: 0,
                    oversold: 0,
                    is_answer_right: unbooked == self.expected_losses(),
                },
            );
        }
        let outcome = format!("{unbooked} accepted orders not booked: {}", cell.of.why);
        journal.add("stage", EventKind::Fault(outcome.into()));
        let change = format!("{} → {}", aftermath.before, aftermath.after);
        journal.add("witness", EventKind::Fault(change.into()));

        Buyers::new(&testbed.shop, &sale, trial).sell_out(&[]).await;
        testbed.read_final_state(&aftermath.consumer, sale).await
    }
}

async fn buy_group(testbed: &Testbed<'_>, sale: &Sale<'_>, name: &str) {
    let buy = async |n| {
        testbed
            .shop
            .buy(sale, 0, &format!("{name}{n}"), 0, now())
            .await
    };
    join_all((0..GROUP).map(buy)).await;
}

fn answered_buyers(journal: &Journal) -> usize {
    let events = journal.events();
    let users = events.iter().filter_map(|Event(_, _, kind)| match kind {
        EventKind::Call(call) => Some(&call.user),
        _ => None,
    });
    users.collect::<HashSet<_>>().len()
}

/// Records the outcome of each accepted order, and returns how many were lost or rejected.
async fn poll_accepted(testbed: &Testbed<'_>, sale: &Sale<'_>) -> Result<usize, LabError> {
    let buyers = testbed.buyers().await?;
    let events = sale.journal.events().to_vec();
    let mut unbooked = 0;
    for Event(_, _, kind) in &events {
        if let EventKind::Call(call) = kind
            && let (Answer::Accepted, Some(order)) = (call.answer, &call.order)
        {
            let is_booked = buyers.contains(&call.user)
                && testbed
                    .shop
                    .is_booked(sale, &call.user, call.key, call.due, order)
                    .await;
            unbooked += usize::from(!is_booked);
        }
    }
    Ok(unbooked)
}
