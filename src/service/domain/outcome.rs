//! The ways in which a purchase can end, as the results of a sale and the metrics count them.

use strum::VariantNames;

use super::error::{ProblemType, Refusal};

#[derive(Debug, Clone, Copy)]
pub(crate) enum PurchaseOutcome {
    Booked,
    Accepted,
    Replayed,
    Refused { problem: ProblemType, status: u16 },
}

impl PurchaseOutcome {
    /// The number of different outcomes.
    pub(crate) const COUNT: usize = Refusal::VARIANTS.len() + 3;

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Booked => "booked",
            Self::Accepted => "accepted",
            Self::Replayed => "replayed",
            Self::Refused { problem, .. } => Refusal::VARIANTS[problem as usize],
        }
    }

    /// Returns the HTTP status code.
    pub(crate) fn status(self) -> u16 {
        match self {
            Self::Booked => 201,
            Self::Accepted => 202,
            Self::Replayed => 200,
            Self::Refused { status, .. } => status,
        }
    }

    /// Returns a number below [`Self::COUNT`] that no other outcome has.
    pub(crate) fn index(self) -> usize {
        match self {
            Self::Booked => 0,
            Self::Accepted => 1,
            Self::Replayed => 2,
            Self::Refused { problem, .. } => 3 + problem as usize,
        }
    }
}

impl From<&Refusal> for PurchaseOutcome {
    fn from(refusal: &Refusal) -> Self {
        Self::Refused {
            problem: refusal.into(),
            status: refusal.status(),
        }
    }
}
