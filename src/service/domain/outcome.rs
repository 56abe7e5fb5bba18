//! The ways in which a purchase can end.

use strum::{VariantArray, VariantNames};

use super::busy::BusyCause;
use super::error::{ProblemType, Refusal};
use super::order::Order;

/// The result of a successful purchase.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// The order was written to the database.
    Booked(Order),
    /// Redis has reserved the units, and the order will be written after the response.
    Accepted(Order),
    /// The idempotency key was used before, and that order is still queued.
    AcceptedAgain(Order),
    /// The idempotency key was used before. This is the current state of that order.
    Replayed(Order),
}

/// How a purchase is counted.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PurchaseOutcome {
    Booked,
    Accepted,
    /// The replay of an order that is still queued.
    AcceptedAgain,
    Replayed,
    /// The caller had closed its connection before the response.
    Abandoned,
    Busy(BusyCause),
    /// Any other refusal.
    Refused {
        problem: ProblemType,
        status: u16,
    },
}

impl PurchaseOutcome {
    /// The number of different outcomes.
    pub(crate) const COUNT: usize = 5 + Refusal::VARIANTS.len() + BusyCause::VARIANTS.len();

    /// Returns every outcome that a purchase of an existing activity can have.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let refusals = [
            (ProblemType::InvalidRequest, 400),
            (ProblemType::SoldOut, 409),
            (ProblemType::AlreadyPurchased, 409),
            (ProblemType::ActivityNotOpen, 409),
            (ProblemType::ActivityEnded, 410),
            (ProblemType::IdempotencyKeyReused, 422),
            (ProblemType::Limited, 429),
            (ProblemType::Internal, 500),
            (ProblemType::ActivityPaused, 503),
            (ProblemType::OutcomeUnknown, 503),
            (ProblemType::Unavailable, 503),
            (ProblemType::Conflict, 503),
        ];
        let others = [
            Self::Booked,
            Self::Accepted,
            Self::AcceptedAgain,
            Self::Replayed,
            Self::Abandoned,
        ];
        let refusals = refusals.map(|(problem, status)| Self::Refused { problem, status });
        let busy = BusyCause::OF_PURCHASES.map(Self::Busy);
        others.into_iter().chain(busy).chain(refusals)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Booked => "booked",
            Self::Accepted => "accepted",
            Self::AcceptedAgain => "accepted-again",
            Self::Replayed => "replayed",
            Self::Abandoned => "abandoned",
            Self::Busy(_) => "busy",
            Self::Refused { problem, .. } => Refusal::VARIANTS[problem as usize],
        }
    }

    /// Returns the HTTP status code.
    pub(crate) fn status(self) -> u16 {
        match self {
            Self::Booked => 201,
            Self::Accepted | Self::AcceptedAgain => 202,
            Self::Replayed => 200,
            // No response has this status. nginx logs it for such a request.
            Self::Abandoned => 499,
            Self::Busy(_) => 503,
            Self::Refused { status, .. } => status,
        }
    }

    /// Returns a number below [`Self::COUNT`] that no other outcome has.
    pub(crate) fn index(self) -> usize {
        match self {
            Self::Booked => 0,
            Self::Accepted => 1,
            Self::AcceptedAgain => 2,
            Self::Replayed => 3,
            Self::Abandoned => 4,
            Self::Refused { problem, .. } => 5 + problem as usize,
            Self::Busy(cause) => 5 + Refusal::VARIANTS.len() + cause as usize,
        }
    }
}

impl From<&Result<Outcome, Refusal>> for PurchaseOutcome {
    fn from(result: &Result<Outcome, Refusal>) -> Self {
        match result {
            Ok(Outcome::Booked(_)) => Self::Booked,
            Ok(Outcome::Accepted(_)) => Self::Accepted,
            Ok(Outcome::AcceptedAgain(_)) => Self::AcceptedAgain,
            Ok(Outcome::Replayed(_)) => Self::Replayed,
            Err(refusal) => refusal.into(),
        }
    }
}

impl From<&Refusal> for PurchaseOutcome {
    fn from(refusal: &Refusal) -> Self {
        match refusal {
            Refusal::Busy { cause } => Self::Busy(*cause),
            _ => Self::Refused {
                problem: refusal.into(),
                status: refusal.status(),
            },
        }
    }
}
