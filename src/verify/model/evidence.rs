//! The terms in which the rules are written: holds, faults and responsiveness.

use std::collections::{BTreeMap, HashMap};
use std::ops::{Deref, Range};

use crate::history::{
    Call, CallId, Contract, Fact, History, Key, LockId, MS, Micros, NEVER, Request, SAMPLE_INTERVAL,
};
use crate::record::{Action, Defect, Finding, Limit, Process};

/// The time in which an undisturbed process passes on a reply that it has received.
const REACTION: Micros = 300 * MS;
/// A message that is held for less than this has failed, but has not been delayed.
const FAILURE_MAX: Micros = 250 * MS;

pub(super) struct Violation {
    pub finding: Finding,
    pub at: Micros,
    pub inference: Option<(Process, Action)>,
}

pub(super) struct Evidence<'h> {
    pub history: &'h History,
    pub contract: Contract,
    pub faults: Vec<Fault>,
    /// The holds whose loss the library has reported, and when.
    pub losses: HashMap<CallId, Micros>,
    /// The usual time between two samples of each process.
    sample_intervals: [Micros; 3],
}

pub(super) struct Fault {
    pub process: Process,
    pub kind: FaultKind,
    pub span: Range<Micros>,
    /// Whether the fault was a message that arrived in the end.
    pub is_delivered: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultKind {
    Pause,
    Kill,
    /// A request or a reply was held.
    Message {
        /// Whether the server may have executed the request at the end of the fault.
        is_late_request: bool,
    },
    Partition,
    /// Every connection was closed. This has no end, because a pool can hand one out at any later time.
    Disconnect,
    /// The server lost every lock.
    Deletion,
    ReplicationStall,
    Failover,
}

/// The calls and holds of one lock.
pub(super) struct Lock<'h> {
    evidence: &'h Evidence<'h>,
    pub id: LockId,
    pub calls: Vec<&'h Call>,
    /// The holds in the order in which they were granted.
    pub holds: Vec<Hold<'h>>,
}

pub(super) struct Hold<'h> {
    pub id: CallId,
    pub call: &'h Call,
    pub granted: Micros,
    /// When its first release was sent.
    pub released: Micros,
    /// The hold that the same owner had of this lock at the time.
    pub outer: Option<CallId>,
}

impl Violation {
    pub(super) fn new(finding: Finding, at: Micros) -> Self {
        Self {
            finding,
            at,
            inference: None,
        }
    }

    pub(super) fn defect(defect: Defect, at: Micros) -> Self {
        Self::new(Finding::Defect(defect), at)
    }

    pub(super) fn limit(limit: Limit, at: Micros) -> Self {
        Self::new(Finding::Limit(limit), at)
    }

    pub(super) fn inconclusive(reason: &str, at: Micros) -> Self {
        Self::new(Finding::Inconclusive(reason.to_string()), at)
    }

    pub(super) fn inferring(self, process: Process, action: Action) -> Self {
        Self {
            inference: Some((process, action)),
            ..self
        }
    }
}

impl<'h> Evidence<'h> {
    pub(super) fn new(history: &'h History) -> Self {
        let losses = history.entries.iter().filter_map(|entry| match entry.fact {
            Fact::Lost(hold) => Some((hold, entry.at)),
            _ => None,
        });
        Self {
            history,
            contract: history.contract,
            faults: faults(history),
            losses: losses.collect(),
            sample_intervals: [SAMPLE_INTERVAL, SAMPLE_INTERVAL, canary_interval(history)],
        }
    }

    pub(super) fn locks(&'h self, part: usize) -> impl Iterator<Item = Lock<'h>> {
        let mut locks: BTreeMap<LockId, Lock> = BTreeMap::new();
        let calls = self.history.calls.iter().enumerate();
        for (id, call) in calls.filter(|(_, call)| call.lock.part == part) {
            let lock = locks.entry(call.lock).or_insert_with(|| Lock {
                evidence: self,
                id: call.lock,
                calls: Vec::new(),
                holds: Vec::new(),
            });
            lock.add(id, call);
        }
        locks.into_values().map(|mut lock| {
            lock.holds.sort_by_key(|hold| hold.granted);
            lock
        })
    }

    /// Returns the faults that affected `process` at some time in `span`.
    pub(super) fn faults_of(
        &self,
        process: Process,
        span: Range<Micros>,
    ) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(move |fault| {
            (fault.kind.is_on_server() || fault.process.index() == process.index())
                && fault.span.start <= span.end
                && span.start <= fault.span.end
        })
    }

