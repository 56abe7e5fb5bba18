//! What a comparison measures, and under which conditions.
//!
//! `flashlock compare` resolves its arguments into a [`Plan`], chooses its trials from it, and stores it in
//! `plan.json`. Reports and advice read it from there.

mod file;
mod vary;

use std::time::Duration;

use flashlock_lab::adapter::protocol::Backend;
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::{Booking, Guard};
use flashlock_service::domain::strategy::{Feature, StrategyKind};
use flashlock_trial::definition::{Arrivals, Design, Parameter, RunConditions, Target};
use serde::{Deserialize, Serialize, Serializer};
use strum::IntoEnumIterator;

pub use self::file::{NO_DESIGNS, Origin, PlanFile};
pub use self::vary::Vary;
use crate::requirements::{Requirements, is_zero};

/// The default number of service processes.
pub const PROCESSES: usize = 2;

/// The options of a comparison, with their defaults applied. `flashlock compare --help` describes each.
///
/// [`PlanFile`] is its stored form, which lacks the fields that only the run itself needs.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Plan {
    pub profile: Profile,
    /// Empty means all. See [`Self::subjects`].
    pub strategies: Vec<StrategyKind>,
    pub guards: Vec<Guard>,
    pub booking: Vec<Booking>,
    pub batch_max: Vec<u16>,
    /// The designs of ordinary transactions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ordinary: Vec<Design>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub locks: Vec<NamedLock>,
    /// The lease of every library, instead of its default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
    /// The time that the adapter of a lock may take to reply, in addition to a requested wait.
    #[serde(skip)]
    pub reply_timeout: Duration,

    /// Only the family is stored. `environment.json` tells MariaDB from MySQL.
    #[serde(serialize_with = "serialize_family")]
    pub database: DatabaseKind,
    pub servers: Servers,
    pub database_durability: Option<String>,
    pub lock_durability: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<Target>,
    #[serde(flatten)]
    pub conditions: RunConditions,
    pub vary: Option<Vary>,
    #[serde(skip_serializing_if = "is_zero")]
    pub extra_statements: u8,

    pub stock: u32,
    pub crowd: u16,
    /// The most clients that the run may choose by itself, given the limit of open files.
    #[serde(skip)]
    pub clients_max: u16,
    pub rate: Option<f64>,
    pub arrivals: Arrivals,
    /// The named rate of the steady load. Zero skips that stage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_rate: Option<f64>,
    #[serde(rename = "requirements", skip_serializing_if = "Option::is_none")]
    pub own_sale: Option<OwnSale>,

    /// The most blocks that a configuration gets.
    pub blocks: u16,
    pub capacity_blocks: u16,
    pub time_max_s: u64,
    pub seed: u64,
    /// The error rate of each test, if the run [is selective](Self::is_selective).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub significance_level: Option<f64>,
    /// Whether the delays that the run adds by default share their blocks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub interleaves_delays: bool,
    /// Whether the run leaves out the refusals and the real sales. See [`Self::has_map`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub omits_map: bool,
    /// Whether the libraries' sentinels have their default timeouts. Before version 0.8, they had shorter ones.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_default_sentinels: bool,
    /// The arrival rate of the steady load, once that stage has begun. It skips the rows that sell no faster.
    /// A run on a target has only [`Self::latency_rate`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steady_rate: Option<f64>,

    #[serde(skip)]
    pub named: Named,
}

/// Tells which options the user has given. A default yields to the machine, whereas a named value is binding.
#[derive(Debug, Clone, Copy, Default)]
pub struct Named {
    /// The database must then agree with a file of requirements, and be installed.
    pub database: bool,
    /// Their servers are then never skipped.
    pub strategies: bool,
    /// The default designs yield to the servers that the run has.
    pub ordinary: bool,
    pub guards: bool,
    pub booking: bool,
    /// The default delay yields to a database that has no network.
    pub delay: bool,
    /// Every configuration then gets that many.
    pub blocks: bool,
    /// The default of `--time-max-s` yields to what a ranking and a p99 need.
    pub budget: bool,
}

/// The sale of `--requirements`. The plan has its stock and its arrival rate.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OwnSale {
    /// The requirements that the report checks the candidates against.
    pub requirements: Requirements,
    /// The text of the file, which the run copies so that it can be repeated.
    #[serde(skip)]
    pub source: String,
}

