//! Checks one observation against the invariants of a sale and the promises of the shop file.

pub(super) mod cause;
pub(super) mod ledger;

use std::collections::BTreeSet;

use serde::Serialize;

use self::ledger::Ledger;
use super::history::{
    Answer, Books, Entry, EventKind, FORMAT_2AE70DC, FORMAT_2451D25, Header, Observation, ReplyKind,
};
use super::trial::{Experiment, Flow, MoveKind, Trial, Variant};

#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    strum::EnumIter,
    strum::IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Symptom {
    Oversold,
    /// An order was confirmed, and is not in the books.
    MissingOrder,
    /// The counter offers more units than the orders leave.
    BooksDisagree,
    /// Units remain, and nobody can buy them.
    Stranded,
    /// The counter is positive, and offers fewer units than the orders leave.
    LostUnit,
    /// Both have succeeded for one order, although in sequence each refuses the other.
    PaidAndCancelled,
    /// Two actions have both succeeded, with a result that neither of their serial orders gives.
    ConflictingActions,
    /// One of the file's `invariants` has returned a row.
    BrokenInvariant,
    /// A flow has failed without any race or fault, although it works in another state.
    FailedStep,
    StuckConsumer,
    MissingPayment,
    DuplicateOrder,
    DuplicatePayment,
    /// A buyer was told "sold out", although the stock was ample.
    FalseRefusal,
    /// A purchase has neither succeeded nor been refused, as when its poll never ends.
    NoAnswer,
    /// The shop has kept failing after a fault.
    NoRecovery,
    Deadlock,
    /// A 5xx response without an injected failure.
    ServerError,
    Crash,
}

/// The most serious comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Severity {
    Defect,
    /// It needs a pause beyond a lease.
    Limit,
    Warning,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Violation {
    pub severity: Severity,
    pub symptom: Symptom,
}

impl Symptom {
    pub(super) fn name(self) -> &'static str {
        self.into()
    }

    /// Returns the id of the invariant, as in `docs/method.md`.
    pub(super) fn invariant(self) -> Option<&'static str> {
        match self {
            Self::Oversold => Some("S1"),
            Self::BooksDisagree | Self::LostUnit => Some("S2"),
            Self::DuplicateOrder => Some("S3"),
            Self::MissingOrder => Some("S4"),
            Self::Stranded | Self::FalseRefusal => Some("S7"),
            _ => None,
        }
    }

    /// Returns whether this is one of the ways in which a wrong stock count shows.
    pub(super) fn concerns_stock(self) -> bool {
        self <= Self::BrokenInvariant
    }

    /// Returns whether both show units too many, or both show units too few, or they are equal.
    pub(super) fn resembles(self, other: Self) -> bool {
        let families = [
            [Self::Oversold, Self::BooksDisagree],
            [Self::Stranded, Self::LostUnit],
        ];
        self == other
            || families
                .iter()
                .any(|it| it.contains(&self) && it.contains(&other))
    }
}

pub(super) fn violations(header: &Header, observation: &Observation) -> Vec<Violation> {
    let mut symptoms = match observation.trial.walk {
        Some(_) => Vec::from_iter(
            of_walk(header, observation).filter(|_| observation.final_books.is_some()),
        ),
        None => of_attempts(header, observation),
    };
    // A warning must not hide a broken invariant.
    let has_defect = symptoms
        .iter()
        .any(|it| severity(header, observation, *it) != Severity::Warning);
    if !has_defect && !observation.broken.is_empty() && observation.is_decided() {
        symptoms = vec![Symptom::BrokenInvariant];
    }
    let has_failed = observation.trial.experiment == Experiment::Walk
        && observation.entries.iter().any(Entry::is_server_error);
    symptoms.extend(of_events(observation).or(has_failed.then_some(Symptom::ServerError)));

    let classify = |symptom| Violation {
        severity: severity(header, observation, symptom),
        symptom,
    };
    symptoms.into_iter().map(classify).collect()
}

/// Returns what is wrong with the last books that a run has read, even if they may not be final.
pub(super) fn of_books(header: &Header, observation: &Observation) -> Option<Symptom> {
    if observation.trial.walk.is_some() {
        return of_walk(header, observation);
    }
    let books = &observation.final_books.or(observation.books)?;
    of_stock(observation, books)
        .or(of_counter(header, observation, books))
        .or(of_payments(observation, books))
}

