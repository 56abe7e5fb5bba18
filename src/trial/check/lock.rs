//! The invariants on mutual exclusion, fencing tokens and lock deadlines.

use std::collections::{HashMap, HashSet};

use flashlock_document::text::{Text, text};

use super::{Verdict, Violations};
use crate::history::History;
use crate::holds::{Hold, holds_by_lock, overlaps, overtaking};
use crate::journal::{Event, EventKind, LockStep, Step};

/// The allowance for scheduling delays on a busy machine.
const SCHEDULING_SLACK_NS: u64 = 1_000_000_000;

struct AcquireCall<'a> {
    event: usize,
    process: &'a str,
    owner: &'a str,
    deadline: u64,
}

/// Returns whether `hold` has outlasted its lease without any fault.
fn is_late_without_fault(history: &History, hold: &Hold) -> bool {
    hold.is_late && !history.trial.workload.stalls_holder()
}

/// Describes the holds that have outlasted their lease without any fault, if there are some. The journal
/// cannot tell whether a renewal or only chance has kept another owner out.
pub(super) fn late_holds(history: &History) -> Option<Text> {
    let holds = holds_by_lock(history).into_iter().flatten();
    let count = holds
        .filter(|it| is_late_without_fault(history, it))
        .count();
    (count > 0).then(|| text!("finding-late-holds", count = count))
}

/// L1: a library grants no lock that another owner holds, unless a fault has stalled that owner past its lease.
///
/// It does not apply during a failover. A lock that the server then loses is a limit of that server, which a
/// metric reports.
pub(super) fn overlapping_holds(history: &History) -> Result<Violations, Verdict> {
    let locks = holds_by_lock(history);
    if locks.is_empty() || history.trial.workload.fails_node() {
        return Err(Verdict::NotTried);
    }

    let excludes = |hold: &Hold| !hold.is_late || is_late_without_fault(history, hold);
    let pairs = Vec::from_iter(locks.iter().flat_map(|holds| overlaps(holds, excludes)));
    let count = pairs.len() as i64;
    let times = pairs
        .iter()
        .flat_map(|[holder, hold]| [holder.granted, hold.granted, holder.ended])
        .collect();
    let mut clauses = vec![text!("finding-overlapping-holds", count = count)];
    clauses.extend(late_holds(history));
    Ok(Violations {
        count,
        summary: Text::Clauses(clauses),
        events: lock_events_at(history, &times),
    })
}

/// Returns the indices of the lock events at `times`.
fn lock_events_at(history: &History, times: &HashSet<u64>) -> Vec<usize> {
    let is_evidence =
        |Event(at, _, kind): &Event| matches!(kind, EventKind::Lock(_)) && times.contains(at);
    let indices = 0..history.events.len();
    indices
        .filter(|n| is_evidence(&history.events[*n]))
        .collect()
}

/// L3: fencing tokens increase from one holder to the next. Like L1, it does not apply during a failover.
pub(super) fn non_monotonic_tokens(history: &History) -> Result<Violations, Verdict> {
    let locks = holds_by_lock(history);
    let has_tokens = locks.iter().flatten().any(|hold| hold.token.is_some());
    if !has_tokens || history.trial.workload.fails_node() {
        return Err(Verdict::NotTried);
    }

    let out_of_order: Vec<_> = locks.iter().flat_map(|holds| overtaking(holds)).collect();
    let grants = out_of_order.iter().map(|hold| hold.granted).collect();
    let summary = text!("finding-token-order", count = out_of_order.len());
    Ok(Violations {
        count: out_of_order.len() as i64,
        summary,
        events: lock_events_at(history, &grants),
    })
}

/// L4: in commit order, no write has an older fencing token than an earlier write of the same SKU.
pub(super) fn stale_writes(history: &History) -> Result<Violations, Verdict> {
    let mut highest: HashMap<&str, ([i64; 2], usize)> = HashMap::new();
    let mut count: i64 = 0;
    let mut events = Vec::new();
    for (at, write) in history.writes() {
        // Each stock row is an observer of its own.
        let Event(_, row, _) = &history.events[at];
        match highest.get(row.as_ref()) {
            Some(&(fence, earlier)) if write.fence < fence => {
                count += 1;
                events.extend([earlier, at]);
            }
            _ => {
                highest.insert(row, (write.fence, at));
            }
        }
    }

    if highest.values().all(|(fence, _)| *fence == [0, 0]) {
        return Err(Verdict::NotTried);
    }
    Ok(Violations {
        count,
        summary: text!("finding-stale-writes", count = count),
        events,
    })
}

/// L7: `acquire` returns by its deadline.
///
/// A call that never returned counts only if its process recorded an event after the deadline,
/// because the process may have been killed.
pub(super) fn missed_deadlines(history: &History) -> Result<Violations, Verdict> {
    let mut calls = Vec::new();
    let mut returned = HashMap::new();
    let mut last_event = HashMap::new();
    for (n, Event(at, by, kind)) in history.events.iter().enumerate() {
        let EventKind::Lock(LockStep { owner, step, .. }) = kind else {
            continue;
        };
        last_event.insert(by.as_ref(), *at);
        match step {
            Step::Called { answer_by } => calls.push(AcquireCall {
                event: n,
                process: by,
                owner,
                deadline: answer_by + SCHEDULING_SLACK_NS,
            }),
            Step::Returned => {
                returned.insert(owner.as_str(), *at);
            }
            Step::Asked
            | Step::Granted { .. }
            | Step::Renewed { .. }
            | Step::Lost
            | Step::Released => {}
        }
    }
    if calls.is_empty() {
        return Err(Verdict::NotTried);
    }

    calls.retain(|call| {
        let pending_until = returned
            .get(call.owner)
            .unwrap_or(&last_event[call.process]);
        *pending_until > call.deadline
    });
    let summary = text!("finding-deadlines", count = calls.len());
    Ok(Violations {
        count: calls.len() as i64,
        summary,
        events: calls.into_iter().map(|call| call.event).collect(),
    })
}
