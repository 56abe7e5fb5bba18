//! The options of a comparison, and the trials that they expand to.
//!
//! A lock without a guard has a slice in every tenth block if it also runs with one. In a run of 20 or more
//! fixed blocks, an unbatched lock that also runs batched has one in every second block after the fifth. In
//! such a run, variants and ordinary transactions have a slice in every second block too.

mod conditions;
mod design;
mod options;
mod ordinary;
mod spike;
mod stages;
mod subject;
mod target;
mod trial;
mod variant;
mod vary;
mod workload;

use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::server::redis::{REDIS, REDLOCK};
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_lab::server::{Database, ServerKind};
use flashlock_service::domain::activity::{Booking, Guard};
use flashlock_service::domain::strategy::{Feature, Server, StrategyKind};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

pub use self::conditions::{CROSS_ZONE_RTT_MS, Conditions, FITTED_RTT_MS};
pub(crate) use self::design::Design;
pub use self::design::{Contention, Deduction, Front};
pub use self::options::locks::{LOCKS_FIELD, NamedLock};
pub use self::options::steady::{LATENCY_RATE_FIELD, STEADY_BLOCKS, STEADY_BUYERS};
pub use self::options::{
    ALPHA_FIELD, CompareOptions, DEFAULT_BUDGET_FIELD, INTERLEAVED_FIELD, OwnSale, PROCESSES,
};
pub use self::ordinary::EXTRA_STATEMENTS_MAX;
pub use self::stages::UNLIMITED_STOCK;
pub use self::subject::{Listing, Subject, Transactions};
pub use self::target::{Target, TargetOptions};
pub use self::trial::Complexity;
pub use self::trial::Trial;
pub use self::variant::Variant;
pub use self::vary::Parameter;
pub use self::vary::Vary;
pub use self::workload::{Purpose, Workload};

/// The name of the negative control, which sells without a lock. If it does not oversell, the
/// workload exposes no races and the run is not valid.
pub const CONTROL: &str = "no-lock";
/// The control's largest stock. Lost updates would keep it from selling out a larger one.
const CONTROL_STOCK_MAX: u32 = 200;

/// Returns the servers that `strategy` needs in addition to the database.
pub fn servers_of(strategy: StrategyKind) -> &'static [&'static ServerKind] {
    kinds_of(strategy.spec().server)
}

/// Returns the lab's definition of `server`, if there is a server.
pub fn kinds_of(server: Option<Server>) -> &'static [&'static ServerKind] {
    match server {
        Some(Server::Redis) => &[&REDIS],
        Some(Server::Redlock) => &[&REDLOCK],
        Some(Server::Zookeeper) => &[&ZOOKEEPER],
        Some(Server::Etcd) => &[&ETCD],
        None => &[],
    }
}

/// Returns the name of `guard` in options, journals and cell names.
pub(super) fn guard_name(guard: Guard) -> &'static str {
    match guard {
        Guard::None => "none",
        Guard::Lease => "lease",
        Guard::Fence => "fence",
    }
}

/// A set of defaults that trades run time for coverage and precision.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// Safety, latency, and throughput with and without batching, on loopback and at 1 ms; takes 10 to 12 minutes
    #[default]
    Quick,
    /// Adds capacity, the whole flow and the optional designs; takes 16 minutes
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

/// The arrival process of an open-loop workload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Arrivals {
    /// Evenly spaced requests
    Constant,
    /// Independent requests at random intervals
    #[default]
    Poisson,
    /// 10% of the rate for one second, then the full rate, as when a sale opens
    Step,
    /// A ramp: the rate rises by 20% each second until the service is overloaded
    Stairs,
}

