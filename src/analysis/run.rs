//! The results of a run, computed from its journals. Reports and advice both read this model.
//!
//! A *configuration* is a strategy with a guard, a booking mode and a batch size. A *trial* is one
//! sale with one configuration and one load. A *block* runs every trial once, in random order, and
//! a [`Row`] aggregates a trial's repetitions across blocks. Throughput comes from *slices*, short
//! timed trials that belong to the row of their configuration's sell-out trials.
//!
//! | Modules | Job |
//! |---|---|
//! | `published` | Restores a run from its `report.json` alone |
//! | `row`, `metrics`, `value` | Aggregate trials into rows, whose metrics have confidence intervals |
//! | `group` | Selects rows by their subject and workload |
//! | `significance`, `saturation`, `model`, `stall` | Decide which row is faster, tell a limit from a lower bound, fit the round trips, and derive the stalls |
//! | `rates`, `spike`, `locks` | Give the rates that every answer rests on, and list the real sales and the libraries |
//! | `fault`, `timeline` | Describe the result of a fault scenario, and what each process did |
//! | `coverage`, `suspension`, `outcome` | Compare the run with its plan, count its suspended trials, and give its overall result |

mod condition;
mod coverage;
mod design;
mod fault;
mod group;
mod label;
mod locks;
mod metrics;
mod model;
mod outcome;
mod published;
mod rates;
mod row;
mod saturation;
mod significance;
mod spike;
mod stall;
mod steady;
mod suspension;
pub(crate) mod timeline;
mod value;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use flashlock_document::{Outcome, Value};
use flashlock_lab::server::{DatabaseKind, Durability};
use flashlock_platform::facts::Facts;
use flashlock_platform::files::{file_error, read_json};
use flashlock_service::domain::activity::{Booking, Guard};
pub(crate) use flashlock_trial::DURABILITY_FIELD;
use flashlock_trial::check::Verdict;
use flashlock_trial::definition::{Design, Subject, Workload};
pub(crate) use flashlock_trial::metrics::TYPICAL_LOAD_PERCENT;
use flashlock_trial::metrics::{HARNESS_CORES, SLO_LATENCY_MS, refusal};
use flashlock_trial::run_directory::{FAILED_SECTION, LibraryFacts};
use flashlock_trial::{STAND_IN_FIELD, metric};

pub(crate) use self::condition::Condition;
pub(crate) use self::design::Alternative;
pub(crate) use self::fault::{Expectation, FaultVerdict};
pub(crate) use self::group::Group;
pub(crate) use self::metrics::ACCEPTANCE;
pub use self::metrics::THROUGHPUT;
pub(crate) use self::model::Model;
pub(crate) use self::outcome::outcome_of;
#[cfg(test)]
pub(crate) use self::published::load_extract;
pub(crate) use self::published::{load_built_in, load_run_or_report};
pub(crate) use self::rates::{Rate, Rates};
pub use self::row::{NO_OVERSELLING, Row};
pub(crate) use self::significance::{Incomparable, Standing};
pub(crate) use self::stall::Stall;
pub(crate) use self::value::Difference;
use crate::plan::{Origin, Plan, PlanFile};

/// Above this share of the cores, work waits for a processor. The kernel uses much of the rest.
const BUSY_SHARE_MIN: f64 = 0.7;

/// The checked and aggregated results of one `compare` or `faults` command.
#[derive(Debug)]
pub struct Run {
    /// The overall result.
    pub outcome: Outcome,
    pub origin: Origin,
    /// The options of a comparison. Any other run has the default.
    pub plan: Plan,
    pub(crate) plan_file: PlanFile,
    /// The versions and settings of the machine and each server, from `environment.json`.
    pub environment: BTreeMap<String, Facts>,
    /// These are sorted by their [`Group`].
    rows: Vec<Row>,
}

/// Reads the run in `dir`, checks its invariants and computes its metrics.
///
/// Fails if a journal, `plan.json` or `environment.json` cannot be read.
pub fn load(dir: &Path) -> io::Result<Run> {
    from_rows(dir, Row::read_all(dir, |_| true)?)
}

