//! Finds the step of a failed walk that has put the books out of balance.

use serde::Serialize;

use super::ledger::{Account, Ledger, readings};
use crate::history::{Entry, Header, Observation, Progress};
use crate::trial::MoveKind;

/// What one move has done to the books of the product that is wrong.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Cause {
    /// The last entry of the move.
    #[serde(skip)]
    pub entry: Entry,
    /// The number of the move among those that were made, from 1.
    pub step: usize,
    /// The change of the units in orders and holds.
    pub sold: i64,
    pub left: Option<i64>,
    pub total: i64,
}

impl Cause {
    /// Returns the last move that has changed the balance outside a half-done purchase. Without one, it is the
    /// last before the sell-out.
    pub(crate) fn of(header: &Header, observation: &Observation) -> Option<Self> {
        let mismatch = Ledger::of(header, observation).mismatch;
        let product = mismatch.map_or(0, |it| it.product);
        let mut ledger = Ledger::open(header, observation);
        let mut causes = Vec::new();
        let groups = Vec::from_iter(readings(observation));
        for (of_move, step) in groups.chunk_by(|a, b| a[0].index == b[0].index).zip(1..) {
            let before = *ledger.accounts.get(product)?;
            of_move.iter().for_each(|entries| ledger.post(entries));
            causes.push(Self::new(
                of_move.last()?.last()?,
                step,
                &before,
                &ledger.accounts[product],
            ));
        }
        causes.into_iter().max_by_key(|it| {
            let is_pause = it.entry.progress == Progress::HalfDone && it.entry.has_succeeded();
            (
                mismatch.is_some() && it.is_unbalanced() && !is_pause,
                it.entry.taken.kind != MoveKind::SellOut,
            )
        })
    }

    fn new(entry: &Entry, step: usize, before: &Account, after: &Account) -> Self {
        Self {
            entry: entry.clone(),
            step,
            sold: after.taken() - before.taken(),
            left: after
                .books
                .left
                .zip(before.books.left)
                .map(|(new, old)| new - old),
            total: after.total_max - before.total_max,
        }
    }

    pub(crate) fn is_unbalanced(&self) -> bool {
        self.left.is_some_and(|left| self.sold + left != self.total)
    }
}
