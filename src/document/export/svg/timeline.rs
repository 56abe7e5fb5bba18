//! A fault scenario as a sequence diagram, with one lane per process.
//!
//! Time runs downwards, one labelled row per step. On a linear axis, writes that are milliseconds
//! apart would overlap next to a pause of seconds.

use super::Canvas;
use crate::text::{Language, text};
use crate::timeline::{Action, Process, Step, Timeline};

const WIDTH: f64 = 480.0;
/// The width that leaves room for the label of a stale write in the right lane.
const WIDE_WIDTH: f64 = 550.0;
const TIME_RIGHT: f64 = 66.0;
const HEADER_HEIGHT: f64 = 26.0;
const FOOTER_HEIGHT: f64 = 46.0;
const ROW_HEIGHT: f64 = 22.0;

pub(super) fn draw(Timeline { steps }: &Timeline, language: Language) -> Canvas {
    let bottom = row_top(steps.len());
    let is_wide = steps.iter().any(|step| {
        step.process == Process::Rival && matches!(step.action, Action::StaleWrite { .. })
    });
    let width = if is_wide { WIDE_WIDTH } else { WIDTH };
    let mut canvas = Canvas::new(width, bottom + FOOTER_HEIGHT, language);

    let row_of = |action| steps.iter().position(|step| step.action == action);
    if let Some(start) = row_of(Action::FaultStart)
        && let Some(end) = row_of(Action::FaultEnd)
    {
        canvas.rectangle("fault shade", 0.0..width, row_top(start)..row_top(end + 1));
    }

    canvas.text("end muted", TIME_RIGHT + 4.0, 12.0, &text!("timeline-time"));
    for (process, name) in [
        (Process::Victim, text!("timeline-victim")),
        (Process::Rival, text!("timeline-rival")),
    ] {
        let x = lane_x(process);
        canvas.text("strong", x - 4.0, 12.0, &name);
        canvas.line("grid", [[x, HEADER_HEIGHT], [x, bottom]]);
    }

    for (row, step) in steps.iter().enumerate() {
        let x = lane_x(step.process);
        let y = row_top(row) + ROW_HEIGHT / 2.0;
        if let Action::Acquire { .. } = step.action {
            canvas.rectangle(
                "bar",
                x - 4.0..x + 4.0,
                row_top(row) + 3.0..row_top(lease_end(steps, row) + 1) - 3.0,
            );
        }
        if !step.action.is_inferred() {
            canvas.text(
                "end muted",
                TIME_RIGHT,
                y,
                &(step.at_ms.round() as i64).into(),
            );
        }
        canvas.text(class(step.action), x + 10.0, y, &step.action.label(steps));
    }

    canvas.text("muted", 4.0, bottom + 16.0, &text!("timeline-legend"));
    if steps.iter().any(|step| step.action.is_inferred()) {
        canvas.text("muted", 4.0, bottom + 34.0, &text!("timeline-inferred"));
    }
    canvas
}

fn row_top(row: usize) -> f64 {
    HEADER_HEIGHT + ROW_HEIGHT * row as f64
}

fn lane_x(process: Process) -> f64 {
    match process {
        Process::Victim => 86.0,
        Process::Rival => 290.0,
    }
}

/// Returns the last row of the lease that begins in row `start`: its expiry or release, or its
/// holder's last step before acquiring the lock again.
fn lease_end(steps: &[Step], start: usize) -> usize {
    let mut end = start;
    for (row, step) in steps.iter().enumerate().skip(start + 1) {
        if step.process != steps[start].process {
            continue;
        }
        match step.action {
            Action::Acquire { .. } => break,
            Action::LeaseExpiry | Action::Release => return row,
            _ => end = row,
        }
    }
    end
}

fn class(action: Action) -> &'static str {
    match action {
        Action::StaleWrite { .. } => "strong unsafe",
        Action::RejectedWrite => "strong safe",
        Action::FaultStart | Action::FaultEnd => "strong fault",
        _ => "",
    }
}