    pub(super) fn is_undisturbed(&self, process: Process, span: Range<Micros>) -> bool {
        self.faults_of(process, span).next().is_none()
    }

    /// Returns whether a new connection of `process` would have worked throughout `span`.
    pub(super) fn can_connect(&self, process: Process, span: Range<Micros>) -> bool {
        self.faults_of(process, span.clone())
            .all(|fault| fault.kind == FaultKind::Disconnect && fault.span.start < span.start)
    }

    /// Returns the first fault of this `kind` that had not ended before `since`.
    pub(super) fn next_fault(&self, kind: FaultKind, since: Micros) -> Option<&Fault> {
        let mut faults = self.faults.iter();
        faults.find(|fault| fault.kind == kind && fault.span.end >= since)
    }

    /// Returns whether neither `process` nor the server can have missed a renewal during `span`.
    pub(super) fn is_responsive(&self, process: Process, span: Range<Micros>) -> bool {
        [process, Process::C].into_iter().all(|process| {
            let samples = &self.history.samples[process.index()];
            let longest_gap = self.contract.leases(0.125) + self.sample_intervals[process.index()];
            let inside = samples.iter().copied().filter(|at| span.contains(at));
            let mut previous = span.start;
            !samples.is_empty()
                && inside.chain([span.end]).all(|at| {
                    let gap = at.saturating_sub(previous);
                    previous = at;
                    gap < longest_gap
                })
        })
    }

    /// Returns whether C could use an unrelated lock within a lease before `at`, or later.
    pub(super) fn is_server_healthy(&self, at: Micros) -> bool {
        let last = self.history.samples[Process::C.index()].last();
        last.is_some_and(|last| last + self.contract.leases(1.0) > at)
    }

    /// Returns each observation of Redis's keys within `span`, with its time.
    pub(super) fn keys(&self, span: Range<Micros>) -> impl Iterator<Item = (Micros, &[Key])> {
        let entries = self.history.entries.iter();
        entries.filter_map(move |entry| match &entry.fact {
            Fact::Keys(keys) if span.contains(&entry.at) => Some((entry.at, keys.as_slice())),
            _ => None,
        })
    }
}

impl Fault {
    pub(super) fn is_failed_message(&self) -> bool {
        matches!(self.kind, FaultKind::Message { .. })
            && self.span.end - self.span.start < FAILURE_MAX
    }
}

impl FaultKind {
    fn is_on_server(self) -> bool {
        matches!(
            self,
            Self::Deletion | Self::ReplicationStall | Self::Failover
        )
    }

    fn is_ended_by(self, action: &Action) -> bool {
        match self {
            Self::Pause => matches!(action, Action::Resumed | Action::Killed),
            Self::Message { .. } => matches!(
                action,
                Action::Delivered
                    | Action::ReplyDelivered
                    | Action::Disconnected
                    | Action::RequestDropped
                    | Action::RequestRejected
                    | Action::Killed
            ),
            Self::ReplicationStall => matches!(action, Action::FailedOver | Action::Recovered),
            Self::Failover => *action == Action::Recovered,
            Self::Kill | Self::Partition | Self::Disconnect | Self::Deletion => false,
        }
    }
}

/// C samples the server through the library, whose release may be slow on an idle machine too. The
/// upper bound keeps a stall that goes unnoticed below half a lease.
fn canary_interval(history: &History) -> Micros {
    let samples = &history.samples[Process::C.index()];
    let mut gaps: Vec<_> = samples.windows(2).map(|pair| pair[1] - pair[0]).collect();
    gaps.sort_unstable();
    let median = gaps.get(gaps.len() / 2).copied().unwrap_or_default();
    median
        .min(history.contract.leases(0.33))
        .max(SAMPLE_INTERVAL)
}

