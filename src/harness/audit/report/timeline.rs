//! Shows the events of a finding in two lanes, one for each process.

use crate::harness::audit::history::{Answer, Event, EventKind, Lane, Role};
use crate::harness::audit::results::FindingResult;
use crate::harness::audit::statement::shorten;
use crate::harness::document::{Cell, Table};
use crate::harness::text::{Text, text};

/// A longer timeline shows only the commands that concern the books.
const COMPLETE_EVENTS_MAX: usize = 40;
const ROWS_MAX: usize = 120;
/// The summary shows this many events on each side of the interference.
const BEFORE_MAX: usize = 3;
const AFTER_MAX: usize = 6;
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

/// Returns a few lines around the point at which A was held or failed. B shows only its responses
/// and failures.
pub(super) fn lines(finding: &FindingResult) -> Vec<Text> {
    let events: Vec<_> = finding
        .timeline
        .iter()
        .filter(|event| is_relevant(event) && event.kind != EventKind::Released)
        .filter(|event| {
            event.lane == Lane::A
                || !matches!(event.kind, EventKind::Command { .. })
                || has_failed(event)
        })
        .collect();
    let is_interference = |event: &&Event| {
        !matches!(
            event.kind,
            EventKind::Command { .. } | EventKind::Response { .. }
        )
    };
    let Some(at) = events.iter().position(is_interference) else {
        return Vec::new();
    };

    // Of B's consecutive responses, the last is the one that matters.
    let mut after = events[at..].to_vec();
    after.reverse();
    after.dedup_by(|earlier, later| {
        [earlier, later]
            .iter()
            .all(|it| it.lane == Lane::B && is_response(it))
    });
    after.reverse();
    if after.len() > AFTER_MAX + 1 {
        after.drain(AFTER_MAX..after.len() - 1);
    }

    let shown = events[at.saturating_sub(BEFORE_MAX)..at]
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
    match &event.kind {
        EventKind::Command { text, result, .. } => {
            let result = result
                .as_ref()
                .filter(|result| !result.eq_ignore_ascii_case(text));
            let result = result
                .map(|result| format!(" → {result}"))
                .unwrap_or_default();
            format!("{}{result}", shorten(text, chars_max)).into()
        }
        EventKind::Response {
            request,
            status,
            answer,
        } => {
            let status = status
                .map(|status| format!(" → {status}"))
                .unwrap_or_default();
            let answer = match answer {
                Answer::Succeeded => text!("audit-succeeded"),
                Answer::Refused => text!("audit-refused"),
                Answer::Failed => text!("audit-failed"),
                Answer::TimedOut => text!("audit-timed-out"),
            };
            text!(
                "qualified",
                name = format!("{}{status}", shorten(request, chars_max)),
                qualifier = answer
            )
        }
        EventKind::Held => text!("audit-event-held"),
        EventKind::Released => text!("audit-event-released"),
        EventKind::Blocked => text!("audit-event-blocked"),
        EventKind::LeaseExpired => text!("audit-event-lease"),
        EventKind::ReplyLost => text!("audit-event-reply-lost"),
        EventKind::RequestFailed => text!("audit-event-request-failed"),
        EventKind::Killed => text!("audit-event-killed"),
        EventKind::Exited => text!("audit-event-exited"),
    }
}
