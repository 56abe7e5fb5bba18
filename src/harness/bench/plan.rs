//! What is asked for, and the trials that come of it.

use std::str::FromStr;

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

use crate::domain::activity::Booking;
use crate::domain::strategy::StrategyKind;
use crate::harness::server::ServerKind;
use crate::harness::server::etcd::ETCD;
use crate::harness::server::redis::{REDIS, REDLOCK};
use crate::harness::server::zookeeper::ZOOKEEPER;

/// Sells without a lock. A run in which it does not oversell proves nothing about the others.
pub const CONTROL: &str = "no-lock";
const CONTROL_STOCK_MAX: u32 = 200;

/// What a strategy needs beside the database.
pub fn servers_of(strategy: StrategyKind) -> &'static [&'static ServerKind] {
    match strategy {
        StrategyKind::RedisLua | StrategyKind::RedisWatch | StrategyKind::RedisSetNx => &[&REDIS],
        StrategyKind::Redlock | StrategyKind::Rslock => &[&REDLOCK],
        StrategyKind::Zookeeper => &[&ZOOKEEPER],
        StrategyKind::Etcd => &[&ETCD],
        StrategyKind::DbConditionalUpdate
        | StrategyKind::DbForUpdate
        | StrategyKind::DbVersion
        | StrategyKind::DbAdvisory
        | StrategyKind::DbUniqueInsert
        | StrategyKind::NoLock => &[],
    }
}

/// How sure a run has to be. It sets the options that are not given.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// Under 3 minutes: safety, and how fast a crowd is served
    #[default]
    Quick,
    /// 15 minutes: also purchases that share a transaction, async booking, capacity and latency
    Standard,
    /// An hour: the same with narrower intervals
    Thorough,
}

/// Whose servers are compared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Servers {
    #[default]
    Lab,
    Config,
}

/// Where orders are booked.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    clap::ValueEnum,
    Serialize,
    Deserialize,
    strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Database {
    #[default]
    Postgres,
    Mariadb,
    Sqlite,
}

/// How buyers come who do not wait for each other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Arrivals {
    /// One after the other, at equal distances
    Constant,
    /// Independent of each other
    #[default]
    Poisson,
    /// A tenth of them for a second, then all: the sale opens
    Step,
    /// A fifth more each second, until it is too much
    Stairs,
}

#[derive(Debug, Clone, clap::Args, Serialize, Deserialize)]
pub struct Plan {
    /// How sure it has to be; sets what is not given
    #[arg(long, value_enum, default_value_t)]
    pub profile: Profile,
    /// Strategies to compare, with the first; all unless some are named. The control no-lock is always among them
    #[arg(long, value_delimiter = ',')]
    pub strategies: Vec<StrategyKind>,
    /// What keeps a holder whose lease has ended from writing. Only locks have it
    #[arg(long, value_delimiter = ',', default_value = "none,fence", value_parser = ["none", "lease", "fence"])]
    pub guards: Vec<String>,
    /// When a purchase is answered: once it is booked (sync), or once a gate has let it in (async). Only gates have both
    #[arg(long, value_delimiter = ',')]
    #[arg(default_value = "sync", default_value_ifs = [("profile", "standard", "sync,async"), ("profile", "thorough", "sync,async")])]
    pub booking: Vec<Booking>,
    /// Purchases that may share one critical section; 1 is the textbook
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u16).range(1..=256))]
    #[arg(default_value = "1", default_value_ifs = [("profile", "standard", "1,64"), ("profile", "thorough", "1,64")])]
    pub batch_max: Vec<u16>,
    /// Where orders are booked
    #[arg(long, value_enum, default_value_t)]
    pub database: Database,
    /// Servers of the lab's own, or those that the service would use: FLASHLOCK_DATABASE_URL and the like, with an
    /// empty database that is yours to fill
    #[arg(long, value_enum, default_value_t)]
    pub servers: Servers,
    /// What an answer of the database survives, if its server has such a setting
    #[arg(long, value_parser = ["memory", "second", "fsync"])]
    pub database_durability: Option<String>,
    /// What an answer of a lock server survives, if it has such a setting
    #[arg(long, value_parser = ["memory", "second", "fsync"])]
    pub lock_durability: Option<String>,
    /// Draws a curve: every strategy at each of these values. One of rtt_ms, hold_ms, crowd, stock, skus, processes
    #[arg(long, value_name = "NAME=VALUE,…")]
    pub vary: Option<Vary>,
    /// Each has every strategy once, in an order of its own
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=100))]
    #[arg(default_value = "8", default_value_if("profile", "thorough", "20"))]
    pub blocks: u16,
    /// How often capacity and latency are measured, after the blocks
    #[arg(long, value_parser = clap::value_parser!(u16).range(0..=100))]
    #[arg(default_value = "0", default_value_ifs = [("profile", "standard", "4"), ("profile", "thorough", "16")])]
    pub capacity_blocks: u16,
    /// No block begins that would end later than this. The first one always runs
    #[arg(long, default_value = "125", default_value_ifs = [("profile", "standard", "840"), ("profile", "thorough", "3500")])]
    pub time_max_s: u64,
    /// Units in each sale; the control has 200 at most
    #[arg(long, value_parser = clap::value_parser!(u32).range(20..=1_000_000))]
    #[arg(default_value = "100", default_value_ifs = [("profile", "standard", "200"), ("profile", "thorough", "500")])]
    pub stock: u32,
    /// Buyers who wait for an answer at any time
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub crowd: u16,
    /// Buyers who come each second whatever the answers, in place of a crowd
    #[arg(long, value_parser = rate)]
    pub rate: Option<f64>,
    /// How they come
    #[arg(long, value_enum, default_value_t)]
    pub arrivals: Arrivals,
    /// Draws the orders of the blocks and the times of arrival; random unless given
    #[arg(long, default_value_t = rand::random_range(0..1_000_000))]
    pub seed: u64,
}