/// The options of `flashlock compare`.
#[derive(Debug, Clone, clap::Args, Serialize, Deserialize)]
pub struct Plan {
    /// Set of defaults for the other options
    #[arg(long, value_enum, default_value_t)]
    pub profile: Profile,
    /// Strategies to compare (default: all that are installed). The first is the baseline, and the
    /// control no-lock is always included
    #[arg(long, value_delimiter = ',')]
    pub strategies: Vec<StrategyKind>,
    /// Protections against a holder that writes after its lease has expired (lock strategies only)
    #[arg(long, value_delimiter = ',', default_value = "none,fence")]
    #[arg(value_parser = ["none", "lease", "fence"])]
    pub guards: Vec<String>,
    /// When to respond: after the database commit (sync), or after Redis has reserved the stock
    /// (async, gate strategies only)
    #[arg(long, value_delimiter = ',')]
    #[arg(default_value = "sync,async")]
    pub booking: Vec<Booking>,
    /// Maximum number of purchases per critical section; 1 disables batching
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u16).range(1..=256))]
    #[arg(default_value = "1,64")]
    pub batch_max: Vec<u16>,
    /// Database that stores the orders
    #[arg(long, value_enum, default_value_t)]
    pub database: Database,
    /// Servers to run on: temporary ones (lab), or those in FLASHLOCK_DATABASE_URL and related variables
    /// (config), where the data of earlier comparisons is deleted
    #[arg(long, value_enum, default_value_t)]
    pub servers: Servers,
    /// Durability of acknowledged database writes, if the server can configure it
    #[arg(long, value_parser = ["memory", "second", "fsync"])]
    pub database_durability: Option<String>,
    /// Durability of acknowledged lock server writes, if the server can configure it
    #[arg(long, value_parser = ["memory", "second", "fsync"])]
    pub lock_durability: Option<String>,
    /// Run every strategy at each value of one parameter: rtt_ms, hold_ms, crowd, stock, skus or
    /// processes
    #[arg(long, value_name = "NAME=VALUE,…")]
    pub vary: Option<Vary>,
    /// Number of repetitions. Each block measures every configuration in a new random order. Without
    /// this option, the quick profile measures five, and ten of the fast configurations
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1000))]
    #[arg(default_value = "25", hide_default_value = true)]
    #[arg(default_value_if("profile", "standard", "75"))]
    #[arg(default_value_if("profile", "thorough", "300"))]
    pub blocks: u16,
    /// Number of additional blocks that measure the finalists' capacity and latency
    #[arg(long, value_parser = clap::value_parser!(u16).range(0..=100))]
    #[arg(default_value = "0")]
    #[arg(default_value_if("profile", "standard", "1"))]
    #[arg(default_value_if("profile", "thorough", "8"))]
    pub capacity_blocks: u16,
    /// Time budget in seconds. Blocks that would exceed it are skipped, but the first always runs,
    /// or the first five if this option is not given
    #[arg(long, default_value = "240")]
    #[arg(default_value_if("profile", "standard", "720"))]
    #[arg(default_value_if("profile", "thorough", "3500"))]
    pub time_max_s: u64,
    /// Units of stock per sell-out trial (at most 200 for the control)
    #[arg(long, value_parser = clap::value_parser!(u32).range(20..=1_000_000))]
    #[arg(default_value = "100")]
    #[arg(default_value_if("profile", "standard", "200"))]
    #[arg(default_value_if("profile", "thorough", "500"))]
    pub stock: u32,
    /// Number of concurrent clients in the closed-loop workload
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub crowd: u16,
    /// Use an open-loop workload with this many buyers per second
    #[arg(long, value_parser = parse_rate)]
    pub rate: Option<f64>,
    /// Arrival process of the open-loop workload
    #[arg(long, value_enum, default_value_t)]
    pub arrivals: Arrivals,
    /// Seed for the order of trials and the arrival times (random by default)
    #[arg(long, default_value_t = rand::random_range(0..1_000_000), hide_default_value = true)]
    pub seed: u64,
}

