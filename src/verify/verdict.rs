//! Turns one part of a history into a result: the model's finding, and a timeline that shows it.

use super::history::{Answer, Call, Fact, History, LockId, MS, Micros, Request};
use super::model;
use super::record::{Action, Check, CheckResult, Event, Finding, Process, Source};
use super::sequence::{ATTEMPT_WAIT_MS, Name};

/// A longer timeline loses its beginning.
const EVENTS_MAX: usize = 60;
/// The events that show an overlap under load, where all the others look alike.
const LOAD_EVENTS_MAX: usize = 6;

/// Checks the part of `history` that `source` names.
pub(super) fn of(check: Check, history: &History, source: Source) -> CheckResult {
    let conclusion = model::check(history, source.part);
    let is_shown = |lock: LockId| {
        lock.part == source.part && (Name::is_named(lock.number) || Some(lock) == conclusion.lock)
    };
    let mut events = Vec::new();
    for call in history.calls.iter().filter(|call| is_shown(call.lock)) {
        let actions = call_actions(history, call).into_iter();
        events.extend(actions.map(|(at, action)| event(at, call.process, Some(call.lock), action)));
    }
    events.extend(entry_events(history, source.part, is_shown));
    if let Some((process, action)) = conclusion.inference {
        events.push(event(conclusion.at, process, None, action));
    }
    events.sort_by(|a, b| a.at_ms.total_cmp(&b.at_ms));

    let mut timeline = without_repetitions(events);
    let length = match (check, &conclusion.finding) {
        (Check::Load, Finding::Pass) => 0,
        (Check::Load, _) => {
            timeline.retain(|event| event.at_ms <= milliseconds(conclusion.at));
            LOAD_EVENTS_MAX
        }
        _ => EVENTS_MAX,
    };
    timeline.drain(..timeline.len().saturating_sub(length));
    if check != Check::Load {
        for event in &mut timeline {
            event.at_ms = event.at_ms.floor();
        }
    }
    CheckResult {
        check,
        finding: conclusion.finding,
        lease_ms: history.contract.lease_ms,
        timeline,
        trigger: None,
        replay: None,
        history: Some(source),
    }
}

fn milliseconds(at: Micros) -> f64 {
    at as f64 / MS as f64
}

fn event(at: Micros, process: Process, lock: Option<LockId>, action: Action) -> Event {
    Event {
        at_ms: milliseconds(at),
        process,
        is_other_lock: lock.is_some_and(|lock| lock.number != Name::First as usize),
        action,
    }
}

fn call_actions(history: &History, call: &Call) -> Vec<(Micros, Action)> {
    let elapsed = call.returned().saturating_sub(call.sent);
    let start = match call.request {
        Request::Acquire { wait_ms } => {
            let has_waited = wait_ms > ATTEMPT_WAIT_MS && elapsed > 2 * ATTEMPT_WAIT_MS * MS;
            (has_waited || call.reply.is_none()).then_some(Action::Waiting)
        }
        Request::Release(_) => Some(Action::Releasing),
        Request::Cancel(_) => Some(Action::Cancelled),
        Request::Extend(_) | Request::IsHeld(_) => None,
    };
    let is_yes = call.has_succeeded();
    let end = call
        .answer()
        .and_then(|answer| match (call.request, answer) {
            (_, Answer::Error(error)) => Some(Action::Failed {
                error: error.clone(),
            }),
            (Request::Acquire { .. }, Answer::Yes) => Some(Action::Acquired {
                valid_until_ms: milliseconds(call.sent + history.contract.validity()).floor(),
            }),
            (Request::Acquire { .. }, Answer::No) => Some(Action::Refused {
                waited_ms: Some(elapsed / MS),
            }),
            (Request::Extend(_), _) => Some(Action::Extended { extended: is_yes }),
            (Request::IsHeld(_), _) => Some(Action::IsHeld { held: is_yes }),
            (Request::Release(_) | Request::Cancel(_), _) => None,
        });
    let start = start.map(|action| (call.sent, action));
    let end = end.map(|action| (call.returned(), action));
    start.into_iter().chain(end).collect()
}

fn entry_events(history: &History, part: usize, is_shown: impl Fn(LockId) -> bool) -> Vec<Event> {
    let entries = history.entries.iter();
    let own = entries.filter(|entry| entry.parts.contains(&part));
    own.filter_map(|entry| {
        let (lock, action) = match &entry.fact {
            Fact::Action(action) => (None, action.clone()),
            Fact::Lost(hold) => (Some(history.calls[*hold].lock), Action::LossReported),
            Fact::Exited(error) => {
                let error = error.clone();
                (None, Action::Failed { error })
            }
            _ => return None,
        };
        lock.is_none_or(&is_shown)
            .then(|| event(entry.at, entry.process, lock, action))
    })
    .collect()
}

/// Keeps only the first and the last of a series of equal events.
fn without_repetitions(events: Vec<Event>) -> Vec<Event> {
    let mut kept: Vec<Event> = Vec::new();
    for event in events {
        let is_same = |other: &Event| {
            other.process == event.process
                && other.is_other_lock == event.is_other_lock
                && match (&other.action, &event.action) {
                    (Action::Refused { .. }, Action::Refused { .. }) => true,
                    (other, action) => other == action,
                }
        };
        if kept
            .last_chunk::<2>()
            .is_some_and(|last| last.iter().all(is_same))
        {
            kept.pop();
        }
        kept.push(event);
    }
    kept
}