/// One way to sell, under one load, once.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Trial {
    pub block: u16,
    pub strategy: String,
    pub guard: String,
    pub database: Database,
    pub booking: Booking,
    /// The first strategy again: how far this differs from itself is what a difference has to clear.
    pub is_twin: bool,
    pub stock: u32,
    pub skus: u16,
    pub crowd: u16,
    pub rate: Option<f64>,
    pub arrivals: Arrivals,
    /// Buyers come for so long, and there is more than they can buy.
    pub lasts_ms: Option<u64>,
    /// The rate as a percentage of what the strategy can do.
    pub load_percent: Option<u8>,
    pub batch_max: u16,
    pub seed: u64,
    /// Who has not paid by then loses the order; long after the trial unless given.
    pub pay_window_s: Option<u32>,
    /// How long a lock is held if its holder dies; the service's default unless given.
    pub lease_ms: Option<u64>,
    /// Holders do not renew their lease.
    pub is_unrenewed: bool,
    /// How long the way to each server and back takes, beside what it takes here.
    pub rtt_ms: f64,
    /// How long the row of the stock stays locked in each purchase, beside what it takes.
    pub hold_ms: f64,
    /// How many services buyers ask; all unless given.
    pub processes: Option<u16>,
    /// What a curve is drawn over, and where on it this is.
    pub varied: Option<(String, f64)>,
    pub fault: Option<String>,
}

/// What a curve is drawn over, and at which values.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Vary {
    pub name: String,
    pub values: Vec<f64>,
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text
        .parse()
        .ok()
        .filter(|rate| (0.1..=100_000.0).contains(rate));
    rate.ok_or_else(|| "a rate is 0.1 to 100,000 buyers a second".to_string())
}

impl FromStr for Vary {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, values) = text.split_once('=').ok_or("write it as rtt_ms=0.1,1,10")?;
        let (min, max) = match name {
            "rtt_ms" | "hold_ms" => (0.0, 1000.0),
            "crowd" => (1.0, 10_000.0),
            "stock" => (20.0, 1_000_000.0),
            "skus" => (1.0, 20.0),
            "processes" => (1.0, 8.0),
            _ => {
                return Err(
                    "what varies is rtt_ms, hold_ms, crowd, stock, skus or processes".to_string(),
                );
            }
        };
        let value = |value: &str| {
            value
                .parse()
                .ok()
                .filter(|value| (min..=max).contains(value))
        };
        let values = values.split(',').map(value).collect::<Option<Vec<f64>>>();
        let values = values.ok_or_else(|| format!("{name} is {min} to {max}"))?;
        Ok(Self {
            name: name.to_string(),
            values,
        })
    }
}

