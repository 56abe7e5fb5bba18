//! A violation, so that it can be believed: a sentence, the fewest events that show it, and what happened around them.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

use crate::harness::bench::check::{Check, Finding};
use crate::harness::bench::journal::{Change, Event, LockStep, Step, StockWrite, What};
use crate::harness::bench::seen::Seen;

/// Lines of the time line before the first event that shows it, and after the last.
const AROUND: usize = 4;
/// Longer time lines leave out their middle.
const SHOWN_MAX: usize = 40;

/// Several lines of text; `file` is where the trial's journal is.
pub fn explain(seen: &Seen, check: &Check, finding: &Finding, file: &Path) -> String {
    let (trial, events) = (seen.trial, seen.events);
    let begun = events
        .iter()
        .map(|Event(at, ..)| *at)
        .min()
        .unwrap_or_default();
    let proof: BTreeSet<usize> = finding.lines.iter().map(|line| line - 2).collect();
    let mut text = format!(
        "{}, block {}: {} was violated, {}\n  {}\n",
        trial.name(),
        trial.block,
        check.id,
        check.promise,
        finding.says
    );
    // The clicks and calls that matter, and all that the fault, the lock and the stock went through.
    let is_minor = |what: &What| match what {
        What::Lock(lock) => matches!(lock.step, Step::Called { .. } | Step::Returned),
        what => matches!(what, What::Call(_) | What::Work(_) | What::Look { .. }),
    };
    let is_told = |n: &usize| proof.contains(n) || !is_minor(&events[*n].2);
    let mut line: Vec<usize> = (0..events.len()).filter(is_told).collect();
    line.sort_by_key(|n| events[*n].0);
    let place = |n: &usize| line.iter().position(|at| at == n);
    let (first, last) = (
        proof.iter().filter_map(place).min(),
        proof.iter().filter_map(place).max(),
    );
    let struck = line
        .iter()
        .position(|n| matches!(events[*n].2, What::Struck));
    let from = first
        .into_iter()
        .chain(struck)
        .min()
        .unwrap_or_default()
        .saturating_sub(AROUND);
    let to = last.map_or(line.len(), |last| (last + 1 + AROUND).min(line.len()));
    let shown = &line[from.min(to)..to];
    let left_out = shown.len().saturating_sub(SHOWN_MAX);
    for (n, at) in shown.iter().enumerate() {
        let is_middle = left_out > 0 && (SHOWN_MAX / 2..SHOWN_MAX / 2 + left_out).contains(&n);
        if is_middle && !proof.contains(at) {
            continue;
        }
        let Event(time, by, what) = &events[*at];
        let mark = if proof.contains(at) { '>' } else { ' ' };
        let at_ms = (time - begun) as f64 / 1e6;
        let _in_memory = writeln!(
            text,
            "{mark} {at_ms:>9.1} ms  line {:<5} {by:<9} {}",
            at + 2,
            say(what)
        );
    }
    let _in_memory = writeln!(text, "  judge it again: flashlock check {}", file.display());
    text
}

fn say(what: &What) -> String {
    match what {
        What::Call(call) => {
            let order = call
                .order
                .as_ref()
                .map(|order| format!(", order {order}"))
                .unwrap_or_default();
            format!(
                "{} asks with key {}, and the answer is {:?}{order}",
                call.user, call.key, call.answer
            )
        }
        What::Change(Change {
            kind,
            order,
            is_done,
            ..
        }) => {
            format!(
                "{kind} of {order}: {}",
                if *is_done { "done" } else { "refused" }
            )
        }
        What::Write(StockWrite {
            was,
            became,
            fence: [generation, token],
            buyers,
            ..
        }) => {
            format!("{buyers} wrote the stock: {was} → {became}, fence {generation}/{token}")
        }
        What::Lock(LockStep { owner, step, .. }) => {
            let owner = owner.get(..8).unwrap_or(owner);
            match step {
                Step::Called { .. } => format!("{owner} calls for the lock"),
                Step::Returned => format!("{owner} has its answer"),
                Step::Granted {
                    token: Some(token), ..
                } => format!("{owner} has the lock, token {token}"),
                Step::Granted { token: None, .. } => format!("{owner} has the lock"),
                Step::Asked => format!("{owner} asks for the lock"),
                Step::Renewed { .. } => format!("{owner} has renewed its lease"),
                Step::Lost => format!("{owner} has lost the lock"),
                Step::Released => format!("{owner} gives the lock back"),
            }
        }
        What::Cell(cell) => format!("{}: {}", cell.name, cell.why),
        What::Struck => "THE FAULT STRIKES".to_string(),
        What::Healed => "it is put right, and the buyer goes on".to_string(),
        What::Fault(said) => said.to_string(),
        What::Landed {
            sold,
            waiting,
            oversold,
            ..
        } => {
            format!("rivals bought {sold}, {waiting} wait, {oversold} must be oversold")
        }
        What::Stock { total, available } => format!("in the end {available} of {total} are left"),
        What::Gate { left, holds } => {
            format!("in the end the gate has {left} left, and {holds} that are not booked")
        }
        What::Order {
            user, state, units, ..
        } => format!("in the end the order of {user} is {state}, {units} units"),
        What::Phase(phase) => format!("{phase:?}"),
        What::Died => "ended, though nothing had ended it".to_string(),
        What::Work(_) | What::Look { .. } => "worked".to_string(),
        What::End => "the end".to_string(),
    }
}
