//! Two groups of buyers are accepted while no consumer runs. After the fault, a consumer drains the
//! queue.

use std::collections::HashSet;
use std::time::Duration;

use flashlock_lab::LabError;
use futures::join;
use tokio::time::sleep;

use super::{GROUP, buy_group};
use crate::buyers::Buyers;
use crate::driver::Accepted;
use crate::fault::{Cell, FaultTestbed, Injection};
use crate::journal::{Answer, Call, Event, Journal};
use crate::lifecycle::{Effect, Observation};
use crate::record::Record;
use crate::services::Sale;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The accepted orders that a fault is expected to lose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    None,
    /// Those that were accepted after the fault's `prepare` hook.
    SecondGroup,
}

pub(super) async fn run(
    testbed: &FaultTestbed,
    cell: &Cell,
    loss: Loss,
    injection: Injection,
    record: &Record,
) -> Result<Observation, LabError> {
    let services = &testbed.all.services;
    let sale = record.sale();

    buy_group(services, &sale, "first").await;
    if injection == Injection::Enabled {
        (cell.fault.prepare)(testbed).await?;
    }
    // Buyers who wait for a replica are still retrying when the fault is injected.
    let fault = inject(testbed, cell, injection, sale.journal);
    let mut observation = join!(fault, buy_group(services, &sale, "second")).0?;

    services.settle(sale.activity, usize::MAX).await;
    let lost = poll_accepted(testbed, &sale).await?;
    let expected = match loss {
        Loss::None => 0,
        Loss::SecondGroup => GROUP,
    };
    observation.note = format!("{lost} accepted orders not booked: {}", cell.of.why);
    observation.effect = Some(Effect {
        is_unexpected: lost != expected,
        ..Effect::default()
    });

    let buyers = Buyers::new(services, &sale, &record.trial);
    buyers.sell_out(&[]).await;
    Ok(observation)
}

/// Injects the fault once both groups are queued and have received a response.
async fn inject(
    testbed: &FaultTestbed,
    cell: &Cell,
    injection: Injection,
    journal: &Journal,
) -> Result<Observation, LabError> {
    testbed.wait_for_depth(2 * GROUP).await;
    while buyers_with_response(journal) < 2 * GROUP {
        sleep(POLL_INTERVAL).await;
    }

    let before = testbed.inject(cell.fault, injection, journal).await?;
    let observation = testbed.heal(cell.fault, &before, journal).await?;
    testbed.start_consumer().await?;
    Ok(observation)
}

fn calls(journal: &Journal) -> Vec<Call> {
    let events = journal.events().into_iter();
    events
        .filter_map(|Event(_, _, kind)| kind.try_as_call())
        .collect()
}

fn buyers_with_response(journal: &Journal) -> usize {
    let users = calls(journal).into_iter().map(|call| call.user);
    users.collect::<HashSet<_>>().len()
}

/// Records the outcome of each accepted order, and returns how many were lost or rejected.
async fn poll_accepted(testbed: &FaultTestbed, sale: &Sale<'_>) -> Result<usize, LabError> {
    let services = &testbed.all.services;
    let buyers = testbed
        .ask("SELECT CONCAT(user_id, '') FROM orders")
        .await?;
    let mut lost = 0;
    for call in calls(sale.journal) {
        if let (Answer::Accepted, Some(order)) = (call.answer, call.order) {
            let accepted = Accepted {
                user: call.user,
                key: call.key,
                due: call.due,
                order,
            };
            let is_booked = buyers.lines().any(|user| user == accepted.user)
                && services.is_booked(sale, &accepted).await;
            lost += usize::from(!is_booked);
        }
    }
    Ok(lost)
}
