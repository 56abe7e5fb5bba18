//! The opening of a comparison's summary: whether to use a lock, which one, and what to build.

use flashlock_document::text::{Text, text};
use flashlock_document::{Conclusion, format_number};
use flashlock_trial::check::Verdict;
use flashlock_trial::definition::Design;

use super::explanation::{CHOICE_GUIDE, GUIDE};
use super::headline::{self, differ, passed_strategies};
use super::rates::rate;
use super::{map, steady};
use crate::advise::MapCell;
use crate::run::{Row, Run};

/// Returns whether a ranked run has measured the rate of any safe design, which is all that an answer
/// without a map needs.
pub(super) fn has_safe_rate(run: &Run) -> bool {
    let is_tested = |row: &Row| !row.strategy().has_lock() || run.is_tested_by_fault(row);
    let is_safe = |row: &&Row| !row.can_oversell() && is_tested(row);
    let mut rows = run.choices().chain(run.ordinary()).filter(is_safe);
    run.is_ranked() && rows.any(|row| measured(run, row).is_some())
}

/// The `cells` of the map are empty in a quick run, which concludes from its round trips and rates.
pub(super) fn conclusion(run: &Run, cells: &[MapCell]) -> Conclusion {
    let mut locks = passed_strategies(run);
    locks.retain(|row| row.strategy().has_lock());
    let mut conclusion = headline::conclusion(run)
        .or_else(|| in_service(run))
        .unwrap_or_else(|| {
            Conclusion::new(text!("answer-narrow"), vec![text!("answer-not-compared")])
        });
    conclusion.reasons.extend(which_lock(run, &locks));
    conclusion.reasons.push(if cells.is_empty() {
        next_steps(run)
    } else {
        map::advice(cells)
    });
    conclusion
}

/// Answers from the service's conditional update and its fastest lock.
fn in_service(run: &Run) -> Option<Conclusion> {
    let (update, lock) = headline::rivals(run)?;
    let mut evidence = vec![text!("answer-update", rate = format_number(rate(update)))];
    evidence.extend((!differ(run, update, lock)).then(|| text!("answer-not-significant")));
    Some(headline::with_evidence(run, update, lock, evidence))
}

/// Says what batching and a row per unit gain over the update, and points to the guides.
fn next_steps(run: &Run) -> Text {
    let design = |design| {
        let mut rows = run.ordinary();
        measured(run, rows.find(|row| row.trial.design() == Some(design))?)
    };
    let mut sentences = Vec::new();
    if let Some((update, batch)) = design(Design::UPDATE_LAST).zip(design(Design::BATCH))
        && rate(batch) > rate(update)
    {
        sentences.push(text!("answer-batch", rate = format_number(rate(batch))));
    }
    if let Some((units, batch)) = design(Design::UNIT_ROWS).zip(design(Design::BATCH)) {
        let speed = format_number(rate(units));
        sentences.push(if rate(units) > rate(batch) {
            text!("answer-unit-rows-lead", rate = speed)
        } else {
            text!("answer-unit-rows", rate = speed)
        });
    }
    sentences.push(text!(
        "answer-guides",
        recipes = GUIDE,
        choice = CHOICE_GUIDE
    ));
    Text::Sentences(sentences)
}

/// Returns `row` under the summary's condition, if it has a rate there and has passed its checks.
fn measured<'a>(run: &'a Run, row: &Row) -> Option<&'a Row> {
    let measured = run.at(row, run.headline_condition())?;
    (rate(measured) > 0.0 && run.verdict(row) == Verdict::Ok).then_some(measured)
}

fn which_lock(run: &Run, locks: &[&Row]) -> Option<Text> {
    let (fastest, others) = locks.split_first()?;
    let name = Row::strategy_label;
    let speed = format_number(rate(fastest));
    let mut sentences = vec![if others.is_empty() {
        text!("answer-only-lock", lock = name(fastest), rate = speed)
    } else {
        text!("answer-lock", lock = name(fastest), rate = speed)
    }];

    let runner_up = others.first().filter(|row| !differ(run, fastest, row));
    sentences.extend(runner_up.map(|row| text!("answer-close-lock", lock = name(row))));
    sentences.extend(steady::range(run, locks));
    sentences.push(text!("answer-keep-condition"));
    Some(Text::Sentences(sentences))
}