/// Returns what is wrong with the books after the last entry of a walk, or with the result of its race.
pub(super) fn of_walk(header: &Header, observation: &Observation) -> Option<Symptom> {
    if let Some(mismatch) = Ledger::of(header, observation).mismatch {
        return Some(mismatch.symptom);
    }
    let race = ledger::readings(observation).find(|entries| entries.len() > 1)?;
    (!observation
        .serial_sold
        .as_ref()?
        .contains(&race.last()?.sold()))
    .then_some(Symptom::ConflictingActions)
}

fn of_attempts(header: &Header, observation: &Observation) -> Vec<Symptom> {
    let mut symptoms = Vec::new();
    if let Some(books) = &observation.final_books.or(observation.books) {
        // Further work of the shop can explain everything but an order too many.
        let is_final = observation.final_books.is_some()
            && observation.doubt.is_none()
            && observation.repetition.is_none();
        let stock = of_stock(observation, books).or_else(|| of_counter(header, observation, books));
        symptoms.extend(
            [
                stock,
                of_payments(observation, books),
                of_sequence(observation),
            ]
            .into_iter()
            .flatten(),
        );
        symptoms.retain(|symptom| is_final || *symptom == Symptom::Oversold);
    }
    if symptoms.is_empty() {
        symptoms.extend(of_answers(header, observation));
    }
    symptoms.extend(
        observation
            .repetition
            .as_ref()
            .map(|_| Symptom::StuckConsumer),
    );
    symptoms.extend(
        observation
            .unrecovered
            .as_ref()
            .map(|_| Symptom::NoRecovery),
    );
    symptoms.extend(
        observation
            .books
            .filter(|_| !retries_line(header, &observation.trial))
            .and_then(|books| of_duplicates(observation, &books)),
    );
    symptoms
}

/// A buyer who retries the step that adds a line may have two units in one order.
fn retries_line(header: &Header, trial: &Trial) -> bool {
    failed_step(trial).is_some_and(|step| {
        let only_fills_cart =
            Some(step) < header.checkout_step && changing_steps(header).next() > Some(step);
        Some(step) == header.line_step || only_fills_cart
    })
}

/// Returns the step of a purchase that meets the fault of `trial`.
fn failed_step(trial: &Trial) -> Option<usize> {
    let step = trial.position.as_ref()?.step;
    (trial.experiment.is_failure() && trial.flow == Flow::Purchase).then_some(step)
}

/// Returns the steps of a purchase that change the books, in order.
fn changing_steps(header: &Header) -> impl Iterator<Item = usize> {
    let sites = header.behavior.sites_of(Flow::Purchase).iter();
    sites
        .filter(|it| it.changes_books())
        .map(|it| it.position.step)
}

/// Returns the most serious way in which `books` contradict the stock and the buyers' responses.
pub(super) fn of_stock(observation: &Observation, books: &Books) -> Option<Symptom> {
    let stock = observation.stock;
    let winners = buyers(observation, Flow::Purchase, |answer| {
        answer == Answer::Succeeded
    });
    let may_have_cancelled = buyers(observation, Flow::Cancel, |answer| {
        answer != Answer::Refused
    });
    let has_late_buyers = observation.attempts.iter().any(|attempt| attempt.is_late);
    let live = &winners - &may_have_cancelled;
    // A shop may reduce an order to the units that are left, but not the first order.
    let has_full_order = observation.trial.position.is_some()
        && observation
            .attempts
            .iter()
            .any(|it| !it.is_late && live.contains(&it.buyer));
    let sold_min = live.len() as i64 + i64::from(has_full_order) * (observation.trial.units() - 1);

    if books.sold > stock {
        Some(Symptom::Oversold)
    } else if books.sold < sold_min {
        Some(Symptom::MissingOrder)
    } else if books.left.is_some_and(|left| books.taken() + left > stock) {
        Some(Symptom::BooksDisagree)
    } else {
        (has_late_buyers && books.taken() < stock).then_some(Symptom::Stranded)
    }
}

/// Returns whether the books before the late buyers lack a change that a job may still make.
pub(super) fn is_incomplete(observation: &Observation, books: &Books) -> bool {
    of_stock(observation, books) == Some(Symptom::MissingOrder)
        || of_payments(observation, books).is_some()
        || lacks_unit(observation, books)
        || lacks_cancellation(observation, books)
}

/// A correct counter may fall with each refusal, so one at or below zero shows a loss only if the stock
/// was enough for all buyers.
fn lacks_unit(observation: &Observation, books: &Books) -> bool {
    let is_enough = demand(observation) <= observation.stock;
    books.left.is_some_and(|left| {
        (left > 0 || is_enough) && books.taken() + left.max(0) < observation.stock
    })
}

