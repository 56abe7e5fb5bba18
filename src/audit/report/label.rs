//! The words for an audit's experiments, findings and verdicts.

use flashlock_document::text::{Text, text};

use super::walk;
use crate::experiment::{ALL_FLOWS, Kind};
use crate::history::{Answer, EventKind};
use crate::invariant::{Severity, Symptom};
use crate::remedy::Remedy;
use crate::results::{Audit, ExperimentResult, FindingResult, Verdict};
use crate::statement::shorten;
use crate::trial::{Experiment, Flow, Variant};

const QUOTED_CHARS_MAX: usize = 70;

pub(super) fn experiment(experiment: Experiment) -> Text {
    match experiment {
        Experiment::Rush => text!("audit-rush"),
        Experiment::Interleaving => text!("audit-interleaving"),
        Experiment::CriticalSection => text!("audit-critical-section"),
        Experiment::DoubleClick => text!("audit-double-click"),
        Experiment::SecondOrder => text!("audit-second-order"),
        Experiment::DoubleCancel => text!("audit-double-cancel"),
        Experiment::DoublePay => text!("audit-double-pay"),
        Experiment::CancelPay => text!("audit-cancel-pay"),
        Experiment::CancelBuy => text!("audit-cancel-buy"),
        Experiment::LostReply => text!("audit-lost-reply"),
        Experiment::FailedRequest => text!("audit-failed-request"),
        Experiment::Kill => text!("audit-kill"),
        Experiment::Lease => text!("audit-lease"),
        Experiment::Redelivery => text!("audit-redelivery"),
        Experiment::Restart => text!("audit-restart"),
        Experiment::Walk => text!("audit-walk"),
        Experiment::SecondTab => text!("audit-second-tab"),
        Experiment::Actions => text!("audit-actions"),
        Experiment::Sequence => text!("audit-sequence"),
    }
}

pub(super) fn verdict(audit: &Audit, result: &ExperimentResult) -> Text {
    match result.verdict {
        Verdict::Pass if result.is_partial_pass() => text!(
            "qualified",
            name = text!("audit-verdict-partial"),
            qualifier = coverage(audit, result)
        ),
        Verdict::Pass if result.name == Experiment::Walk => text!(
            "audit-verdict-not-found",
            tries = audit.walk.as_ref().map_or(1, |it| it.walks)
        ),
        Verdict::Pass if audit.database.is_none() || result.name == Experiment::Rush => {
            text!("audit-verdict-not-found", tries = result.tested)
        }
        Verdict::Pass => text!("audit-verdict-pass"),
        Verdict::Defect => text!("audit-verdict-defect"),
        Verdict::Limit => text!("audit-verdict-limit"),
        Verdict::Warning => text!("audit-verdict-warning"),
        Verdict::Inconclusive => match &result.doubt {
            Some(doubt) => text!("audit-verdict-doubt", reason = shorten(doubt, 200)),
            None if result.is_cut_short() => text!("audit-verdict-cut-short"),
            None if result.tested > 0 => text!("audit-verdict-unconfirmed"),
            None if result.left_out > 0 => text!("audit-verdict-not-run"),
            None => text!("audit-verdict-unreached"),
        },
        Verdict::NotApplicable => match result.name {
            name if audit.database.is_none() && name.kind() != Kind::Pair => {
                text!("audit-needs-proxies")
            }
            Experiment::SecondOrder => text!("audit-needs-promise"),
            Experiment::SecondTab => text!("audit-needs-cart"),
            Experiment::Lease => text!("audit-needs-lease"),
            Experiment::Redelivery if audit.lacks_acknowledgement => {
                text!("audit-needs-acknowledgement")
            }
            Experiment::Redelivery | Experiment::Restart => text!("audit-needs-queue"),
            name if name.kind() == Kind::Pair && audit.takes_stock_at_payment => {
                text!("audit-raced-as-actions")
            }
            name if name.kind() == Kind::Pair => text!("audit-needs-steps"),
            _ => text!("audit-needs-positions"),
        },
    }
}

/// Counts the tested trials of an experiment, or the tested flows of the walk.
pub(super) fn coverage(audit: &Audit, result: &ExperimentResult) -> Text {
    match audit
        .walk
        .as_ref()
        .filter(|_| result.name == Experiment::Walk)
    {
        Some(walk) => text!(
            "audit-tested-flows",
            tested = walk.actions.len() - walk.untested().count(),
            planned = walk.actions.len()
        ),
        None => text!(
            "audit-tested-trials",
            tested = result.tested,
            planned = result.planned
        ),
    }
}

