//! Turns a cell of the matrix into a scenario, and runs it on a testbed that it may share.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::server::DatabaseKind;
use flashlock_lab::{Lab, LabError};
use flashlock_platform::print_notice;
use flashlock_service::domain::activity::{Booking, Guard};
use flashlock_service::domain::strategy::{Family, StrategyKind};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::catalogue::outage;
use super::place::PAY;
use super::workload::{HOLD_MAX, RIVALS, Workload, lease, steady_sale};
use super::{Cell, Expect, FaultTestbed, Injection, Setup, topology};
use crate::definition::{
    self, Conditions, Configuration, Load, RunConditions, Subject, Trial, Variant,
};
use crate::journal;
use crate::lifecycle::{Ending, Experiment, Observation, Scenario};
use crate::record::Record;
use crate::testbed::Testbed;

const CELL_TIMEOUT: Duration = Duration::from_secs(60);
const ATTEMPTS_MAX: u32 = 2;
/// This outlasts the purchases of the victim and its rivals, which all want the same SKU.
const STOCK_PER_SKU_MIN: u32 = 8;
/// After this many failures to start a testbed, the cells that share it are not run.
const FAILED_STARTS_MAX: usize = 2;

/// Runs cells one after another, on one testbed for as long as they can share it.
pub(super) struct CellRunner<'a> {
    lab: &'a Lab,
    database: DatabaseKind,
    conditions: RunConditions,
    pub injection: Injection,
    testbed: Option<FaultTestbed>,
    /// The errors of the latest starts that failed in a row.
    failed_starts: Vec<String>,
    /// Limits how many of the runners that share it start a testbed at the same time.
    starts: Arc<Semaphore>,
    /// This runner's turn to start one, until it has.
    turn: Option<OwnedSemaphorePermit>,
}

/// One cell on the testbed of a [`CellRunner`].
struct CellRun<'a, 'lab> {
    runner: &'a mut CellRunner<'lab>,
    cell: &'a Cell,
}

/// Returns the setup of the cell's testbed. A dry run leaves out a seeded bug, which is a fault.
pub(super) fn setup(cell: &Cell, injection: Injection) -> Setup {
    match (cell.fault.setup, injection) {
        (Setup::Planted(_), Injection::DryRun) => Setup::Plain,
        (setup, _) => setup,
    }
}

impl<'a> CellRunner<'a> {
    pub(super) fn new(
        lab: &'a Lab,
        database: DatabaseKind,
        conditions: RunConditions,
        injection: Injection,
    ) -> Self {
        // MySQL initializes its data directory for several seconds, on all cores.
        let starts = match database {
            DatabaseKind::Mysql => 1,
            _ => Semaphore::MAX_PERMITS,
        };
        Self {
            starts: Arc::new(Semaphore::new(starts)),
            turn: None,
            lab,
            database,
            conditions,
            injection,
            testbed: None,
            failed_starts: Vec::new(),
        }
    }

    /// Returns a runner with the same settings, which starts a testbed of its own.
    pub(super) fn sibling(&self) -> Self {
        Self {
            starts: Arc::clone(&self.starts),
            ..Self::new(self.lab, self.database, self.conditions, self.injection)
        }
    }

    /// Runs `cell` and writes its journal to `file`. If it fails, its outcome is unknown.
    pub(super) async fn run(&mut self, cell: &Cell, file: &Path) -> io::Result<()> {
        let attempts_max = match self.injection {
            Injection::Enabled => ATTEMPTS_MAX,
            Injection::DryRun => 1,
        };
        let mut scenario = scenario(cell, self.database, attempts_max, file);
        scenario.trial = self.trial(cell);
        // The wait comes first, so that it does not count against the time limit of the start.
        if self.testbed.is_none() {
            self.turn = Arc::clone(&self.starts).acquire_owned().await.ok();
        }
        let mut run = CellRun { runner: self, cell };
        if let Ending::Failed(error) = scenario.run(&mut run).await? {
            print_notice(format_args!("{}: {error}", cell.name()));
        }
        Ok(())
    }

    /// Returns the trial of `cell` under the conditions, except for the number of processes: a
    /// scenario always has a victim and a rival.
    fn trial(&self, cell: &Cell) -> Trial {
        let mut trial = self.conditions.apply(trial(cell, self.database));
        trial.conditions.processes = None;
        if let Some(skus) = self.conditions.skus {
            // With fewer units, a purchase would lock all buckets instead of one.
            let is_segmented = trial.strategy() == StrategyKind::DbBuckets;
            let per_sku = if is_segmented {
                trial.load.stock
            } else {
                STOCK_PER_SKU_MIN
            };
            trial.load.stock = trial.load.stock.max(per_sku * u32::from(skus));
        }
        trial
    }

