//! The options of `flashlock verify`.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use flashlock_lab::adapter::Launch;
use flashlock_lab::adapter::protocol::{Backend, Capabilities, Hello, VERSION};
use serde::Serialize;
use strum::{IntoEnumIterator, VariantNames};
use tokio::time::Instant;

use super::record::{Defect, Group};
use super::schedule::{self, Exploration};
use super::search;
use super::sequence::Sequence;
use crate::faults::{self, Scenario};

/// The shortest lease that etcd grants.
const LEASE_MS: u64 = 2000;
/// ZooKeeper clients wait for up to two seconds before they reconnect.
const ZOOKEEPER_LEASE_MS: u64 = 4000;

const TIME_LIMIT: Duration = Duration::from_secs(175);
/// The time that exploration leaves for the sales under faults.
const SALES_TIME: Duration = Duration::from_secs(55);
/// Without sales, the time that it leaves for repeating a late failure.
const REPETITION_TIME: Duration = Duration::from_secs(25);

const ALL_CHECKS: &str = "checks";
const ALL_FAULTS: &str = "faults";

#[derive(Debug, clap::Args, Serialize)]
pub struct VerifyPlan {
    /// The servers that the library needs; redlock is five independent Redis servers, and mysql
    /// is MariaDB unless MySQL is installed
    #[arg(long, value_enum)]
    pub backend: Backend,
    /// Run only these parts, separated by commas: checks, search, faults, a check such as stale-release, or
    /// a fault such as holder_pause
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Explore for this much longer, and shrink the first failure. With `--only search`, explore for
    /// this long and do nothing else
    #[arg(long, value_name = "SECONDS")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=86_400))]
    search: Option<u64>,
    /// The seed that orders the exploration, which is otherwise random
    #[arg(long, conflicts_with = "replay")]
    seed: Option<u64>,
    /// Only repeat the sequence in this replay.json of an earlier search
    #[arg(long, value_name = "FILE", conflicts_with_all = ["search", "only"])]
    replay: Option<PathBuf>,
    /// Run the sales under faults even after a defect has been proven, with twice the time limit
    #[arg(long)]
    pub keep_going: bool,
    /// Report these defects without failing: DEFECT:TRIGGER as printed, such as never-expires:cancel,
    /// or only DEFECT
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = parse_defect_name)]
    pub accept: Vec<String>,
    /// End the run after this time, of which exploration gets most [default: 175]
    #[arg(long, visible_alias = "time-max-s", value_name = "SECONDS")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=86_400))]
    time_limit_s: Option<u64>,
    /// The time that the adapter may take to start or to reply, in addition to a requested wait
    #[arg(long, value_name = "SECONDS", default_value_t = 15)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=60))]
    reply_timeout_s: u64,
    /// The adapter's command and arguments, after `--`
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

fn parse_defect_name(name: &str) -> Result<String, String> {
    let (defect, trigger) = name.split_once(':').unwrap_or((name, "any"));
    if !Defect::VARIANTS.contains(&defect) {
        return Err(format!(
            "the defect is not one of {}",
            Defect::VARIANTS.join(", ")
        ));
    }
    let is_plain = |c: char| c.is_ascii_lowercase() || "-+".contains(c);
    if trigger.is_empty() || !trigger.chars().all(is_plain) {
        return Err("write DEFECT:TRIGGER as a run prints it, such as never-expires:cancel".into());
    }
    Ok(name.to_string())
}

impl VerifyPlan {
    /// Validates the options, and returns how to start the adapter, without server addresses.
    pub(super) fn launch(&self) -> io::Result<Launch> {
        self.check_names()?;
        let hello = Hello {
            protocol: VERSION,
            backend: self.backend,
            servers: Vec::new(),
            lease_ms: match self.backend {
                Backend::Zookeeper => ZOOKEEPER_LEASE_MS,
                _ => LEASE_MS,
            },
            defaults: false,
            fixed_lease: false,
        };
        let timeout = Duration::from_secs(self.reply_timeout_s);
        Launch::new(&self.command[0], &self.command[1..], hello, timeout)
    }

