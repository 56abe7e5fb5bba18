//! The opening of a comparison's summary: whether to use a lock, which one, and what to build.

use flashlock_document::text::{Text, text};
use flashlock_document::{Conclusion, format_number};
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::check::Verdict;

use super::headline::{self, differ};
use super::rates::rate;
use super::{map, overview, steady};
use crate::advise::{Field, MapCell};
use crate::run::{Row, Run};

pub(super) fn conclusion(run: &Run, cells: &[MapCell]) -> Conclusion {
    let rows = passed(run, overview::main_field(run));
    let locks = Vec::from_iter(rows.iter().copied().filter(|row| row.strategy().has_lock()));
    let mut conclusion = headline::conclusion(run)
        .or_else(|| in_service(run, &rows, locks.first()?))
        .unwrap_or_else(|| {
            Conclusion::new(text!("answer-narrow"), vec![text!("answer-not-compared")])
        });
    conclusion.reasons.extend(which_lock(run, &locks));
    conclusion.reasons.push(map::advice(cells));
    conclusion
}

/// Returns the measurement of each strategy whose checks have passed, the fastest first.
fn passed(run: &Run, field: Field) -> Vec<&Row> {
    let mut rows = overview::measurements(run, field);
    rows.retain(|row| rate(row) > 0.0 && row.worst() < Verdict::Unknown);
    rows.sort_by(|a, b| rate(b).total_cmp(&rate(a)));
    rows
}

/// Answers from the service's conditional update among `rows`, and its fastest `lock`.
fn in_service(run: &Run, rows: &[&Row], lock: &Row) -> Option<Conclusion> {
    let update = (rows.iter()).find(|row| row.strategy() == StrategyKind::DbConditionalUpdate)?;
    let mut evidence = vec![text!("answer-update", rate = format_number(rate(update)))];
    evidence.extend((!differ(run, update, lock)).then(|| text!("answer-not-significant")));
    Some(headline::with_evidence(run, update, lock, evidence))
}

fn which_lock(run: &Run, locks: &[&Row]) -> Option<Text> {
    let (fastest, others) = locks.split_first()?;
    let name = |row: &Row| Text::from(row.trial.qualified_strategy());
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
