//! The wording of checks, findings and timeline events.

use flashlock_analysis::by_id;
use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Status, format_number};
use flashlock_lab::adapter::protocol::Capabilities;
use flashlock_service::domain::activity::Guard;

use crate::record::{
    Action, Check, CheckResult, Defect, Event, Finding, Group, Limit, LockState, Position, Process,
    Replicas, WaiterFault,
};
use crate::results::{FaultResult, Issuer, SaleVerdict, Verification};

pub(super) fn capabilities(capabilities: Capabilities) -> Text {
    let all = capabilities.by_name().into_iter();
    let declared: Vec<_> = all.filter_map(|(name, has)| has.then_some(name)).collect();
    if declared.is_empty() {
        text!("verify-has-nothing")
    } else {
        Text::list(declared)
    }
}

pub(super) fn guard(results: &Verification, guard: Guard) -> Text {
    match (guard, results.tokens_issued_by) {
        (Guard::Fence, Issuer::Library) => text!("verify-fence-library"),
        (Guard::Fence, Issuer::Database) => text!("verify-fence-database"),
        _ => text!("verify-lock-alone"),
    }
}

pub(super) fn scenario(results: &Verification, fault: &FaultResult) -> Text {
    Text::List(vec![
        by_id::fault(&fault.fault),
        guard(results, fault.guard),
    ])
}

pub(super) fn group(group: Group) -> Text {
    match group {
        Group::Load => text!("verify-load"),
        Group::Contention => text!("verify-contention"),
        Group::Crash => text!("verify-crash"),
        Group::Renewal => text!("verify-renewal"),
        Group::StaleHolder => text!("verify-stale-holder"),
        Group::StaleRelease => text!("verify-stale-release"),
        Group::LostReply => text!("verify-lost-reply"),
        Group::Interleaving => text!("verify-interleaving"),
        Group::FailedRequest => text!("verify-failed-request"),
        Group::LateReply => text!("verify-late-reply"),
        Group::Retake => text!("verify-retake"),
        Group::LongWait => text!("verify-long-wait"),
        Group::Waiters => text!("verify-waiters"),
        Group::Clock => text!("verify-clock"),
        Group::Quorum => text!("verify-quorum"),
        Group::Failover => text!("verify-failover"),
        Group::Abandon => text!("verify-abandon"),
        Group::RepeatRelease => text!("verify-repeat-release"),
        Group::Search => text!("verify-search"),
        Group::Reentry => text!("verify-reentry"),
        Group::Extend => text!("verify-extend"),
        Group::Cancel => text!("verify-cancel"),
        Group::TryOnce => text!("verify-try-once"),
    }
}

fn check(check: Check) -> Text {
    let name = group(check.group());
    match check {
        Check::Contention { owner: Process::A } | Check::StaleRelease { owner: Process::A } => {
            text!("verify-same-process", check = name)
        }
        Check::LateCrash => text!("verify-late-crash"),
        Check::LostReply(at) => text!("verify-lost-reply-at", position = position(at)),
        Check::PauseBefore(at) => text!("verify-pause-before", position = position(at)),
        Check::PauseAfter(at) => text!("verify-pause-after", position = position(at)),
        Check::DroppedRequest(at) => text!("verify-dropped-at", position = position(at)),
        Check::ErrorReply(at) => text!("verify-error-at", position = position(at)),
        Check::LateReply(at) => text!("verify-late-reply-at", position = position(at)),
        Check::Deadline(at) => text!("verify-deadline-at", position = position(at)),
        Check::Cancel(at) => text!("verify-cancel-at", position = position(at)),
        Check::Waiter { fault } => match fault {
            WaiterFault::Timeout => text!("verify-waiter-timeout"),
            WaiterFault::Cancel => text!("verify-waiter-cancel"),
            WaiterFault::Pause => text!("verify-waiter-pause"),
            WaiterFault::Kill => text!("verify-waiter-kill"),
        },
        Check::Failover { replicas } => match replicas {
            Replicas::Current => text!("verify-failover-current"),
            Replicas::Stale => text!("verify-failover-stale"),
        },
        Check::Extend { lock } => match lock {
            LockState::Held => text!("verify-extend-held"),
            LockState::Taken => text!("verify-extend-taken"),
            LockState::Released => text!("verify-extend-released"),
        },
        _ => name,
    }
}

