//! Chooses the remedy for a finding that needs a fault.

use super::Remedy;
use crate::evidence::{self, Evidence};
use crate::finding::Finding;
use crate::history::{Behavior, Command, Event, Role, Site, Verb};
use crate::invariant::Symptom;
use crate::trial::{Experiment, Flow};

pub(super) fn of(finding: &Finding, behavior: &Behavior) -> Option<Remedy> {
    let trial = finding.trial();
    let symptom = finding.violation.symptom;
    let events = &finding.example.events;
    let (before, after) = events.split_at(events.iter().position(Event::is_interference)?);
    let sites = behavior.sites_of(trial.flow);
    let site = behavior.site_of(trial)?;

    if trial.experiment == Experiment::Restart {
        let overwrites = |it: &Command| it.access.verb == Verb::Set && it.writes_books();
        return Evidence::new(after)
            .any(overwrites)
            .then_some(Remedy::KeepQueuedUnits);
    }
    if symptom.concerns_stock() && resends_change(events) {
        return Some(Remedy::IdempotentCommand);
    }
    if site.is_consumer && sites.iter().any(|site| site.role == Role::Deliver) {
        return of_consumer(finding, sites);
    }
    match symptom {
        Symptom::DuplicateOrder | Symptom::DuplicatePayment => Some(Remedy::UniqueKey),
        Symptom::MissingOrder if site.role == Role::Publish => {
            (!after.iter().any(is_delivery)).then_some(Remedy::ConfirmPublish)
        }
        Symptom::Stranded | Symptom::LostUnit => Evidence::new(events)
            .has_change()
            .then_some(Remedy::Reconcile),
        _ => {
            let is_durable = |it: &Command| {
                it.role == Role::Commit || (it.role == Role::Redis && it.writes_books())
            };
            let earlier = Evidence::new(before);
            let is_half_done = earlier.has_change() && earlier.any(is_durable);
            let compensates = evidence::from_lost_reply(events)
                .into_iter()
                .skip(1)
                .any(Command::has_changed_books);
            (!site.is_consumer && (is_half_done || compensates))
                .then_some(Remedy::KeepUnknownOutcomes)
        }
    }
}

/// Returns whether a client has sent a Redis command again after losing its reply, and has changed a count
/// twice. The server rolls back an SQL transaction whose connection is lost.
fn resends_change(events: &[Event]) -> bool {
    let commands = evidence::from_lost_reply(events);
    let Some((lost, later)) = commands.split_first() else {
        return false;
    };
    matches!(
        lost.access.verb,
        Verb::Script | Verb::Increment | Verb::Decrement
    ) && lost.has_changed_books()
        && later
            .iter()
            .find(|it| it.has_changed_books())
            .is_some_and(|it| it.text == lost.text)
}

fn of_consumer(finding: &Finding, sites: &[Site]) -> Option<Remedy> {
    let events = &finding.example.events;
    let deliveries = Vec::from_iter(events.split(is_delivery).skip(1).map(Evidence::new));
    let usual = sites.iter().filter(|it| it.role == Role::Deliver).count();
    let is_purchase = finding.trial().flow == Flow::Purchase;
    let is_lost = is_purchase && finding.example.books?.sold == 0;
    if let [first, .., last] = deliveries.as_slice()
        && is_lost
        && skips_marked_message(first, last)
    {
        return Some(Remedy::MarkWithOrder);
    }
    if deliveries.len() > usual {
        let effective = deliveries.iter().filter(|it| it.has_change()).count();
        return (effective > 1 && !is_lost).then_some(Remedy::IdempotentConsumer);
    }

    let lacks_restock = !is_purchase
        && finding.violation.symptom.resembles(Symptom::LostUnit)
        && !deliveries.iter().any(Evidence::has_change);
    let is_pending = sites.iter().any(|it| it.role == Role::Acknowledge)
        && events.iter().all(|it| it.role() != Some(Role::Acknowledge));
    (is_lost || lacks_restock).then_some(if is_pending {
        Remedy::ReadPending
    } else {
        Remedy::AcknowledgeAfterCommit
    })
}

/// Returns whether the `last` delivery has found a key that the `first` had set, and has stored nothing.
fn skips_marked_message(first: &Evidence, last: &Evidence) -> bool {
    let is_found = |mark: &Command| {
        last.any(|it| it.access.target == mark.access.target && it.result != mark.result)
    };
    first.any(|it| it.access.verb == Verb::Set && !it.access.touches_stock && is_found(it))
        && last.any(|it| it.role == Role::Acknowledge)
        && !last.any(|it| it.access.verb == Verb::Insert)
}

fn is_delivery(event: &Event) -> bool {
    event.role() == Some(Role::Deliver)
}
