//! Checks the books after each entry of a walk.
//!
//! It has no model of the shop's order states. It follows only the total of each product, and the
//! purchases that are half done, whose units may be held in a cart or counted before they are taken.

use std::collections::BTreeMap;

use super::Symptom;
use crate::history::{Answer, Books, Change, Entry, Header, Observation, Progress, StockTaken};
use crate::trial::{Flow, Line, MoveKind};

/// Books that contradict the walk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mismatch {
    pub symptom: Symptom,
    pub product: usize,
}

pub(crate) struct Ledger<'a> {
    header: &'a Header,
    /// One for each product.
    pub accounts: Vec<Account>,
    /// What is wrong after the latest entry.
    pub mismatch: Option<Mismatch>,
    /// The latest purchase of each buyer.
    purchases: BTreeMap<usize, Purchase>,
    /// The half-done purchases whose buyers have started another.
    abandoned: Vec<Purchase>,
    /// The units that the buyers have asked for, apart from forbidden duplicates.
    ordered: i64,
    /// Whether a purchase has lowered the counter before its units counted as sold.
    has_seen_hold: bool,
    has_unknown_cart: bool,
    /// Whether a named action has run. It may have changed any order, or paused the sale.
    has_acted: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Account {
    pub books: Books,
    /// The bounds of the total differ after an action whose outcome is unknown.
    pub total_min: i64,
    pub total_max: i64,
    /// The sold units, without those of purchases that may not have taken them yet.
    firmly_sold: i64,
    /// Whether the operator may have taken the product off sale.
    may_be_off_sale: bool,
}

struct Purchase {
    /// The index of the move that has started it.
    started_by: usize,
    state: State,
    origin: Origin,
    lines: Vec<Line>,
    /// By how much its own requests and actions have changed `sold`, for each product.
    counted: Vec<i64>,
    /// Whether a refusal or an action may have ended its order.
    is_disturbed: bool,
    is_paid: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    InProgress,
    /// It is half done, and a refusal or an action came last.
    Interrupted,
    Ended,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// The buyer's first purchase, which must make an order if it succeeds.
    First,
    Repeat,
    /// A repeat that must not make an order, because of a promise or its idempotency key.
    Forbidden,
}

impl<'a> Ledger<'a> {
    /// Returns the ledger before the first entry.
    pub(crate) fn open(header: &'a Header, observation: &Observation) -> Self {
        let stock = observation.stock;
        let account = |shape: &Books| Account {
            books: Books {
                sold: 0,
                left: shape.left.and(Some(stock)),
                held: shape.held.and(Some(0)),
                payments: shape.payments.and(Some(0)),
            },
            total_min: stock,
            total_max: stock,
            firmly_sold: 0,
            may_be_off_sale: false,
        };
        let first = observation.entries.iter().find(|it| !it.books.is_empty());
        Self {
            header,
            accounts: first
                .into_iter()
                .flat_map(|it| &it.books)
                .map(account)
                .collect(),
            mismatch: None,
            purchases: BTreeMap::new(),
            abandoned: Vec::new(),
            ordered: 0,
            has_seen_hold: false,
            has_unknown_cart: false,
            has_acted: false,
        }
    }

    /// Returns the ledger after the last entry.
    pub(crate) fn of(header: &'a Header, observation: &Observation) -> Self {
        let mut ledger = Self::open(header, observation);
        readings(observation).for_each(|entries| ledger.post(entries));
        ledger
    }

    /// Adds the entries up to one reading of the books. Several of them have raced.
    pub(crate) fn post(&mut self, entries: &[Entry]) {
        let Some(last) = entries
            .last()
            .filter(|it| it.books.len() == self.accounts.len())
        else {
            return;
        };
        let is_race = entries.len() > 1;
        let has_paid_twice = self.has_paid_twice(last);
        for entry in entries {
            self.follow(entry);
            self.attribute(entry, is_race);
            for (product, (account, books)) in self.accounts.iter_mut().zip(&last.books).enumerate()
            {
                account.change_total(entry, product, books, is_race);
                account.follow_sale(entry, books, is_race);
            }
        }

        let mut mismatches = Vec::new();
        for (product, &books) in last.books.iter().enumerate() {
            let before = self.accounts[product];
            let firmly_sold = books.sold - self.counted_early(product).min(books.sold.max(0));
            self.accounts[product] = Account {
                books,
                firmly_sold,
                ..before
            };
            mismatches.extend(
                self.check_account(product, &before, last)
                    .map(|symptom| Mismatch { symptom, product }),
            );
        }
        let of_order = self
            .check_order(last)
            .or(has_paid_twice.then_some(Symptom::DuplicatePayment));
        let of_order = of_order.filter(|_| !is_race).map(|symptom| Mismatch {
            symptom,
            product: 0,
        });
        self.mismatch = of_order.or(mismatches.into_iter().min_by_key(|it| it.symptom));
    }