/// Names the check of `result`, or what its explored sequence did.
pub(super) fn subject(result: &CheckResult) -> Text {
    match &result.trigger {
        Some(trigger) => text!("verify-explored", trigger = trigger.as_str()),
        None => check(result.check),
    }
}

fn position(at: Position) -> Text {
    text!(
        "verify-position",
        command = at.command,
        operation = at.operation.to_string()
    )
}

pub(super) fn finding(finding: &Finding) -> Cell {
    match finding {
        Finding::Pass => Cell::status(Status::Good, text!("verdict-ok")),
        Finding::Untested(_) => Cell::status(Status::Unknown, text!("verify-untested")),
        Finding::Limit(limit) => Cell::Text(text!("verify-is-limit", limit = self::limit(*limit))),
        Finding::Inconclusive(_) => Cell::status(Status::Unknown, text!("verdict-unknown")),
        Finding::Defect(_) => Cell::status(Status::Bad, text!("verify-is-defect")),
    }
}

fn limit(limit: Limit) -> Text {
    match limit {
        Limit::BoundToHolder => text!("verify-blocks"),
        Limit::UnawareOfLoss => text!("verify-unaware"),
        Limit::LostAfterOneFailure => text!("verify-fragile"),
        Limit::ExitsOnFailure => text!("verify-exits"),
        Limit::NeedsSynchronizedClocks => text!("verify-needs-clocks"),
        Limit::TooManyLocks => text!("verify-too-many-locks"),
        Limit::LostInFailover => text!("verify-lost-in-failover"),
    }
}

/// Explains the finding. Where the library's own error may be the cause, that is quoted.
pub(super) fn explanation(result: &CheckResult) -> Text {
    let explanation = match &result.finding {
        Finding::Pass => text!("verify-why-pass"),
        Finding::Untested(reason) => text!("verify-why-untested", reason = reason.as_str()),
        Finding::Limit(Limit::BoundToHolder) => text!("verify-why-blocks"),
        Finding::Limit(Limit::UnawareOfLoss) => text!("verify-why-unaware"),
        Finding::Limit(Limit::LostAfterOneFailure) => text!("verify-why-fragile"),
        Finding::Limit(Limit::ExitsOnFailure) => text!("verify-why-exits"),
        Finding::Limit(Limit::NeedsSynchronizedClocks) => text!("verify-why-clocks"),
        Finding::Limit(Limit::TooManyLocks) => text!("verify-why-too-many-locks"),
        Finding::Limit(Limit::LostInFailover) => text!("verify-why-failover"),
        Finding::Inconclusive(reason) => text!("verify-why-unknown", reason = reason.as_str()),
        Finding::Defect(found) => defect(*found, result),
    };
    let error = result.error().filter(|_| {
        matches!(
            result.finding,
            Finding::Inconclusive(_) | Finding::Defect(Defect::FailsOnHealthyServer)
        )
    });
    match error {
        Some(error) => {
            Text::Sentences(vec![explanation, text!("verify-last-error", error = error)])
        }
        None => explanation,
    }
}

fn defect(defect: Defect, result: &CheckResult) -> Text {
    match defect {
        Defect::ForeignRelease => text!("verify-why-release"),
        Defect::ForeignExtension => text!("verify-why-extension"),
        Defect::Overlap => text!("verify-why-overlap"),
        Defect::NeverExpires => text!("verify-why-no-expiry"),
        Defect::RenewalStopped => text!("verify-why-renewal-stopped"),
        Defect::NotReleased => text!("verify-why-not-released"),
        Defect::MissedRelease => text!("verify-why-missed-release"),
        Defect::Retaken => text!("verify-why-retaken"),
        Defect::ExpiredGrant => text!("verify-why-expired-grant"),
        Defect::SmallQuorum => text!("verify-why-quorum"),
        Defect::InnerRelease => text!("verify-why-inner-release"),
        Defect::FalseExtension => text!("verify-why-false-extension"),
        Defect::IgnoredWait => text!("verify-why-ignored-wait"),
        Defect::FailsOnHealthyServer => text!("verify-why-fails"),
        Defect::WrongLease => text!(
            "verify-why-wrong-lease",
            actual = seconds(result.measured_lease_s().unwrap_or_default()),
            expected = result.lease_ms / 1000
        ),
    }
}

