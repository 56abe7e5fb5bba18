//! Chooses the remedy for a finding that needs two concurrent requests.

use super::Remedy;
use crate::evidence::Evidence;
use crate::finding::Finding;
use crate::history::{Assignment, Command, Effect, Role, Site, Verb};
use crate::invariant::{Symptom, ledger};
use crate::trial::{Experiment, Flow, MoveKind};

pub(super) fn of(finding: &Finding, sites: &[Site]) -> Option<Remedy> {
    let trial = finding.trial();
    let evidence = Evidence::new(&finding.example.events);
    // The commands of one lane belong to many buyers in a rush.
    if trial.experiment != Experiment::Rush && evidence.ignores_lock() {
        return Some(Remedy::CheckLock);
    }
    if evidence.ignores_row_count() {
        return Some(Remedy::CheckRowCount);
    }
    let loses_unit = finding.violation.symptom.resembles(Symptom::LostUnit);
    match trial.experiment {
        Experiment::Actions => of_actions(finding, &evidence),
        Experiment::CancelBuy => evidence
            .has_lost_update()
            .then_some(Remedy::RelativeRestock),
        _ if trial.flow != Flow::Purchase => evidence
            .both_change(is_transition)
            .then_some(Remedy::ConditionalTransition),
        Experiment::DoubleClick | Experiment::SecondOrder if loses_unit => evidence
            .both_change(|_| true)
            .then_some(Remedy::DeduplicateFirst),
        _ if loses_unit => None,
        _ => of_window(finding, sites, &evidence),
    }
}

fn is_transition(command: &Command) -> bool {
    let access = &command.access;
    !access.touches_stock
        && (access.assigns(Assignment::Number) || access.assigns(Assignment::Other))
}

fn of_actions(finding: &Finding, evidence: &Evidence) -> Option<Remedy> {
    let raced = ledger::readings(finding.example).find(|it| it.len() > 1)?;
    let concerns_one_order = raced.iter().all(|it| {
        it.taken.kind != MoveKind::Purchase && (it.taken.buyer.is_some() || it.change.is_none())
    });
    if concerns_one_order {
        // The rival may be a command, whose statements no proxy sees.
        (evidence.both_change(is_transition) || evidence.changes_after_read(is_transition))
            .then_some(Remedy::ConditionalTransition)
    } else if finding.violation.symptom == Symptom::Oversold
        && finding.example.entries.last()?.taken.kind != MoveKind::SellOut
    {
        of_stale_read(evidence)
    } else {
        evidence
            .has_lost_update()
            .then_some(Remedy::RelativeRestock)
    }
}

fn of_window(finding: &Finding, sites: &[Site], evidence: &Evidence) -> Option<Remedy> {
    let is_in_window = |site: &Site| finding.window.contains(&site.position);
    let (before, rest) = sites.split_at(sites.iter().position(is_in_window).unwrap_or(0));
    let releases_lock = |site: &Site| {
        site.verb == Verb::Unlock
            || (site.holds_lease && rest.first().is_some_and(|next| !next.holds_lease))
    };
    // The positions between the release and the window may not have been tried.
    let mut since_read = before
        .iter()
        .rev()
        .take_while(|it| !matches!(it.role, Role::Commit | Role::Read));
    let commits = rest
        .iter()
        .any(|site| is_in_window(site) && site.role == Role::Commit);

    if commits && since_read.any(releases_lock) {
        Some(Remedy::CommitBeforeUnlock)
    } else if finding.spans_requests() {
        Some(Remedy::CheckInLastRequest)
    } else if finding.window.is_empty() && evidence.any(|it| it.effect == Effect::Lock) {
        // A rush does not show why a lock has failed to exclude.
        None
    } else {
        of_stale_read(evidence)
    }
}

fn of_stale_read(evidence: &Evidence) -> Option<Remedy> {
    let (_, read) = evidence.stale_reads().next()?;
    let changes_key =
        |it: &Command| it.access.verb != Verb::Delete && it.access.target == read.access.target;
    Some(
        if read.role == Role::Redis && evidence.both_change(changes_key) {
            Remedy::AtomicScript
        } else {
            Remedy::ConditionalUpdate
        },
    )
}
