//! Shows the events of a finding in two lanes, one for each copy of the shop.

use crate::harness::audit::history::{Answer, Event, EventKind, Lane, Role};
use crate::harness::audit::results::FindingResult;
use crate::harness::audit::statement::shorten;
use crate::harness::audit::trial::Experiment;
use crate::harness::document::{Cell, Table};
use crate::harness::text::{Text, text};

/// A longer timeline shows only the commands that concern the books.
const COMPLETE_EVENTS_MAX: usize = 40;
const ROWS_MAX: usize = 120;
/// The summary shows this many events on each side of the interference.
const BEFORE_MAX: usize = 3;
const AFTER_MAX: usize = 7;
const LINE_CHARS_MAX: usize = 72;

pub(super) fn table(finding: &FindingResult) -> Table {
    let is_short = finding.timeline.len() <= COMPLETE_EVENTS_MAX;
    let events = finding
        .timeline
        .iter()
        .filter(|event| is_short || is_relevant(event));
    let rows = events.take(ROWS_MAX).map(|event| {
        let mut row = vec![Cell::text(event.at_ms)];
        row.extend(Lane::BOTH.map(|lane| {
            Cell::Text(if lane == event.lane {
                describe(event, usize::MAX)
            } else {
                Text::EMPTY
            })
        }));
        row
    });
    let mut table = Table::new([text!("audit-lane-a"), text!("timeline-rival")], rows);
    table.headings[0] = text!("timeline-time");
    table
}

/// Returns a few lines around the point at which A was held or failed.
pub(super) fn lines(finding: &FindingResult) -> Vec<Text> {
    let events: Vec<_> = finding
        .timeline
        .iter()
        .filter(|it| is_relevant(it))
        .collect();
    let interference = events.iter().position(|event| event.is_interference());
    let is_sequence = finding.trial.experiment == Experiment::Sequence;
    let Some(at) = interference.or(is_sequence.then_some(0)) else {
        return Vec::new();
    };
    // With a queue, either lane can work for either buyer.
    let is_queued = events
        .iter()
        .any(|it| it.role() == Some(Role::Deliver) || it.program.is_some());

    let mut before = events[..at].to_vec();
    before.retain(|event| is_queued || event.lane == Lane::A);
    keep_last_of_each_run(&mut before, |event| event.role() == Some(Role::Read));

    let rival_command = rival_command(&events[at..]);
    let mut after = events[at..].to_vec();
    after.retain(|event| match (event.role(), event.lane) {
        (None, _) => event.kind != EventKind::Released,
        _ if has_failed(event) => true,
        (Some(role), _) if is_queued && finding.trial.experiment.is_failure() => role != Role::Read,
        (Some(_), _) if is_queued => changes_books(event),
        (Some(role), Lane::A) => role != Role::Read,
        (Some(_), Lane::B) => rival_command.is_some_and(|it| std::ptr::eq(it, *event)),
    });
    // B's earlier steps only prepare its purchase.
    let last_response = after
        .iter()
        .rposition(|it| it.lane == Lane::B && is_response(it));
    let last_response = last_response.map(|index| after[index]);
    after.retain(|event| {
        !(event.lane == Lane::B && is_response(event))
            || last_response.is_some_and(|it| std::ptr::eq(it, *event))
    });
    if after.len() > AFTER_MAX + 1 {
        after.drain(AFTER_MAX..after.len() - 1);
    }

    let shown = before[before.len().saturating_sub(BEFORE_MAX)..]
        .iter()
        .chain(&after);
    shown
        .map(|event| {
            text!(
                "audit-line",
                lane = format!("{:?}", event.lane),
                event = describe(event, LINE_CHARS_MAX)
            )
        })
        .collect()
}