pub(super) fn symbol(result: &ExperimentResult) -> &'static str {
    match result.verdict {
        Verdict::Pass if result.is_partial_pass() => "~",
        Verdict::Pass => "✓",
        Verdict::Defect => "✗",
        Verdict::Limit | Verdict::Warning => "!",
        Verdict::Inconclusive => "?",
        Verdict::NotApplicable => "–",
    }
}

pub(super) fn symptom(finding: &FindingResult) -> Text {
    let sold = finding.books.sold;
    let stock = finding.stock;
    let problem = shorten(
        finding.problem.as_deref().unwrap_or_default(),
        2 * QUOTED_CHARS_MAX,
    );
    match finding.symptom {
        Symptom::Oversold => text!("audit-oversold", sold = sold, stock = stock),
        Symptom::MissingOrder => text!("audit-missing-order"),
        Symptom::BooksDisagree | Symptom::LostUnit => {
            text!(
                "audit-books-disagree",
                sold = sold,
                left = finding.books.left.unwrap_or(0),
                stock = stock
            )
        }
        Symptom::Stranded => text!("audit-stranded", count = stock - sold, stock = stock),
        Symptom::MissingPayment => text!("audit-missing-payment"),
        Symptom::DuplicateOrder if finding.remedy == Remedy::ConsumeCart => {
            text!("audit-duplicate-cart")
        }
        Symptom::DuplicateOrder => text!("audit-duplicate-order"),
        Symptom::DuplicatePayment => text!("audit-duplicate-payment"),
        Symptom::ConflictingActions => text!("audit-conflicting-actions"),
        Symptom::BrokenInvariant => text!(
            "audit-broken-invariant",
            names = Text::List(
                finding
                    .broken_invariants
                    .iter()
                    .map(|it| it.name.as_str().into())
                    .collect()
            )
        ),
        Symptom::Deadlock => text!("audit-deadlock"),
        Symptom::ServerError => server_error(finding),
        Symptom::Crash => match &finding.fault_at {
            Some(command) => text!("audit-crash-after", command = quote(command)),
            None => text!("audit-crash"),
        },
        Symptom::NoAnswer => text!("audit-no-answer", response = problem),
        Symptom::NoRecovery => text!(
            "audit-no-recovery",
            command = quote(finding.fault_at.as_deref().unwrap_or_default()),
            problem = problem
        ),
        Symptom::PaidAndCancelled => text!("audit-paid-and-cancelled"),
        Symptom::FailedStep => text!("audit-failed-step", left = stock - 1),
        Symptom::FalseRefusal => text!("audit-false-refusal", left = stock - sold),
        Symptom::StuckConsumer => {
            let repeated = finding.repetition.as_ref().map(|it| match &it.result {
                Some(result) => format!("{} → {result}", quote(&it.command)),
                None => quote(&it.command),
            });
            text!(
                "audit-stuck-consumer",
                command = repeated.unwrap_or_default()
            )
        }
    }
}

pub(super) fn headline(finding: &FindingResult) -> Text {
    let name = experiment(finding.trial.experiment);
    let occasion = match finding.trial.flow {
        _ if finding.trial.experiment == Experiment::Walk => text!(
            "audit-in-sequence",
            count = finding.sequence.as_ref().map_or(0, |it| it.steps)
        ),
        flow if finding.trial.experiment == Experiment::Actions => text!(
            "audit-against",
            held = flow.name(),
            rival = finding.trial.rival_flow().name()
        ),
        Flow::Action(_) => name,
        _ if finding.trial.experiment.definition().flows != ALL_FLOWS => name,
        Flow::Purchase => text!("audit-in-purchase", experiment = name),
        Flow::Cancel => text!("audit-in-cancellation", experiment = name),
        Flow::Pay => text!("audit-in-payment", experiment = name),
    };
    let described = text!(
        "audit-finding",
        symptom = symptom(finding),
        experiment = occasion,
        occurrences = finding.occurrences,
        runs = finding.runs
    );
    match finding.severity {
        _ if finding.is_accepted => text!("audit-accepted", finding = described),
        _ if finding.follows_faults => text!("audit-follows-faults", finding = described),
        _ if !finding.is_confirmed => text!("audit-unconfirmed", finding = described),
        Severity::Defect => text!("audit-defect", finding = described),
        Severity::Limit => text!("audit-limit", finding = described),
        Severity::Warning => text!("audit-warning", finding = described),
    }
}

fn server_error(finding: &FindingResult) -> Text {
    let named = finding.timeline.iter().find_map(|event| match &event.kind {
        EventKind::Response {
            request,
            status: Some(status @ 500..),
            answer: Answer::Failed,
        } => Some(format!("{} → {status}", quote(request))),
        _ => None,
    });
    let mut entries = finding
        .sequence
        .iter()
        .flat_map(|it| &it.requests)
        .map(|it| &it.entry);
    let of_walk = entries
        .find(|it| it.is_server_error())
        .and_then(|it| Some(format!("{} → {}", quote(&it.request), it.status?)));
    text!(
        "audit-server-error",
        response = named.or(of_walk).unwrap_or_default()
    )
}

