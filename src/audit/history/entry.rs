//! What a walk records after each request.

use serde::{Deserialize, Serialize};

use super::{Answer, Books};
use crate::trial::{Flow, Move, MoveKind};

/// One request of a purchase, or one whole action, and the books after it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The index of its move in the walk.
    pub index: usize,
    #[serde(rename = "move")]
    pub taken: Move,
    pub flow: Flow,
    /// The last request or command that it has sent.
    pub request: String,
    pub status: Option<u16>,
    pub answer: Answer,
    /// The start of the response, unless it has succeeded.
    pub excerpt: String,
    /// Whether it was refused in the same words as a purchase without stock.
    pub is_sold_out: bool,
    pub progress: Progress,
    /// The steps of its flow that have succeeded.
    pub steps_done: usize,
    /// What it has done to the total if it has succeeded, and may have done otherwise.
    pub change: Option<Change>,
    /// One for each product. In a race, only the last entry has them.
    pub books: Vec<Books>,
    /// The time that the books have taken to add up.
    pub settled_ms: u64,
}

/// What a request has done to its buyer's purchase.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Progress {
    None,
    HalfDone,
    Complete,
    /// It has changed a cart that may have been checked out, and so may have started another.
    NewCart,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Change {
    Adds(i64),
    /// It leaves this many units for sale.
    Sets(i64),
    /// The units that it removes from orders do not return to the stock.
    WritesOff,
}

/// The first rows that one of the file's invariants has returned.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct BrokenInvariant {
    pub name: String,
    pub rows: Vec<String>,
    pub count: usize,
}

impl Entry {
    pub(crate) fn has_succeeded(&self) -> bool {
        self.answer == Answer::Succeeded
    }

    pub(crate) fn is_server_error(&self) -> bool {
        self.answer == Answer::Failed && self.status >= Some(500)
    }

    /// Returns whether its buyer orders again, after an earlier move in `entries`.
    pub(crate) fn repeats_purchase(&self, entries: &[Self]) -> bool {
        self.flow == Flow::Purchase
            && matches!(
                self.taken.kind,
                MoveKind::Purchase | MoveKind::Resend | MoveKind::SecondTab
            )
            && entries
                .iter()
                .any(|it| it.index < self.index && it.taken.buyer == self.taken.buyer)
    }

    /// Describes the request and its response in one line.
    pub(crate) fn describe(&self) -> String {
        let status = self.status.map(|it| format!("{it} ")).unwrap_or_default();
        format!("{} → {status}{}", self.request, self.excerpt)
    }

    /// Returns the units that are sold of all products.
    pub(crate) fn sold(&self) -> i64 {
        self.books.iter().map(|it| it.sold).sum()
    }
}
