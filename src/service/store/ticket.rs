//! Decides the race between the withdrawal of a request and the beginning of its work.

use std::sync::Arc;
use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::SeqCst;

use tokio::time::Instant;

const OPEN: u8 = 0;
const CLAIMED: u8 = 1;
const WITHDRAWN: u8 = 2;

/// A purchase's right to be booked. Either its transaction claims it, or its caller withdraws it, but never both.
#[derive(Debug, Clone)]
pub(crate) struct Ticket {
    pub deadline: Instant,
    state: Arc<AtomicU8>,
}

impl Ticket {
    pub(crate) fn new(deadline: Instant) -> Self {
        Self {
            deadline,
            state: Arc::new(AtomicU8::new(OPEN)),
        }
    }

    /// Returns whether a transaction may book the purchase. That is decided by the first call.
    pub(crate) fn claim(&self) -> bool {
        let is_in_time = Instant::now() < self.deadline;
        self.decide(if is_in_time { CLAIMED } else { WITHDRAWN }) == CLAIMED
    }

    /// Returns whether it is certain that no transaction will book the purchase.
    pub(crate) fn withdraw(&self) -> bool {
        self.decide(WITHDRAWN) == WITHDRAWN
    }

    /// Undoes the claim of a transaction that has left the purchase out. Returns `false` if it was withdrawn.
    pub(crate) fn reopen(&self) -> bool {
        self.state.compare_exchange(CLAIMED, OPEN, SeqCst, SeqCst) != Err(WITHDRAWN)
    }

    /// Sets the state of an open ticket, and returns the state afterwards.
    fn decide(&self, state: u8) -> u8 {
        let earlier = self.state.compare_exchange(OPEN, state, SeqCst, SeqCst);
        earlier.err().unwrap_or(state)
    }
}

/// The tickets of a batch, in the order of its purchases. Work without a deadline has none.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tickets(pub Arc<[Ticket]>);

impl Tickets {
    /// Claims the tickets that are still valid. Returns `false` if the batch has lost all of its purchases.
    pub(crate) fn claim_all(&self) -> bool {
        self.0.is_empty() || self.0.iter().filter(|ticket| ticket.claim()).count() > 0
    }

    /// Returns whether the purchase at `index` may be booked.
    pub(crate) fn claim(&self, index: usize) -> bool {
        self.0.get(index).is_none_or(Ticket::claim)
    }

    /// Returns the time after which no purchase of the batch is worth waiting for.
    pub(crate) fn last_deadline(&self) -> Option<Instant> {
        self.0.iter().map(|ticket| ticket.deadline).max()
    }
}
