//! Decides the race between a purchase's deadline and the beginning of its transaction.

use std::sync::{Arc, OnceLock};

use tokio::time::Instant;

/// A purchase's right to be booked. Either its transaction claims it, or its caller withdraws it, but never both.
#[derive(Debug, Clone)]
pub(crate) struct Ticket {
    pub deadline: Instant,
    fate: Arc<OnceLock<Fate>>,
}

#[derive(Debug, PartialEq, Eq)]
enum Fate {
    Claimed,
    Withdrawn,
}

impl Ticket {
    pub(crate) fn new(deadline: Instant) -> Self {
        Self {
            deadline,
            fate: Arc::default(),
        }
    }

    /// Returns whether a transaction may book the purchase. That is decided by the first call.
    pub(crate) fn claim(&self) -> bool {
        let by_the_clock = || {
            if Instant::now() < self.deadline {
                Fate::Claimed
            } else {
                Fate::Withdrawn
            }
        };
        *self.fate.get_or_init(by_the_clock) == Fate::Claimed
    }

    /// Returns whether it is certain that no transaction will book the purchase.
    pub(crate) fn withdraw(&self) -> bool {
        *self.fate.get_or_init(|| Fate::Withdrawn) == Fate::Withdrawn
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
