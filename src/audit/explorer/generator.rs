//! Draws random walks from a seed.
//!
//! Each walk uses a random subset of the file's features, which is known as swarm testing. A walk
//! without cancellations, for example, reaches the states that an early cancellation would end.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::corpus::{Corpus, Series};
use crate::file::ShopFile;
use crate::file::action::Subject;
use crate::file::catalog::PRODUCT;
use crate::history::Entry;
use crate::trial::{Flow, Line, Move, MoveKind, Walk};

const WALKS_MIN: usize = 24;
const BUYERS: usize = 4;
const MOVES_MIN: usize = 6;
const MOVES_MAX: usize = 24;

/// Something that a walk can do or leave out. The most specific comes last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Feature {
    Purchases,
    Pauses,
    Products,
    Quantities,
    Lines,
    /// A buyer sends a request again, or buys a second time.
    Repeats,
    Action(Flow),
}

impl Feature {
    /// Returns the feature without which the shrunk walk of `entries` is impossible, and most others are not.
    pub(super) fn to_avoid(entries: &[Entry]) -> Self {
        let flows = entries
            .iter()
            .map(|it| it.flow)
            .filter(|it| *it != Flow::Purchase);
        if let Some(flow) = flows.max_by_key(|it| it.is_named()) {
            return Self::Action(flow);
        }
        let of_entry = |entry: &Entry| {
            let taken = &entry.taken;
            let used = [
                (Self::Repeats, entry.repeats_purchase(entries)),
                (Self::Lines, taken.lines.len() > 1),
                (Self::Quantities, taken.first_line().quantity > 1),
                (Self::Products, taken.first_line().product > 0),
                (Self::Pauses, taken.until.is_some()),
            ];
            used.into_iter()
                .filter_map(|(feature, is_used)| is_used.then_some(feature))
        };
        entries
            .iter()
            .flat_map(of_entry)
            .max()
            .unwrap_or(Self::Purchases)
    }
}

pub(super) struct Generator<'a> {
    file: &'a ShopFile,
    features: Vec<Feature>,
    random: StdRng,
    drawn: usize,
    /// The features of the current walk.
    enabled: BTreeSet<Feature>,
    /// The latest purchase of each of its buyers.
    purchases: Vec<Move>,
    /// The rest of the series that each buyer follows.
    planned: BTreeMap<usize, VecDeque<MoveKind>>,
    pub corpus: Corpus,
}

impl<'a> Generator<'a> {
    pub(super) fn new(file: &'a ShopFile, flows: Vec<Flow>, seed: u64) -> Self {
        let optional = [
            (Feature::Repeats, true),
            (Feature::Pauses, !pauses(file).is_empty()),
            (Feature::Products, file.catalog.for_sale() > 1),
            (
                Feature::Quantities,
                flows.iter().any(|it| file.takes_quantity(*it)),
            ),
            (Feature::Lines, file.lines_max() > 1),
        ];
        let actions = flows
            .into_iter()
            .filter(|it| *it != Flow::Purchase)
            .map(Feature::Action);
        Self {
            file,
            features: optional
                .into_iter()
                .filter_map(|(feature, is_present)| is_present.then_some(feature))
                .chain(actions)
                .collect(),
            random: StdRng::seed_from_u64(seed),
            drawn: 0,
            enabled: BTreeSet::new(),
            purchases: Vec::new(),
            planned: BTreeMap::new(),
            corpus: Corpus::default(),
        }
    }

    /// Returns `None` once there has been one walk for each pair of features.
    pub(super) fn next_walk(&mut self, banned: &BTreeSet<Feature>) -> Option<Walk> {
        if self.drawn >= WALKS_MIN.max(self.features.len().pow(2))
            || banned.contains(&Feature::Purchases)
        {
            return None;
        }
        self.drawn += 1;
        self.enabled = self
            .features
            .iter()
            .copied()
            .filter(|it| self.random.random_bool(0.8) && !banned.contains(it))
            .collect();
        self.purchases.clear();

        // Early walks are short, because those are the quickest to shrink.
        let length = self
            .random
            .random_range(MOVES_MIN..=MOVES_MAX.min(MOVES_MIN + 2 * self.drawn));
        let mut moves = Vec::new();
        while moves.len() < length {
            let next = self.next_move(moves.last());
            moves.push(next);
        }
        if !pauses(self.file).is_empty() {
            moves.extend(
                (0..self.purchases.len()).map(|buyer| Move::new(MoveKind::Continue, buyer)),
            );
        }
        if self.file.books.left.is_none() || self.random.random_bool(0.3) {
            let products = if self.has(Feature::Products) {
                self.file.catalog.stocked()
            } else {
                1
            };
            moves.extend((0..products).map(Move::sell_out));
        }
        let quantity_max = self.quantity_max(Flow::Purchase);
        // A walk whose first line is refused would often have no order at all.
        let least = moves[0].first_line().quantity;
        Some(Walk::new(
            self.random.random_range(least..=least + 2 * quantity_max),
            moves,
        ))
    }

    fn has(&self, feature: Feature) -> bool {
        self.enabled.contains(&feature)
    }

