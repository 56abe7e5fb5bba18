//! A library works while its server does.

use std::ops::Range;

use super::evidence::{Lock, Violation};
use crate::history::{Call, ERRORS_MAX, MS, Micros, Request};
use crate::record::{Defect, Process};

/// A call that is this much later than its wait is taken to hang.
const HANG: Micros = 12_000 * MS;
/// A third of the samples that an idle machine takes in that time.
const HANG_SAMPLES_MIN: usize = 20;

pub(super) fn calls_succeed_on_a_healthy_server(lock: &Lock) -> Vec<Violation> {
    let at = repeated_errors(lock)
        .or_else(|| free_lock_denied(lock))
        .or_else(|| hang(lock));
    at.map(|at| Violation::defect(Defect::FailsOnHealthyServer, at))
        .into_iter()
        .collect()
}

fn attempts<'h>(lock: &Lock<'h>, is_by: impl Fn(Process) -> bool) -> Vec<&'h Call> {
    let calls = lock.calls.iter().copied();
    calls
        .filter(|call| call.wait().is_some() && call.reply.is_some() && is_by(call.process))
        .collect()
}

/// C gets nothing but errors for this lock, while it can use another. A fault of A may block it.
fn repeated_errors(lock: &Lock) -> Option<u64> {
    let attempts = attempts(lock, |process| process == Process::C);
    attempts.windows(ERRORS_MAX).find_map(|series| {
        let span = series[0].sent..series[ERRORS_MAX - 1].returned();
        let is_proven = series.iter().all(|call| call.has_failed())
            && lock.is_undisturbed(Process::A, span.clone())
            && lock.is_responsive(Process::C, span.clone());
        is_proven.then_some(span.end)
    })
}

/// With its faults over, A cannot acquire a lock that another process finds free in between.
fn free_lock_denied(lock: &Lock) -> Option<u64> {
    let attempts = attempts(lock, Process::is_victim);
    let failed = attempts.rsplit(|call| call.is_grant()).next()?;
    let last = failed.last()?;
    let first = failed.iter().find(|call| {
        let mut holds = lock.holds.iter();
        lock.can_connect(Process::A, call.sent..last.returned())
            && holds.all(|it| !it.call.process.is_victim() || it.released < call.sent)
    })?;

    let control = lock.holds.last()?;
    let is_proven = control.granted > first.sent + lock.contract.patience()
        && control.released.saturating_add(lock.contract.leases(0.5)) < last.sent;
    is_proven.then(|| last.returned())
}

/// With its faults over, A never returns from acquiring a free lock, although its process responds.
fn hang(lock: &Lock) -> Option<u64> {
    let [.., previous, call] = lock.calls[..] else {
        return None;
    };
    let span = call.sent..call.sent + call.wait()? + HANG;
    let is_free = previous.process == Process::C
        && matches!(previous.request, Request::Release(_))
        && previous.has_succeeded();
    let is_proven = is_free
        && call.process.is_victim()
        && call.reply.is_none()
        && lock.can_connect(Process::A, span.clone())
        && keeps_responding(lock, Process::A, &span)
        && keeps_responding(lock, Process::C, &span);
    is_proven.then_some(span.end)
}

/// Unlike a missed renewal, a hang is too long for a brief stall to explain it.
fn keeps_responding(lock: &Lock, process: Process, span: &Range<Micros>) -> bool {
    let samples = &lock.history.samples[process.index()];
    samples.last() > Some(&span.end)
        && samples.iter().filter(|at| span.contains(at)).count() >= HANG_SAMPLES_MIN
}