/// Like [`load`], for a comparison that is still running. It is ranked as if its remaining stages,
/// including the faults, will pass.
pub fn load_in_progress(dir: &Path) -> io::Result<Run> {
    let mut run = load(dir)?;
    run.origin = Origin::InProgress;
    Ok(run)
}

/// Like [`load`], but takes every metric from the sell-out trials.
pub(crate) fn load_without_slices(dir: &Path) -> io::Result<Run> {
    from_rows(
        dir,
        Row::read_all(dir, |journal| !journal.trial.workload.is_slice())?,
    )
}

fn from_rows(dir: &Path, rows: Vec<Row>) -> io::Result<Run> {
    let path = dir.join("plan.json");
    let plan_file = read_json(&path)?;
    let environment = read_json(&dir.join("environment.json"))?;
    assemble(plan_file, environment, rows).map_err(|error| file_error(&path, error))
}

/// Fails if `plan_file` is not a plan.
fn assemble(
    plan_file: PlanFile,
    environment: BTreeMap<String, Facts>,
    rows: Vec<Row>,
) -> io::Result<Run> {
    let mut run = Run {
        outcome: outcome_of(&rows),
        origin: plan_file.origin()?,
        plan: plan_file.plan()?,
        plan_file,
        environment,
        rows,
    };

    if run.outcome == Outcome::Held && run.environment.contains_key(FAILED_SECTION) {
        run.outcome = Outcome::Unknown;
    }

    let version = run.database_fact("version");
    let in_mysql_family = version.map(DatabaseKind::of_mysql_family);
    for row in &mut run.rows {
        let database = &mut row.trial.conditions.database;
        if *database == DatabaseKind::Mariadb {
            *database = in_mysql_family.unwrap_or(*database);
        }
        row.group = Group::of(row, &run.plan);
    }
    run.rows.sort_by_key(|row| row.group);
    run.add_round_trips();
    Ok(run)
}

impl Run {
    /// Returns the candidate configurations: the results without the control and the A/A run.
    pub(crate) fn choices(&self) -> impl Iterator<Item = &Row> {
        self.results().iter().filter(|row| row.is_candidate())
    }

    /// Returns whether the run can recommend anything. An inconclusive check rules out only its own
    /// configuration, whereas a violation casts doubt on all.
    pub fn is_ranked(&self) -> bool {
        matches!(self.outcome, Outcome::Held | Outcome::Unknown) && !self.is_partial()
    }

    /// Returns the ordinary transactions that ran beside the results, starting with the simplest.
    pub fn ordinary(&self) -> impl Iterator<Item = &Row> {
        Design::all().filter_map(|design| {
            let mut rows = self
                .loads()
                .iter()
                .filter(|row| !row.trial.workload.is_load_test());
            rows.find(|row| {
                row.trial.design() == Some(design) && row.trial.conditions.varied.is_none()
            })
        })
    }

    /// Returns whether `row` kept so much of the machine busy that a faster one would raise its rate.
    pub(crate) fn is_processor_bound(&self, row: &Row) -> bool {
        // The spike has no throughput, and must do its work while the buyers arrive.
        let orders_per_s = match row
            .trial
            .load
            .lasts_ms
            .filter(|_| row.trial.workload.checks_model())
        {
            Some(ms) => row
                .figure(metric::UNITS_SOLD)
                .map(|units| units * 1e3 / ms as f64),
            None => row.figure(THROUGHPUT),
        };
        let per_order = row.figure(metric::CPU_US).zip(orders_per_s);
        let used = per_order.map(|(cpu_us, rate)| cpu_us * rate / 1e6);
        // Without the time of the delay proxy, the buyers' is the closest.
        let harness = row
            .figure(HARNESS_CORES.name)
            .or(row.figure(metric::BUYERS_CORES));
        self.is_busy(used.unwrap_or_default() + harness.unwrap_or_default())
    }

