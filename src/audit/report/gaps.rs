//! Names what an audit has seen but not judged, and what it has not exercised.

use flashlock_document::text::{Text, text};

use super::label;
use crate::results::Audit;
use crate::results::unjudged::Unjudged;
use crate::statement::shorten;

/// The summary shows this many entries of a list, and `report.json` has all of them.
const SHOWN_MAX: usize = 4;
const REASON_CHARS_MAX: usize = 200;

pub(super) fn unjudged(audit: &Audit) -> Vec<Text> {
    first_few(audit.unjudged.iter().map(describe).collect())
}

pub(super) fn unexercised(audit: &Audit) -> Vec<Text> {
    let commands = audit
        .background
        .iter()
        .map(|it| text!("audit-background", command = label::quote(it)));
    let mut lines = first_few(commands.collect());
    lines.extend(
        audit
            .negative_counter
            .map(|left| text!("audit-negative-counter", left = left)),
    );
    lines
}

fn first_few(mut lines: Vec<Text>) -> Vec<Text> {
    if let Some(count @ 1..) = lines.len().checked_sub(SHOWN_MAX) {
        lines.truncate(SHOWN_MAX);
        lines.push(text!("audit-more-gaps", count = count));
    }
    lines
}

fn describe(run: &Unjudged) -> Text {
    let mut sentences = vec![text!(
        "audit-unjudged",
        experiment = label::experiment(run.experiment),
        reason = shorten(&run.reason, REASON_CHARS_MAX)
    )];
    sentences.extend(run.books.map(|books| match books.left {
        Some(left) => text!(
            "audit-unjudged-books",
            sold = books.sold,
            left = left,
            stock = run.stock
        ),
        None => text!("audit-unjudged-sold", sold = books.sold, stock = run.stock),
    }));
    sentences.extend(
        run.symptom
            .map(|it| text!("audit-unjudged-symptom", name = it.name())),
    );
    sentences.extend(run.is_unbalanced.then(|| text!("audit-unbalanced")));
    Text::Sentences(sentences)
}
