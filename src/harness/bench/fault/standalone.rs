//! Runs the cells that start servers of their own, because they need another topology.

use std::path::Path;

use futures::FutureExt;
use tokio::time::timeout;

use super::queue::QueueFault;
use super::scenario::{CELL_TIMEOUT, Injection, begin, record_failure};
use super::{Cell, db_failover};
use crate::domain::activity::Booking;
use crate::harness::lab::{Lab, LabError};

pub(super) fn includes(cell: &Cell) -> bool {
    QueueFault::of(cell).is_some() || db_failover::includes(cell)
}

/// Runs the cell and writes its journal to `file`. A failure makes its outcome unknown.
pub(super) async fn run(
    lab: &Lab,
    cell: &Cell,
    injection: Injection,
    file: &Path,
) -> Result<(), LabError> {
    let (mut trial, journal) = begin(cell);
    let sale = match QueueFault::of(cell) {
        Some(fault) => {
            trial.booking = Booking::Async;
            fault
                .sell(lab, cell, injection, &trial, &journal)
                .left_future()
        }
        None => db_failover::sell(lab, cell, injection, &trial, &journal).right_future(),
    };
    match timeout(CELL_TIMEOUT, Box::pin(sale)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => record_failure(cell, &journal, &error.to_string()),
        Err(elapsed) => record_failure(cell, &journal, &elapsed.to_string()),
    }
    Ok(journal.write(file, &trial)?)
}
