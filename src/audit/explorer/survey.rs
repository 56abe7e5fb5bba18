//! Finds the shortest sequence after which each action has an effect, by a breadth-first search.

use std::collections::{BTreeMap, VecDeque};

use super::Explorer;
use super::generator::{self, Feature};
use crate::file::ShopFile;
use crate::file::action::Party;
use crate::file::step::{self, Action};
use crate::history::{Observation, Trace};
use crate::trial::{Flow, Line, Move, MoveKind, Walk};

/// This leaves room for an action that adds two units to an order of one.
pub(super) const STOCK: i64 = 3;
/// The part of the explorer's time after which the search ends.
const SHARE: f64 = 0.45;

#[derive(Default)]
pub(crate) struct Survey(pub(super) Vec<Occasion>);

/// An action, and a state of the first buyer's order in which it has succeeded.
#[derive(Clone)]
pub(super) struct Occasion {
    pub prefix: Vec<Move>,
    pub taken: Move,
    /// The units of the first product that the prefix has taken.
    pub units_taken: i64,
    pub impact: Impact,
    pub trace: Trace,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Impact {
    /// It has changed rows or keys, or may have done so unseen.
    Data,
    Stock,
}

impl Explorer<'_> {
    pub(crate) async fn survey(&mut self) -> Survey {
        let file = &self.testbed.file;
        let mut survey = Survey::default();
        let pauses = generator::pauses(file)
            .into_iter()
            .rev()
            .filter(|it| [step::last_write(&file.purchase), file.checkout_step()].contains(it));
        for until in [None]
            .into_iter()
            .chain(pauses.map(Some))
            .filter(|_| !file.actions.is_empty())
        {
            survey.0.extend(self.survey_from(until).await);
        }
        survey
    }

    /// Searches the states that follow a purchase which stops before the step `until`.
    async fn survey_from(&mut self, until: Option<usize>) -> Vec<Occasion> {
        let file = &self.testbed.file;
        let moves = self.moves_after(until);
        let mut found = BTreeMap::<Flow, Occasion>::new();
        let mut states = VecDeque::from([vec![Move {
            until,
            ..Move::purchase(0)
        }]]);
        while let Some(prefix) = states.pop_front() {
            for taken in &moves {
                let flow = taken.flow();
                let best = found.get(&flow).map(|it| it.impact);
                // A job may write its log in any state, and expire an order only in a later one.
                let may_do_more =
                    best == Some(Impact::Data) && flow.is_named() && !bypasses_shop(file, flow);
                let is_excluded = self.banned.contains(&Feature::Action(flow))
                    || self.banned.contains(&Feature::Purchases)
                    || prefix.contains(taken);
                if is_excluded || !(best.is_none() || may_do_more) || !self.has_room(SHARE) {
                    continue;
                }
                let state = [prefix.as_slice(), std::slice::from_ref(taken)].concat();
                let observation = self.trace_last(&state).await;
                let occasion = observation.and_then(|it| self.occasion(&prefix, it));
                if let Some(occasion) = occasion.filter(|it| Some(it.impact) > best) {
                    found.insert(flow, occasion);
                    states.extend((!file.changes_total(flow)).then_some(state));
                }
            }
        }
        found.into_values().collect()
    }

    /// Runs `moves`, and traces the last in lane A. If that process turns the operator away, tries the one in
    /// which the operator has logged in.
    async fn trace_last(&mut self, moves: &[Move]) -> Option<Observation> {
        let walk = Walk::new(STOCK, moves.to_vec());
        let index = moves.len() - 1;
        let traced = self.test(walk.clone(), Some(index)).await?;
        let last = traced.entries.last().filter(|it| it.index == index)?;
        let is_operator = self
            .testbed
            .file
            .actions
            .get(&last.flow)
            .is_some_and(|it| it.by == Party::Operator);
        let is_turned_away = !last.has_succeeded()
            && last.status.is_some()
            && !traced.trace.sites.iter().any(|it| it.touches_books);
        if !(is_operator && is_turned_away) || self.testbed.client.urls.len() == 1 {
            return Some(traced);
        }

        let untraced = self.test(walk, None).await?;
        if untraced
            .entries
            .last()
            .is_some_and(|it| it.index == index && it.has_succeeded())
        {
            self.one_process_actions.insert(last.flow, last.describe());
        }
        Some(untraced)
    }

    fn moves_after(&self, until: Option<usize>) -> Vec<Move> {
        let file = &self.testbed.file;
        let mut moves = Vec::new();
        for flow in self
            .testbed
            .flows()
            .into_iter()
            .filter(|it| *it != Flow::Purchase)
        {
            if file.allows(flow, until.unwrap_or(file.purchase.len()))
                && (until.is_none() || !file.changes_total(flow))
            {
                // Changing a line to its current quantity has no effect.
                let quantities = 1..=if file.takes_quantity(flow) { 2 } else { 1 };
                moves.extend(quantities.map(|quantity| {
                    generator::action(
                        file,
                        flow,
                        0,
                        Line {
                            product: 0,
                            quantity,
                        },
                    )
                }));
            }
        }
        moves.dedup();
        moves
    }

    fn occasion(&self, prefix: &[Move], observation: Observation) -> Option<Occasion> {
        let [.., before, last] = observation.entries.as_slice() else {
            return None;
        };
        let (old, new) = (before.books.first()?, last.books.first()?);
        let is_unseen = self.testbed.deployment.is_none()
            || self
                .testbed
                .file
                .actions
                .get(&last.flow)
                .is_some_and(|it| !it.is_http());
        let impact = if (old.sold, old.left) != (new.sold, new.left) || last.change.is_some() {
            Impact::Stock
        } else {
            (is_unseen || !observation.trace.written.is_empty()).then_some(Impact::Data)?
        };
        (last.index == prefix.len() && last.has_succeeded()).then(|| Occasion {
            prefix: prefix.to_vec(),
            taken: last.taken.clone(),
            units_taken: old.left.map_or(old.sold, |left| STOCK - left),
            impact,
            trace: observation.trace.clone(),
        })
    }

    /// Tries each way to order twice once, because a duplicate shows best in otherwise empty books.
    pub(crate) async fn repeat_purchases(&mut self) {
        let file = &self.testbed.file;
        let repeats = [
            file.promises
                .one_order_per_cart
                .then(|| Move::new(MoveKind::SecondTab, 0)),
            file.sends_key(Flow::Purchase)
                .then(|| Move::new(MoveKind::Resend, 0)),
            file.promises.one_order_per_user.then(|| Move::purchase(0)),
        ];
        for repeat in repeats.into_iter().flatten() {
            if self.has_room(SHARE) && !self.banned.contains(&Feature::Repeats) {
                self.test(Walk::new(2, vec![Move::purchase(0), repeat]), None)
                    .await;
            }
        }
    }
}

/// Returns whether an action runs none of the shop's code.
pub(super) fn bypasses_shop(file: &ShopFile, flow: Flow) -> bool {
    file.steps(flow)
        .iter()
        .all(|step| matches!(step.action, Action::Sql(_) | Action::Redis(_)))
}