    fn next_move(&mut self, previous: Option<&Move>) -> Move {
        let buyers = self.purchases.len();
        if buyers == 0 || (buyers < BUYERS && self.random.random_bool(0.2)) {
            return self.purchase(buyers);
        }
        // Most bugs need several actions on one order.
        let same = previous
            .and_then(|it| it.buyer)
            .filter(|_| self.random.random_bool(0.6));
        let buyer = same.unwrap_or_else(|| self.random.random_range(0..buyers));

        if let Some(kind) = self.planned.get_mut(&buyer).and_then(VecDeque::pop_front) {
            return self.move_of(kind, buyer);
        }
        let is_paused = self.purchases[buyer].until.is_some();
        let mut kinds = vec![(MoveKind::Continue, if is_paused { 8 } else { 1 })];
        for feature in &self.enabled {
            match feature {
                Feature::Action(flow) if self.file.subject(*flow) == Subject::Stock => {
                    kinds.push((MoveKind::Act(*flow), 1))
                }
                Feature::Action(flow) => kinds.push((MoveKind::Act(*flow), 3)),
                Feature::Repeats => kinds.extend([
                    (MoveKind::Purchase, 5),
                    (MoveKind::Resend, 2),
                    (MoveKind::SecondTab, usize::from(self.file.has_cart())),
                ]),
                _ => {}
            }
        }
        let (kind, _) = *kinds
            .choose_weighted(&mut self.random, |(_, weight)| *weight)
            .expect("a weight is positive");
        self.move_of(kind, buyer)
    }

    fn move_of(&mut self, kind: MoveKind, buyer: usize) -> Move {
        match kind {
            MoveKind::Purchase => self.purchase(buyer),
            MoveKind::Act(flow) => self.action(flow, buyer),
            MoveKind::Continue => {
                let until = self.pause().filter(|until| {
                    self.purchases[buyer]
                        .until
                        .is_some_and(|current| *until > current)
                });
                self.purchases[buyer].until = until;
                Move {
                    until,
                    ..Move::new(MoveKind::Continue, buyer)
                }
            }
            kind => Move::new(kind, buyer),
        }
    }

    fn purchase(&mut self, buyer: usize) -> Move {
        let count = if self.has(Feature::Lines) && self.random.random_bool(0.5) {
            self.random.random_range(2..=self.file.lines_max())
        } else {
            1
        };
        let lines = (0..count)
            .map(|_| self.line(Flow::Purchase, self.file.catalog.for_sale()))
            .collect();
        let series = self.series();
        self.planned.insert(buyer, series.moves.into());
        let purchase = Move {
            lines,
            until: series.until,
            ..Move::purchase(buyer)
        };
        match self.purchases.get_mut(buyer) {
            Some(latest) => *latest = purchase.clone(),
            None => self.purchases.push(purchase.clone()),
        }
        purchase
    }

    fn series(&mut self) -> Series {
        let is_enabled = |kind: &MoveKind| !matches!(kind, MoveKind::Act(flow) if !self.enabled.contains(&Feature::Action(*flow)));
        let is_allowed = |it: &Series| {
            it.moves.iter().all(is_enabled)
                && (it.until.is_none() || self.enabled.contains(&Feature::Pauses))
        };
        let known = self
            .corpus
            .choose(&mut self.random, is_allowed)
            .filter(|_| self.random.random_bool(0.6));
        known.unwrap_or_else(|| Series {
            until: self.pause(),
            moves: Vec::new(),
        })
    }

    fn pause(&mut self) -> Option<usize> {
        let stops = self.has(Feature::Pauses) && self.random.random_bool(0.6);
        pauses(self.file)
            .choose(&mut self.random)
            .copied()
            .filter(|_| stops)
    }

    fn action(&mut self, flow: Flow, buyer: usize) -> Move {
        let mut line = self.line(flow, self.file.catalog.stocked());
        let changes_total = self.file.changes_total(flow);
        let follows_order = self.file.subject(flow) != Subject::Stock
            && self.file.uses(flow, PRODUCT)
            && self.random.random_bool(0.8);
        let ordered = self.purchases[buyer].lines.choose(&mut self.random);
        if let Some(ordered) = ordered.filter(|it| {
            follows_order && (!changes_total || it.product < self.file.catalog.stocked())
        }) {
            line.product = ordered.product;
        }
        action(self.file, flow, buyer, line)
    }

    fn line(&mut self, flow: Flow, products: usize) -> Line {
        let products = if self.has(Feature::Products) && self.file.uses(flow, PRODUCT) {
            products
        } else {
            1
        };
        let quantity_max = self.quantity_max(flow);
        Line {
            product: self.random.random_range(0..products),
            quantity: self.random.random_range(1..=quantity_max),
        }
    }

    fn quantity_max(&self, flow: Flow) -> i64 {
        if self.has(Feature::Quantities) && self.file.takes_quantity(flow) {
            self.file.catalog.quantity_max
        } else {
            1
        }
    }
}

/// Returns the move that takes an action, without the buyer or the line if it needs none.
pub(super) fn action(file: &ShopFile, flow: Flow, buyer: usize, line: Line) -> Move {
    let needs_line = flow.is_named() && (file.uses(flow, PRODUCT) || file.takes_quantity(flow));
    Move {
        kind: MoveKind::Act(flow),
        buyer: file
            .actions
            .get(&flow)
            .is_none_or(|it| it.needs_buyer())
            .then_some(buyer),
        lines: Vec::from_iter(needs_line.then_some(line)),
        until: None,
    }
}

/// Returns the steps before which a purchase can stop.
pub(super) fn pauses(file: &ShopFile) -> Vec<usize> {
    let steps = file.line_step().unwrap_or(0) + 1..file.purchase.len();
    steps.filter(|step| !file.purchase[*step].polls()).collect()
}
