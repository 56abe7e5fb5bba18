//! The options of `flashlock verify`.

use std::path::PathBuf;
use std::time::Duration;
use std::{env, io};

use serde::Serialize;
use strum::IntoEnumIterator;

use super::record::Group;
use super::search::{Sequence, Task};
use crate::harness::verify::adapter::Launch;
use crate::harness::verify::adapter::protocol::{Backend, Capabilities, Hello, VERSION};
use crate::harness::verify::faults::{self, Scenario};

/// The shortest lease that etcd grants.
const LEASE_MS: u64 = 2000;
/// ZooKeeper clients wait for up to two seconds before they reconnect.
const ZOOKEEPER_LEASE_MS: u64 = 4000;

const ALL_CHECKS: &str = "checks";
const ALL_FAULTS: &str = "faults";

#[derive(Debug, clap::Args, Serialize)]
pub(crate) struct VerifyPlan {
    /// The servers that the library needs; redlock is five independent Redis servers, and mysql
    /// is MariaDB unless MySQL is installed
    #[arg(long, value_enum)]
    pub backend: Backend,
    /// Run only these parts, separated by commas: checks, faults, a check such as stale-release, or
    /// a fault such as holder_pause
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Afterwards, try generated sequences of operations and faults for this long. With `--only
    /// search`, do nothing else
    #[arg(long, value_name = "SECONDS")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=86_400))]
    search: Option<u64>,
    /// The seed of --search, which is otherwise random
    #[arg(long, requires = "search")]
    seed: Option<u64>,
    /// Only repeat the sequence in this replay.json of an earlier search
    #[arg(long, value_name = "FILE", conflicts_with_all = ["search", "only"])]
    replay: Option<PathBuf>,
    /// Run the remaining checks and faults even after a defect has been proven
    #[arg(long)]
    pub keep_going: bool,
    /// The time that the adapter may take to start or to reply, in addition to a requested wait
    #[arg(long, value_name = "SECONDS", default_value_t = 15)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=60))]
    reply_timeout_s: u64,
    /// The adapter's command and arguments, after `--`
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

impl VerifyPlan {
    /// Validates the options, and returns how to start the adapter, without server addresses.
    pub(super) fn launch(&self) -> io::Result<Launch> {
        self.check_names()?;
        let environment = env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Ok(Launch {
            program: self.command[0].clone(),
            arguments: self.command[1..].to_vec(),
            directory: env::current_dir()?,
            environment: environment.collect(),
            hello: Hello {
                protocol: VERSION,
                backend: self.backend,
                servers: Vec::new(),
                lease_ms: match self.backend {
                    Backend::Zookeeper => ZOOKEEPER_LEASE_MS,
                    _ => LEASE_MS,
                },
            },
            timeout: Duration::from_secs(self.reply_timeout_s),
        })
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

    /// Returns the search or the replay, if one is requested.
    pub(super) fn task(&self) -> io::Result<Option<Task>> {
        if let Some(path) = &self.replay {
            return Ok(Some(Task::Replay(Sequence::read(path, self.backend)?)));
        }
        if self.search.is_none()
            && self
                .only
                .iter()
                .any(|name| name == <&str>::from(Group::Search))
        {
            return Err(io::Error::other("--only search needs --search SECONDS"));
        }
        Ok(self.search.map(|seconds| Task::Search {
            // A short seed is easy to copy, and survives tools that read JSON numbers as floats.
            seed: self.seed.unwrap_or_else(|| rand::random::<u32>().into()),
            duration: Duration::from_secs(seconds),
        }))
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