impl Plan {
    pub fn subjects(&self) -> Vec<StrategyKind> {
        let mut subjects = self.strategies.clone();
        if subjects.is_empty() {
            subjects.extend(StrategyKind::iter());
        }
        subjects.retain(|strategy| *strategy != StrategyKind::NoLock);
        subjects.retain(|strategy| {
            self.database != Database::Sqlite || *strategy != StrategyKind::DbAdvisory
        });
        subjects.push(StrategyKind::NoLock);
        subjects
    }

    pub fn services_max(&self, default: usize) -> usize {
        let varied = self
            .vary
            .iter()
            .filter(|vary| vary.name == "processes")
            .flat_map(|vary| &vary.values);
        varied.map(|count| *count as usize).max().unwrap_or(default)
    }

    /// The trials of a block, those of a curve beside the others, in an order of its own: mirrored blocks beat with what
    /// disturbs a machine now and then, and a strategy that always comes first is measured with its place.
    pub fn trials(&self, block: u16) -> Vec<Trial> {
        let mut trials: Vec<Trial> = self
            .subjects()
            .into_iter()
            .flat_map(|s| self.ways(s, block))
            .collect();
        trials.push(Trial {
            is_twin: true,
            ..trials[0].clone()
        });
        if let Some(Vary { name, values }) = &self.vary {
            let at = |trial: &Trial| {
                values
                    .iter()
                    .map(|value| trial.at(name, *value))
                    .collect::<Vec<_>>()
            };
            // Of the control no curve is drawn.
            let is_drawn = |trial: &&Trial| trial.strategy != CONTROL;
            trials.extend(
                trials
                    .iter()
                    .filter(is_drawn)
                    .flat_map(at)
                    .collect::<Vec<_>>(),
            );
        }
        trials.shuffle(&mut StdRng::seed_from_u64(self.seed + u64::from(block)));
        trials
    }

    /// With each guard, booking and size of a batch that was asked for and that this strategy has.
    fn ways(&self, strategy: StrategyKind, block: u16) -> Vec<Trial> {
        let is_control = strategy == StrategyKind::NoLock;
        let none = ["none".to_string()];
        // Only without a guard, the control shows that this load finds what is unsafe.
        let has_none = self.guards.contains(&none[0]);
        // Fenced holders without a lock overtake each other until time is up: once is enough.
        let is_enough = is_control && (block > 0 || self.vary.is_some() || !has_none);
        let guards = if strategy.has_lock() && !is_enough {
            self.guards.as_slice()
        } else {
            &none
        };
        // What oversells one purchase at a time is proof enough.
        let batches = if is_control {
            &self.batch_max[..1]
        } else {
            &self.batch_max
        };
        let bookings = if strategy.has_gate() {
            self.booking.as_slice()
        } else {
            &[Booking::Sync]
        };
        let ways = bookings
            .iter()
            .flat_map(|booking| batches.iter().map(move |batch_max| (*booking, *batch_max)));
        let trial = |guard: &String, (booking, batch_max)| Trial {
            block,
            strategy: strategy.to_string(),
            guard: guard.clone(),
            database: self.database,
            booking,
            batch_max,
            // Each buyer writes over the others: of a large stock, it would not come to the end.
            stock: if is_control {
                self.stock.min(CONTROL_STOCK_MAX)
            } else {
                self.stock
            },
            skus: 1,
            crowd: self.crowd,
            rate: self.rate,
            arrivals: self.arrivals,
            seed: self.seed + u64::from(block),
            ..Trial::default()
        };
        // Of a lock without a guard, a quick run wants to know whether it is safe, and not how fast it is.
        let has_time = self.profile != Profile::Quick || block == 0 || guards.len() < 2;
        let guards = guards.iter().filter(|guard| has_time || *guard != "none");
        ways.flat_map(|way| guards.clone().map(move |guard| trial(guard, way)))
            .collect()
    }

