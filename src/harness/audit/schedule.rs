//! Lists the trials, with the likeliest first, because the time limit may end the run.

use super::file::{ShopFile, step};
use super::history::{Behavior, Role, Site};
use super::setup;
use super::trial::{Experiment, Flow, RUSH_BUYERS, Trial};

const RUSH_ROUNDS: usize = 3;
/// The number of tries of a pair whose requests can only be sent simultaneously.
pub(super) const SIMULTANEOUS_TRIES: usize = 10;

/// Returns whether the file has what `experiment` needs.
pub(super) fn applies(experiment: Experiment, file: &ShopFile) -> bool {
    let has = |flow| !file.steps(flow).is_empty();
    match experiment {
        Experiment::SecondOrder => {
            // Otherwise, a second order is the same as a double click.
            file.promises.one_order_per_user
                && (file.sends_key(Flow::Purchase) || file.purchase.len() > 1)
        }
        Experiment::DoubleCancel | Experiment::CancelBuy => has(Flow::Cancel),
        Experiment::DoublePay => has(Flow::Pay) && file.books.payments.is_some(),
        Experiment::CancelPay => has(Flow::Cancel) && has(Flow::Pay),
        _ => true,
    }
}

/// Returns the flows whose positions `experiments` need.
pub(super) fn flows(experiments: &[Experiment], file: &ShopFile) -> Vec<Flow> {
    let applicable = experiments.iter().filter(|it| applies(**it, file));
    let mut flows: Vec<Flow> = applicable.flat_map(|it| it.flows()).copied().collect();
    // The leases of a purchase matter to every experiment.
    flows.push(Flow::Purchase);
    flows.retain(|flow| !file.steps(*flow).is_empty());
    flows.sort();
    flows.dedup();
    flows
}

/// Returns the trials for a shop behind our proxies.
pub(super) fn with_holds(
    experiments: &[Experiment],
    file: &ShopFile,
    behavior: &Behavior,
) -> Vec<Trial> {
    let mut trials = Vec::new();
    for &experiment in experiments.iter().filter(|it| applies(**it, file)) {
        let ranked = ranked_trials(experiment, file, behavior).into_iter();
        trials.extend(
            ranked
                .enumerate()
                .map(|(rank, (tier, trial))| ((1 + tier) * turn(experiment, rank), trial)),
        );
    }
    trials.sort_by_key(|(turn, _)| *turn);
    trials.into_iter().map(|(_, trial)| trial).collect()
}

/// Returns the trials for a running deployment, where no request can be held.
pub(super) fn simultaneous(experiments: &[Experiment], file: &ShopFile) -> Vec<Trial> {
    let mut trials = Vec::new();
    for round in 0..SIMULTANEOUS_TRIES {
        for &experiment in experiments.iter().filter(|it| applies(**it, file)) {
            let rounds = match experiment.group() {
                "rush" => RUSH_ROUNDS,
                "pairs" => SIMULTANEOUS_TRIES,
                _ => 0,
            };
            trials.extend((round < rounds).then_some(Trial {
                experiment,
                flow: experiment.flows()[0],
                position: None,
            }));
        }
    }
    trials
}

/// Returns a limit on the orders that suffices for `trials`, even if every buyer of a race wins.
pub(super) fn orders_max(trials: &[Trial]) -> usize {
    let orders = |trial: &Trial| match trial.experiment {
        Experiment::Rush => RUSH_BUYERS,
        other => other.stock() as usize + 2,
    };
    setup::ORDERS_MAX + trials.iter().map(orders).sum::<usize>()
}

/// Returns how many trials of the interleaving run before the trial of `experiment` that has `rank`.
fn turn(experiment: Experiment, rank: usize) -> usize {
    match experiment {
        Experiment::Interleaving => rank,
        Experiment::CriticalSection => 2 * rank,
        Experiment::Rush => 10 * rank,
        // Restarting a JVM takes as long as twenty other trials.
        Experiment::Kill => 10 * rank * rank,
        _ => 4 * rank,
    }
}

/// Returns the trials of one experiment with their tiers, in order.
fn ranked_trials(
    experiment: Experiment,
    file: &ShopFile,
    behavior: &Behavior,
) -> Vec<(usize, Trial)> {
    let trial = |flow, position| Trial {
        experiment,
        flow,
        position,
    };
    if experiment == Experiment::Rush {
        return vec![(0, trial(Flow::Purchase, None)); RUSH_ROUNDS];
    }

    let mut trials = Vec::new();
    for &flow in experiment.flows() {
        let sites = behavior.sites_of(flow);
        let mut indexes: Vec<_> = (0..sites.len())
            .filter(|it| is_useful(experiment, file, sites, *it))
            .collect();
        // The last request places the order. The position before it has the simplest timeline.
        indexes.sort_by_key(|index| {
            let Site { position, role, .. } = &sites[*index];
            let is_between_requests = *role == Role::Boundary && index + 1 < sites.len();
            std::cmp::Reverse(position.step + usize::from(is_between_requests))
        });
        for (rank, index) in indexes.into_iter().enumerate() {
            let position = Some(sites[index].position.clone());
            trials.push((tier(experiment, sites, index), rank, trial(flow, position)));
        }
    }
    trials.sort_by_key(|(tier, rank, _)| (*tier, *rank));
    trials
        .into_iter()
        .map(|(tier, _, trial)| (tier, trial))
        .collect()
}

fn is_useful(experiment: Experiment, file: &ShopFile, sites: &[Site], index: usize) -> bool {
    let site = &sites[index];
    let precedes_order = site.position.step < step::last_request(&file.purchase);
    match experiment {
        // Repeating an earlier step fills a second cart, which is a purchase of its own.
        Experiment::DoubleClick if precedes_order && !file.sends_key(Flow::Purchase) => false,
        Experiment::Lease => site.holds_lease,
        _ if site.role != Role::Boundary => true,
        Experiment::Interleaving | Experiment::CriticalSection => index + 1 < sites.len(),
        _ => !experiment.is_failure(),
    }
}

/// Returns 0 for the positions at which a defect is likeliest, and up to 3 for others.
fn tier(experiment: Experiment, sites: &[Site], index: usize) -> usize {
    let has_effect = |site: &Site| matches!(site.role, Role::Write | Role::Redis);
    if experiment.is_failure() && !sites[..=index].iter().any(has_effect) {
        return 3;
    }
    let site = &sites[index];
    match (site.role, site.touches_books) {
        (Role::Boundary, _) | (Role::Write | Role::Commit | Role::Redis, true) => 0,
        (_, true) => 1,
        (Role::Write | Role::Commit, false) => 2,
        _ => 3,
    }
}