fn parse_rate(text: &str) -> Result<f64, String> {
    let rate = text
        .parse()
        .ok()
        .filter(|rate| (0.1..=100_000.0).contains(rate));
    rate.ok_or_else(|| "expected 0.1 to 100,000 buyers per second".to_string())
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
            self.database != Database::Sqlite || strategy.spec().supports(Feature::Sqlite)
        });
        subjects.push(StrategyKind::NoLock);
        subjects
    }

    pub fn varied_parameter(&self) -> Option<Parameter> {
        self.vary.as_ref()?.parameter()
    }

    /// Returns the largest process count in a sweep over `processes`, or `default` without such a
    /// sweep.
    pub fn services_max(&self, default: usize) -> usize {
        let varied = self
            .vary
            .iter()
            .filter(|vary| vary.parameter() == Some(Parameter::Processes))
            .flat_map(|vary| &vary.values);
        varied.map(|count| *count as usize).max().unwrap_or(default)
    }

    /// Returns the sell-out trials of a block, including those of a sweep, in random order.
    ///
    /// A fixed order would confound a strategy with its position, and an alternating order could
    /// align with periodic noise on the machine.
    pub fn trials(&self, block: u16) -> Vec<Trial> {
        let mut trials: Vec<Trial> = self
            .subjects()
            .into_iter()
            .flat_map(|strategy| self.configurations(strategy, block))
            .collect();
        let baseline = trials.iter().find(|trial| !self.is_secondary(trial));
        trials.push(Trial {
            is_twin: true,
            ..baseline.unwrap_or(&trials[0]).clone()
        });

        trials.extend(self.variants(block));

        if let Some(vary) = &self.vary {
            let swept: Vec<_> = trials
                .iter()
                .filter(|trial| trial.kind() != StrategyKind::NoLock && !trial.has_checkout())
                .flat_map(|trial| vary.sweep(trial))
                .collect();
            trials.extend(swept);
        }

        trials.shuffle(&mut StdRng::seed_from_u64(self.seed_of(block)));
        trials
    }

    /// Returns the seed of `block`. Runs with adjacent seeds share none.
    fn seed_of(&self, block: u16) -> u64 {
        self.seed ^ (u64::from(block) << 32)
    }

    /// Returns a trial for each selected combination of settings that `strategy` supports.
    fn configurations(&self, strategy: StrategyKind, block: u16) -> Vec<Trial> {
        let is_control = strategy == StrategyKind::NoLock;
        let stock = if is_control {
            self.stock.min(CONTROL_STOCK_MAX)
        } else {
            self.stock
        };
        // One batch size is enough to show that the control oversells.
        let batches = if is_control {
            &self.batch_max[..1]
        } else {
            &self.batch_max
        };
        let bookings = if strategy.spec().supports(Feature::AsyncBooking) {
            self.booking.as_slice()
        } else {
            &[Booking::Sync]
        };

        let mut trials = Vec::new();
        for &booking in bookings {
            for &batch_max in batches {
                // The batch size does not apply to async booking, so `quick` runs only one size.
                if self.profile == Profile::Quick && self.repeats_async(booking, batch_max) {
                    continue;
                }
                for guard in self.guards_of(strategy, block) {
                    trials.push(Trial {
                        strategy: strategy.to_string(),
                        guard: guard.to_string(),
                        booking,
                        batch_max,
                        stock,
                        ..self.workload(block)
                    });
                }
            }
        }
        trials
    }

    /// Returns the fields that all trials of a block share.
    fn workload(&self, block: u16) -> Trial {
        Trial {
            block,
            database: self.database,
            stock: self.stock,
            skus: 1,
            crowd: self.crowd,
            rate: self.rate,
            arrivals: self.arrivals,
            seed: self.seed_of(block),
            ..Trial::default()
        }
    }

    /// Returns whether async booking also runs with a larger batch size, which behaves the same.
    pub(super) fn repeats_async(&self, booking: Booking, batch_max: u16) -> bool {
        booking == Booking::Async && self.batch_max.iter().any(|other| *other > batch_max)
    }

    /// Returns the names of the guards with which `strategy` runs in `block`.
    fn guards_of(&self, strategy: StrategyKind, block: u16) -> Vec<&str> {
        let unguarded = guard_name(Guard::None);
        let mut guards: Vec<&str> = self.guards.iter().map(String::as_str).collect();

        // The control must always run without a guard, or it would not oversell. With fencing, its
        // writers invalidate each other until the sale times out, so that runs at most once.
        let is_plain_control = strategy == StrategyKind::NoLock
            && (block > 0 || self.vary.is_some() || !guards.contains(&unguarded));
        if is_plain_control || !strategy.spec().supports(Feature::LockSettings) {
            return vec![unguarded];
        }

        // One sell-out trial is enough for a lock that also runs with a guard.
        let is_brief = self.profile == Profile::Quick || self.has_slices();
        if is_brief && block > 0 && guards.iter().any(|guard| *guard != unguarded) {
            guards.retain(|guard| *guard != unguarded);
        }
        guards
    }

    /// Returns one trial per strategy except the control, in random order, for the whole-flow and
    /// expiry trials.
    ///
    /// Each uses the strongest selected guard, the largest batch size, and synchronous booking if
    /// selected. Unless options change them, these are the service's defaults.
    pub fn defaults(&self, block: u16) -> Vec<Trial> {
        let subjects = self
            .subjects()
            .into_iter()
            .filter(|strategy| *strategy != StrategyKind::NoLock);
        let is_sync = |trial: &Trial| {
            trial.booking == Booking::Sync || !self.booking.contains(&Booking::Sync)
        };
        let mut trials: Vec<_> = subjects
            .filter_map(|strategy| {
                self.configurations(strategy, block)
                    .into_iter()
                    .filter(is_sync)
                    .max_by_key(|trial| (trial.guard_strength(), trial.batch_max))
            })
            .collect();
        trials.shuffle(&mut StdRng::seed_from_u64(self.seed_of(block)));
        trials
    }
}

