//! The opening of a comparison's summary: whether to use a lock, which one, and what to build.

use super::rates::rate;
use super::{map, overview};
use crate::domain::strategy::StrategyKind;
use crate::harness::advise::{Field, MapCell};
use crate::harness::bench::check::Verdict;
use crate::harness::document::Conclusion;
use crate::harness::run::{Row, Run, Standing, format_number};
use crate::harness::text::{Text, text};

pub(super) fn conclusion(run: &Run, cells: &[MapCell]) -> Conclusion {
    let rows = contenders(run, overview::main_field(run));
    let update = rows
        .iter()
        .find(|row| row.kind() == StrategyKind::DbConditionalUpdate);
    let locks = Vec::from_iter(rows.iter().copied().filter(|row| row.kind().has_lock()));

    let (headline, reason) = match update.zip(locks.first()) {
        Some((update, lock)) if rate(update) >= rate(lock) => {
            (text!("answer-no-lock"), against_lock(run, update, lock))
        }
        Some((update, lock)) => (text!("answer-faster-lock"), against_lock(run, update, lock)),
        None => (text!("answer-narrow"), text!("answer-not-compared")),
    };
    let reasons = [
        Some(reason),
        which_lock(run, &locks),
        Some(map::advice(cells)),
    ];
    Conclusion::new(headline, reasons.into_iter().flatten().collect())
}

/// Returns the measurement of each strategy whose checks have passed, the fastest first.
fn contenders(run: &Run, field: Field) -> Vec<&Row> {
    let mut rows = overview::measurements(run, field);
    rows.retain(|row| rate(row) > 0.0 && row.worst() < Verdict::Unknown);
    rows.sort_by(|a, b| rate(b).total_cmp(&rate(a)));
    rows
}

fn against_lock(run: &Run, update: &Row, lock: &Row) -> Text {
    let mut sentences = vec![text!(
        "answer-update",
        rate = format_number(rate(update)),
        ratio = format!("{:.1}", rate(update) / rate(lock))
    )];
    sentences.extend((!differ(run, update, lock)).then(|| text!("answer-not-significant")));
    Text::Sentences(sentences)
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
    sentences.push(text!("answer-keep-condition"));
    Some(Text::Sentences(sentences))
}

fn differ(run: &Run, row: &Row, other: &Row) -> bool {
    matches!(
        run.standing(row, other),
        Standing::Faster | Standing::Slower
    )
}
