//! Chooses the usual remedy for a finding, if its timeline shows the cause.

mod sequential;

use serde::Serialize;

use super::finding::Finding;
use super::history::{Effect, Event, EventKind, Header, Lane, Role, Site};
use super::invariant::cause::Cause;
use super::invariant::{self, Severity, Symptom};
use super::trial::{Experiment, Flow, MoveKind};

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
    CheckLock,
    RetryConflict,
    DeduplicateFirst,
    AcknowledgeAfterCommit,
    IdempotentConsumer,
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

/// A command of a timeline that concerns the books.
struct Command<'a> {
    lane: Lane,
    text: &'a str,
    role: Role,
    effect: Effect,
    result: &'a str,
    row: Option<&'a str>,
}

pub(super) fn of(finding: &Finding, header: &Header) -> Remedy {
    let sites = header.behavior.sites_of(finding.trial().flow);
    let experiment = finding.trial().experiment;
    let commands = commands(&finding.example.events);
    let remedy = match finding.violation.symptom {
        _ if finding.violation.severity == Severity::Limit => Some(Remedy::Fence),
        Symptom::Deadlock => Some(Remedy::LockOrder),
        Symptom::ServerError | Symptom::Crash => Some(Remedy::HandleError),
        Symptom::StuckConsumer => Some(Remedy::DeadLetter),
        Symptom::FalseRefusal => commands
            .iter()
            .any(Command::has_missed)
            .then_some(Remedy::RetryConflict),
        _ if experiment == Experiment::Sequence => None,
        Symptom::DuplicateOrder
            if invariant::repeats_cart(header, finding.example)
                && !(experiment.is_failure() && header.behavior.has_consumer) =>
        {
            Some(Remedy::ConsumeCart)
        }
        Symptom::BrokenInvariant => None,
        _ if experiment.is_failure() => of_failure(finding, sites),
        Symptom::DuplicateOrder | Symptom::DuplicatePayment => Some(Remedy::UniqueKey),
        symptom if experiment == Experiment::Walk => Cause::of(header, finding.example)
            .and_then(|cause| sequential::of(symptom, &cause, &finding.example.entries)),
        _ => of_race(finding, sites, &commands),
    };
    remedy.unwrap_or(Remedy::Unknown)
}

fn of_failure(finding: &Finding, sites: &[Site]) -> Option<Remedy> {
    let trial = finding.trial();
    let events = &finding.example.events;
    let (before, after) = events.split_at(events.iter().position(Event::is_interference)?);
    let site = sites
        .iter()
        .find(|site| Some(&site.position) == trial.position.as_ref())?;
    if trial.experiment == Experiment::Restart {
        let overwrites = |it: &Command| {
            it.role == Role::Redis && it.effect == Effect::Change && it.verb().contains("SET")
        };
        return commands(after)
            .iter()
            .any(overwrites)
            .then_some(Remedy::KeepQueuedUnits);
    }
    if site.is_consumer && sites.iter().any(|site| site.role == Role::Deliver) {
        return of_consumer(finding, sites, &commands(before), &commands(after));
    }
    match finding.violation.symptom {
        Symptom::DuplicateOrder | Symptom::DuplicatePayment => Some(Remedy::UniqueKey),
        Symptom::MissingOrder if site.role == Role::Publish => Some(Remedy::ConfirmPublish),
        Symptom::Stranded | Symptom::LostUnit => Some(Remedy::Reconcile),
        _ => (!site.is_consumer).then_some(Remedy::KeepUnknownOutcomes),
    }
}

/// `before` and `after` are the commands on each side of the fault.
fn of_consumer(
    finding: &Finding,
    sites: &[Site],
    before: &[Command],
    after: &[Command],
) -> Option<Remedy> {
    let count = |commands: &[Command], role| commands.iter().filter(|it| it.role == role).count();
    let is_stored = finding.example.books.is_some_and(|books| books.sold > 0);
    if count(before, Role::Deliver) + count(after, Role::Deliver) > 1 {
        let mut second = after.iter().skip_while(|it| it.role != Role::Deliver);
        return (is_stored && second.any(|it| it.effect.changes_data()))
            .then_some(Remedy::IdempotentConsumer);
    }
    if is_stored {
        return None;
    }
    let acknowledges = sites.iter().any(|site| site.role == Role::Acknowledge);
    let is_pending =
        acknowledges && count(before, Role::Acknowledge) + count(after, Role::Acknowledge) == 0;
    Some(if is_pending {
        Remedy::ReadPending
    } else {
        Remedy::AcknowledgeAfterCommit
    })
}

