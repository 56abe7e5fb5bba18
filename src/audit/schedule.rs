//! Lists the trials, with the likeliest first, because the time limit may end the run.

mod queue;

pub(super) use self::queue::{Planned, Queue};
use super::experiment::places::{Place, Priority, Route};
use super::experiment::{Kind, RUSH_BUYERS, SIMULTANEOUS_TRIES};
use super::file::ShopFile;
use super::history::Behavior;
use super::trial::{Experiment, Flow, Trial, Variant};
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
) -> Vec<Planned> {
    let mut trials = Vec::from_iter(races.into_iter().map(Planned::from).enumerate());
    for &experiment in experiments.iter().filter(|it| it.applies_to(file)) {
        trials.extend(
            ranked_trials(experiment, file, behavior)
                .into_iter()
                .enumerate(),
        );
    }
    trials.sort_by_key(|(rank, it)| {
        (
            *rank > 0,
            it.trial.experiment.restarts_process(),
            it.priority,
            *rank,
        )
    });
    trials.into_iter().map(|(_, planned)| planned).collect()
}

/// Returns the trials for a running deployment, where no request can be held.
pub(super) fn simultaneous(experiments: &[Experiment], file: &ShopFile) -> Vec<Trial> {
    let mut trials = Vec::new();
    for &experiment in experiments.iter().filter(|it| it.applies_to(file)) {
        let rounds = match experiment.kind() {
            _ if experiment.definition().flows.is_empty() => Vec::new(),
            Kind::Unheld => ranked_trials(experiment, file, &Behavior::default())
                .into_iter()
                .map(|it| it.trial)
                .collect(),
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

/// Returns the trials of one experiment. Within a priority, its flows take turns.
fn ranked_trials(experiment: Experiment, file: &ShopFile, behavior: &Behavior) -> Vec<Planned> {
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
        places.sort_by_key(|place| place.priority);
        places.extend(with_quantities(experiment, flow, &places, file, behavior));
        places.sort_by_key(|place| place.priority);
        for (rank, place) in places.into_iter().enumerate() {
            let priority = place.priority;
            let trial = Trial {
                variant: place.variant,
                quantity: place.quantity,
                ..Trial::new(experiment, flow, place.position)
            };
            trials.push(((priority, rank), Planned { trial, priority }));
        }
    }
    in_order(trials)
}

/// Repeats the likeliest of the sorted `places` of a race, with buyers who order several units.
fn with_quantities(
    experiment: Experiment,
    flow: Flow,
    places: &[Place],
    file: &ShopFile,
    behavior: &Behavior,
) -> Vec<Place> {
    if experiment == Experiment::Rush && file.races_quantities() {
        return vec![Place {
            quantity: Some(2),
            ..Place::default()
        }];
    }
    let mut repeated = Vec::new();
    for (size, (&quantity, shapes)) in behavior.quantities.iter().enumerate() {
        let least = match (experiment, size) {
            (Experiment::Interleaving, 0) => Priority::Write,
            (Experiment::Interleaving, _) => Priority::Suspect,
            (_, 0) if experiment.kind() == Kind::Pair && flow != Flow::Pay => Priority::Suspect,
            _ => continue,
        };
        let reachable = places.iter().filter(|place| {
            let command = place.position.as_ref().and_then(|it| it.command.as_ref());
            place.variant != Some(Variant::LongHold)
                && (flow != Flow::Purchase || command.is_none_or(|it| shapes.contains(it)))
        });
        let likeliest = reachable
            .enumerate()
            .filter(|(rank, it)| *rank == 0 || it.priority <= least);
        // Most of these show the same as with one unit, so they come after the other writes.
        repeated.extend(likeliest.map(|(_, it)| Place {
            quantity: Some(quantity),
            priority: if it.priority < least {
                it.priority
            } else {
                Priority::Read.max(it.priority)
            },
            ..it.clone()
        }));
    }
    repeated
}

fn in_order<K: Ord + Copy, T>(mut keyed: Vec<(K, T)>) -> Vec<T> {
    keyed.sort_by_key(|(key, _)| *key);
    keyed.into_iter().map(|(_, value)| value).collect()
}
