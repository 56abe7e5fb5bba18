//! Decides the race between the withdrawal of a request and the beginning of its work.

use std::sync::Arc;
use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::SeqCst;

use tokio::time::Instant;

/// The bits of a ticket's state. A withdrawal takes effect only while the ticket is not claimed.
const CLAIMED: u8 = 1;
const WITHDRAWN: u8 = 2;

/// A purchase's right to be booked. Either its transaction claims it, or its caller withdraws it, but never both.
///
/// A transaction claims it just before its write or its `BEGIN`, and the holder of a distributed lock as soon as it has the lock.
#[derive(Debug, Clone)]
pub(crate) struct Ticket {
    pub deadline: Instant,
    state: Arc<AtomicU8>,
}

impl Ticket {
    pub(crate) fn new(deadline: Instant) -> Self {
        Self {
            deadline,
            state: Arc::default(),
        }
    }

    /// Returns whether a transaction may book the purchase. That is decided by the first call.
    pub(crate) fn claim(&self) -> bool {
        let decision = if Instant::now() < self.deadline {
            CLAIMED
        } else {
            WITHDRAWN
        };
        let earlier = self.state.compare_exchange(0, decision, SeqCst, SeqCst);
        earlier.err().unwrap_or(decision) & CLAIMED != 0
    }

    /// Returns whether it is certain that no transaction will book the purchase. Otherwise, only the one that
    /// has claimed the ticket still may.
    pub(crate) fn withdraw(&self) -> bool {
        self.state.fetch_or(WITHDRAWN, SeqCst) & CLAIMED == 0
    }

    /// Undoes the claim of a transaction that has left the purchase out. Returns `false` if it was withdrawn.
    pub(crate) fn reopen(&self) -> bool {
        self.state.fetch_and(!CLAIMED, SeqCst) & WITHDRAWN == 0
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_withdrawal_during_one_transaction_stops_the_next() {
        let ticket = Ticket::new(Instant::now() + Duration::from_hours(1));
        assert!(ticket.claim() && ticket.reopen() && ticket.claim());
        assert!(!ticket.withdraw());
        assert!(ticket.claim());
        assert!(!ticket.reopen());
        assert!(!ticket.claim());
    }
}
