//! A group of buyers orders while the database's standby receives nothing.

use std::pin::pin;

use flashlock_lab::LabError;
use futures::future::maybe_done;
use futures::join;

use super::{GROUP, buy_group};
use crate::buyers::Buyers;
use crate::fault::{Cell, FaultTestbed, Injection};
use crate::lifecycle::{Effect, Observation};
use crate::record::Record;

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

    // The unit of each lost order is sold again.
    let loses_orders = !cell.fault.breaks.is_empty();
    observation.note = cell.of.why.to_string();
    observation.effect = Some(Effect {
        oversold: if loses_orders { GROUP as i64 } else { 0 },
        ..Effect::default()
    });

    let buyers = Buyers::new(services, &sale, &record.trial);
    buyers.sell_out(&[]).await;
    Ok(observation)
}