fn of_race(finding: &Finding, sites: &[Site], commands: &[Command]) -> Option<Remedy> {
    let trial = finding.trial();
    let in_both_lanes = |condition: fn(&Command) -> bool| {
        Lane::BOTH
            .iter()
            .all(|lane| commands.iter().any(|it| it.lane == *lane && condition(it)))
    };
    let loses_unit = matches!(
        finding.violation.symptom,
        Symptom::Stranded | Symptom::LostUnit
    );
    let is_one_user = matches!(
        trial.experiment,
        Experiment::DoubleClick | Experiment::SecondOrder
    );

    if ignores_lock(commands) {
        Some(Remedy::CheckLock)
    } else if ignores_row_count(commands) {
        Some(Remedy::CheckRowCount)
    } else if trial.experiment == Experiment::Actions {
        of_actions(finding, commands)
    } else if trial.experiment == Experiment::CancelBuy {
        commands
            .iter()
            .any(Command::overwrites_count)
            .then_some(Remedy::RelativeRestock)
    } else if trial.flow != Flow::Purchase {
        in_both_lanes(|it| it.verb() == "UPDATE" && !it.has_missed())
            .then_some(Remedy::ConditionalTransition)
    } else if loses_unit {
        (is_one_user && in_both_lanes(|it| it.effect.changes_data()))
            .then_some(Remedy::DeduplicateFirst)
    } else {
        of_window(finding, sites, commands)
    }
}

fn of_actions(finding: &Finding, commands: &[Command]) -> Option<Remedy> {
    let raced = invariant::ledger::readings(finding.example).find(|it| it.len() > 1)?;
    let concerns_one_order = raced.iter().all(|it| {
        it.taken.kind != MoveKind::Purchase && (it.taken.buyer.is_some() || it.change.is_none())
    });
    if concerns_one_order {
        commands
            .iter()
            .any(|it| it.verb() == "UPDATE" && !it.has_missed())
            .then_some(Remedy::ConditionalTransition)
    } else if finding.violation.symptom == Symptom::Oversold
        && finding.example.entries.last()?.taken.kind != MoveKind::SellOut
    {
        Some(Remedy::ConditionalUpdate)
    } else {
        commands
            .iter()
            .any(Command::overwrites_count)
            .then_some(Remedy::RelativeRestock)
    }
}

fn of_window(finding: &Finding, sites: &[Site], commands: &[Command]) -> Option<Remedy> {
    let is_in_window = |site: &Site| finding.window.contains(&site.position);
    let (before, rest) = sites.split_at(sites.iter().position(is_in_window).unwrap_or(0));
    let window = || rest.iter().filter(|site| is_in_window(site));

    let releases_lock = |site: &Site| {
        let shape = site.position.command.as_deref().unwrap_or_default();
        let ends_lease = site.holds_lease && rest.first().is_some_and(|next| !next.holds_lease);
        ends_lease || shape.contains("RELEASE_LOCK") || shape.contains("ADVISORY_UNLOCK")
    };
    let mut from_opening = before.last().into_iter().chain(window());
    let is_within_redis =
        !finding.window.is_empty() && from_opening.all(|site| site.role == Role::Redis);
    let is_read =
        |it: &&Command| matches!(it.role, Role::Read | Role::Redis) && it.effect == Effect::None;
    let writes_after_read = commands
        .iter()
        .skip_while(|it| !is_read(it))
        .any(|it| it.role == Role::Write);

    if before.last().is_some_and(releases_lock) && window().any(|site| site.role == Role::Commit) {
        Some(Remedy::CommitBeforeUnlock)
    } else if finding.spans_requests() {
        Some(Remedy::CheckInLastRequest)
    } else if is_within_redis {
        Some(Remedy::AtomicScript)
    } else {
        // A rush does not show why a lock has failed to exclude.
        let is_unexplained =
            finding.window.is_empty() && commands.iter().any(|it| it.effect == Effect::Lock);
        (writes_after_read && !is_unexplained).then_some(Remedy::ConditionalUpdate)
    }
}