    /// Returns whether `cell` runs on replicated servers.
    pub(super) fn replicates(&self, cell: &Cell) -> bool {
        self.conditions.replicated || cell.is_outage()
    }

    async fn start(&self, cell: &Cell) -> Result<FaultTestbed, LabError> {
        let subject = self.trial(cell);
        let setup = setup(cell, self.injection);
        let mut topology = topology(self.lab, self.database, &subject, setup)?;
        if let Some(change) = cell.fault.topology {
            change(cell, &mut topology);
        }
        if let Some(options) = outage::server_options(cell) {
            topology.servers[1].add_options(&options);
        }
        if self.replicates(cell) {
            topology.replicate();
        }
        FaultTestbed::start(self.lab, self.database, topology).await
    }
}

impl Experiment for CellRun<'_, '_> {
    async fn prepare(&mut self) -> Result<Testbed, LabError> {
        let runner = &mut *self.runner;
        let _turn = runner.turn.take();
        let is_shared = self.cell.fault.topology.is_none();
        if let Some(used) = runner.testbed.take()
            && is_shared
            && !used.has_failed_over()
            && used.revive().await.is_ok()
        {
            return Ok(runner.testbed.insert(used).all.clone());
        }

        if let Some(error) = runner.failed_starts.get(FAILED_STARTS_MAX - 1) {
            return Err(LabError::other(error.as_str()));
        }
        let started = runner.start(self.cell).await;
        let testbed = started.inspect_err(|error| runner.failed_starts.push(error.to_string()))?;
        runner.failed_starts.clear();
        Ok(runner.testbed.insert(testbed).all.clone())
    }

    async fn run(&mut self, record: &Record) -> Result<Option<Observation>, LabError> {
        let testbed = self.runner.testbed.as_mut();
        let testbed = testbed.expect("the testbed is prepared");
        let workload = self.cell.fault.workload;
        let run = workload.run(testbed, self.cell, self.runner.injection, record);
        run.await.map(Some)
    }
}

fn scenario(cell: &Cell, database: DatabaseKind, attempts_max: u32, file: &Path) -> Scenario {
    let trial = trial(cell, database);
    Scenario {
        prediction: Some(prediction(cell, &trial)),
        trial,
        attempts_max,
        timeout: if cell.is_outage() {
            CELL_TIMEOUT + steady_sale::PATIENCE
        } else {
            CELL_TIMEOUT
        },
        file: file.to_path_buf(),
    }
}

fn trial(cell: &Cell, database: DatabaseKind) -> Trial {
    let is_lock = cell.strategy.spec().family == Family::Lock;
    let trial = Trial {
        subject: Subject::of_service(
            Configuration {
                guard: cell.guard,
                booking: match cell.fault.workload {
                    Workload::Backlog(_) => Booking::Async,
                    Workload::HeldRequest | Workload::StandbyLag | Workload::SteadySale => {
                        Booking::Sync
                    }
                },
                lease_ms: Some(cell.fault.lease_ms),
                is_unrenewed: !cell.fault.is_renewed,
                ..Configuration::plain(cell.strategy)
            },
            cell.variant(),
        ),
        workload: definition::Workload::Fault(format!(
            "{} at its {}",
            cell.fault.name, cell.of.at.name
        )),
        load: Load {
            skus: if cell.variant() == Some(Variant::SkuLocks) {
                2
            } else {
                1
            },
            // One unit is sold before the fault.
            stock: if cell.of.at.name == PAY.name {
                1 + RIVALS as u32
            } else {
                20
            },
            // A lock without a guard relies on its lease alone. On a busy machine, concurrent clients
            // could make it oversell without any injected fault.
            crowd: if is_lock && cell.guard == Guard::None {
                1
            } else {
                16
            },
            ..Load::default()
        },
        conditions: Conditions {
            database,
            ..Conditions::default()
        },
        ..Trial::default()
    };
    if cell.is_outage() {
        steady_sale::trial(trial)
    } else {
        trial
    }
}

fn prediction(cell: &Cell, trial: &Trial) -> journal::Cell {
    // Overselling (S1) also makes the orders disagree with the stock (S2).
    let oversold: &[_] = if cell.of.expect == Expect::Oversells {
        &["S1", "S2"]
    } else {
        &[]
    };
    let breaks = oversold.iter().chain(cell.fault.breaks);
    let recovery_max = if cell.is_outage() {
        outage::gap_max(cell.fault, trial)
    } else {
        let duration = lease(cell) * cell.fault.leases.max(1);
        duration.min(HOLD_MAX) + cell.fault.recovery
    };
    journal::Cell {
        name: cell.name().into(),
        breaks: breaks.map(|id| (*id).into()).collect(),
        recovery_ms_max: recovery_max.as_millis() as u64,
        why: cell.of.why.into(),
    }
}
