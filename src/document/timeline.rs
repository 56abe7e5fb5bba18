//! What two service processes did during a fault, for a sequence diagram.

use std::collections::BTreeSet;

use super::text::{Text, text};

/// The steps from the start of the interrupted request until regular load resumes, in order.
#[derive(Debug, Clone)]
pub struct Timeline {
    pub steps: Vec<Step>,
}

#[derive(Debug, Clone, Copy)]
pub struct Step {
    /// The time since the injection. For an inferred action, it only determines the order.
    pub at_ms: f64,
    pub process: Process,
    pub action: Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Process {
    /// The process whose request is held while the fault is injected.
    Victim,
    /// The process that serves the other buyers.
    Rival,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// `token` is set if the lock issues one and writes are fenced with it.
    Acquire {
        token: Option<i64>,
    },
    /// The lease ends, by the holder's clock, before the holder has released the lock.
    LeaseExpiry,
    /// The victim releases its lock during the fault, as when its request fails.
    Release,
    FaultStart,
    FaultEnd,
    /// Inferred from the last write before the fault, because journals do not record reads.
    Read {
        stock: i64,
    },
    Write {
        before: i64,
        after: i64,
    },
    /// A committed write that overwrote other purchases.
    StaleWrite {
        before: i64,
        after: i64,
    },
    /// Inferred from the database's response to the held statement.
    RejectedWrite,
}

impl Action {
    /// Returns whether the journal implies the action without recording its time.
    pub fn is_inferred(self) -> bool {
        matches!(self, Self::Read { .. } | Self::RejectedWrite)
    }

    /// Describes this action, which is one of `steps`.
    pub fn label(self, steps: &[Step]) -> Text {
        match self {
            Self::Acquire { token: None } => text!("timeline-acquire"),
            Self::Acquire { token: Some(token) } => {
                text!("timeline-acquire-token", token = token_rank(token, steps))
            }
            Self::LeaseExpiry => text!("timeline-expiry"),
            Self::Release => text!("timeline-release"),
            Self::FaultStart => text!("timeline-fault-start"),
            Self::FaultEnd => text!("timeline-fault-end"),
            Self::Read { stock } => text!("timeline-read", stock = stock),
            Self::Write { before, after } => {
                text!("timeline-write", before = before, after = after)
            }
            Self::StaleWrite { before, after } => {
                text!("timeline-accepted", before = before, after = after)
            }
            Self::RejectedWrite => text!("timeline-rejected"),
        }
    }
}

/// Numbers the tokens from 1 in ascending order. Real tokens have up to 16 digits, and only their
/// order matters.
fn token_rank(token: i64, steps: &[Step]) -> usize {
    let tokens: BTreeSet<i64> = steps
        .iter()
        .filter_map(|step| match step.action {
            Action::Acquire { token } => token,
            _ => None,
        })
        .collect();
    tokens.range(..=token).count()
}