    fn follow(&mut self, entry: &Entry) {
        let may_have_worked = entry.answer != Answer::Refused;
        if entry.flow.is_named() && may_have_worked {
            self.has_acted = true;
            self.purchases
                .values_mut()
                .for_each(|it| it.is_disturbed = true);
        }
        self.has_unknown_cart |= entry.progress == Progress::NewCart;
        let Some(buyer) = entry.taken.buyer else {
            return;
        };

        let has_advanced = matches!(entry.progress, Progress::HalfDone | Progress::Complete);
        let is_known = self
            .purchases
            .get(&buyer)
            .is_some_and(|it| it.started_by == entry.index);
        if has_advanced && !is_known && entry.taken.kind != MoveKind::Continue {
            self.start_purchase(buyer, entry);
        }
        let Some(purchase) = self.purchases.get_mut(&buyer) else {
            return;
        };
        purchase.is_disturbed |= (has_advanced && !entry.has_succeeded())
            || (entry.flow == Flow::Cancel && may_have_worked);
        purchase.is_paid |= entry.flow == Flow::Pay && entry.has_succeeded();
        purchase.state = match (entry.progress, entry.has_succeeded(), purchase.state) {
            (Progress::Complete, ..) => State::Ended,
            (Progress::HalfDone, true, _) => State::InProgress,
            (_, true, _) if entry.flow == Flow::Cancel => State::Ended,
            (Progress::HalfDone, false, State::InProgress) | (_, true, State::InProgress) => {
                State::Interrupted
            }
            (.., unchanged) => unchanged,
        };
    }

    fn start_purchase(&mut self, buyer: usize, entry: &Entry) {
        let previous = self.purchases.get(&buyer);
        let lines = match previous {
            Some(previous) if entry.taken.kind != MoveKind::Purchase => previous.lines.clone(),
            _ => entry.taken.lines.clone(),
        };
        let origin = match previous {
            None => Origin::First,
            Some(previous) if self.forbids(entry.taken.kind, &lines, previous) => Origin::Forbidden,
            Some(_) => Origin::Repeat,
        };
        if origin != Origin::Forbidden {
            self.ordered += lines.iter().map(|it| it.quantity).sum::<i64>();
        }
        let purchase = Purchase {
            started_by: entry.index,
            state: State::InProgress,
            origin,
            lines,
            counted: vec![0; self.accounts.len()],
            is_disturbed: false,
            is_paid: false,
        };
        let previous = self
            .purchases
            .insert(buyer, purchase)
            .filter(|it| it.state != State::Ended);
        self.abandoned.extend(previous.map(|it| Purchase {
            state: State::Interrupted,
            ..it
        }));
    }

    /// A limit of one order per user may apply to each product separately.
    fn forbids(&self, kind: MoveKind, lines: &[Line], previous: &Purchase) -> bool {
        let promises = self.header.promises;
        let has_same_products = lines
            .iter()
            .all(|line| previous.counted.get(line.product) > Some(&0));
        let is_limited = (promises.one_order_per_user && has_same_products)
            || (promises.one_order_per_cart && kind != MoveKind::Purchase)
            || (kind == MoveKind::Resend && self.header.keyed_flows.contains(&Flow::Purchase));
        is_limited
            && previous.state == State::Ended
            && !previous.is_disturbed
            && previous.counted.iter().sum::<i64>() > 0
    }

    /// Attributes the change of the books to the entry's purchase. A race allows only an upper bound.
    fn attribute(&mut self, entry: &Entry, is_race: bool) {
        let Some(purchase) = entry.taken.buyer.and_then(|it| self.purchases.get_mut(&it)) else {
            return;
        };
        let is_half_done = purchase.state != State::Ended;
        if is_race {
            if is_half_done && purchase.started_by == entry.index {
                purchase.counted.fill(entry.taken.first_line().quantity);
                self.has_seen_hold = true;
            }
            return;
        }
        for ((counted, account), books) in purchase
            .counted
            .iter_mut()
            .zip(&self.accounts)
            .zip(&entry.books)
        {
            let sold = books.sold - account.books.sold;
            let taken = account.books.left.unwrap_or(0) - books.left.unwrap_or(0);
            *counted += sold;
            self.has_seen_hold |= is_half_done && entry.has_succeeded() && taken > sold.max(0);
        }
    }

    fn half_done(&self) -> impl Iterator<Item = &Purchase> {
        self.purchases
            .values()
            .filter(|it| it.state != State::Ended)
            .chain(&self.abandoned)
    }

    /// Returns the units that `sold` may count although the shop takes them only at payment.
    fn counted_early(&self, product: usize) -> i64 {
        match self.header.stock_taken {
            Some(_) => 0,
            None => self.half_done().map(|it| it.counted[product].max(0)).sum(),
        }
    }

