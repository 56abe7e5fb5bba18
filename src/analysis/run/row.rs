//! Aggregates the repetitions of a trial into one row of results.

mod generator;
mod scenario;
mod stored;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use flashlock_document::text::Text;
use flashlock_document::timeline::Timeline;
use flashlock_document::{Point, Value};
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::{Booking, Guard};
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::check::{self, CHECKS, Finding, Verdict};
use flashlock_trial::definition::{CONTROL, Trial};
use flashlock_trial::fault::{PAUSE_UNDER_LOAD, is_standalone};
use flashlock_trial::history::History;
use flashlock_trial::journal::{self, Event, EventKind};
use flashlock_trial::lifecycle::FAILURE_PREFIX;
use flashlock_trial::metric;
use flashlock_trial::stored::StoredJournal;
use flashlock_trial::{metrics, stats};
use serde::{Serialize, Serializer};

pub(super) use self::stored::StoredRow;
use super::Group;
use super::fault::{Confirmation, add_violations};
use super::metrics::{ACCEPTANCE, Metrics, Samples, THROUGHPUT};
use super::suspension::Suspensions;

/// The id of the invariant that no more units are sold than were in stock.
pub const NO_OVERSELLING: &str = "S1";

/// The aggregated results of trials that differ only in their block (their repetition).
#[derive(Debug, Serialize)]
pub struct Row {
    /// The name that the trials share. It is unique within a run.
    pub name: String,
    /// The parameters of the first trial.
    pub trial: Trial,
    /// The metrics that could be computed, by name.
    pub figures: BTreeMap<&'static str, Value>,
    /// The worst finding of any trial, by invariant id.
    pub checks: BTreeMap<&'static str, Finding>,
    /// The number of trials, without throughput slices.
    pub trials: usize,
    /// The number of trials that oversold.
    pub oversold_in: usize,
    /// The number of trials that sold out, excluding void ones.
    pub sold_out_in: usize,
    /// The number of trials in which a server died unexpectedly or the run was suspended. Metrics exclude these.
    pub void: usize,
    /// The number of earlier attempts at a fault scenario that were checked too.
    pub(crate) retries: usize,
    #[serde(skip)]
    pub(crate) group: Group,
    /// The number of throughput slices.
    pub(crate) slices: usize,
    /// Whether a trial or a slice is void.
    #[serde(skip)]
    pub(crate) is_disturbed: bool,
    #[serde(skip)]
    pub(super) suspensions: Suspensions,
    #[serde(rename = "landed")]
    confirmation: Option<Confirmation>,
    /// The response to the request that a fault interrupted, followed by the scenario's reason.
    #[serde(rename = "fault")]
    pub(super) fault_note: Option<String>,
    #[serde(rename = "cell")]
    pub scenario: Option<journal::Cell>,
    #[serde(skip)]
    pub timeline: Option<Timeline>,
    /// The translatable form of [`Finding::says`], by invariant id.
    #[serde(skip)]
    pub(crate) descriptions: BTreeMap<&'static str, Text>,
    #[serde(skip)]
    pub(super) damaged_journals: Vec<String>,
    /// The number of service processes that the load was spread over.
    pub(crate) processes: usize,
    /// Whether the final state was read through the API of somebody's deployment.
    #[serde(skip)]
    pub(crate) is_remote: bool,
    /// `report.json` has the rates of each block, so that it supports the same paired tests.
    #[serde(serialize_with = "serialize_rates")]
    samples: BTreeMap<&'static str, Samples>,
    /// Units sold (y) by elapsed seconds (x), in a reader's own sale or through an outage.
    #[serde(skip)]
    pub(crate) sales_curve: Vec<Point>,
}

impl Row {
    /// Returns the row's strategy.
    pub fn strategy(&self) -> StrategyKind {
        self.trial.strategy()
    }

    pub fn database(&self) -> DatabaseKind {
        self.trial.conditions.database
    }

