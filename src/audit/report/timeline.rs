//! Shows the events of a finding in two lanes, one for each copy of the shop.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Table};

use crate::evidence::Evidence;
use crate::history::{Answer, Command, Event, EventKind, Lane, ReplyKind, Role, Verb};
use crate::results::FindingResult;
use crate::statement::shorten;
use crate::trial::Experiment;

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

/// Returns a few lines around the point at which A was held or failed, and the stale reads.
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

    let mut shown = [&before[before.len().saturating_sub(BEFORE_MAX)..], &after].concat();
    if !finding.trial.experiment.is_failure() {
        let evidence = Evidence::new(&finding.timeline);
        shown.extend(evidence.stale_reads().map(|(at, _)| &finding.timeline[at]));
    }
    events
        .into_iter()
        .filter(|event| shown.iter().any(|it| std::ptr::eq(*it, *event)))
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
    commands.min_by_key(|event| match event.command() {
        Some(command) if command.access.verb == Verb::Update => 0,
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
    event
        .command()
        .is_some_and(|it| it.writes_books() && it.role != Role::Publish)
}

fn is_response(event: &Event) -> bool {
    matches!(event.kind, EventKind::Response { .. })
}

/// An update of no row counts too.
fn has_failed(event: &Event) -> bool {
    event.command().is_some_and(|it| {
        it.has_failed()
            || (it.access.verb == Verb::Update
                && it.reply() == Some(ReplyKind::Written { rows: 0 }))
    })
}

fn is_relevant(event: &Event) -> bool {
    has_failed(event)
        || event
            .command()
            .is_none_or(|it| it.touches_books || it.role == Role::Redis)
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
        EventKind::Command(Command {
            text, result, row, ..
        }) => {
            let result = match (result, row) {
                (Some(reply), Some(row)) if reply.kind == (ReplyKind::Selected { rows: 1 }) => {
                    Some(row.clone())
                }
                (Some(reply), Some(row)) => Some(format!("{} ({row})", reply.text)),
                _ => result
                    .clone()
                    .map(String::from)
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
