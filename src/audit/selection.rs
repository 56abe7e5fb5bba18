//! Decides which experiments and trials a run has, from its options and its file.

use std::time::Duration;

use flashlock_document::progress;
use flashlock_document::text::text;
use flashlock_platform::print_notice;
use tokio::time::Instant;

use super::explorer::{Explorer, Survey};
use super::file::ShopFile;
use super::history::{Behavior, Header, Observation};
use super::plan::AuditPlan;
use super::schedule::{self, Planned, Queue};
use super::testbed::Testbed;
use super::trial::{Experiment, Flow, Move, MoveKind, Trial, Walk};

const REPLAYED_UNITS_MAX: i64 = 10_000;
const REPLAYED_BUYERS_MAX: usize = 100;

pub(super) struct Selection {
    pub experiments: Vec<Experiment>,
    pub replayed: Option<Trial>,
    /// The seed of the random walks, if they are selected.
    pub seed: Option<u64>,
    /// The trials that need neither a proxy nor the explorer, or the replayed one.
    simultaneous: Vec<Trial>,
    /// The experiments whose trials the explorer finds.
    explored: Vec<Experiment>,
}

impl Selection {
    pub(super) fn new(plan: &AuditPlan, file: &ShopFile) -> Result<Self, String> {
        let replayed = plan.replayed_trial()?;
        let mut experiments = replayed
            .as_ref()
            .map_or_else(|| plan.experiments(), |trial| vec![trial.experiment]);
        let is_random = replayed.is_none() && experiments.contains(&Experiment::Walk);
        let has_races =
            experiments.contains(&Experiment::Actions) && Experiment::Actions.applies_to(file);
        // The walks that prepare the races can fail too.
        if has_races && !is_random {
            experiments.push(Experiment::Walk);
        }
        let needs_walks =
            is_random || has_races || (plan.is_setup_only() && !file.actions.is_empty());
        let selection = Self {
            simultaneous: match &replayed {
                Some(trial) => schedule::repeats(trial.clone()),
                None => schedule::simultaneous(&experiments, file),
            },
            explored: [
                needs_walks.then_some(Experiment::Walk),
                has_races.then_some(Experiment::Actions),
            ]
            .into_iter()
            .flatten()
            .collect(),
            // A short seed is easy to copy.
            seed: is_random.then(|| plan.seed.unwrap_or_else(|| rand::random::<u32>().into())),
            experiments,
            replayed,
        };
        if !plan.is_setup_only() {
            selection.check(plan, file)?;
        }
        Ok(selection)
    }

    fn check(&self, plan: &AuditPlan, file: &ShopFile) -> Result<(), String> {
        let lacks_flow = |trial: &Trial| file.steps(trial.flow).is_empty();
        if !self.experiments.iter().any(|it| it.applies_to(file))
            || self.simultaneous.iter().any(lacks_flow)
        {
            return Err(format!(
                "{} lacks the steps or promises that these experiments need",
                file.path.display()
            ));
        }
        if !plan.target.is_empty() && self.simultaneous.is_empty() && self.explored.is_empty() {
            return Err(
                "with --target, only the rush, the sequence, the walk and the pairs can run"
                    .to_string(),
            );
        }
        if let Some(quantity) = self.replayed.as_ref().and_then(|it| it.quantity)
            && !(file.races_quantities() && (2..=file.catalog.quantity_max).contains(&quantity))
        {
            return Err(format!(
                "--replay: {} does not allow a quantity of {quantity}",
                file.path.display()
            ));
        }
        match self.replayed.as_ref().and_then(|it| it.walk.as_ref()) {
            Some(walk) => {
                check_walk(walk, plan, file).map_err(|problem| format!("--replay: {problem}"))
            }
            None => Ok(()),
        }
    }

    pub(super) fn orders_max(&self) -> usize {
        schedule::orders_max(&self.simultaneous, &self.explored)
    }

