//! What the demo can run with the installed servers, and the validation of a request to run it.

use std::collections::HashSet;
use std::hash::Hash;
use std::ops::RangeInclusive;

use clap::ValueEnum;
use flashlock_analysis::by_id;
use flashlock_analysis::report::excerpt::Localized;
use flashlock_document::text::text;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::error::Refusal;
use flashlock_service::domain::strategy::{Family, StrategyKind};
use flashlock_trial::definition::servers_of;
use flashlock_trial::fault::{self, Cell, is_standalone};
use flashlock_trial::incident::Incident;
use flashlock_trial::installed::Selection;
use serde::{Deserialize, Serialize};

use super::deployment::Deployment;

/// With the control, each lane has its own colour in the chart.
const STRATEGIES_MAX: usize = 7;
/// One scenario for each guard.
const SCENARIOS_MAX: usize = 3;
const STOCK: RangeInclusive<u32> = 10..=5000;

/// A request to start a run.
#[derive(Debug, Clone, Serialize, Deserialize, strum::EnumDiscriminants)]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
#[strum_discriminants(
    name(JobKind),
    derive(Hash, Deserialize),
    serde(rename_all = "lowercase")
)]
pub(super) enum Job {
    Race {
        strategies: Vec<StrategyKind>,
        stock: u32,
    },
    Fault {
        scenarios: Vec<String>,
    },
    Incident {
        name: Incident,
    },
}

#[derive(Serialize)]
pub(super) struct Menu {
    database: String,
    /// The strategies that can race against the control.
    strategies: Vec<StrategyKind>,
    strategies_max: usize,
    stock: RangeInclusive<u32>,
    /// The fault scenarios of locks that have a timeline.
    scenarios: Vec<Scenario>,
    incidents: Vec<IncidentChoice>,
}

#[derive(Serialize)]
struct Scenario {
    name: String,
    lock: StrategyKind,
    guard: Guard,
    /// The fault and its injection point.
    fault: Localized,
}

#[derive(Serialize)]
struct IncidentChoice {
    name: Incident,
    failure: Localized,
    /// The packages to install before the incident can run.
    missing: Vec<&'static str>,
}

impl Menu {
    pub(super) fn new(deployment: &Deployment, installed: &Selection) -> Self {
        let has = |kind: &&'static ServerKind| installed.require(&[kind]).is_ok();
        let is_installed_lock = |strategy: StrategyKind| {
            strategy.spec().family == Family::Lock
                && servers_of(strategy).iter().chain([&&POSTGRES]).all(has)
        };
        let mut cells = Vec::from_iter(fault::matrix());
        cells.retain(|cell| {
            is_installed_lock(cell.strategy)
                && cell.variant().is_none()
                && !is_standalone(&cell.name())
        });

        let incidents = Incident::value_variants().iter().map(|&name| {
            let missing = name.servers().iter().filter(|kind| !has(kind));
            IncidentChoice {
                name,
                failure: Localized::from(&name.failure()),
                missing: missing.map(|kind| kind.packages).collect(),
            }
        });
        let mut strategies = deployment.strategies.clone();
        strategies.retain(|strategy| strategy.spec().family != Family::Control);

        Self {
            database: by_id::server(&deployment.database.to_string()).to_string(),
            strategies,
            strategies_max: STRATEGIES_MAX,
            stock: STOCK,
            scenarios: cells.iter().map(Scenario::from).collect(),
            incidents: incidents.collect(),
        }
    }

    /// Fails unless `job` is on the menu.
    pub(super) fn check(&self, job: &Job) -> Result<(), Refusal> {
        match job {
            Job::Race { stock, .. } if !STOCK.contains(stock) => Err(Refusal::invalid(format!(
                "stock must be {} to {}",
                STOCK.start(),
                STOCK.end()
            ))),
            Job::Race { strategies, .. } => {
                check_choice("strategies", strategies, STRATEGIES_MAX, &self.strategies)
            }
            Job::Fault { scenarios } => {
                let offered = self.scenarios.iter().map(|scenario| &scenario.name);
                check_choice("scenarios", scenarios, SCENARIOS_MAX, offered)
            }
            // An incident checks its own servers before it starts any.
            Job::Incident { .. } => Ok(()),
        }
    }
}

fn check_choice<'a, T: Eq + Hash>(
    field: &str,
    chosen: &'a [T],
    count_max: usize,
    offered: impl IntoIterator<Item = &'a T>,
) -> Result<(), Refusal> {
    let mut remaining: HashSet<&T> = offered.into_iter().collect();
    if (1..=count_max).contains(&chosen.len()) && chosen.iter().all(|item| remaining.remove(item)) {
        return Ok(());
    }
    Err(Refusal::invalid(format!(
        "choose 1 to {count_max} different {field} that the demo offers"
    )))
}

impl From<&Cell> for Scenario {
    fn from(cell: &Cell) -> Self {
        let fault = text!(
            "fault-at-point",
            fault = by_id::fault(cell.fault.name),
            point = by_id::point(cell.of.at.name)
        );
        Self {
            name: cell.name(),
            lock: cell.strategy,
            guard: cell.guard,
            fault: Localized::from(&fault),
        }
    }
}
