//! A library works while its server does.

use super::evidence::{Lock, Violation};
use crate::harness::verify::history::{Call, ERRORS_MAX};
use crate::harness::verify::record::{Defect, Process};

pub(super) fn calls_succeed_on_a_healthy_server(lock: &Lock) -> Vec<Violation> {
    let at = repeated_errors(lock).or_else(|| free_lock_denied(lock));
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
        lock.is_undisturbed(Process::A, call.sent..last.returned())
            && holds.all(|it| !it.call.process.is_victim() || it.released < call.sent)
    })?;

    let control = lock.holds.last()?;
    let is_proven = control.granted > first.sent + lock.contract.patience()
        && control.released.saturating_add(lock.contract.leases(0.5)) < last.sent;
    is_proven.then(|| last.returned())
}
