//! Admission control for bookings: the purchases that can be booked in time wait in order of
//! arrival, and the others are refused before they have any effect.
//!
//! A purchase needs a slot to reserve units and to join a batch. There are as many slots as there
//! were bookings in the last second, so a reservation is booked long before it counts as abandoned.

mod state;

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::time::timeout;

use self::state::{Place, State, WINDOW};
use super::batch::Batcher;
use super::lock;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order};

/// The purchases of one process that contend for the same stock.
#[derive(Debug)]
pub(super) struct BookingQueue {
    batcher: Batcher<Arc<NewOrder>, Option<Order>>,
    state: Mutex<State<oneshot::Sender<Slot>>>,
}

/// A purchase's place in the queue.
#[derive(Debug)]
pub(super) enum Ticket {
    Ready(Slot),
    Waiting(Arc<BookingQueue>, oneshot::Receiver<Slot>),
}

/// The permission to reserve and book. Dropping it admits the next purchase.
#[derive(Debug)]
pub(super) struct Slot(Arc<BookingQueue>);

impl BookingQueue {
    /// `slots_min` purchases must be enough to keep `batcher` busy.
    pub fn new(batcher: Batcher<Arc<NewOrder>, Option<Order>>, slots_min: usize) -> Self {
        Self {
            batcher,
            state: Mutex::new(State::new(slots_min)),
        }
    }

    /// Queues a purchase, or returns `Busy` if its turn would come too late.
    pub fn join(self: Arc<Self>) -> Result<Ticket, Refusal> {
        let (grant, slot) = oneshot::channel();
        let place = lock(&self.state).join(grant, Instant::now());
        match place {
            Place::Slot => Ok(Ticket::Ready(Slot(self))),
            Place::Waiting => Ok(Ticket::Waiting(self, slot)),
            Place::Refused => Err(Refusal::Busy),
        }
    }

    /// Writes an order in the next batch. `None` means that it was left out; a pre-check tells why.
    pub async fn submit(&self, order: Arc<NewOrder>) -> Result<Option<Order>, Refusal> {
        let booked = self.batcher.submit(order).await?;
        if booked.is_some() {
            lock(&self.state).record_booking(Instant::now());
        }
        Ok(booked)
    }

    /// Schedules the retry of a refused purchase, and returns the seconds until then. `sells_out_in`
    /// estimates how long the stock lasts, given this queue's bookings per second.
    pub fn schedule_retry(&self, sells_out_in: impl FnOnce(f64) -> Duration) -> u64 {
        let delay = lock(&self.state).schedule_retry(Instant::now(), sells_out_in);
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

impl Ticket {
    /// Waits for a slot. Returns `Busy` if the queue turns out to move too slowly.
    pub async fn slot(self) -> Result<Slot, Refusal> {
        let (queue, mut grant) = match self {
            Self::Ready(slot) => return Ok(slot),
            Self::Waiting(queue, grant) => (queue, grant),
        };
        loop {
            match timeout(WINDOW, &mut grant).await {
                Ok(slot) => return slot.map_err(|_refused| Refusal::Busy),
                // Nothing else applies the deadlines while bookings are stalled.
                Err(_elapsed) => queue.grant_free_slots(),
            }
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        lock(&self.0.state).release();
        self.0.grant_free_slots();
    }
}
