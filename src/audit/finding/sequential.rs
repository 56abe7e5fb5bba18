//! Tells whether a failed walk accounts for the violation of another trial.

use super::Finding;
use crate::history::Entry;
use crate::invariant::Symptom;
use crate::trial::{Experiment, Flow, Line};

/// Returns whether `other` shows a similar symptom, and contains everything that `walk` needs.
pub(super) fn explains(walk: &Finding, other: &Finding) -> bool {
    let ours = walk.violation.symptom;
    let theirs = other.violation.symptom;
    if !ours.concerns_stock() {
        return ours == theirs;
    }
    let breaks_the_same = other
        .example
        .broken
        .iter()
        .all(|it| walk.example.broken.iter().any(|ours| ours.name == it.name));
    let is_similar = if theirs == Symptom::BrokenInvariant {
        breaks_the_same
    } else {
        ours.resembles(theirs)
    };

    let mut available = match other.trial().walk {
        Some(_) => flows(&other.example.entries),
        None => other.example.attempts.iter().map(|it| it.flow).collect(),
    };
    let has_flows = flows(&walk.example.entries).into_iter().all(|flow| {
        available
            .iter()
            .position(|it| *it == flow)
            .map(|at| available.swap_remove(at))
            .is_some()
    });
    is_similar
        && has_flows
        && walk
            .example
            .entries
            .iter()
            .all(|entry| has_purchase_like(entry, walk, other))
}

fn flows(entries: &[Entry]) -> Vec<Flow> {
    entries
        .iter()
        .map(|it| it.flow)
        .filter(|it| *it != Flow::Purchase)
        .collect()
}

fn has_purchase_like(entry: &Entry, walk: &Finding, other: &Finding) -> bool {
    let taken = &entry.taken;
    let experiment = other.trial().experiment;
    let their_moves = || other.example.entries.iter().map(|it| &it.taken);
    let mut early = other
        .example
        .attempts
        .iter()
        .filter(|it| !it.is_late && it.flow == Flow::Purchase);
    let buys_twice = early
        .next()
        .is_some_and(|first| early.any(|it| it.buyer == first.buyer));
    let their_entries = &other.example.entries;

    let has_lines = taken.lines.is_empty()
        || taken.lines == [Line::UNIT]
        || (other.trial().quantity.is_some()
            && matches!(taken.lines[..], [Line { product: 0, .. }]))
        || their_moves().any(|it| it.lines == taken.lines);
    let has_pause = taken.until.is_none()
        || their_moves().any(|it| it.until.is_some())
        || experiment == Experiment::Rush
        || (other.violation.symptom == Symptom::Oversold
            && (other.spans_requests() || experiment == Experiment::Actions));
    let has_repeat = !entry.repeats_purchase(&walk.example.entries)
        || buys_twice
        || their_entries
            .iter()
            .any(|it| it.repeats_purchase(their_entries));
    entry.flow != Flow::Purchase || (has_lines && has_pause && has_repeat)
}