#[cfg(test)]
pub(super) mod tests {
    use clap::{Args, FromArgMatches};

    use super::*;

    pub(crate) fn plan(options: &[&str]) -> Result<Plan, clap::Error> {
        let command = Plan::augment_args(clap::Command::new("compare").no_binary_name(true));
        Plan::from_arg_matches(&command.try_get_matches_from(options)?)
    }

    /// The A/A run has the same configuration as the baseline, including its guard.
    #[test]
    fn the_aa_run_repeats_the_baseline() {
        let plan = plan(&[
            "--strategies",
            "redis-set-nx,db-version",
            "--guards",
            "fence",
            "--batch-max=1",
        ])
        .unwrap();
        let trials = plan.trials(0);
        let repeat = trials.iter().find(|trial| trial.is_twin).unwrap();
        assert_eq!(repeat.name(), "redis-set-nx + fence (again)");
        assert_eq!(trials.len(), 4, "the control is included");
        assert!(
            trials.iter().any(|trial| trial.name() == CONTROL),
            "the control has no guard"
        );
    }

    #[test]
    fn the_trial_order_depends_on_seed_and_block() {
        let order = |seed: &str, block| {
            let trials = plan(&["--seed", seed]).unwrap().trials(block);
            trials.iter().map(Trial::name).collect::<Vec<_>>()
        };
        assert_eq!(order("1", 0), order("1", 0));
        assert_ne!(order("1", 0), order("1", 1));
        assert_ne!(order("1", 0), order("2", 0));
    }

    #[test]
    fn the_defaults_have_the_strongest_guard_in_any_order() {
        for guards in ["--guards=fence,lease,none", "--guards=none,fence,lease"] {
            let plan = plan(&["--strategies=redlock", "--batch-max=64,1", guards]).unwrap();
            assert_eq!(plan.defaults(0)[0].name(), "redlock + fence, batch 64");
        }
    }

    #[test]
    fn invalid_options_are_rejected() {
        plan(&["--strategies", "redis-setnx"]).unwrap_err();
        plan(&["--guards", "fences"]).unwrap_err();
        plan(&["--blocks", "0"]).unwrap_err();
        plan(&["--rate", "0"]).unwrap_err();
        plan(&["--vary", "skus=1.5"]).unwrap_err();
    }
}