    /// Runs the walks, and returns them with the trials that follow. Adds those to `header`.
    pub(super) async fn walk_and_plan(
        self,
        testbed: &Testbed,
        header: &mut Header,
        started: Instant,
    ) -> (Vec<Observation>, Queue) {
        let time_max = Duration::from_secs(header.time_max_s);
        let is_alone = self.experiments.iter().all(|it| *it == Experiment::Walk);
        let budget = if is_alone {
            time_max.saturating_sub(started.elapsed())
        } else {
            time_max / 4
        };
        let mut explorer = Explorer::new(testbed, header, budget, started + time_max);
        if let Some(seed) = self.seed {
            progress::announce(&text!("progress-walking", seed = seed));
            explorer.repeat_purchases().await;
        }
        let survey = if self.explored.is_empty() {
            Survey::default()
        } else {
            explorer.survey().await
        };
        if let Some(seed) = self.seed {
            explorer.walk_randomly(seed).await;
        }
        let walks = explorer.observations;
        header.behavior.one_process_actions = explorer.one_process_actions;

        let mut races = Vec::new();
        if self.explored.contains(&Experiment::Actions) {
            races = survey.races(&testbed.file, header.behavior.sites_of(Flow::Purchase));
            survey.add_sites(&mut header.behavior);
        }
        let planned: Vec<_> = match &self.replayed {
            Some(trial) if races.contains(trial) || !has_moved(trial, &header.behavior) => {
                self.simultaneous.into_iter().map(Planned::from).collect()
            }
            _ if testbed.deployment.is_some() => {
                schedule::with_holds(&self.experiments, &testbed.file, &header.behavior, races)
            }
            _ => self
                .simultaneous
                .into_iter()
                .chain(schedule::simultaneous_races(&races))
                .map(Planned::from)
                .collect(),
        };
        header.planned = planned.iter().map(|it| it.trial.clone()).collect();
        (walks, Queue::new(planned, time_max))
    }
}

fn check_walk(walk: &Walk, plan: &AuditPlan, file: &ShopFile) -> Result<(), String> {
    if !(1..=REPLAYED_UNITS_MAX).contains(&walk.stock) {
        return Err(format!(
            "the stock must be between 1 and {REPLAYED_UNITS_MAX}"
        ));
    }
    for taken in walk.all_moves() {
        let flow = taken.flow();
        if file.steps(flow).is_empty() || !fits(taken, file) {
            return Err(format!(
                "{} does not describe this walk's {:?}",
                file.path.display(),
                flow.name()
            ));
        }
        if !plan.target.is_empty() && file.actions.get(&flow).is_some_and(|it| !it.is_http()) {
            return Err(format!(
                "with --target, flashlock sends only HTTP, so {:?} cannot run",
                flow.name()
            ));
        }
    }
    Ok(())
}

fn fits(taken: &Move, file: &ShopFile) -> bool {
    let needs_buyer = taken.kind != MoveKind::SellOut
        && file
            .actions
            .get(&taken.flow())
            .is_none_or(|it| it.needs_buyer());
    taken.kind != MoveKind::Act(Flow::Purchase)
        && taken.buyer.is_some() == needs_buyer
        && taken.buyer < Some(REPLAYED_BUYERS_MAX)
        && taken.lines.len() <= file.lines_max()
        && taken.lines.iter().all(|it| {
            it.product < file.catalog.for_sale() && (1..=REPLAYED_UNITS_MAX).contains(&it.quantity)
        })
}

/// Returns whether the shop has lost the position of a replayed trial, and says so.
fn has_moved(trial: &Trial, behavior: &Behavior) -> bool {
    let has_moved = trial.position.is_some() && behavior.site_of(trial).is_none();
    if has_moved {
        print_notice(format_args!(
            "The shop no longer has the replayed position, so `{}` runs at all of its positions.",
            trial.experiment.name()
        ));
    }
    has_moved
}