/// Returns whether one lane has changed the books after all its tries for the other's lock had failed.
fn ignores_lock(commands: &[Command]) -> bool {
    let Some(holder) = commands.iter().find(|it| it.effect == Effect::Lock) else {
        return false;
    };
    let rival: Vec<_> = commands
        .iter()
        .filter(|it| it.lane != holder.lane)
        .collect();
    let is_try = |it: &&Command| it.effect == Effect::Lock && it.verb() == holder.verb();
    let from_first_try = &rival[rival.iter().position(is_try).unwrap_or(rival.len())..];
    let Some(change) = from_first_try
        .iter()
        .position(|it| it.effect.changes_data())
    else {
        return false;
    };
    let mut tries = from_first_try[..change].iter().copied().filter(is_try);
    tries.all(|it| (it.result, it.row) != (holder.result, holder.row))
}

/// Returns whether a lane has gone on to another write, or a commit of one, after a conditional update of no row.
fn ignores_row_count(commands: &[Command]) -> bool {
    commands
        .iter()
        .enumerate()
        .filter(|(_, it)| it.has_missed())
        .any(|(index, missed)| {
            let mut later = commands[index + 1..]
                .iter()
                .filter(|it| it.lane == missed.lane);
            let next = later.find(|it| matches!(it.role, Role::Write | Role::Commit));
            let previous = commands[..index].iter().rfind(|it| it.lane == missed.lane);
            next.is_some_and(|next| match next.role {
                Role::Commit => {
                    next.verb() == "COMMIT" && previous.is_some_and(|it| it.verb() == "INSERT")
                }
                _ => !next
                    .text
                    .split(' ')
                    .take(2)
                    .eq(missed.text.split(' ').take(2)),
            })
        })
}

fn commands(events: &[Event]) -> Vec<Command<'_>> {
    let commands = events.iter().filter_map(|event| match &event.kind {
        EventKind::Command {
            text,
            role,
            effect,
            touches_books,
            result,
            row,
        } if *touches_books || *role == Role::Redis => Some(Command {
            lane: event.lane,
            text,
            role: *role,
            effect: *effect,
            result: result.as_deref().unwrap_or_default(),
            row: row.as_deref(),
        }),
        _ => None,
    });
    commands.collect()
}

impl Command<'_> {
    fn verb(&self) -> String {
        self.text
            .split(' ')
            .next()
            .unwrap_or_default()
            .to_uppercase()
    }

    /// MySQL also counts no row if an unconditional write changes nothing.
    fn has_missed(&self) -> bool {
        self.result == "UPDATE 0" && is_conditional(self.text)
    }

    /// Returns whether it stores a number that the shop has computed.
    fn overwrites_count(&self) -> bool {
        let text = self.text.to_uppercase();
        let assignments = text.split(" WHERE ").next().unwrap_or_default();
        let is_constant = |value: &str| {
            value
                .trim_start()
                .starts_with(|c: char| c.is_ascii_digit() || "$?".contains(c))
        };
        match self.verb().as_str() {
            "UPDATE" => {
                !assignments.contains("STAT") && assignments.split('=').skip(1).any(is_constant)
            }
            verb => verb == "SET" && self.effect != Effect::Lock,
        }
    }
}

/// Returns whether a statement's `WHERE` clause does more than select a row by its key.
fn is_conditional(sql: &str) -> bool {
    let sql = sql.to_uppercase();
    let (_, condition) = sql.split_once("WHERE").unwrap_or_default();
    condition.contains(['<', '>']) || condition.contains(" AND ")
}