    /// Of each strategy the way that the service would take by itself: its capacity is looked for.
    pub fn defaults(&self, block: u16) -> Vec<Trial> {
        let subjects = self
            .subjects()
            .into_iter()
            .filter(|strategy| *strategy != StrategyKind::NoLock);
        let is_sync = |trial: &Trial| {
            trial.booking == Booking::Sync || !self.booking.contains(&Booking::Sync)
        };
        let mut trials: Vec<_> = subjects
            .filter_map(|s| self.ways(s, block).into_iter().rfind(is_sync))
            .collect();
        trials.shuffle(&mut StdRng::seed_from_u64(self.seed + u64::from(block)));
        trials
    }
}

impl Trial {
    pub fn kind(&self) -> StrategyKind {
        self.strategy.parse().unwrap_or(StrategyKind::NoLock)
    }

    /// How it sells, whatever the load.
    pub fn way(&self) -> String {
        let guard = if self.guard == "none" {
            String::new()
        } else {
            format!(" + {}", self.guard)
        };
        let batch = if self.batch_max > 1 {
            format!(", batch {}", self.batch_max)
        } else {
            String::new()
        };
        let booking = if self.booking == Booking::Async {
            ", async"
        } else {
            ""
        };
        format!("{}{guard}{batch}{booking}", self.strategy)
    }

    /// What the trials of one row share.
    pub fn name(&self) -> String {
        let twin = if self.is_twin { " (again)" } else { "" };
        let load = match self.load_percent {
            Some(percent) => format!(", {percent} %"),
            None if self.lasts_ms.is_some() => ", stairs".to_string(),
            None => String::new(),
        };
        let varied = self
            .varied
            .as_ref()
            .map(|(name, value)| format!(", {name} {value}"))
            .unwrap_or_default();
        let fault = self
            .fault
            .as_ref()
            .map(|fault| format!(", {fault}"))
            .unwrap_or_default();
        let unpaid = if self.pay_window_s.is_some() {
            ", unpaid"
        } else {
            ""
        };
        format!("{}{twin}{load}{varied}{fault}{unpaid}", self.way())
    }

    /// The same, elsewhere on a curve.
    fn at(&self, name: &str, value: f64) -> Self {
        let mut trial = Self {
            varied: Some((name.to_string(), value)),
            ..self.clone()
        };
        match name {
            "rtt_ms" => trial.rtt_ms = value,
            "hold_ms" => trial.hold_ms = value,
            "crowd" => trial.crowd = value as u16,
            "stock" => trial.stock = value as u32,
            "skus" => trial.skus = value as u16,
            _ => trial.processes = Some(value as u16),
        }
        trial
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};

    use super::*;

    fn plan(options: &[&str]) -> Result<Plan, clap::Error> {
        let command = Plan::augment_args(clap::Command::new("compare").no_binary_name(true));
        Plan::from_arg_matches(&command.try_get_matches_from(options)?)
    }

    /// The twin of the first trial is the first trial, its guard included.
    #[test]
    fn the_twin_is_the_first() {
        let plan = plan(&[
            "--strategies",
            "redis-set-nx,db-version",
            "--guards",
            "fence",
        ])
        .unwrap();
        let trials = plan.trials(0);
        let twin = trials.iter().find(|trial| trial.is_twin).unwrap();
        assert_eq!(twin.name(), "redis-set-nx + fence (again)");
        assert_eq!(trials.len(), 4, "with the control");
        assert!(
            trials.iter().any(|trial| trial.name() == CONTROL),
            "which has no guard"
        );
    }

    #[test]
    fn every_run_and_every_block_has_an_order_of_its_own() {
        let order = |seed: &str, block| {
            let trials = plan(&["--seed", seed]).unwrap().trials(block);
            trials.iter().map(Trial::name).collect::<Vec<_>>()
        };
        assert_eq!(order("1", 0), order("1", 0));
        assert_ne!(order("1", 0), order("1", 1));
        assert_ne!(order("1", 0), order("2", 0));
    }

    #[test]
    fn what_is_not_there_is_refused() {
        plan(&["--strategies", "redis-setnx"]).unwrap_err();
        plan(&["--guards", "fences"]).unwrap_err();
        plan(&["--blocks", "0"]).unwrap_err();
        plan(&["--rate", "0"]).unwrap_err();
    }
}