fn faults(history: &History) -> Vec<Fault> {
    let mut faults: Vec<Fault> = Vec::new();
    for (entry, action) in history.actions() {
        let open = faults.iter_mut().filter(|fault| fault.span.end == NEVER);
        for fault in open.filter(|it| it.process == entry.process && it.kind.is_ended_by(action)) {
            fault.span.end = entry.at;
            fault.is_delivered = matches!(action, Action::Delivered | Action::ReplyDelivered);
            if let FaultKind::Message { is_late_request } = &mut fault.kind {
                *is_late_request = *action == Action::Delivered;
            }
        }

        let kind = match action {
            Action::Paused => FaultKind::Pause,
            Action::Killed => FaultKind::Kill,
            Action::RequestHeld { .. } | Action::ReplyHeld { .. } => FaultKind::Message {
                is_late_request: false,
            },
            Action::Partitioned { .. } => FaultKind::Partition,
            Action::ConnectionsClosed => FaultKind::Disconnect,
            Action::Deleted => FaultKind::Deletion,
            Action::ReplicationStalled => FaultKind::ReplicationStall,
            Action::FailedOver => FaultKind::Failover,
            _ => continue,
        };
        let end = match kind {
            FaultKind::Deletion => entry.at,
            _ => NEVER,
        };
        faults.push(Fault {
            process: entry.process,
            kind,
            span: entry.at..end,
            is_delivered: false,
        });
    }
    faults
}

impl<'h> Deref for Lock<'h> {
    type Target = Evidence<'h>;

    fn deref(&self) -> &Self::Target {
        self.evidence
    }
}

impl<'h> Lock<'h> {
    fn add(&mut self, id: CallId, call: &'h Call) {
        self.calls.push(call);
        if call.is_grant() {
            let mut open = self.holds.iter().filter(|hold| hold.released == NEVER);
            let outer = open.find(|hold| hold.call.has_owner_of(call));
            self.holds.push(Hold {
                id,
                call,
                granted: call.returned(),
                released: NEVER,
                outer: outer.map(|hold| hold.id),
            });
        } else if let Request::Release(released) = call.request
            && let Some(hold) = self.holds.iter_mut().rfind(|hold| hold.id == released)
        {
            hold.released = hold.released.min(call.sent);
        }
    }