/// One value of `--lock`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NamedLock {
    pub label: String,
    pub backend: Backend,
    /// The program and its arguments, quoted as for a shell.
    pub command: String,
}

/// A set of defaults that trades run time for coverage and precision.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// Throughput, latency, safety and outage of five locks and six other designs, at 1 ms; takes up to 5 minutes
    #[default]
    Quick,
    /// Adds the other designs and delays, the refusals, saturation, capacity and the map; takes 17 minutes
    Standard,
    /// Like standard, with narrower confidence intervals; takes an hour
    Thorough,
}

/// The servers that a comparison runs on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Servers {
    /// Start temporary servers
    #[default]
    Lab,
    /// Use the servers named by FLASHLOCK_DATABASE_URL and related variables. The database must be
    /// empty, or hold only the data of earlier comparisons, which is deleted
    Config,
}

impl Plan {
    /// Returns the selected strategies that the database supports, followed by the control.
    pub fn subjects(&self) -> Vec<StrategyKind> {
        let mut subjects = self.strategies.clone();
        if subjects.is_empty() {
            subjects.extend(StrategyKind::iter());
        }
        subjects.retain(|strategy| *strategy != StrategyKind::NoLock);
        subjects.retain(|strategy| {
            self.database != DatabaseKind::Sqlite || strategy.spec().supports(Feature::Sqlite)
        });
        subjects.push(StrategyKind::NoLock);
        subjects
    }

    pub fn varied_parameter(&self) -> Option<Parameter> {
        self.vary.as_ref().map(|vary| vary.parameter)
    }

    /// Returns whether `parameter` is varied, or fixed above zero.
    pub fn sets(&self, parameter: Parameter) -> bool {
        let mut fixed = self.conditions.fixed();
        self.varied_parameter() == Some(parameter)
            || fixed.any(|(name, value)| name == parameter && value > 0.0)
    }

    /// Returns the number of service processes to start, which in a sweep over them is the largest.
    pub fn processes(&self) -> usize {
        let sweep = self
            .vary
            .iter()
            .filter(|vary| vary.parameter == Parameter::Processes);
        let counts = sweep
            .flat_map(|vary| &vary.values)
            .map(|count| *count as usize);
        let fixed = self.conditions.processes.map_or(PROCESSES, usize::from);
        counts.max().unwrap_or(fixed)
    }

    /// Returns whether the run starts its own servers and services.
    pub fn is_in_lab(&self) -> bool {
        self.servers == Servers::Lab && self.target.is_none()
    }

    pub fn has_ordinary_transactions(&self) -> bool {
        !self.ordinary.is_empty() || !self.locks.is_empty()
    }

    /// Returns the number of rows in the table of locks: the libraries and the ordinary transactions.
    pub fn lock_row_count(&self) -> usize {
        if self.locks.is_empty() {
            return 0;
        }
        self.locks.len() + self.ordinary.len()
    }

    /// Returns whether slices measure throughput. An open loop has none to measure, and a sweep
    /// over the stock needs trials that sell out.
    pub fn has_slices(&self) -> bool {
        self.rate.is_none() && self.varied_parameter() != Some(Parameter::Stock)
    }

    /// Returns whether slow configurations get fewer slices than fast ones.
    pub fn is_selective(&self) -> bool {
        !self.named.blocks && self.profile == Profile::Quick && self.has_slices()
    }

    /// Returns whether the run measures what the map and `advise` predict from.
    pub fn has_map(&self) -> bool {
        !self.omits_map
    }
}

impl NamedLock {
    /// Splits the command into the program and its arguments.
    pub fn program(&self) -> Result<(String, Vec<String>), String> {
        let label = &self.label;
        let mut words = shlex::split(&self.command)
            .ok_or_else(|| format!("the command of {label} has an unclosed quote"))?
            .into_iter();
        let program = words.next();
        let program = program.ok_or_else(|| format!("the command of {label} is empty"))?;
        Ok((program, words.collect()))
    }
}

fn serialize_family<S: Serializer>(
    product: &DatabaseKind,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    product.family().serialize(serializer)
}