    /// Returns the names of the servers that the strategy needs in addition to the database.
    pub fn servers(&self) -> Vec<&'static str> {
        self.trial.server().into_iter().map(Into::into).collect()
    }

    /// Returns the point estimate of the metric `name`, if it was measured.
    pub fn figure(&self, name: &str) -> Option<f64> {
        self.metric(name).map(|metric| metric.value)
    }

    /// Returns the worst verdict on any invariant.
    pub fn worst(&self) -> Verdict {
        self.checks
            .values()
            .map(|finding| finding.verdict)
            .max()
            .unwrap_or(Verdict::Unknown)
    }

    /// Aggregates the journals in `dir` that `select` accepts into rows, sorted by fault, then
    /// strategy, then name. Only one row's journals are in memory at a time.
    pub(crate) fn read_all(
        dir: &Path,
        mut select: impl FnMut(&StoredJournal) -> bool,
    ) -> io::Result<Vec<Self>> {
        let mut rows = Vec::new();
        for (name, paths) in StoredJournal::list(dir)? {
            let journals = paths.iter().map(|path| StoredJournal::read(path));
            let mut journals = journals.collect::<io::Result<Vec<_>>>()?;
            journals.retain(&mut select);
            if !journals.is_empty() {
                rows.push(Self::new(name, journals));
            }
        }

        rows.sort_by_key(|row| {
            (
                row.trial.fault().map(String::from),
                row.strategy().spec().rank,
            )
        });
        Ok(rows)
    }

    /// Builds a row from at least one journal.
    fn new(name: String, mut journals: Vec<StoredJournal>) -> Self {
        journals.sort_by_cached_key(|journal| {
            (
                journal.trial.workload.is_slice(),
                journal.history().is_refusal_slice(),
            )
        });
        let all: Vec<_> = journals.iter().map(StoredJournal::history).collect();
        let (trials, slices) =
            all.split_at(all.partition_point(|history| !history.trial.workload.is_slice()));
        let order_slices = slices.partition_point(|history| !history.is_refusal_slice());
        let histories = if trials.is_empty() {
            &slices[..order_slices.max(1)]
        } else {
            trials
        };
        // The journals of a fault scenario are attempts, of which the last one stands for the row.
        let (retried, histories) = match histories[0].cell() {
            Some(_) => histories.split_at(histories.len() - 1),
            None => histories.split_at(0),
        };
        let first = &histories[0];
        let valid = || histories.iter().filter(|history| !history.is_void());

        let metrics = Metrics::of(histories, slices);
        let sales_s =
            metrics::outage::sales_s(first).unwrap_or_else(|| metrics::own_sale::sales_s(first));

        // Most invariants do not apply to a slice, so it counts only if something is wrong with it.
        let faulty_slices = slices.iter().filter(|slice| check::is_faulty_slice(slice));
        let mut evaluations = check::worst_evaluations(histories.iter().chain(faulty_slices));
        add_violations(&mut evaluations, retried, first);
        let (checks, descriptions) = evaluations
            .into_iter()
            .map(|(id, worst)| ((id, worst.finding), (id, worst.description)))
            .unzip();
        let mut notes = histories.iter().map(History::fault);
        let failure = notes.find(|note| failure_of(*note).is_some()).flatten();
        let damaged_journals = std::iter::zip(&journals, &all)
            .filter(|(_, history)| !history.is_whole() && failure_of(history.fault()).is_none())
            .filter_map(|(journal, _)| Some(journal.path.file_name()?.display().to_string()));

        Self {
            name,
            trial: first.trial.clone(),
            figures: metrics.values,
            checks,
            descriptions,
            damaged_journals: damaged_journals.collect(),
            trials: histories.len(),
            oversold_in: histories
                .iter()
                .filter(|history| has_oversold(history))
                .count(),
            sold_out_in: valid().filter(|history| history.is_sold_out()).count(),
            void: histories.len() - valid().count(),
            retries: retried.len(),
            group: Group::default(),
            slices: order_slices,
            is_disturbed: all.iter().any(History::is_void),
            suspensions: Suspensions::of(retried, &all[retried.len()..]),
            confirmation: Confirmation::of(first),
            fault_note: failure.or(first.fault()).map(String::from),
            scenario: first.cell().cloned(),
            timeline: super::timeline::reconstruct(first).filter(|_| has_injection_point(first)),
            processes: count_processes(first),
            is_remote: first.is_remote(),
            samples: metrics.samples,
            sales_curve: std::iter::zip(sales_s, 1..)
                .map(|(x, units)| Point {
                    x,
                    y: f64::from(units),
                })
                .collect(),
        }
    }

    /// Returns the metric `name` with its confidence interval, if it was measured.
    pub fn metric(&self, name: &str) -> Option<Value> {
        self.figures.get(name).copied()
    }

    /// Returns the orders per second under closed-loop load.
    pub fn throughput(&self) -> Option<Value> {
        self.metric(THROUGHPUT)
    }

    /// Returns the sold-out responses per second, from slices or else from the sell-out trials.
    pub fn refusals(&self) -> Option<Value> {
        self.metric(metrics::refusal::RATE)
            .or(self.metric(metric::ANSWERS_PER_S_AFTER))
    }

    /// Returns the rate at which buyers get a unit: acceptances with async booking, or else orders.
    pub fn intake(&self) -> Option<Value> {
        self.metric(ACCEPTANCE).or(self.throughput())
    }

    /// Returns the higher p99 of winners and losers, if this row is a reader's own sale.
    pub(crate) fn worst_p99_ms(&self) -> Option<f64> {
        let both = [metric::WINNER_P99_MS, metric::LOSER_P99_MS].map(|name| self.figure(name));
        both.into_iter().flatten().reduce(f64::max)
    }

    /// Returns whether orders share transactions. Runs without slices may predate the queue, which
    /// batches whatever `batch_max` is.
    pub fn is_batched(&self) -> bool {
        let has_queue = self.slices > 0 || self.trial.workload.is_own_sale();
        self.trial.batch_max() > 1
            || self.trial.is_ordinary_batch()
            || (self.trial.booking() == Booking::Async && has_queue)
    }

    /// Returns the highest sustainable orders per second, if this row is a capacity ramp.
    pub fn capacity(&self) -> Option<Value> {
        self.metric(metrics::CAPACITY.name)
    }

    /// Returns the ratio of this row's throughput to `other`'s, paired by block.
    pub(crate) fn throughput_ratio(&self, other: &Self) -> Option<Value> {
        super::value::mean_of(&stats::paired_ratios(self.rates()?, other.rates()?))
    }

    /// Returns the throughput in each block that measured it.
    pub(super) fn rates(&self) -> Option<&Samples> {
        self.samples.get(THROUGHPUT)
    }

    /// Returns the value of the metric `name` in each block that measured it.
    pub fn samples(&self, name: &str) -> Vec<f64> {
        self.samples
            .get(name)
            .into_iter()
            .flat_map(Samples::values)
            .copied()
            .collect()
    }

    /// Returns the number of units oversold in the worst trial.
    pub fn oversold_units(&self) -> i64 {
        self.checks[NO_OVERSELLING].count
    }

    pub fn has_guard(&self, guard: Guard) -> bool {
        self.trial.has_guard(guard)
    }

    pub(crate) fn has_configuration_of(&self, other: &Self) -> bool {
        let (own, other) = (&self.trial, &other.trial);
        own.subject.has_mechanism_of(&other.subject)
            && own.batch_max().max(1) == other.batch_max().max(1)
            && own.booking() == other.booking()
    }

    /// Returns whether both have the same configuration and the same value of a varied parameter.
    pub(crate) fn has_setting_of(&self, other: &Self) -> bool {
        self.has_configuration_of(other)
            && self.trial.conditions.varied == other.trial.conditions.varied
    }

    /// Returns whether the strategy is `no-lock`, which is expected to oversell.
    pub(crate) fn is_control(&self) -> bool {
        self.trial.strategy() == CONTROL
    }

    /// Returns whether the row is neither the control nor the A/A run.
    pub(crate) fn is_candidate(&self) -> bool {
        !self.is_control() && !self.trial.is_twin
    }

    /// Returns whether nothing stops a lock holder from writing after its lease has expired.
    pub(crate) fn is_unguarded_lock(&self) -> bool {
        self.strategy().has_lock() && self.has_guard(Guard::None)
    }

    /// Returns whether this is the unguarded control and it oversold in every trial, which shows
    /// that the load exposes races.
    pub(crate) fn validates_load(&self) -> bool {
        self.is_control() && self.has_guard(Guard::None) && self.oversold_in == self.trials
    }

    /// Returns why the row's fault scenario or library could not be run, if it could not.
    pub fn failure(&self) -> Option<&str> {
        failure_of(self.fault_note.as_deref())
    }

    /// Returns whether a journal lacks the final state of the gate.
    pub(crate) fn lacks_gate(&self) -> bool {
        self.checks.values().any(Finding::lacks_gate)
    }
}

fn failure_of(fault_note: Option<&str>) -> Option<&str> {
    fault_note?.strip_prefix(FAILURE_PREFIX)
}

/// Returns whether the fault interrupted a known step of one request, as a timeline requires.
fn has_injection_point(history: &History) -> bool {
    history.cell().is_none_or(|scenario| {
        !scenario.name.starts_with(PAUSE_UNDER_LOAD) && !is_standalone(&scenario.name)
    })
}

/// Counts the service processes, each of which is sampled once before the first phase.
fn count_processes(history: &History) -> usize {
    history
        .events
        .iter()
        .take_while(|Event(_, _, kind)| !matches!(kind, EventKind::Phase(_)))
        .filter(|Event(_, by, kind)| by == "flashlock" && matches!(kind, EventKind::Work(_)))
        .count()
}

fn has_oversold(history: &History) -> bool {
    CHECKS.iter().any(|check| {
        check.id == NO_OVERSELLING && check.judge(history).verdict == Verdict::Violated
    })
}

fn serialize_rates<S: Serializer>(
    samples: &BTreeMap<&'static str, Samples>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(samples.iter().filter(|(name, _)| **name == THROUGHPUT))
}
