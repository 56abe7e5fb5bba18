//! Chooses the later trials of a comparison, by ranking its results so far as its report will.

use flashlock_trial::definition::Trial;
use flashlock_trial::metric;
use flashlock_trial::queueing::{Demand, MAP_RATES, MAP_UNITS};

use super::candidate::{Candidate, Fit};
use super::map::{Effort, map, sale};
use super::ranking::{Field, Ranking, best_first};
use crate::requirements::{Loss, Requirements};
use crate::run::{Condition, Row, Run};

/// On shared cores, the p99 of one sale varies by about this factor.
const NOISE: f64 = 1.5;
/// A larger sale would mostly test the load generator.
const BUYERS_PER_S_MAX: f64 = 10_000.0;
/// No design holds this sale and nobody loses in it, so it ranks the designs by their orders.
const ONLY_WINNERS: Demand = Demand {
    units: 1e6,
    buyers: 1e6,
    buyers_per_s: 1e6,
};

/// Returns the strategies that come first for the smallest and for the largest sale, under each
/// condition: without batching, with it, and with a queue.
pub fn finalists(run: &Run) -> Vec<&Row> {
    let mut finalists: Vec<&Row> = Vec::new();
    for condition in conditions(run) {
        for demand in [Demand::DEFAULT, ONLY_WINNERS] {
            let ranked = safe_strategies(run, demand, condition);
            for effort in [Effort::Transaction, Effort::Batching, Effort::Queue] {
                let best = ranked.iter().find(|row| Effort::of(row) == effort);
                finalists
                    .extend(best.filter(|best| finalists.iter().all(|it| it.name != best.name)));
            }
        }
    }
    finalists
}

/// Returns the safe strategies whose rate could rise with more clients, under each condition.
pub fn batched(run: &Run) -> Vec<&Row> {
    conditions(run)
        .flat_map(|condition| safe_strategies(run, Demand::DEFAULT, condition))
        .filter(|row| row.trial.batch_max() > 1)
        .collect()
}

fn conditions(run: &Run) -> impl Iterator<Item = Condition> {
    let varied = run
        .conditions()
        .into_iter()
        .filter(|it| *it != Condition::BASE);
    std::iter::once(Condition::BASE).chain(varied)
}

/// Returns the rows under `condition`, best first.
fn safe_strategies(run: &Run, demand: Demand, condition: Condition) -> Vec<&Row> {
    let requirements = Requirements {
        tolerated_loss: Loss::All,
        ..sale(demand)
    };
    let ranking = Ranking::of(run, &requirements, Field::All, condition);
    let ranked = best_first(ranking.eligible().collect());
    ranked
        .iter()
        .filter_map(|it| run.at(it.row, condition))
        .collect()
}

/// Returns the sales that check the map along its first row and its second column, from the most
/// important: the largest cell that each line names, that of each simpler design, and the cell beyond.
pub fn boundaries(run: &Run) -> Vec<(&Row, Demand)> {
    let mut cells = map(run);
    cells.retain(|cell| cell.demand.buyers_per_s <= BUYERS_PER_S_MAX);
    let more_buyers: Vec<_> = cells
        .iter()
        .filter(|it| it.demand.units == MAP_UNITS[0])
        .collect();
    let more_units: Vec<_> = cells
        .iter()
        .filter(|it| it.demand.buyers_per_s == MAP_RATES[1])
        .collect();

    let mut largest = Vec::new();
    let mut simpler = Vec::new();
    let mut beyond = Vec::new();
    for line in [more_buyers, more_units] {
        let held = line
            .iter()
            .take_while(|it| {
                it.assessment.fit == Fit::Holds && Effort::of(it.design) != Effort::Queue
            })
            .count();
        let mut ends = line[..held]
            .chunk_by(|a, b| a.design.name == b.design.name)
            .filter_map(|cells| cells.last())
            .map(|cell| (cell.design, cell.demand));
        if let Some((design, demand)) = ends.next_back() {
            largest.push((design, demand));
            simpler.extend(ends.rev());
            beyond.extend(line.get(held).map(|next| (design, next.demand)));
        }
    }
    // The two lines share a cell.
    simpler.dedup_by_key(|(_, demand)| *demand);
    [largest, simpler, beyond].concat()
}

/// Returns the best two candidates of a reader's own sale, if noise could decide between them.
pub fn undecided(run: &Run) -> Vec<Trial> {
    let mut lenient = Requirements::of(run);
    let target_s = lenient.target_s();
    lenient.p99_ms = Some(target_s * NOISE * 1e3);
    let mut pair = best_first(Ranking::new(run, &lenient).eligible().collect());
    pair.retain(|it| it.row.figure(metric::UNDECIDED_BUYERS) <= Some(0.0));
    pair.truncate(2);

    let assessments: Vec<_> = pair.iter().map(Candidate::assess).collect();
    let is_undecided = match assessments[..] {
        [best, ..] if best.fit == Fit::Holds => best.distance_s * NOISE > target_s,
        [best, second] => best.distance_s * NOISE > second.distance_s,
        _ => false,
    };
    pair.iter()
        .filter(|_| is_undecided)
        .map(|it| it.row.trial.clone())
        .collect()
}