/// Returns the units that the purchases before the late buyers have requested.
fn demand(observation: &Observation) -> i64 {
    let purchases = observation
        .attempts
        .iter()
        .filter(|it| !it.is_late && it.flow == Flow::Purchase);
    purchases.count() as i64 * observation.trial.units()
}

/// Like [`lacks_unit`], at the end of the one experiment that leaves its stock unsold.
pub(super) fn lacks_unsold_unit(observation: &Observation, books: &Books) -> bool {
    let have_all_won = observation
        .attempts
        .iter()
        .all(|it| it.answer == Answer::Succeeded);
    observation.trial.experiment == Experiment::CriticalSection
        && have_all_won
        && lacks_unit(observation, books)
}

fn lacks_cancellation(observation: &Observation, books: &Books) -> bool {
    let has_cancelled = !buyers(observation, Flow::Cancel, |answer| {
        answer == Answer::Succeeded
    })
    .is_empty();
    let winners = observation
        .attempts
        .iter()
        .filter(|it| !it.is_late && it.flow == Flow::Purchase && it.answer == Answer::Succeeded);
    observation.trial.experiment == Experiment::Sequence
        && has_cancelled
        && books.sold >= winners.count() as i64
}

/// Finds a unit that the counter has lost, although late buyers could still buy it. Audits of 1bc9cdd
/// did not wait for the counter to settle, so their histories are not checked for this.
fn of_counter(header: &Header, observation: &Observation, last: &Books) -> Option<Symptom> {
    if header.format > FORMAT_2AE70DC && lacks_unsold_unit(observation, last) {
        return Some(Symptom::LostUnit);
    }
    let has_waited = header.format > 0 && observation.attempts.iter().any(|it| it.is_late);
    let early = observation.books?;
    let stays_short = last.taken() + last.left? < observation.stock;
    let is_lasting = if header.format <= FORMAT_2451D25 {
        // These audits waited only for a positive counter.
        stays_short && early.left? > 0
    } else if header.format == FORMAT_2AE70DC
        && demand(observation) == observation.stock
        && early.left? <= 0
    {
        stays_short
    } else {
        // A counter that stops at zero adds up again once everything is sold. So does one that is repaired
        // late, which only a promise rules out.
        stays_short || (header.promises.recover_s.is_some() && header.behavior.leases.is_empty())
    };
    let is_lost = lacks_unit(observation, &early) && is_lasting;
    (has_waited && is_lost).then_some(Symptom::LostUnit)
}

/// Finds a cancellation or payment that fails without a race, although it succeeded during setup.
fn of_sequence(observation: &Observation) -> Option<Symptom> {
    let trial = &observation.trial;
    let attempt = observation
        .attempts
        .iter()
        .find(|it| it.flow == trial.flow)?;
    let has_failed =
        attempt.answer != Answer::Succeeded || lacks_cancellation(observation, &observation.books?);
    (trial.experiment == Experiment::Sequence && trial.flow != Flow::Purchase && has_failed)
        .then_some(Symptom::FailedStep)
}

/// Finds responses that contradict each other or the stock, while the books add up.
fn of_answers(header: &Header, observation: &Observation) -> Option<Symptom> {
    let succeeded = |flow| buyers(observation, flow, |answer| answer == Answer::Succeeded);
    if header.behavior.is_payment_final
        && !succeeded(Flow::Pay).is_disjoint(&succeeded(Flow::Cancel))
    {
        return Some(Symptom::PaidAndCancelled);
    }
    let has_ample_stock = observation.trial.experiment == Experiment::CriticalSection;
    (has_ample_stock && observation.attempts.iter().any(|it| it.is_sold_out))
        .then_some(Symptom::FalseRefusal)
        .or(observation.unanswered.as_ref().map(|_| Symptom::NoAnswer))
}

/// A cancellation may have refunded the payment.
pub(super) fn of_payments(observation: &Observation, books: &Books) -> Option<Symptom> {
    let payers = buyers(observation, Flow::Pay, |answer| answer == Answer::Succeeded);
    let may_have_cancelled = buyers(observation, Flow::Cancel, |answer| {
        answer != Answer::Refused
    });
    (books.payments? < payers.difference(&may_have_cancelled).count() as i64)
        .then_some(Symptom::MissingPayment)
}