    /// Returns the holds that are not re-entries.
    pub(super) fn outermost_holds(&self) -> impl Iterator<Item = &Hold<'h>> {
        self.holds.iter().filter(|hold| hold.outer.is_none())
    }

    pub(super) fn calls_of(&self, request: Request) -> impl Iterator<Item = &'h Call> {
        let calls = self.calls.iter().copied();
        calls.filter(move |call| call.request == request)
    }

    /// Returns the refusals of calls that were sent within `span`, by processes without faults.
    pub(super) fn refusals(&self, span: Range<Micros>) -> impl Iterator<Item = &'h Call> {
        self.calls.iter().copied().filter(move |call| {
            call.is_refusal() && !call.process.is_victim() && span.contains(&call.sent)
        })
    }

    /// Returns the time of the first grant after `since`.
    pub(super) fn next_grant(&self, since: Micros) -> Micros {
        let mut grants = self.holds.iter().map(|hold| hold.granted);
        grants.find(|at| *at > since).unwrap_or(NEVER)
    }

    /// Returns the holds that other owners were granted while `hold` was not released.
    pub(super) fn rivals(&self, hold: &Hold) -> impl Iterator<Item = &Hold<'h>> {
        let earlier = self.holds.partition_point(|it| it.granted < hold.granted);
        self.holds[earlier..]
            .iter()
            .take_while(|rival| rival.granted < hold.released)
            .filter(|rival| rival.id != hold.id && !rival.call.has_owner_of(hold.call))
            .filter(|rival| !self.is_excused_reentry(rival))
    }

    /// Returns the first rival that proves `hold` to be lost: one that asked after its grant.
    pub(super) fn successor(&self, hold: &Hold) -> Option<&Hold<'h>> {
        self.rivals(hold)
            .find(|rival| rival.call.sent >= hold.granted)
    }

    /// A library may re-enter a lost lock if it has reported the loss, or had no way to foresee it.
    fn is_excused_reentry(&self, hold: &Hold) -> bool {
        hold.outer.is_some_and(|outer| {
            let since = self.history.calls[outer].sent;
            self.contract.backend.has_sessions()
                || self.losses.contains_key(&outer)
                || self.next_deletion(since) < hold.granted
        })
    }

    pub(super) fn next_deletion(&self, since: Micros) -> Micros {
        let deletion = self.next_fault(FaultKind::Deletion, since);
        deletion.map_or(NEVER, |fault| fault.span.start)
    }

    /// Returns a time before which the lease of `hold` cannot have begun. For a waiter, that is
    /// when the previous owner began to release the lock.
    pub(super) fn lease_start(&self, hold: &Hold) -> Micros {
        let call = hold.call;
        if hold.granted.saturating_sub(call.sent) < self.contract.leases(0.25) {
            return call.sent;
        }
        let previous = self.holds.iter().filter(|previous| {
            let held = previous.call.sent..previous.released;
            let waited = previous.released.saturating_sub(REACTION)..hold.granted;
            let is_renewed = || {
                self.contract.capabilities.renewal
                    && self.is_responsive(previous.call.process, held.clone())
            };
            call.span().contains(&previous.released)
                && self.is_undisturbed(previous.call.process, held.clone())
                && (previous.released < held.start + self.contract.validity() || is_renewed())
                && self.is_undisturbed(call.process, waited.clone())
                && self.is_responsive(call.process, waited)
        });
        let releases = previous.map(|previous| previous.released);
        releases.max().unwrap_or(call.sent)
    }

    /// Returns the times at which `hold` was certainly valid: its lease, and then each extension.
    pub(super) fn leases(&self, hold: &Hold) -> Vec<Range<Micros>> {
        let contract = self.contract;
        let process = hold.call.process;
        let start = self.lease_start(hold);
        let start = if contract.backend.has_sessions() {
            self.last_heartbeat(hold, start)
        } else {
            Some(start)
        };

        // After a failure, a library may give its lock up if it says so.
        let given_up = self.losses.get(&hold.id).and_then(|reported| {
            self.faults_of(process, hold.granted..*reported)
                .find(|fault| fault.kind != FaultKind::Pause || contract.backend.has_sessions())
        });
        let ended = given_up
            .map_or(NEVER, |fault| fault.span.start)
            .min(hold.released)
            .min(self.next_disconnect(hold));
        let is_unreplicated = self
            .faults_of(process, hold.call.span())
            .any(|fault| fault.kind == FaultKind::ReplicationStall);
        let Some(start) = start.filter(|_| hold.outer.is_none() && !is_unreplicated) else {
            return Vec::new();
        };

        let lease = |call: &Call, start: Micros| {
            let end = ended.min(start + contract.validity());
            call.returned()..end.min(self.next_deletion(call.sent))
        };
        let mut leases = vec![lease(hold.call, start)];
        if contract.capabilities.extend {
            let extensions = self.calls_of(Request::Extend(hold.id));
            let successful = extensions.filter(|call| call.has_succeeded());
            leases.extend(successful.map(|call| lease(call, call.sent)));
        }
        leases
    }

    /// Returns when `hold` may have lost its connection to a database, which ends an advisory lock.
    fn next_disconnect(&self, hold: &Hold) -> Micros {
        if !self.contract.backend.is_sql() {
            return NEVER;
        }
        let faults = self.faults_of(hold.call.process, hold.call.sent..hold.released);
        let times = faults.filter_map(|fault| match fault.kind {
            FaultKind::Disconnect | FaultKind::Kill => Some(fault.span.start),
            FaultKind::Message { .. } if !fault.is_delivered && fault.span.end > hold.granted => {
                Some(fault.span.end)
            }
            _ => None,
        });
        times.min().unwrap_or(NEVER)
    }

    /// Returns the time up to which the session of `hold` had its usual heartbeats: `start`, or the
    /// failure of one message just before. After any other recent fault, it can end at any time.
    fn last_heartbeat(&self, hold: &Hold, start: Micros) -> Option<Micros> {
        let recent_faults = |at: Micros| {
            let since = at.saturating_sub(self.contract.leases(0.5));
            self.faults_of(hold.call.process, since..hold.granted)
        };
        let Some(fault) = recent_faults(start).next() else {
            return Some(start);
        };
        let is_only_failure = fault.is_failed_message()
            && fault.span.end < hold.call.sent
            && recent_faults(fault.span.start).count() == 1
            && !self.losses.contains_key(&hold.id);
        is_only_failure.then_some(fault.span.start)
    }

    /// Returns the last call in which the library claimed `hold`, unless it has reported its loss.
    pub(super) fn last_claim(&self, hold: &Hold) -> Option<&'h Call> {
        let last = self.calls_of(Request::IsHeld(hold.id)).last();
        last.filter(|call| call.has_succeeded() && !self.losses.contains_key(&hold.id))
    }

    /// Returns whether the owner of `hold` asked for the lock again within `span`.
    pub(super) fn has_reentered(&self, hold: &Hold, span: Range<Micros>) -> bool {
        self.calls.iter().any(|call| {
            call.wait().is_some() && call.has_owner_of(hold.call) && span.contains(&call.sent)
        })
    }
}

pub(super) fn intersect(a: &Range<Micros>, b: &Range<Micros>) -> bool {
    a.start.max(b.start) < a.end.min(b.end)
}
