//! Estimates how fast one product can sell, from the positions at which a purchase blocks another.

use serde::Serialize;

use super::history::{Answer, History, Observation, Rival, Role, Site};
use super::trial::{Experiment, Flow, Trial};

/// The longest stretch of a purchase during which another one cannot finish.
#[derive(Debug, Serialize)]
pub(super) struct CriticalSection {
    /// Zero if no position has blocked the other buyer.
    pub round_trips: u32,
    /// The command that takes the lock, and the last one that is sent under it.
    pub starts_with: Option<String>,
    pub ends_with: Option<String>,
    /// The ceiling for one product if each round trip takes 1 ms, and the servers no time at all.
    pub orders_per_s_at_1_ms: Option<u32>,
    /// Whether every position was tried. Otherwise the section may be longer.
    pub is_complete: bool,
    /// Whether A repeated a write after B's purchase. Under load, such retries cost far more than
    /// the round trips under the lock.
    pub has_retries: bool,
}

/// Returns whether A kept B from buying, although the stock was ample.
pub(super) fn blocks_rival(observation: &Observation) -> Option<bool> {
    if observation.trial.experiment != Experiment::CriticalSection || !observation.is_reached {
        return None;
    }
    match observation.rival? {
        Rival::Finished(Answer::Succeeded) => Some(false),
        // A shop that does not wait for its lock turns the buyer away.
        Rival::Blocked | Rival::Finished(Answer::Refused | Answer::Failed) => Some(true),
        Rival::Stalled | Rival::Finished(Answer::TimedOut) => None,
    }
}

/// Returns `None` if the history shows neither a blocked buyer nor every position.
pub(super) fn of(history: &History) -> Option<CriticalSection> {
    let mut sites = history.header.behavior.sites_of(Flow::Purchase).to_vec();
    sites.retain(|site| !site.role.is_consumption());
    let states: Vec<_> = sites
        .iter()
        .map(|site| is_blocking(history, site))
        .collect();
    // The last site is the end of the purchase.
    let is_complete = states.split_last()?.1.iter().all(Option::is_some);
    let has_retries = history
        .observations
        .iter()
        .any(|it| it.has_retried && blocks_rival(it) == Some(false));

    let indexes = Vec::from_iter(0..sites.len());
    let stretches = indexes
        .split(|index| states[*index] == Some(false))
        .filter_map(|stretch| {
            let mut blocking = stretch.iter().filter(|index| states[**index] == Some(true));
            let first = *blocking.next()?;
            let last = blocking.next_back().map_or(first, |last| *last);
            let lock = lock_index(&sites[..first], stretch[0]);
            let first = lock.map_or(first, |lock| lock + 1);
            let lock = lock.map(|lock| &sites[lock]);
            // A database hands a lock to the next waiter. With Redis, that has to ask again.
            let handover = u32::from(lock.is_some_and(|site| site.role == Role::Redis));
            let round_trips = sites[first..=last]
                .iter()
                .map(|site| site.round_trips)
                .sum::<u32>()
                + handover;
            Some(CriticalSection {
                round_trips,
                starts_with: lock.map(|site| site.text.clone()),
                ends_with: Some(sites[last].text.clone()),
                orders_per_s_at_1_ms: 1000_u32.checked_div(round_trips),
                is_complete,
                has_retries,
            })
        });
    let longest = stretches
        .max_by_key(|section| section.round_trips)
        .filter(|it| it.round_trips > 0);
    longest.or(is_complete.then_some(CriticalSection {
        round_trips: 0,
        starts_with: None,
        ends_with: None,
        orders_per_s_at_1_ms: None,
        is_complete,
        has_retries,
    }))
}

/// Returns the site among `before` whose command takes the lock. B was not blocked at the site
/// before `stretch_start`, and the later ones were not tried.
fn lock_index(before: &[Site], stretch_start: usize) -> Option<usize> {
    let mut candidates = stretch_start.saturating_sub(1)..before.len();
    candidates
        .rfind(|index| matches!(before[*index].role, Role::Write | Role::Redis))
        .or_else(|| before.iter().rposition(|site| site.role != Role::Boundary))
}

/// With segmented stock, two buyers meet only by chance, so every run must have blocked.
fn is_blocking(history: &History, site: &Site) -> Option<bool> {
    let trial = Trial::new(
        Experiment::CriticalSection,
        Flow::Purchase,
        Some(site.position.clone()),
    );
    history.runs_of(&trial).filter_map(blocks_rival).min()
}
