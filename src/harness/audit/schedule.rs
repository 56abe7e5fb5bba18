//! Lists the trials, with the likeliest first, because the time limit may end the run.

use super::experiment::places::Route;
use super::experiment::{Kind, RUSH_BUYERS, SIMULTANEOUS_TRIES};
use super::file::ShopFile;
use super::history::Behavior;
use super::trial::{Experiment, Flow, Trial};
use super::{explorer, setup};

/// The races of actions on a running deployment, and the orders that each may place.
const ACTION_RACES_MAX: usize = 40;
const ACTION_RACE_ORDERS: usize = 8;

/// Returns the flows whose positions `experiments` need.
pub(super) fn flows(experiments: &[Experiment], file: &ShopFile) -> Vec<Flow> {
    let holding = experiments
        .iter()
        .filter(|it| it.applies_to(file) && it.kind() != Kind::Unheld);
    let mut flows: Vec<Flow> = holding
        .flat_map(|it| it.definition().flows)
        .copied()
        .collect();
    // The leases of a purchase matter to every experiment.
    flows.push(Flow::Purchase);
    flows.retain(|flow| !file.steps(*flow).is_empty());
    flows.sort();
    flows.dedup();
    flows
}

/// Returns the trials for a shop behind our proxies. `races` are those of the named actions.
pub(super) fn with_holds(
    experiments: &[Experiment],
    file: &ShopFile,
    behavior: &Behavior,
    races: Vec<Trial>,
) -> Vec<Trial> {
    let turn = Experiment::Actions.definition().turn;
    let mut trials = Vec::from_iter(
        races
            .into_iter()
            .enumerate()
            .map(|(rank, trial)| (turn(rank), trial)),
    );
    for &experiment in experiments.iter().filter(|it| it.applies_to(file)) {
        let turn = experiment.definition().turn;
        let ranked = ranked_trials(experiment, file, behavior)
            .into_iter()
            .enumerate();
        trials.extend(ranked.map(|(rank, (tier, trial))| ((1 + tier) * turn(rank), trial)));
    }
    in_order(trials)
}

/// Returns the trials for a running deployment, where no request can be held.
pub(super) fn simultaneous(experiments: &[Experiment], file: &ShopFile) -> Vec<Trial> {
    let mut trials = Vec::new();
    for &experiment in experiments.iter().filter(|it| it.applies_to(file)) {
        let rounds = match experiment.kind() {
            _ if experiment.definition().flows.is_empty() => Vec::new(),
            Kind::Unheld => in_order(ranked_trials(experiment, file, &Behavior::default())),
            Kind::Pair => repeats(Trial::new(
                experiment,
                experiment.definition().flows[0],
                None,
            )),
            Kind::Race | Kind::Pause | Kind::Failure => Vec::new(),
        };
        trials.extend(rounds.into_iter().enumerate());
    }
    in_order(trials)
}

/// Returns `trial` as often as it must run. Simultaneous requests meet only by chance.
pub(super) fn repeats(trial: Trial) -> Vec<Trial> {
    let is_exact = trial.position.is_some()
        || matches!(trial.experiment, Experiment::Sequence | Experiment::Walk);
    vec![trial; if is_exact { 1 } else { SIMULTANEOUS_TRIES }]
}

/// Returns the tries of the actions' `races` on a running deployment.
pub(super) fn simultaneous_races(races: &[Trial]) -> impl Iterator<Item = Trial> {
    races
        .iter()
        .cycle()
        .take(ACTION_RACES_MAX.min(races.len() * SIMULTANEOUS_TRIES))
        .cloned()
}

/// Returns a limit on the orders that suffices for `trials` and for those of the `explored` experiments,
/// even if every buyer of a race wins.
pub(super) fn orders_max(trials: &[Trial], explored: &[Experiment]) -> usize {
    let orders = |trial: &Trial| match trial.experiment {
        Experiment::Rush => RUSH_BUYERS,
        Experiment::Walk => explorer::ORDERS_MAX,
        Experiment::Actions => 2 * ACTION_RACE_ORDERS,
        _ => trial.stock() as usize + 2,
    };
    let of_explored = explored.iter().map(|experiment| match experiment {
        Experiment::Walk => explorer::ORDERS_MAX,
        _ => ACTION_RACES_MAX * ACTION_RACE_ORDERS,
    });
    setup::ORDERS_MAX + of_explored.sum::<usize>() + trials.iter().map(orders).sum::<usize>()
}

/// Returns the trials of one experiment with their tiers. Within a tier, its flows take turns.
fn ranked_trials(
    experiment: Experiment,
    file: &ShopFile,
    behavior: &Behavior,
) -> Vec<(usize, Trial)> {
    let definition = experiment.definition();
    let mut trials = Vec::new();
    for &flow in definition
        .flows
        .iter()
        .filter(|flow| !file.steps(**flow).is_empty())
    {
        let mut places = (definition.places)(&Route {
            file,
            flow,
            sites: behavior.sites_of(flow),
        });
        places.sort_by_key(|place| place.tier);
        for (rank, place) in places.into_iter().enumerate() {
            let trial = Trial {
                experiment,
                flow,
                position: place.position,
                variant: place.variant,
                walk: None,
            };
            trials.push(((place.tier, rank), (place.tier, trial)));
        }
    }
    in_order(trials)
}

fn in_order<K: Ord + Copy, T>(mut keyed: Vec<(K, T)>) -> Vec<T> {
    keyed.sort_by_key(|(key, _)| *key);
    keyed.into_iter().map(|(_, value)| value).collect()
}