fn seconds(whole: f64) -> String {
    if whole < 1000.0 {
        whole.to_string()
    } else {
        format_number(whole)
    }
}

pub(super) fn sale(fault: &FaultResult) -> (Status, Text) {
    let units = fault.oversold;
    match fault.verdict {
        SaleVerdict::Safe => (Status::Good, text!("verdict-safe")),
        SaleVerdict::LeaseLimit => (Status::Bad, text!("verify-lease-limit", units = units)),
        SaleVerdict::ServerLimit => (Status::Bad, text!("verify-server-limit", units = units)),
        SaleVerdict::Unexplained => (Status::Bad, text!("verify-unexplained", units = units)),
        SaleVerdict::Inconclusive => (Status::Unknown, text!("verdict-unknown")),
        SaleVerdict::Defect => (Status::Bad, text!("verify-sale-defect", units = units)),
        SaleVerdict::NotRun => (Status::Unknown, text!("verify-not-run")),
        SaleVerdict::Untested => (Status::Unknown, text!("verify-untested")),
    }
}

pub(super) fn event(event: &Event) -> Text {
    let mut label = action(&event.action);
    if event.is_other_lock {
        label = text!("verify-other-lock", action = label);
    }
    if event.process == Process::A2 {
        label = text!("verify-other-owner", action = label);
    }
    label
}

fn action(action: &Action) -> Text {
    match action {
        Action::Acquired { valid_until_ms } => text!("verify-acquired", until = *valid_until_ms),
        Action::Refused { waited_ms: None } => text!("verify-refused"),
        Action::Refused {
            waited_ms: Some(ms),
        } => text!("verify-refused-after", ms = *ms),
        Action::Deleted => text!("verify-deleted"),
        Action::Releasing => text!("verify-releasing"),
        Action::Failed { error } => text!("verify-failed", error = error.as_str()),
        Action::Sent { command } => text!("verify-sent", command = command.as_str()),
        Action::RequestHeld { command } => text!("verify-request-held", command = command.as_str()),
        Action::ReplyHeld { command } => text!("verify-reply-held", command = command.as_str()),
        Action::ConnectionsClosed => text!("verify-connections-closed"),
        Action::Disconnected => text!("verify-disconnected"),
        Action::Paused => text!("verify-paused"),
        Action::Resumed => text!("verify-resumed"),
        Action::Killed => text!("verify-killed"),
        Action::IsHeld { held } => text!("verify-is-held", held = held.to_string()),
        Action::LossReported => text!("verify-loss-reported"),
        Action::KeyOutlivedLease { key } => text!("verify-key-extended", key = key.as_str()),
        Action::KeyWithoutExpiry { key } => text!("verify-key-persistent", key = key.as_str()),
        Action::Waiting => text!("verify-waiting"),
        Action::Cancelled => text!("verify-cancelled"),
        Action::Extended { extended } => text!("verify-extended", extended = extended.to_string()),
        Action::RequestDropped => text!("verify-request-dropped"),
        Action::RequestRejected => text!("verify-request-rejected"),
        Action::ReplyDelivered => text!("verify-reply-delivered"),
        Action::ClockSet { offset_s } => {
            text!("verify-clock-set", offset = format!("{offset_s:+}"))
        }
        Action::Partitioned { servers } => {
            text!("verify-partitioned", servers = Text::list(servers.clone()))
        }
        Action::ReplicationStalled => text!("verify-replication-stalled"),
        Action::FailedOver => text!("verify-failed-over"),
        Action::Delivered => text!("verify-delivered"),
        Action::Recovered => text!("verify-recovered"),
        Action::LeaseMeasured { lease_s } => {
            text!("verify-lease-measured", lease = seconds(*lease_s))
        }
    }
}
