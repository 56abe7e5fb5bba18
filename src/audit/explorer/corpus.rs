//! Remembers the series of actions that have succeeded on one order.
//!
//! A random action is mostly refused once its order has moved on. Like a coverage-guided fuzzer, the
//! generator therefore follows a known series, and is random from there.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use crate::history::Entry;
use crate::trial::MoveKind;

const MOVES_MAX: usize = 5;

#[derive(Default)]
pub(super) struct Corpus(BTreeSet<Series>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Series {
    /// The step before which the purchase has stopped.
    pub until: Option<usize>,
    pub moves: Vec<MoveKind>,
}

impl Corpus {
    pub(super) fn learn(&mut self, entries: &[Entry]) {
        let mut current = BTreeMap::new();
        let mut sold = 0;
        for entry in entries
            .chunk_by(|a, b| a.index == b.index)
            .filter_map(<[_]>::last)
        {
            let taken = &entry.taken;
            let has_changed_orders = std::mem::replace(&mut sold, entry.sold()) != entry.sold();
            // Nothing shows whose order a job has changed, unless there is only one.
            let only_buyer = current
                .keys()
                .next()
                .copied()
                .filter(|_| current.len() == 1 && has_changed_orders);
            let Some(buyer) = taken.buyer.or(only_buyer).filter(|_| entry.has_succeeded()) else {
                continue;
            };
            match (taken.kind, current.get_mut(&buyer)) {
                (MoveKind::Purchase, _) => {
                    current.insert(
                        buyer,
                        Series {
                            until: taken.until,
                            moves: Vec::new(),
                        },
                    );
                }
                (MoveKind::Act(_) | MoveKind::Continue, Some(series))
                    if series.moves.len() < MOVES_MAX =>
                {
                    series.moves.push(taken.kind);
                    self.0.insert(series.clone());
                }
                _ => {}
            }
        }
    }

    /// Each action is equally likely to end the series, however rarely it succeeds. Short series are likelier.
    pub(super) fn choose(
        &self,
        random: &mut StdRng,
        is_allowed: impl Fn(&Series) -> bool,
    ) -> Option<Series> {
        let mut by_last = BTreeMap::<_, Vec<_>>::new();
        for series in self.0.iter().filter(|it| is_allowed(it)) {
            by_last.entry(series.moves.last()).or_default().push(series);
        }
        let groups = Vec::from_iter(by_last.into_values());
        let series = groups
            .choose(random)?
            .choose_weighted(random, |it| 3_u32.pow((MOVES_MAX - it.moves.len()) as u32));
        series.ok().copied().cloned()
    }
}
