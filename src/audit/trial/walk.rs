//! A sequence of moves by buyers and the operator, as data that can be shrunk and replayed.

use serde::{Deserialize, Serialize};

use super::flow::Flow;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Walk {
    /// The units of each product at the start.
    pub stock: i64,
    pub moves: Vec<Move>,
    /// Moves that follow. The first is held while the others run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub raced: Vec<Move>,
}

/// One step of a walk. A move that is impossible at its turn is skipped, so any sequence is valid.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Move {
    pub kind: MoveKind,
    /// The buyer who moves, or whose order the operator changes.
    pub buyer: Option<usize>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<Line>,
    /// The step of the purchase before which the buyer stops.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum MoveKind {
    Purchase,
    /// The buyer goes on with a purchase that is half done, or retries its refused step.
    Continue,
    /// The buyer's last request is sent again, with the same idempotency key.
    Resend,
    /// The buyer checks the same cart out again, with another idempotency key.
    SecondTab,
    Act(Flow),
    /// New buyers take one unit each, until they are refused.
    SellOut,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Line {
    /// An index into the file's products, followed by its bundles.
    pub product: usize,
    pub quantity: i64,
}

impl Line {
    pub(crate) const UNIT: Self = Self {
        product: 0,
        quantity: 1,
    };
}

impl Walk {
    pub(crate) fn new(stock: i64, moves: Vec<Move>) -> Self {
        Self {
            stock,
            moves,
            raced: Vec::new(),
        }
    }

    pub(crate) fn all_moves(&self) -> impl Iterator<Item = &Move> + Clone {
        self.moves.iter().chain(&self.raced)
    }

    /// Returns the walks in which the held move runs before its rivals, and after them.
    pub(crate) fn serial_orders(&self) -> [Self; 2] {
        let (held, rivals) = self.raced.split_at(1);
        [[held, rivals], [rivals, held]]
            .map(|[first, second]| Self::new(self.stock, [&self.moves, first, second].concat()))
    }
}

impl Move {
    pub(crate) fn new(kind: MoveKind, buyer: usize) -> Self {
        Self {
            kind,
            buyer: Some(buyer),
            lines: Vec::new(),
            until: None,
        }
    }

    pub(crate) fn purchase(buyer: usize) -> Self {
        Self {
            lines: vec![Line::UNIT],
            ..Self::new(MoveKind::Purchase, buyer)
        }
    }

    pub(crate) fn sell_out(product: usize) -> Self {
        Self {
            kind: MoveKind::SellOut,
            buyer: None,
            lines: vec![Line {
                product,
                quantity: 1,
            }],
            until: None,
        }
    }

    pub(crate) fn flow(&self) -> Flow {
        match self.kind {
            MoveKind::Act(flow) => flow,
            _ => Flow::Purchase,
        }
    }

    pub(crate) fn first_line(&self) -> Line {
        self.lines.first().copied().unwrap_or(Line::UNIT)
    }
}
