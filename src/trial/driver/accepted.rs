//! Polls the orders that were answered with 202.

use futures::StreamExt;
use futures::channel::mpsc::{self, UnboundedSender};
use futures::future::join;

use crate::journal::{Answer, Call, Event, EventKind};

/// The most accepted orders that are polled concurrently, so that polling adds little load.
const POLLS_MAX: usize = 8;

/// An order for which a gate has reserved stock, and which is not booked yet.
#[derive(Debug)]
pub(crate) struct Accepted {
    pub user: String,
    pub key: u8,
    pub due: u64,
    pub order: String,
}

impl Accepted {
    /// Returns the event for the outcome of the booking. That belongs to the original request, so it
    /// keeps that request's start time.
    pub(crate) fn outcome(&self, at: u64, answer: Answer) -> Event {
        let call = Call {
            due: self.due,
            sent: self.due,
            user: self.user.clone(),
            key: self.key,
            answer,
            order: Some(self.order.clone()),
        };
        Event(at, "buyer".into(), EventKind::Call(call))
    }
}

/// The queue of orders that wait to be polled.
#[derive(Debug)]
pub(crate) struct AcceptedOrders(UnboundedSender<Accepted>);

impl AcceptedOrders {
    pub(crate) fn push(&self, order: Accepted) {
        // Sending cannot fail, because the receiver outlives all purchases.
        let _ = self.0.unbounded_send(order);
    }
}

/// Runs `purchases`, and calls `poll` for each order that they queue. With `polls_late`, polling begins
/// after the last purchase, so that it does not add to the load that is being measured.
pub(crate) async fn poll_accepted<P: Future<Output = ()>, F: Future<Output = ()>>(
    polls_late: bool,
    purchases: impl FnOnce(AcceptedOrders) -> P,
    poll: impl Fn(Accepted) -> F,
) {
    let (queue, orders) = mpsc::unbounded();
    let purchases = purchases(AcceptedOrders(queue));
    let polling = orders.for_each_concurrent(POLLS_MAX, poll);
    if polls_late {
        purchases.await;
        polling.await;
    } else {
        join(purchases, polling).await;
    }
}
