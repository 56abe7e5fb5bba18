//! Explains a violation with a timeline of the events that prove it and the events around them.

use std::collections::BTreeSet;
use std::path::Path;

use crate::check::{Check, Finding};
use crate::history::History;
use crate::journal::{Change, Event, EventKind, FIRST_EVENT_LINE, LockStep, Step, StockWrite};

/// The number of context events before the first piece of evidence and after the last.
const CONTEXT_EVENTS: usize = 4;
/// A longer timeline omits the events in its middle, unless they are evidence.
const SHOWN_MAX: usize = 40;

/// Formats `finding` as a summary, a timeline, and the command that checks the journal `file`
/// again. Evidence is marked with `>`.
pub fn explain(history: &History, check: &Check, finding: &Finding, file: &Path) -> String {
    let events = history.events;
    let start = events
        .iter()
        .map(|Event(at, ..)| *at)
        .min()
        .unwrap_or_default();
    let evidence: BTreeSet<usize> = finding
        .lines
        .iter()
        .map(|line| line - FIRST_EVENT_LINE)
        .collect();

    let mut text = format!(
        "{}, block {}: violates \"{}\" ({})\n  {}\n",
        history.trial.name(),
        history.trial.block,
        check.promise,
        check.id,
        finding.says
    );
    for index in timeline(events, &evidence) {
        let Event(time, by, kind) = &events[index];
        let mark = if evidence.contains(&index) { '>' } else { ' ' };
        let at_ms = (time - start) as f64 / 1e6;
        let line = index + FIRST_EVENT_LINE;
        text += &format!(
            "{mark} {at_ms:>9.1} ms  line {line:<5} {by:<9} {}\n",
            describe(kind)
        );
    }
    text + &format!("  to check again: flashlock check {}\n", file.display())
}

/// Returns the indices of the events to show, in chronological order.
fn timeline(events: &[Event], evidence: &BTreeSet<usize>) -> Vec<usize> {
    let is_evidence = |index: &usize| evidence.contains(index);
    let mut indices: Vec<usize> = (0..events.len())
        .filter(|index| is_evidence(index) || !is_routine(&events[*index].2))
        .collect();
    indices.sort_by_key(|index| events[*index].0);

    let first = indices
        .iter()
        .position(|index| is_evidence(index) || matches!(events[*index].2, EventKind::Struck));
    if let Some(last) = indices.iter().rposition(is_evidence) {
        indices.truncate(last + 1 + CONTEXT_EVENTS);
    }
    let start = first.unwrap_or_default().saturating_sub(CONTEXT_EVENTS);
    let window = &indices[start..];

    let middle = SHOWN_MAX / 2..window.len().saturating_sub(SHOWN_MAX / 2);
    window
        .iter()
        .enumerate()
        .filter(|(position, index)| !middle.contains(position) || is_evidence(index))
        .map(|(_, index)| *index)
        .collect()
}

/// Returns whether an event is too frequent to be useful as context.
fn is_routine(kind: &EventKind) -> bool {
    match kind {
        EventKind::Lock(lock) => matches!(lock.step, Step::Called { .. } | Step::Returned),
        kind => matches!(
            kind,
            EventKind::Call(_)
                | EventKind::Work(_)
                | EventKind::Required(_)
                | EventKind::Suspended { .. }
                | EventKind::Look { .. }
        ),
    }
}

fn describe(kind: &EventKind) -> String {
    match kind {
        EventKind::Call(call) => {
            let order = call
                .order
                .as_ref()
                .map(|order| format!(", order {order}"))
                .unwrap_or_default();
            format!(
                "purchase by {} with key {}: {:?}{order}",
                call.user, call.key, call.answer
            )
        }
        EventKind::Change(Change {
            kind,
            order,
            is_done,
            ..
        }) => {
            format!(
                "{kind} of {order}: {}",
                if *is_done { "succeeded" } else { "failed" }
            )
        }
        EventKind::Write(StockWrite {
            was,
            became,
            fence: [generation, token],
            buyers,
            ..
        }) => {
            format!("{buyers} wrote the stock: {was} → {became}, fence {generation}/{token}")
        }
        EventKind::Lock(LockStep { owner, step, .. }) => {
            let owner = owner.get(..8).unwrap_or(owner);
            match step {
                Step::Called { .. } => format!("{owner} called acquire"),
                Step::Returned => format!("{owner} returned from acquire"),
                Step::Granted {
                    token: Some(token), ..
                } => format!("{owner} acquired the lock, token {token}"),
                Step::Granted { token: None, .. } => format!("{owner} acquired the lock"),
                Step::Asked => format!("{owner} requested the lock"),
                Step::Renewed { .. } => format!("{owner} renewed its lease"),
                Step::Lost => format!("{owner} lost the lock"),
                Step::Released => format!("{owner} released the lock"),
            }
        }
        EventKind::Cell(cell) => format!("{}: {}", cell.name, cell.why),
        EventKind::Struck => "FAULT INJECTED".to_string(),
        EventKind::Healed => "fault ended; the victim continues".to_string(),
        EventKind::Fault(note) => note.to_string(),
        EventKind::Landed {
            sold,
            waiting,
            oversold,
            ..
        } => {
            format!("rivals bought {sold}, {waiting} blocked; expecting {oversold} oversold")
        }
        EventKind::Stock { total, available } => {
            format!("final stock: {available} of {total} available")
        }
        EventKind::Gate { left, holds } => {
            format!("final gate state: {left} available, {holds} reservations without an order")
        }
        EventKind::Order {
            user, state, units, ..
        } => format!("final order of {user}: {state}, {units} units"),
        EventKind::Phase(phase) => format!("{phase:?}"),
        EventKind::Died => "exited unexpectedly".to_string(),
        EventKind::Work(_)
        | EventKind::Required(_)
        | EventKind::Suspended { .. }
        | EventKind::Look { .. } => "measurement".to_string(),
        EventKind::End => "end of journal".to_string(),
    }
}