    /// Like [`Self::is_processor_bound`], for the rate of refusals.
    pub(crate) fn are_refusals_processor_bound(&self, row: &Row) -> bool {
        row.figure(refusal::CORES)
            .is_some_and(|used| self.is_busy(used))
    }

    fn is_busy(&self, used: f64) -> bool {
        let cores = self
            .machine_fact("cores")
            .and_then(|cores| cores.parse::<f64>().ok());
        cores.is_some_and(|cores| used >= cores * BUSY_SHARE_MIN) && !self.is_remote()
    }

    /// Returns the A/A comparison: the configuration that ran twice in each block, and the ratio
    /// of its second throughput to its first. The ratio's distance from 1 is measurement noise.
    pub(crate) fn band(&self) -> Option<(&Row, Value)> {
        let (original, repeat) = self.a_a_run(Condition::BASE)?;
        Some((original, repeat.throughput_ratio(original)?))
    }

    /// Returns the results of `row`'s configuration at `percent` of its capacity.
    pub(crate) fn under_load(&self, row: &Row, percent: u8) -> Option<&Row> {
        self.with_workload(row, Workload::Latency { percent })
    }

    /// Returns the stepped load ramp that measured the capacity of `row`'s configuration.
    pub(crate) fn stairs(&self, row: &Row) -> Option<&Row> {
        self.loads()
            .iter()
            .find(|load| load.capacity().is_some() && load.has_setting_of(row))
    }

    /// Returns the highest sustainable rate of `row`'s configuration, in orders per second.
    pub fn capacity(&self, row: &Row) -> Option<Value> {
        self.stairs(row)?.capacity()
    }

    /// Returns whether the trial at a fraction of `row`'s capacity exceeded the latency that defines it.
    pub(crate) fn is_capacity_refuted(&self, row: &Row) -> bool {
        self.under_load(row, TYPICAL_LOAD_PERCENT)
            .is_some_and(|load| {
                // A short trial has too few orders for the higher percentiles.
                let percentiles = [
                    metric::BOOKED_P50_MS,
                    metric::BOOKED_P90_MS,
                    metric::BOOKED_P99_MS,
                ];
                percentiles
                    .iter()
                    .any(|name| load.figure(name) > Some(SLO_LATENCY_MS))
            })
    }

    /// Returns the fault scenarios with `row`'s strategy, variant and guard.
    pub fn faults_of<'a>(&'a self, row: &'a Row) -> impl Iterator<Item = &'a Row> {
        self.faults()
            .iter()
            .filter(|fault| fault.trial.subject.has_mechanism_of(&row.trial.subject))
    }

    /// Returns the durability classes of `row`'s lock server, if it has one, and of its database.
    /// A class is `fsync`, `second`, `memory` or `unknown`.
    pub fn durability(&self, row: &Row) -> (Option<&str>, &str) {
        let class_of = |server: &str| {
            Some(
                self.environment
                    .get(server)?
                    .get(DURABILITY_FIELD)?
                    .as_str(),
            )
        };
        let lock = match &row.trial.subject {
            Subject::Library { label, .. } => class_of(&LibraryFacts::section_name(label)),
            _ => row.servers().first().and_then(|server| class_of(server)),
        };
        let database = match row.database().family() {
            // The service opens SQLite with `synchronous = FULL`.
            DatabaseKind::Sqlite => "fsync",
            database => class_of(&database.to_string()).unwrap_or("unknown"),
        };
        (lock, database)
    }

    /// Returns the durability class of an acknowledged purchase: that of Redis with async booking,
    /// and otherwise that of the database. Throughput is comparable only within a class.
    pub fn class(&self, row: &Row) -> &str {
        let (lock, database) = self.durability(row);
        lock.filter(|_| row.trial.booking() == Booking::Async)
            .unwrap_or(database)
    }