    fn check_account(&self, product: usize, before: &Account, entry: &Entry) -> Option<Symptom> {
        let Account {
            books,
            total_min,
            total_max,
            firmly_sold,
            may_be_off_sale,
        } = self.accounts[product];
        // An operator may lower the total below what is already sold.
        if firmly_sold > total_max && firmly_sold > before.firmly_sold {
            return Some(Symptom::Oversold);
        }
        let stock_taken = self.header.stock_taken;
        let is_described = stock_taken.is_some() || books.held.is_some();
        if !is_described && self.half_done().any(|it| it.state == State::InProgress) {
            return None;
        }

        let has_unread_carts =
            books.held.is_none() && (self.has_unknown_cart || self.half_done().next().is_some());
        let may_hold =
            has_unread_carts && stock_taken.map_or(self.has_seen_hold, |it| it == StockTaken::Cart);
        let is_sold_out = entry.taken.kind == MoveKind::SellOut
            && !may_be_off_sale
            && entry.taken.first_line().product == product
            && (entry.is_sold_out || (entry.answer == Answer::Refused && !self.has_acted));
        // A correct counter may fall below zero with each refusal.
        match books.left.map(|left| left.max(0)) {
            Some(left @ 1..) if self.accounts[product].taken() + left > total_max => {
                Some(Symptom::BooksDisagree)
            }
            Some(left) if books.taken() + left < total_min && !may_hold => Some(Symptom::LostUnit),
            _ => (is_sold_out && books.taken() < total_min && !has_unread_carts)
                .then_some(Symptom::Stranded),
        }
    }

    /// Checks a purchase that `entry` has completed. A job may have changed other orders meanwhile, so
    /// both the change of the books and their sum must show the symptom.
    fn check_order(&self, entry: &Entry) -> Option<Symptom> {
        let purchase = self.purchases.get(&entry.taken.buyer?)?;
        if entry.progress != Progress::Complete || purchase.is_disturbed {
            return None;
        }
        let has_order = purchase.counted.iter().any(|units| *units > 0);
        let is_live = |it: &&Purchase| {
            it.origin == Origin::First && it.state == State::Ended && !it.is_disturbed
        };
        let live = self.purchases.values().filter(is_live).count() as i64;
        match purchase.origin {
            Origin::First if !has_order && entry.sold() < live && !self.has_acted => {
                Some(Symptom::MissingOrder)
            }
            Origin::Forbidden if has_order && entry.sold() > self.ordered => {
                Some(Symptom::DuplicateOrder)
            }
            _ => None,
        }
    }

    fn has_paid_twice(&self, entry: &Entry) -> bool {
        let purchase = entry.taken.buyer.and_then(|it| self.purchases.get(&it));
        let payments = entry.books.first().and_then(|it| it.payments);
        let payers = self.purchases.values().filter(|it| it.is_paid).count() as i64;
        (entry.taken.kind, entry.flow) == (MoveKind::Resend, Flow::Pay)
            && purchase.is_some_and(|it| it.is_paid && !it.is_disturbed)
            && payments > self.accounts.first().and_then(|it| it.books.payments)
            && payments > Some(payers)
    }
}

impl Account {
    /// Returns the units that should have left the counter.
    pub(super) fn taken(&self) -> i64 {
        self.firmly_sold + self.books.held.unwrap_or(0)
    }

    /// An action on the stock that neither changes the total nor ends an order may stop the sale. A new
    /// order shows that the sale goes on.
    fn follow_sale(&mut self, entry: &Entry, after: &Books, is_race: bool) {
        let taken = after.taken() - self.books.taken();
        match entry.taken.kind {
            MoveKind::Act(_) if entry.taken.buyer.is_none() && entry.change.is_none() => {
                self.may_be_off_sale |= entry.answer != Answer::Refused && (is_race || taken >= 0);
            }
            MoveKind::Purchase | MoveKind::SellOut if taken > 0 && !is_race => {
                self.may_be_off_sale = false
            }
            _ => {}
        }
    }

    /// `after` are the books after `entry`, and `self` still has those from before it.
    fn change_total(&mut self, entry: &Entry, product: usize, after: &Books, is_race: bool) {
        let offered = self.books.left.unwrap_or(0);
        let is_chosen = entry.taken.first_line().product == product;
        let (units, is_exact) = match entry.change {
            // A shop may clamp its counter at zero.
            Some(Change::Adds(units)) if is_chosen => (
                units,
                units >= 0 || after.left != Some(0) || (offered + units == 0 && !is_race),
            ),
            Some(Change::Sets(units)) if is_chosen => (
                units - offered.max(0) + (self.books.taken() - self.total_max).max(0),
                true,
            ),
            Some(Change::WritesOff) if is_race => (-self.books.sold.max(0), false),
            Some(Change::WritesOff) => ((after.sold - self.books.sold).min(0), true),
            _ => return,
        };
        let is_certain = is_exact && entry.has_succeeded();
        self.total_min += if is_certain { units } else { units.min(0) };
        self.total_max += if is_certain { units } else { units.max(0) };
    }
}

/// Returns the entries of a walk in groups that each end with a reading of the books.
pub(crate) fn readings(observation: &Observation) -> impl Iterator<Item = &[Entry]> {
    observation
        .entries
        .split_inclusive(|it| !it.books.is_empty())
}
