//! Chooses the usual remedy for a finding, from the commands around its window.

use serde::Serialize;

use super::finding::Finding;
use super::history::{EventKind, Role, Site};
use super::invariant::{Severity, Symptom};
use super::trial::{Experiment, Flow};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Remedy {
    ConditionalUpdate,
    CheckRowCount,
    CommitBeforeUnlock,
    AtomicScript,
    CheckInLastRequest,
    ConditionalTransition,
    RelativeRestock,
    UniqueKey,
    Reconcile,
    KeepUnknownOutcomes,
    Fence,
    LockOrder,
    HandleError,
}

/// `sites` are those of the finding's flow.
pub(super) fn of(finding: &Finding, sites: &[Site]) -> Remedy {
    let trial = finding.trial();
    match (finding.violation.symptom, trial.experiment) {
        _ if finding.violation.severity == Severity::Limit => Remedy::Fence,
        (Symptom::DuplicateOrder | Symptom::DuplicatePayment, _) => Remedy::UniqueKey,
        (Symptom::Deadlock, _) => Remedy::LockOrder,
        (Symptom::ServerError | Symptom::Crash, _) => Remedy::HandleError,
        (Symptom::Stranded, Experiment::CancelBuy) => Remedy::RelativeRestock,
        (Symptom::Stranded, _) => Remedy::Reconcile,
        (_, experiment) if experiment.is_failure() => Remedy::KeepUnknownOutcomes,
        (_, Experiment::CancelBuy) => Remedy::RelativeRestock,
        _ if trial.flow != Flow::Purchase => Remedy::ConditionalTransition,
        _ => of_race(finding, sites),
    }
}

fn of_race(finding: &Finding, sites: &[Site]) -> Remedy {
    // MySQL also counts no row if an unconditional write changes nothing.
    let updated_nothing = finding
        .example
        .events
        .iter()
        .any(|event| match &event.kind {
            EventKind::Command {
                text,
                result,
                touches_books,
                ..
            } => *touches_books && result.as_deref() == Some("UPDATE 0") && is_conditional(text),
            _ => false,
        });
    let is_in_window = |site: &Site| finding.window.contains(&site.position);
    let first = sites.iter().position(is_in_window).unwrap_or(0);
    let window = || sites.iter().filter(|site| is_in_window(site));

    let releases_lock = |site: &Site| {
        let shape = site.position.command.as_deref().unwrap_or_default();
        site.holds_lease || shape.contains("RELEASE_LOCK") || shape.contains("ADVISORY_UNLOCK")
    };
    let follows_unlock = sites[..first].last().is_some_and(releases_lock);

    let mut from_opening = sites[..first].last().into_iter().chain(window());
    let is_within_redis =
        !finding.window.is_empty() && from_opening.all(|site| site.role == Role::Redis);

    if updated_nothing {
        Remedy::CheckRowCount
    } else if follows_unlock && window().any(|site| site.role == Role::Commit) {
        Remedy::CommitBeforeUnlock
    } else if finding.spans_requests() {
        Remedy::CheckInLastRequest
    } else if is_within_redis {
        Remedy::AtomicScript
    } else {
        Remedy::ConditionalUpdate
    }
}

/// Returns whether a statement's `WHERE` clause does more than select a row by its key.
fn is_conditional(sql: &str) -> bool {
    let sql = sql.to_uppercase();
    let (_, condition) = sql.split_once("WHERE").unwrap_or_default();
    condition.contains(['<', '>']) || condition.contains(" AND ")
}
