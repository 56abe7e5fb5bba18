//! The wording of checks, findings and timeline events.

use crate::harness::document::{Cell, Status};
use crate::harness::text::{Text, text};
use crate::harness::verify::adapter::protocol::Capabilities;
use crate::harness::verify::record::{
    Action, Check, Defect, Finding, Group, Limit, Position, Process,
};
use crate::harness::verify::results::{FaultResult, SaleVerdict};

pub(super) fn capabilities(capabilities: Capabilities) -> Text {
    let declared = [
        capabilities.renewal.then(|| text!("verify-has-renewal")),
        capabilities
            .fencing_token
            .then(|| text!("verify-has-tokens")),
        capabilities
            .loss_notification
            .then(|| text!("verify-has-notification")),
    ];
    match declared {
        [None, None, None] => text!("verify-has-nothing"),
        _ => Text::list(declared.into_iter().flatten()),
    }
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
    }
}

pub(super) fn check(check: Check) -> Text {
    let name = group(check.group());
    match check {
        Check::Contention { owner: Process::A } | Check::StaleRelease { owner: Process::A } => {
            text!("verify-same-process", check = name)
        }
        Check::LostReply(at) => text!("verify-lost-reply-at", position = position(at)),
        Check::PauseBefore(at) => text!("verify-pause-before", position = position(at)),
        Check::PauseAfter(at) => text!("verify-pause-after", position = position(at)),
        _ => name,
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
        Finding::Limit(Limit::BoundToHolder) => Cell::status(Status::Good, text!("verify-blocks")),
        Finding::Limit(Limit::UnawareOfLoss) => Cell::status(Status::Good, text!("verify-unaware")),
        Finding::Inconclusive(_) => Cell::status(Status::Unknown, text!("verdict-unknown")),
        Finding::Defect(_) => Cell::status(Status::Bad, text!("verify-is-defect")),
    }
}

pub(super) fn explanation(finding: &Finding) -> Text {
    match finding {
        Finding::Pass => text!("verify-why-pass"),
        Finding::Limit(Limit::BoundToHolder) => text!("verify-why-blocks"),
        Finding::Limit(Limit::UnawareOfLoss) => text!("verify-why-unaware"),
        Finding::Inconclusive(reason) => text!("verify-why-unknown", reason = reason.as_str()),
        Finding::Defect(Defect::ForeignRelease) => text!("verify-why-release"),
        Finding::Defect(Defect::ForeignExtension) => text!("verify-why-extension"),
        Finding::Defect(Defect::Overlap) => text!("verify-why-overlap"),
        Finding::Defect(Defect::NeverExpires) => text!("verify-why-no-expiry"),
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
    }
}

pub(super) fn action(action: &Action) -> Text {
    match action {
        Action::Acquired { valid_until_ms } => text!("verify-acquired", until = *valid_until_ms),
        Action::Refused => text!("verify-refused"),
        Action::Releasing => text!("verify-releasing"),
        Action::Failed { error } => text!("verify-failed", error = error.as_str()),
        Action::Sent { command } => text!("verify-sent", command = command.as_str()),
        Action::RequestHeld { command } => text!("verify-request-held", command = command.as_str()),
        Action::ReplyHeld { command } => text!("verify-reply-held", command = command.as_str()),
        Action::Disconnected => text!("verify-disconnected"),
        Action::Paused => text!("verify-paused"),
        Action::Resumed => text!("verify-resumed"),
        Action::Killed => text!("verify-killed"),
        Action::IsHeld { held } => text!("verify-is-held", held = held.to_string()),
        Action::LossReported => text!("verify-loss-reported"),
        Action::KeyOutlivedLease { key } => text!("verify-key-extended", key = key.as_str()),
        Action::KeyWithoutExpiry { key } => text!("verify-key-persistent", key = key.as_str()),
    }
}