/// Checks the books from before the late buyers.
fn of_duplicates(observation: &Observation, books: &Books) -> Option<Symptom> {
    let early = observation
        .attempts
        .iter()
        .filter(|attempt| !attempt.is_late);
    let buyers = BTreeSet::from_iter(early.map(|attempt| attempt.buyer)).len() as i64;
    if books.sold > buyers * observation.trial.units() {
        Some(Symptom::DuplicateOrder)
    } else {
        (books.payments? > buyers).then_some(Symptom::DuplicatePayment)
    }
}

/// A crash or a deadlock explains the 5xx response that follows it.
fn of_events(observation: &Observation) -> Option<Symptom> {
    let experiment = observation.trial.experiment;
    let expects_errors = experiment.is_failure()
        || experiment == Experiment::Lease
        || observation.trial.variant == Some(Variant::LongHold);
    let symptoms = observation
        .events
        .iter()
        .filter_map(|event| match &event.kind {
            EventKind::Exited => Some((0, Symptom::Crash)),
            EventKind::Command(command) if command.reply() == Some(ReplyKind::Deadlock) => {
                Some((1, Symptom::Deadlock))
            }
            EventKind::Response {
                status: Some(500..),
                answer: Answer::Failed,
                ..
            } if !expects_errors => Some((2, Symptom::ServerError)),
            _ => None,
        });
    symptoms.min().map(|(_, symptom)| symptom)
}

fn buyers(observation: &Observation, flow: Flow, condition: fn(Answer) -> bool) -> BTreeSet<u64> {
    let attempts = observation
        .attempts
        .iter()
        .filter(|it| it.flow == flow && condition(it.answer));
    attempts.map(|attempt| attempt.buyer).collect()
}

fn severity(header: &Header, observation: &Observation, symptom: Symptom) -> Severity {
    let promises = header.promises;
    let trial = &observation.trial;
    let repeats_key = header.keyed_flows.contains(&trial.flow)
        && !matches!(
            trial.experiment,
            Experiment::SecondOrder | Experiment::SecondTab
        );

    let is_forbidden = match symptom {
        Symptom::Oversold
        | Symptom::MissingOrder
        | Symptom::BooksDisagree
        | Symptom::PaidAndCancelled
        | Symptom::ConflictingActions
        | Symptom::BrokenInvariant
        | Symptom::FailedStep
        | Symptom::StuckConsumer
        | Symptom::MissingPayment
        | Symptom::DuplicatePayment => true,
        // A correct shop may reserve a unit for longer than an audit lasts, as for a cart.
        Symptom::Stranded | Symptom::LostUnit => promises.recover_s.is_some(),
        // A walk reports only the duplicates that are forbidden.
        Symptom::DuplicateOrder if trial.walk.is_some() => true,
        Symptom::DuplicateOrder => {
            promises.one_order_per_user || repeats_key || repeats_cart(header, observation)
        }
        Symptom::FalseRefusal
        | Symptom::NoAnswer
        | Symptom::NoRecovery
        | Symptom::Deadlock
        | Symptom::ServerError
        | Symptom::Crash => false,
    };
    if !is_forbidden {
        Severity::Warning
    } else if may_have_outlasted_lease(header, observation) {
        Severity::Limit
    } else {
        Severity::Defect
    }
}

/// Returns whether a cart was checked out twice, in a shop that promises one order for it.
pub(super) fn repeats_cart(header: &Header, observation: &Observation) -> bool {
    let trial = &observation.trial;
    let is_repeat =
        |entry: &Entry| matches!(entry.taken.kind, MoveKind::Resend | MoveKind::SecondTab);
    header.promises.one_order_per_cart
        && match trial.experiment {
            Experiment::SecondTab | Experiment::DoubleClick => true,
            Experiment::Walk => observation.entries.iter().any(is_repeat),
            _ => failed_step(trial).is_some_and(|step| {
                let starts = [
                    header.checkout_step,
                    header.line_step.map(|line| line + 1),
                    changing_steps(header).max(),
                ];
                starts
                    .into_iter()
                    .flatten()
                    .any(|checkout| step >= checkout)
            }),
        }
}

/// On a busy machine, a request can outlast a lease in any experiment.
fn may_have_outlasted_lease(header: &Header, observation: &Observation) -> bool {
    let shortest_lease_ms = header.behavior.leases.values().min();
    let early = observation
        .attempts
        .iter()
        .filter(|attempt| !attempt.is_late);
    let longest_request_ms = early.map(|attempt| attempt.longest_request_ms).max();
    observation.trial.experiment == Experiment::Lease
        || shortest_lease_ms.is_some_and(|lease| longest_request_ms >= Some(*lease))
}
