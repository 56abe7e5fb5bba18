//! Admission control for bookings: the purchases that can be booked in time wait in order of
//! arrival, and the others are refused before they have any effect.
//!
//! A purchase needs a slot to reserve units and to join a batch. The slots hold at most one second
//! of bookings, so a reservation is booked long before it counts as abandoned.

mod state;

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::time::timeout_at;

pub(super) use self::state::Outlook;
use self::state::{Place, State};
use super::batch::Batcher;
use super::caller::READ_TIME;
use super::lock;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order};

/// The purchases of one process that contend for the same stock.
#[derive(Debug)]
pub(super) struct BookingQueue {
    batcher: Batcher<Purchase, Option<Order>>,
    state: Mutex<State<oneshot::Sender<Slot>>>,
}

/// An item of a batch.
#[derive(Debug, Clone)]
pub(super) struct Purchase {
    pub order: Arc<NewOrder>,
    /// The time by which its transaction must begin.
    pub deadline: Instant,
}

/// A place in the queue. Dropping it leaves the queue.
struct Waiter<'a> {
    queue: &'a BookingQueue,
    number: u64,
}

/// The permission to reserve and book. Dropping it admits the next purchase.
#[derive(Debug)]
pub(super) struct Slot(Arc<BookingQueue>);

impl BookingQueue {
    /// `slots_min` purchases must be enough to keep `batcher` busy.
    pub fn new(
        batcher: Batcher<Purchase, Option<Order>>,
        slots_min: usize,
        wait_max: Duration,
    ) -> Self {
        Self {
            batcher,
            state: Mutex::new(State::new(slots_min, wait_max)),
        }
    }

    /// Waits for a slot, or returns `Busy` if the turn of a purchase that `arrived` then would come
    /// too late. Cancel safe.
    pub async fn slot(self: Arc<Self>, arrived: Instant) -> Result<Slot, Refusal> {
        let (grant, mut granted) = oneshot::channel();
        let place = lock(&self.state).join(grant, arrived, Instant::now());
        let _waiter = match place {
            Place::Slot => return Ok(Slot(self)),
            Place::Waiting(number) => Waiter {
                queue: &self,
                number,
            },
            Place::Refused => return Err(Refusal::Busy),
        };

        let latest = arrived + lock(&self.state).wait_max();
        let slot = match timeout_at(latest.into(), &mut granted).await {
            Ok(slot) => slot.ok(),
            Err(_elapsed) => {
                // This makes the queue count the timeout, even while bookings are stalled.
                self.grant_free_slots();
                granted.try_recv().ok()
            }
        };
        slot.ok_or(Refusal::Busy)
    }

    /// Writes an order in the next batch. `None` means that it was left out; a pre-check tells why.
    pub async fn submit(
        &self,
        order: Arc<NewOrder>,
        deadline: Instant,
    ) -> Result<Option<Order>, Refusal> {
        let booked = self
            .batcher
            .submit_by(Purchase { order, deadline }, deadline - READ_TIME)
            .await?;
        if booked.is_some() {
            lock(&self.state).record_booking(Instant::now());
        }
        Ok(booked)
    }

    /// Schedules the retry of a refused purchase, and returns the seconds until then. `outlook`
    /// receives this queue's bookings per second.
    pub fn schedule_retry(&self, outlook: impl FnOnce(f64) -> Outlook) -> u64 {
        let delay = lock(&self.state).schedule_retry(Instant::now(), outlook, rand::random());
        (delay.as_secs_f64().ceil() as u64).max(1)
    }

    fn grant_free_slots(self: &Arc<Self>) {
        loop {
            let Some(waiter) = lock(&self.state).next_in_line(Instant::now()) else {
                return;
            };
            // Dropping the slots of many cancelled purchases would recurse deeply.
            if waiter.is_closed() {
                lock(&self.state).release();
            } else {
                let _released_if_cancelled = waiter.send(Slot(Arc::clone(self)));
            }
        }
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        lock(&self.queue.state).leave(self.number);
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        lock(&self.0.state).release();
        self.0.grant_free_slots();
    }
}
