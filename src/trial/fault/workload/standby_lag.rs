//! A group of buyers orders while the database's standby receives nothing.

use std::pin::pin;
use std::time::Duration;

use flashlock_lab::LabError;
use futures::future::maybe_done;
use futures::join;
use tokio::time::sleep;

use super::{GROUP, buy_group};
use crate::buyers::Buyers;
use crate::fault::{Cell, FaultTestbed, Injection};
use crate::journal::{Journal, now};
use crate::lifecycle::{Effect, Observation};
use crate::record::Record;
use crate::services::{Purchase, Sale, Services};

const RETRY_DELAY: Duration = Duration::from_millis(100);

pub(super) async fn run(
    testbed: &FaultTestbed,
    cell: &Cell,
    injection: Injection,
    record: &Record,
) -> Result<Observation, LabError> {
    let services = &testbed.all.services;
    let sale = record.sale();
    if injection == Injection::Enabled {
        (cell.fault.prepare)(testbed).await?;
    }

    // With a synchronous standby, the purchases cannot complete before the failover.
    let mut purchases = pin!(maybe_done(buy_group(services, &sale, "early")));
    tokio::select! {
        () = &mut purchases => {}
        () = testbed.wait_for_blocked_commit() => {}
    }
    let fault = async {
        let before = testbed.inject(cell.fault, injection, sale.journal).await?;
        testbed.heal(cell.fault, &before, sale.journal).await
    };
    let mut observation = join!(fault, purchases).0?;

    let mut has_missed_the_loss = false;
    if injection == Injection::Enabled && !testbed.all.topology.accepts_data_loss {
        // The recovery has a journal of its own. The trial's checks then find each confirmed order once.
        let sale = Sale {
            activity: sale.activity,
            journal: &Journal::default(),
        };
        has_missed_the_loss = !is_paused_for_a_late_buyer(services, &sale).await;
        // The backend has the lost purchases, and sends them again before it lets other buyers in.
        services
            .operate(sale.activity, "resume")
            .await
            .map_err(LabError::other)?;
        buy_group(services, &sale, "early").await;
    }

    // Otherwise, the unit of each lost order is sold again.
    let loses_orders = !cell.fault.breaks.is_empty();
    observation.note = cell.of.why.to_string();
    observation.effect = Some(Effect {
        oversold: if loses_orders { GROUP as i64 } else { 0 },
        is_unexpected: has_missed_the_loss,
        ..Effect::default()
    });

    let buyers = Buyers::new(services, &sale, &record.trial);
    buyers.sell_out(&[]).await;
    Ok(observation)
}

/// Lets a buyer try until the sale is paused, or has sold a unit. The scenario's timeout bounds this.
async fn is_paused_for_a_late_buyer(services: &Services, sale: &Sale<'_>) -> bool {
    loop {
        let purchase = Purchase {
            user: "late",
            key: 0,
            due: now(),
            sku: 0,
        };
        if services.attempt(sale, 0, &purchase).await.order.is_some() {
            return false;
        }
        if services.is_paused(sale.activity).await {
            return true;
        }
        sleep(RETRY_DELAY).await;
    }
}
