//! Chooses the usual remedy for a finding, if its timeline shows the cause.

mod failure;
mod race;
mod sequential;

use serde::Serialize;

use super::evidence::Evidence;
use super::finding::Finding;
use super::history::Header;
use super::invariant::cause::Cause;
use super::invariant::{self, Severity, Symptom};
use super::trial::Experiment;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(strum::EnumIter))]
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
    CheckLock,
    RetryConflict,
    DeduplicateFirst,
    AcknowledgeAfterCommit,
    IdempotentConsumer,
    IdempotentCommand,
    MarkWithOrder,
    ReadPending,
    DeadLetter,
    ConfirmPublish,
    KeepQueuedUnits,
    ConsumeCart,
    SumLines,
    CheckQuantity,
    TakeStock,
    TakeOnce,
    ReturnStock,
    ReturnOnlyTaken,
    UndoRefusedStep,
    ClearSoldOut,
    /// The timeline shows none of the usual causes.
    Unknown,
}

pub(super) fn of(finding: &Finding, header: &Header) -> Remedy {
    let experiment = finding.trial().experiment;
    let symptom = finding.violation.symptom;
    let is_consumer = header.behavior.fails_consumer(finding.trial());
    let remedy = match symptom {
        _ if finding.violation.severity == Severity::Limit => Some(Remedy::Fence),
        Symptom::Deadlock => Some(Remedy::LockOrder),
        Symptom::ServerError | Symptom::Crash | Symptom::NoRecovery => Some(Remedy::HandleError),
        Symptom::StuckConsumer => Some(Remedy::DeadLetter),
        Symptom::FalseRefusal => Evidence::new(&finding.example.events)
            .has_conflict()
            .then_some(Remedy::RetryConflict),
        Symptom::BrokenInvariant | Symptom::FailedStep | Symptom::NoAnswer => None,
        _ if experiment == Experiment::Sequence => None,
        Symptom::DuplicateOrder
            if !is_consumer && invariant::repeats_cart(header, finding.example) =>
        {
            Some(Remedy::ConsumeCart)
        }
        _ if experiment.is_failure() => failure::of(finding, &header.behavior),
        Symptom::DuplicateOrder | Symptom::DuplicatePayment => Some(Remedy::UniqueKey),
        _ if experiment == Experiment::Walk => Cause::of(header, finding.example)
            .and_then(|cause| sequential::of(symptom, &cause, &finding.example.entries)),
        _ => race::of(finding, header.behavior.sites_of(finding.trial().flow)),
    };
    remedy.unwrap_or(Remedy::Unknown)
}
