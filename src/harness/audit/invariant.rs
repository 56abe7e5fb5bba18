//! Checks one observation against the invariants of a sale and the promises of the shop file.

use std::collections::BTreeSet;

use serde::Serialize;

use super::history::{Answer, Books, EventKind, Header, Observation};
use super::trial::{Experiment, Flow, Variant};

/// The errors with which PostgreSQL and MySQL break a deadlock.
const DEADLOCKS: [&str; 2] = ["ERROR 40P01", "ERROR 1213"];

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
    /// A flow has failed without any race or fault, although it works in another state.
    FailedStep,
    StuckConsumer,
    MissingPayment,
    DuplicateOrder,
    DuplicatePayment,
    /// A buyer was told "sold out", although the stock was ample.
    FalseRefusal,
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

    /// Returns the id of the invariant, as in `docs/faults.md`.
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
        self <= Self::PaidAndCancelled
    }
}

pub(super) fn violations(header: &Header, observation: &Observation) -> Vec<Violation> {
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
            .books
            .and_then(|books| of_duplicates(observation, &books)),
    );
    symptoms.extend(of_events(observation));

    let classify = |symptom| Violation {
        severity: severity(header, observation, symptom),
        symptom,
    };
    symptoms.into_iter().map(classify).collect()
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

    if books.sold > stock {
        Some(Symptom::Oversold)
    } else if books.sold < winners.difference(&may_have_cancelled).count() as i64 {
        Some(Symptom::MissingOrder)
    } else if books.left.is_some_and(|left| books.sold + left > stock) {
        Some(Symptom::BooksDisagree)
    } else {
        (has_late_buyers && books.sold < stock).then_some(Symptom::Stranded)
    }
}

/// Returns whether the books before the late buyers lack a change that a job may still make.
pub(super) fn is_incomplete(observation: &Observation, books: &Books) -> bool {
    of_stock(observation, books) == Some(Symptom::MissingOrder)
        || lacks_unit(observation, books)
        || lacks_cancellation(observation, books)
}

/// A counter at or below zero shows nothing, because a correct one may fall with each refusal.
fn lacks_unit(observation: &Observation, books: &Books) -> bool {
    books
        .left
        .is_some_and(|left| left > 0 && books.sold + left < observation.stock)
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
    let has_waited = header.format > 0 && observation.attempts.iter().any(|it| it.is_late);
    let is_lost =
        lacks_unit(observation, &observation.books?) && last.sold + last.left? < observation.stock;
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
    if books.sold > buyers {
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
            EventKind::Command {
                result: Some(result),
                ..
            } if DEADLOCKS.contains(&result.as_str()) => Some((1, Symptom::Deadlock)),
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
    let repeats_key = promises.idempotency_keys
        && header.keyed_flows.contains(&trial.flow)
        && trial.experiment != Experiment::SecondOrder;
    // Nothing says how long a queue may take to recover from a failure.
    let may_catch_up =
        header.behavior.is_queued && trial.experiment.is_failure() && promises.recover_s.is_none();

    let is_promised = match symptom {
        Symptom::Oversold | Symptom::PaidAndCancelled | Symptom::FailedStep => true,
        Symptom::MissingOrder | Symptom::BooksDisagree | Symptom::MissingPayment => !may_catch_up,
        Symptom::Stranded | Symptom::LostUnit | Symptom::StuckConsumer => {
            promises.recover_s.is_some()
        }
        Symptom::DuplicateOrder => promises.one_order_per_user || repeats_key,
        Symptom::DuplicatePayment => repeats_key,
        Symptom::FalseRefusal | Symptom::Deadlock | Symptom::ServerError | Symptom::Crash => false,
    };
    if !is_promised {
        Severity::Warning
    } else if may_have_outlasted_lease(header, observation) {
        Severity::Limit
    } else {
        Severity::Defect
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