    /// Returns the selected groups of checks that apply to the library.
    pub(super) fn groups(&self, capabilities: Capabilities) -> Vec<Group> {
        Group::iter()
            .filter(|group| group.applies_to(self.backend) && group.is_supported_by(capabilities))
            .filter(|group| *group != Group::Search)
            .filter(|group| self.selects(ALL_CHECKS, group.into()))
            .collect()
    }

    /// Returns the selected fault scenarios that apply to the library.
    pub(super) fn scenarios(&self, capabilities: Capabilities) -> Vec<Scenario> {
        let mut scenarios = faults::scenarios(self.backend, capabilities);
        scenarios.retain(|scenario| self.selects(ALL_FAULTS, scenario.fault.name));
        scenarios
    }

    pub(super) fn replay(&self) -> io::Result<Option<Sequence>> {
        let path = self.replay.as_deref();
        path.map(|path| Sequence::read(path, self.backend))
            .transpose()
    }

    pub(super) fn time_limit(&self) -> Duration {
        let default = TIME_LIMIT * (1 + u32::from(self.keep_going));
        let extra = self.search_time().map(|time| time + search::EXTRA_TIME);
        let limit = self.time_limit_s.map(Duration::from_secs);
        limit.unwrap_or(default + extra.unwrap_or_default())
    }

    pub(super) fn search_time(&self) -> Option<Duration> {
        self.search.map(Duration::from_secs)
    }

    /// Returns how long a run explores that began at `start`, unless it does not.
    pub(super) fn exploration(&self, start: Instant, has_sales: bool) -> Option<Exploration> {
        let name = <&str>::from(Group::Search);
        if self.replay.is_some() || !(self.search.is_some() || self.selects(name, name)) {
            return None;
        }
        let reserve = schedule::GRACE
            + if has_sales {
                SALES_TIME
            } else {
                REPETITION_TIME
            };
        let share = |limit: Duration| limit.saturating_sub(reserve).max(limit / 3);
        let available = share(self.time_limit());
        let usual = share(self.time_limit_s.map_or(TIME_LIMIT, Duration::from_secs));
        let (coverage, all) = match self.search_time() {
            None => (available, usual),
            Some(time) if self.only == [name] => (time.min(available), time.min(available)),
            Some(time) => (available, (usual + time).min(available)),
        };
        let is_cut_by_defect = has_sales && !self.keep_going && self.search.is_none();
        let without_sales = self
            .time_limit()
            .saturating_sub(schedule::GRACE + REPETITION_TIME);
        Some(Exploration {
            // A short seed is easy to copy, and survives tools that read JSON numbers as floats.
            seed: self.seed.unwrap_or_else(|| rand::random::<u32>().into()),
            coverage_until: start + coverage,
            coverage_after_defect: is_cut_by_defect.then(|| start + without_sales),
            until: start + all,
            requested: self.search_time().map(|time| time.min(available)),
        })
    }

    /// Returns the parts to which the run is limited, or nothing if it is complete.
    pub(super) fn selection(&self) -> Vec<String> {
        match self.replay {
            Some(_) => vec![<&str>::from(Group::Search).to_string()],
            None => self.only.clone(),
        }
    }

    fn selects(&self, stage: &str, name: &str) -> bool {
        let selection = self.selection();
        selection.is_empty() || selection.iter().any(|only| only == stage || only == name)
    }

    fn check_names(&self) -> io::Result<()> {
        let capabilities = Capabilities {
            renewal: true,
            ..Capabilities::default()
        };
        let scenarios = faults::scenarios(self.backend, capabilities);
        let mut known = vec![ALL_CHECKS, ALL_FAULTS];
        known.extend(Group::iter().map(<&str>::from));
        known.extend(scenarios.iter().map(|scenario| scenario.fault.name));
        known.dedup();

        match self
            .only
            .iter()
            .find(|name| !known.contains(&name.as_str()))
        {
            None => Ok(()),
            Some(name) => Err(io::Error::other(format!(
                "--only: {name:?} is not one of {}",
                known.join(", ")
            ))),
        }
    }
}
