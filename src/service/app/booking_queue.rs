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

pub(super) use self::state::Outlook;
use self::state::{Place, State};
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
    Waiting(Waiter, oneshot::Receiver<Slot>),
}

/// Identifies a purchase that had to wait for its slot.
#[derive(Debug, Clone)]
pub(super) struct Waiter {
    queue: Arc<BookingQueue>,
    number: u64,
}

/// The permission to reserve and book. Dropping it admits the next purchase.
#[derive(Debug)]
pub(super) struct Slot(Arc<BookingQueue>);

impl BookingQueue {
    /// `slots_min` purchases must be enough to keep `batcher` busy.
    pub fn new(
        batcher: Batcher<Arc<NewOrder>, Option<Order>>,
        slots_min: usize,
        wait_max: Duration,
    ) -> Self {
        Self {
            batcher,
            state: Mutex::new(State::new(slots_min, wait_max)),
        }
    }

    /// Queues a purchase, or returns `Busy` if its turn would come too late.
    pub fn join(self: Arc<Self>) -> Result<Ticket, Refusal> {
        let (grant, slot) = oneshot::channel();
        let place = lock(&self.state).join(grant, Instant::now());
        match place {
            Place::Slot => Ok(Ticket::Ready(Slot(self))),
            Place::Waiting(number) => Ok(Ticket::Waiting(
                Waiter {
                    queue: self,
                    number,
                },
                slot,
            )),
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

impl Waiter {
    pub fn is_waiting(&self) -> bool {
        lock(&self.queue.state).is_waiting(self.number)
    }

    /// Makes the purchase fail with `Busy`, unless it has received its slot.
    pub fn leave(&self) {
        lock(&self.queue.state).leave(self.number);
    }
}

impl Ticket {
    pub fn waiter(&self) -> Option<Waiter> {
        match self {
            Self::Ready(_) => None,
            Self::Waiting(waiter, _) => Some(waiter.clone()),
        }
    }

    /// Waits for a slot. Returns `Busy` if the queue turns out to move too slowly.
    pub async fn slot(self) -> Result<Slot, Refusal> {
        let (queue, mut grant) = match self {
            Self::Ready(slot) => return Ok(slot),
            Self::Waiting(waiter, grant) => (waiter.queue, grant),
        };
        let wait_max = lock(&queue.state).wait_max();
        loop {
            match timeout(wait_max, &mut grant).await {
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
