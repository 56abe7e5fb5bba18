//! The load of a slice, in which each buyer makes one purchase and nothing else.

use std::ops::{ControlFlow, Range};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flashlock_service::domain::activity::Booking;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use crate::definition::{Trial, UNLIMITED_STOCK};
use crate::driver::{Buyer, Driver, Schedule};
use crate::record::Record;
use crate::services::Services;

/// The work under the lock that may be outstanding. A batch that holds the stock row for longer would make
/// the next one exceed its lock timeout of 3 s.
const HELD_WORK_MAX_MS: f64 = 2000.0;

/// Returns how many orders may wait for a batch if each takes `hold_ms`. Without such work, there is no limit.
pub fn held_orders_max(hold_ms: f64) -> usize {
    (HELD_WORK_MAX_MS / hold_ms) as usize
}

/// The clients of async booking do not wait for their orders, so only their number bounds the backlog.
fn buyers_max(trial: &Trial) -> usize {
    if trial.booking() == Booking::Async && trial.load.stock == UNLIMITED_STOCK {
        held_orders_max(trial.conditions.hold_ms)
    } else {
        usize::MAX
    }
}

/// Lets the buyers from number `first` on buy for the slice's duration, and returns their orders.
pub fn buy_for<'a>(
    services: &'a Services,
    record: &'a Record,
    first: usize,
) -> LocalBoxFuture<'a, usize> {
    Box::pin(async move {
        let duration = Duration::from_millis(record.trial.load.lasts_ms.unwrap_or_default());
        let started = Instant::now();
        // Every client buys at least once, however long it takes to start them all.
        let clients = usize::from(record.trial.load.crowd);
        let buyers_max = buyers_max(&record.trial);
        let should_continue =
            |arrived| arrived < clients || (arrived < buyers_max && started.elapsed() < duration);
        drive(
            services,
            record,
            first,
            Schedule::Closed { clients },
            should_continue,
        )
        .await
    })
}

/// Lets the numbered `buyers` arrive at the trial's rate, and returns their orders.
pub fn buy_steadily<'a>(
    services: &'a Services,
    record: &'a Record,
    buyers: Range<usize>,
) -> LocalBoxFuture<'a, usize> {
    Box::pin(async move {
        let schedule = Schedule::open(&record.trial, buyers.len(), None);
        drive(services, record, buyers.start, schedule, |_| true).await
    })
}

/// Lets the numbered `buyers` buy one unit each, and returns how many were given an order.
pub fn buy<'a>(
    services: &'a Services,
    record: &'a Record,
    buyers: Range<usize>,
) -> LocalBoxFuture<'a, usize> {
    Box::pin(async move {
        let clients = record.trial.load.crowd.into();
        let should_continue = |arrived| arrived < buyers.len();
        drive(
            services,
            record,
            buyers.start,
            Schedule::Closed { clients },
            should_continue,
        )
        .await
    })
}

/// Lets each buyer purchase once, and returns how many purchases were booked or accepted.
/// `should_continue` receives the number of buyers who have arrived.
async fn drive(
    services: &Services,
    record: &Record,
    first: usize,
    schedule: Schedule,
    should_continue: impl Fn(usize) -> bool,
) -> usize {
    let sale = &record.sale();
    let orders = &AtomicUsize::new(0);
    let visit = |Buyer { number, due, .. }| async move {
        let buyer = first + number;
        let sku = buyer % usize::from(record.trial.load.skus.max(1));
        let user = format!("u{buyer}");
        let (_, order) = services.buy_sku(sale, buyer, &user, 0, due, sku).await;
        orders.fetch_add(order.is_some().into(), Ordering::Relaxed);
        ControlFlow::Continue(())
    };

    let driver = Driver::new(schedule);
    driver
        .run(|| should_continue(driver.arrived()), visit)
        .await;
    orders.load(Ordering::Relaxed)
}
