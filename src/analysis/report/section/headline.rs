//! The answer with which a comparison opens: whether the reader's own code needs a lock.
//!
//! It rests on counted round trips, which are the same on every machine. A ratio of rates follows
//! only for two ordinary transactions, because the processor limits the service's conditional update.

use flashlock_document::text::{Text, text};
use flashlock_document::{Conclusion, format_number};
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::check::Verdict;
use flashlock_trial::definition::Design;

use super::overview;
use super::rates::rate;
use crate::run::{Row, Run, Standing};

/// The lock, the read, the update, two inserts, the commit and the release. `flashlock audit` counts
/// them in the Java reference shop.
const ROUND_TRIPS_UNDER_LOCK: u16 = 7;

/// Returns the answer, if the run measured `update-last` and the same order under a lock.
pub(super) fn conclusion(run: &Run) -> Option<Conclusion> {
    let (update, lock) = rivals_in_own_code(run)?;
    let mut sentences = vec![text!(
        "answer-ratio",
        rate = format_number(rate(update)),
        ratio = format!("{:.1}", rate(update) / rate(lock)),
        lock = lock.design_label()
    )];
    sentences.extend((!differ(run, update, lock)).then(|| text!("answer-not-significant")));
    Some(with_evidence(run, update, lock, sentences))
}

/// Returns the answer that `update` and `lock` support, with the `evidence` after the round trips.
pub(super) fn with_evidence(
    run: &Run,
    update: &Row,
    lock: &Row,
    evidence: Vec<Text>,
) -> Conclusion {
    let headline = if rate(update) >= rate(lock) {
        text!("answer-no-lock")
    } else {
        text!("answer-faster-lock")
    };
    let mut sentences = vec![text!(
        "answer-round-trips",
        count = round_trips_under_lock(run)
    )];
    sentences.extend(evidence);
    Conclusion::new(headline, vec![Text::Sentences(sentences)])
}

/// States the round trips for a chart, if the run has both designs.
pub(super) fn counts(run: &Run) -> Option<Text> {
    rivals_in_own_code(run).map(|_| text!("chart-round-trips", count = round_trips_under_lock(run)))
}

pub(super) fn differ(run: &Run, row: &Row, other: &Row) -> bool {
    matches!(
        run.standing(row, other),
        Standing::Faster | Standing::Slower
    )
}

pub(in crate::report) fn round_trips_under_lock(run: &Run) -> u16 {
    ROUND_TRIPS_UNDER_LOCK + u16::from(run.plan.extra_statements)
}

/// Returns the update and the lock that the opening compares: those in the reader's own code, or else
/// the service's conditional update and its fastest lock.
pub(in crate::report) fn rivals(run: &Run) -> Option<(&Row, &Row)> {
    rivals_in_own_code(run).or_else(|| {
        let rows = passed_strategies(run);
        let find = |is_wanted: fn(StrategyKind) -> bool| {
            rows.iter().copied().find(|row| is_wanted(row.strategy()))
        };
        find(|kind| kind == StrategyKind::DbConditionalUpdate).zip(find(|kind| kind.has_lock()))
    })
}

/// Returns the measurement of each strategy whose checks have passed, the fastest first.
pub(super) fn passed_strategies(run: &Run) -> Vec<&Row> {
    let mut rows = overview::measurements(run, overview::main_field(run));
    rows.retain(|row| rate(row) > 0.0 && row.worst() < Verdict::Unknown);
    rows.sort_by(|a, b| rate(b).total_cmp(&rate(a)));
    rows
}

/// Returns `update-last` and the fastest lock around an ordinary transaction, if their checks have passed.
fn rivals_in_own_code(run: &Run) -> Option<(&Row, &Row)> {
    let design = |design: Design| {
        let row = run
            .ordinary()
            .find(|it| it.trial.design() == Some(design))?;
        run.at(row, run.headline_condition())
    };
    let has_passed = |row: &&Row| rate(row) > 0.0 && run.lock_verdict(row) == Verdict::Ok;
    let locks = run
        .libraries()
        .into_iter()
        .chain(design(Design::REDIS_LOCK));
    let fastest = locks
        .filter(has_passed)
        .max_by(|a, b| rate(a).total_cmp(&rate(b)));
    design(Design::UPDATE_LAST).filter(has_passed).zip(fastest)
}