/// Returns the one command of B that the summary shows: the one on which it waits, or else its
/// first update.
fn rival_command<'a>(events: &[&'a Event]) -> Option<&'a Event> {
    let is_command = |event: &&Event| event.lane == Lane::B && event.role().is_some();
    if let Some(at) = events.iter().position(|it| it.kind == EventKind::Blocked) {
        return events[..at].iter().copied().rfind(is_command);
    }
    let commands = events.iter().copied().filter(is_command);
    commands.min_by_key(|event| match &event.kind {
        EventKind::Command {
            result: Some(result),
            ..
        } if result.starts_with("UPDATE") => 0,
        _ if event.role() == Some(Role::Read) => 2,
        _ => 1,
    })
}

fn keep_last_of_each_run(events: &mut Vec<&Event>, is_in_run: fn(&Event) -> bool) {
    events.reverse();
    events.dedup_by(|earlier, later| is_in_run(earlier) && is_in_run(later));
    events.reverse();
}

fn changes_books(event: &Event) -> bool {
    matches!(event.kind, EventKind::Command { effect, role, touches_books: true, .. } if effect.changes_data() && role != Role::Publish)
}

fn is_response(event: &Event) -> bool {
    matches!(event.kind, EventKind::Response { .. })
}

/// An update of no row counts too.
fn has_failed(event: &Event) -> bool {
    matches!(&event.kind, EventKind::Command { result: Some(result), .. } if result.starts_with("ERROR") || result == "UPDATE 0")
}

fn is_relevant(event: &Event) -> bool {
    match event.kind {
        EventKind::Command {
            role,
            touches_books,
            ..
        } => touches_books || role == Role::Redis || has_failed(event),
        _ => true,
    }
}

fn describe(event: &Event, chars_max: usize) -> Text {
    let action = describe_action(event, chars_max);
    match &event.program {
        Some(program) => text!(
            "audit-in-process",
            process = program.as_str(),
            event = action
        ),
        None => action,
    }
}

fn describe_action(event: &Event, chars_max: usize) -> Text {
    match &event.kind {
        EventKind::Command {
            text, result, row, ..
        } => {
            let result = match (result.as_deref(), row) {
                (Some("SELECT 1"), Some(row)) => Some(row.clone()),
                (Some(result), Some(row)) => Some(format!("{result} ({row})")),
                _ => result
                    .clone()
                    .filter(|result| !result.eq_ignore_ascii_case(text)),
            };
            let result = result
                .map(|result| format!(" → {result}"))
                .unwrap_or_default();
            format!("{}{result}", shorten(text, chars_max)).into()
        }
        EventKind::Response {
            request,
            status,
            answer,
        } => response(&shorten(request, chars_max), *status, *answer),
        EventKind::Held => text!("audit-event-held"),
        EventKind::Released => text!("audit-event-released"),
        EventKind::Blocked => text!("audit-event-blocked"),
        EventKind::LeaseExpired => text!("audit-event-lease"),
        EventKind::ReplyLost => text!("audit-event-reply-lost"),
        EventKind::RequestFailed => text!("audit-event-request-failed"),
        EventKind::Killed => text!("audit-event-killed"),
        EventKind::Restarted => text!("audit-event-restarted"),
        EventKind::Requeued => text!("audit-event-requeued"),
        EventKind::TablesLocked => text!("audit-event-tables-locked"),
        EventKind::Exited => text!("audit-event-exited"),
    }
}

pub(super) fn response(request: &str, status: Option<u16>, ending: Answer) -> Text {
    let status = status
        .map(|status| format!(" → {status}"))
        .unwrap_or_default();
    text!(
        "qualified",
        name = format!("{request}{status}"),
        qualifier = answer(ending)
    )
}

pub(super) fn answer(answer: Answer) -> Text {
    match answer {
        Answer::Succeeded => text!("audit-succeeded"),
        Answer::Refused => text!("audit-refused"),
        Answer::Failed => text!("audit-failed"),
        Answer::TimedOut => text!("audit-timed-out"),
    }
}