    /// Returns the worst verdict on `row` under load and under faults, ignoring the invariants
    /// that did not apply.
    ///
    /// A lock without fencing is at best [`Verdict::Unknown`] until a fault has tested it, because
    /// load alone does not make a holder outlive its lease.
    pub fn verdict(&self, row: &Row) -> Verdict {
        let is_unfenced = row.strategy().has_lock() && !row.has_guard(Guard::Fence);
        let is_untested = is_unfenced && self.confirmed_faults(row).next().is_none();
        let best_possible = if is_untested {
            Verdict::Unknown
        } else {
            Verdict::Ok
        };

        self.faults_of(row)
            .map(Row::worst_under_fault)
            .chain([row.worst()])
            .filter(|verdict| *verdict != Verdict::NotTried)
            .fold(best_possible, Verdict::max)
    }

    /// Returns [`Self::class`] as an enum, or `None` if the server did not report it.
    pub(crate) fn purchase_durability(&self, row: &Row) -> Option<Durability> {
        match self.class(row) {
            "memory" => Some(Durability::Memory),
            "second" => Some(Durability::Second),
            "fsync" => Some(Durability::Fsync),
            _ => None,
        }
    }

    /// Returns the database that the run used, unless it has no journals.
    pub fn database(&self) -> Option<DatabaseKind> {
        let mut rows = self.rows().iter();
        rows.next().map(|row| row.database())
    }

    pub(crate) fn is_in_progress(&self) -> bool {
        matches!(self.origin, Origin::InProgress)
    }

    pub(crate) fn is_comparison(&self) -> bool {
        !matches!(self.origin, Origin::Faults(_) | Origin::Other)
    }

    /// Returns whether the run drove somebody's deployment through its API.
    pub(crate) fn is_remote(&self) -> bool {
        self.plan.target.is_some()
    }

    /// Returns whether `row` is a fenced lock on a target. No fault can run there, so the fault matrix has to
    /// show its safety.
    pub(crate) fn relies_on_fault_matrix(&self, row: &Row) -> bool {
        self.is_remote() && row.has_guard(Guard::Fence) && row.strategy().evidence().count() > 0
    }

    /// Returns whether a fault, in this run or else in the fault matrix, has tested `row`.
    pub(crate) fn is_tested_by_fault(&self, row: &Row) -> bool {
        self.confirmed_faults(row).next().is_some() || self.relies_on_fault_matrix(row)
    }

    /// Returns whether the run is a reader's own sale (`--requirements`).
    pub(crate) fn is_own_sale(&self) -> bool {
        self.plan.own_sale.is_some()
    }

    /// Returns whether MariaDB ran because MySQL was requested and not installed.
    pub(crate) fn has_stand_in(&self) -> bool {
        self.database_fact(STAND_IN_FIELD).is_some()
    }

    /// Returns a field of the machine's section in `environment.json`.
    pub(crate) fn machine_fact(&self, name: &str) -> Option<&str> {
        self.environment
            .get("machine")?
            .get(name)
            .map(String::as_str)
    }

    /// Returns a field of the database's section in `environment.json`.
    pub(crate) fn database_fact(&self, name: &str) -> Option<&str> {
        let families = [DatabaseKind::Postgres, DatabaseKind::Mariadb];
        let mut sections = families.iter();
        let facts = sections.find_map(|family| self.environment.get(&family.to_string()))?;
        facts.get(name).map(String::as_str)
    }

    /// Returns whether slices measured the throughput.
    pub fn has_slices(&self) -> bool {
        self.results().iter().any(|row| row.slices > 0)
    }

    /// Returns the scenarios of `row` in which an independent observation confirmed the fault.
    pub(crate) fn confirmed_faults<'a>(&'a self, row: &'a Row) -> impl Iterator<Item = &'a Row> {
        // Async booking has steps of its own, which a scenario without it never reaches.
        let covers =
            |fault: &Row| [Booking::Sync, fault.trial.booking()].contains(&row.trial.booking());
        self.faults_of(row)
            .filter(move |fault| fault.is_fault_confirmed() && covers(fault))
    }

    /// Returns the confirmed scenarios in which `row` did not oversell.
    pub(crate) fn survived_faults<'a>(&'a self, row: &'a Row) -> impl Iterator<Item = &'a Row> {
        self.confirmed_faults(row)
            .filter(|fault| fault.oversold_units() == 0)
    }
}