/// Returns the window, the remedy, and whatever else belongs below the timeline.
pub(super) fn explanation(finding: &FindingResult) -> Vec<Text> {
    let mut sentences = walk::evidence(finding);
    if finding.sold_late > 0 && finding.symptom == Symptom::Oversold {
        sentences.push(text!("audit-sold-late", count = finding.sold_late));
    }
    sentences.extend(
        finding
            .trial
            .quantity
            .map(|count| text!("audit-quantity", count = count)),
    );
    if finding.trial.variant == Some(Variant::LongHold) {
        sentences.push(text!("audit-long-hold"));
    }
    if let Some(window) = &finding.window {
        let until = quote(&window.until);
        sentences.push(match &window.after {
            Some(after) => text!(
                "audit-window",
                after = quote(after),
                until = until,
                count = window.positions
            ),
            None => text!(
                "audit-window-from-start",
                until = until,
                count = window.positions
            ),
        });
    }
    let others = finding
        .experiments
        .iter()
        .filter(|it| **it != finding.trial.experiment);
    let others: Vec<_> = others.copied().map(experiment).collect();
    if !others.is_empty() {
        sentences.push(text!("audit-also-in", experiments = Text::List(others)));
    }
    sentences.push(remedy(finding.remedy));
    sentences
}

pub(super) fn remedy(remedy: Remedy) -> Text {
    match remedy {
        Remedy::ConditionalUpdate => text!("audit-remedy-conditional-update"),
        Remedy::CheckRowCount => text!("audit-remedy-row-count"),
        Remedy::CommitBeforeUnlock => text!("audit-remedy-commit-first"),
        Remedy::AtomicScript => text!("audit-remedy-script"),
        Remedy::CheckInLastRequest => text!("audit-remedy-last-request"),
        Remedy::ConditionalTransition => text!("audit-remedy-transition"),
        Remedy::RelativeRestock => text!("audit-remedy-relative"),
        Remedy::UniqueKey => text!("audit-remedy-unique-key"),
        Remedy::Reconcile => text!("audit-remedy-reconcile"),
        Remedy::KeepUnknownOutcomes => text!("audit-remedy-unknown-outcome"),
        Remedy::Fence => text!("audit-remedy-fence"),
        Remedy::LockOrder => text!("audit-remedy-lock-order"),
        Remedy::HandleError => text!("audit-remedy-error"),
        Remedy::CheckLock => text!("audit-remedy-check-lock"),
        Remedy::RetryConflict => text!("audit-remedy-retry-conflict"),
        Remedy::DeduplicateFirst => text!("audit-remedy-deduplicate-first"),
        Remedy::AcknowledgeAfterCommit => text!("audit-remedy-acknowledge-after-commit"),
        Remedy::IdempotentConsumer => text!("audit-remedy-idempotent-consumer"),
        Remedy::IdempotentCommand => text!("audit-remedy-idempotent-command"),
        Remedy::MarkWithOrder => text!("audit-remedy-mark-with-order"),
        Remedy::ReadPending => text!("audit-remedy-read-pending"),
        Remedy::DeadLetter => text!("audit-remedy-dead-letter"),
        Remedy::ConfirmPublish => text!("audit-remedy-confirm-publish"),
        Remedy::KeepQueuedUnits => text!("audit-remedy-keep-queued-units"),
        Remedy::ConsumeCart => text!("audit-remedy-consume-cart"),
        Remedy::SumLines => text!("audit-remedy-sum-lines"),
        Remedy::CheckQuantity => text!("audit-remedy-check-quantity"),
        Remedy::TakeStock => text!("audit-remedy-take-stock"),
        Remedy::TakeOnce => text!("audit-remedy-take-once"),
        Remedy::ReturnStock => text!("audit-remedy-return-stock"),
        Remedy::ReturnOnlyTaken => text!("audit-remedy-return-only-taken"),
        Remedy::UndoRefusedStep => text!("audit-remedy-undo-refused-step"),
        Remedy::ClearSoldOut => text!("audit-remedy-clear-sold-out"),
        Remedy::Unknown => text!("audit-remedy-unknown"),
    }
}

pub(super) fn method(audit: &Audit) -> Text {
    match audit.database {
        Some(_) => text!("audit-method"),
        None => text!("audit-method-target"),
    }
}

/// Shortens a command for use inside a sentence.
pub(super) fn quote(command: &str) -> String {
    shorten(command, QUOTED_CHARS_MAX)
}
