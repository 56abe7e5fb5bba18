//! Plans the races of each named action against itself, and against the flows that write the same rows.
//!
//! A race has one order and one product, so two flows that write one table write the same row.

use std::collections::BTreeSet;

use super::survey::{Impact, Occasion, STOCK, Survey, bypasses_shop};
use crate::experiment::places;
use crate::file::action::Total;
use crate::file::{ShopFile, step};
use crate::history::{Behavior, Role, Site};
use crate::trial::{Flow, Move, MoveKind, Position, Trial, Walk};

const POSITIONS_MAX: usize = 6;

impl Survey {
    /// Adds the positions of the actions to `behavior`.
    pub(crate) fn add_sites(&self, behavior: &mut Behavior) {
        for occasion in &self.0 {
            let sites = behavior.sites.entry(occasion.taken.flow()).or_default();
            if sites.is_empty() {
                sites.clone_from(&occasion.trace.sites);
            }
        }
    }

    /// Returns the trials, with one position of every pair before the second of any. Without the sites
    /// of a purchase, nothing can be held, and the two moves are sent simultaneously.
    pub(crate) fn races(&self, file: &ShopFile, purchase: &[Site]) -> Vec<Trial> {
        let mut trials = Vec::new();
        let mut simultaneous = BTreeSet::new();
        for (walk, sites) in self.pairs(file, purchase) {
            let positions = if purchase.is_empty() {
                Vec::new()
            } else {
                positions(file, &walk, sites)
            };
            let [held, rival] = [&walk.raced[0], &walk.raced[1]];
            let is_unheld = positions.is_empty()
                && (purchase.is_empty() || held == rival)
                && walk.raced.len() == 2;
            if is_unheld
                && simultaneous
                    .insert((walk.moves.clone(), BTreeSet::from_iter(walk.raced.clone())))
            {
                trials.push((0, Trial::of_walk(walk.clone(), None)));
            }
            trials.extend(
                positions
                    .into_iter()
                    .map(|it| Trial::of_walk(walk.clone(), Some(it)))
                    .enumerate(),
            );
        }
        trials.sort_by_key(|(rank, trial)| (*rank, trial.flow == Flow::Purchase));
        let mut seen = BTreeSet::new();
        trials
            .into_iter()
            .map(|(_, trial)| trial)
            .filter(|it| seen.insert(it.clone()))
            .collect()
    }

    /// Returns each race with the sites of its held move.
    fn pairs<'a>(&'a self, file: &ShopFile, purchase: &'a [Site]) -> Vec<(Walk, &'a [Site])> {
        let mut pairs = Vec::new();
        let occasions = || self.0.iter().filter(|it| can_race(file, it));
        for held in occasions() {
            let sites = held.trace.sites.as_slice();
            let race = |stock, raced: &[&[Move]]| Walk {
                stock,
                moves: held.prefix.clone(),
                raced: raced.concat(),
            };
            let own = std::slice::from_ref(&held.taken);
            for rival in occasions()
                .filter(|rival| conflict(held, rival) && !bypasses_shop(file, held.taken.flow()))
            {
                pairs.extend(
                    self.moves_of(file, rival, &held.prefix)
                        .filter(|moves| !moves[..moves.len() - 1].contains(&held.taken))
                        .map(|moves| (race(STOCK, &[own, &moves]), sites)),
                );
            }
            if !held.taken.flow().is_named() {
                continue;
            }

            let start = &held.prefix[..1];
            if start[0].until.is_some() {
                let rest = &[Move::new(MoveKind::Continue, 0)];
                pairs.push((race(STOCK, &[own, rest]), sites));
                let against_rest = self.moves_of(file, held, start).map(|moves| Walk {
                    moves: start.to_vec(),
                    ..race(STOCK, &[rest, &moves])
                });
                pairs.extend(against_rest.map(|walk| (walk, purchase)));
            }
            if held.impact == Impact::Stock {
                // Both compete for the last unit, if the action takes one.
                let stock = held.units_taken.max(0) + 1;
                let other = &[Move::purchase(1)];
                pairs.extend([
                    (race(stock, &[own, other]), sites),
                    (race(stock, &[other, own]), purchase),
                ]);
            }
        }
        pairs
    }

    /// Returns the moves by which `rival` has its effect after `state`. A deadline may pass first, while
    /// the other move is held.
    fn moves_of(&self, file: &ShopFile, rival: &Occasion, state: &[Move]) -> Option<Vec<Move>> {
        let only_prepares = |taken: &Move| {
            let flow = taken.flow();
            flow.is_named()
                && step::captures(file.steps(flow)).is_empty()
                && self
                    .0
                    .iter()
                    .any(|it| it.taken == *taken && it.impact == Impact::Data)
        };
        match rival.prefix.strip_prefix(state) {
            Some([extra]) if only_prepares(extra) => Some(vec![extra.clone(), rival.taken.clone()]),
            _ => state
                .starts_with(&rival.prefix)
                .then(|| vec![rival.taken.clone()]),
        }
    }
}

/// The total after a race with `sets` depends on an order that nothing shows.
fn can_race(file: &ShopFile, occasion: &Occasion) -> bool {
    let flow = occasion.taken.flow();
    let sets = file
        .actions
        .get(&flow)
        .is_some_and(|it| matches!(it.total, Some(Total::Sets(_))));
    !sets && (occasion.impact == Impact::Stock || !bypasses_shop(file, flow))
}

/// Other experiments race the flows that have no name.
fn conflict(held: &Occasion, rival: &Occasion) -> bool {
    let [ours, theirs] = [held, rival].map(|it| &it.trace.written);
    let may_share_rows = ours.is_empty()
        || theirs.is_empty()
        || !ours.is_disjoint(theirs)
        || held.impact.min(rival.impact) == Impact::Stock;
    may_share_rows && (held.taken.flow().is_named() || rival.taken.flow().is_named())
}

/// Returns the positions at which the held move may act on something that it has read, which are those
/// before its writes and commits. Those that follow a read come first, and then the other writes to the books.
fn positions(file: &ShopFile, walk: &Walk, sites: &[Site]) -> Vec<Position> {
    let held = &walk.raced[0];
    let steps = file.steps(held.flow());
    let first_step = walk.moves[0]
        .until
        .filter(|_| held.kind == MoveKind::Continue)
        .unwrap_or(0);
    let is_requested = |site: &&Site| {
        site.position.step >= first_step
            && steps[site.position.step].request().is_some()
            && !steps[site.position.step].polls()
    };
    let is_write = |site: &&Site| {
        site.effect.changes_data() || (site.role == Role::Commit && site.touches_books)
    };
    let mut writes = Vec::from_iter(sites.iter().filter(is_requested).filter(is_write));
    let suspects = places::after_reads(sites);
    writes.sort_by_key(|site| (!suspects.contains(&site.position), !site.touches_books));
    writes
        .into_iter()
        .take(POSITIONS_MAX)
        .map(|site| site.position.clone())
        .collect()
}
