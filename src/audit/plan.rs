//! The options of `flashlock audit`.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use clap::builder::PossibleValuesParser;
use flashlock_lab::server::DatabaseKind;
use flashlock_platform::http::parse_url;
use strum::IntoEnumIterator;

use super::invariant::Symptom;
use super::trial::{Experiment, Trial};

const SETUP: &str = "setup";
const REPLAY_BYTES_MAX: u64 = 64 << 10;

#[derive(clap::Args)]
pub struct AuditPlan {
    /// The TOML file that describes the shop
    #[arg(value_name = "FILE", default_value = "shop.toml")]
    pub(super) file: PathBuf,
    /// Write a commented FILE to start from, and exit
    #[arg(long, conflicts_with_all = ["only", "replay", "target", "database"])]
    pub(super) init: bool,
    /// Run only these experiments, separated by commas. `setup` tests the file, and shows each step
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = PossibleValuesParser::new(names()))]
    only: Vec<String>,
    /// Only repeat the trial in this replay file of an earlier audit. If the shop no longer has its position, run its
    /// whole experiment
    #[arg(long, value_name = "FILE", conflicts_with = "only")]
    replay: Option<PathBuf>,
    /// The seed of the random walks, which is otherwise random
    #[arg(long, conflicts_with = "replay")]
    pub(super) seed: Option<u64>,
    /// Also fail on warnings (status 1), and on any write or action that was not tested (status 3)
    #[arg(long)]
    pub(super) strict: bool,
    /// Report these findings without failing: SYMPTOM:EXPERIMENT as printed, such as stranded:kill, or only SYMPTOM
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = parse_finding_name)]
    pub(super) accept: Vec<String>,
    /// The database to start, instead of the one in FILE
    #[arg(long, value_parser = DatabaseKind::parser(|product| product != DatabaseKind::Sqlite), conflicts_with = "target")]
    pub(super) database: Option<DatabaseKind>,
    /// The time limit, from when the shop has started. The likeliest trials run first. If it leaves a write to the
    /// books untested, the status is 3
    #[arg(
        long,
        visible_alias = "time-limit-s",
        value_name = "SECONDS",
        default_value_t = 180
    )]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(super) time_max_s: u64,
    /// Base URLs of a running deployment of the shop, which flashlock then does not start
    #[arg(long, value_name = "URL,…", value_delimiter = ',', value_parser = parse_url)]
    pub target: Vec<String>,
    /// Confirm that the deployment in --target may receive real orders, and that its stock may change
    #[arg(long, requires = "target")]
    pub(super) create_real_orders: bool,
    /// The database of --target, for books that are SQL queries. It is only read
    #[arg(
        long,
        value_name = "URL",
        env = "FLASHLOCK_BOOKS_URL",
        hide_env_values = true
    )]
    pub(super) books_url: Option<String>,
}

fn names() -> Vec<&'static str> {
    let experiments = Experiment::iter().map(Experiment::name);
    [SETUP]
        .into_iter()
        .chain(experiments)
        .chain(["pairs", "faults"])
        .collect()
}

fn parse_finding_name(name: &str) -> Result<String, String> {
    let symptoms = Vec::from_iter(Symptom::iter().map(Symptom::name));
    let experiments = Vec::from_iter(Experiment::iter().map(Experiment::name));
    for (part, known) in name.trim().splitn(2, ':').zip([symptoms, experiments]) {
        if !known.contains(&part) {
            return Err(format!("{part:?} is not one of: {}", known.join(", ")));
        }
    }
    Ok(name.trim().to_string())
}

impl AuditPlan {
    pub(super) fn is_setup_only(&self) -> bool {
        !self.only.is_empty() && self.only.iter().all(|name| name == SETUP)
    }

    pub(super) fn experiments(&self) -> Vec<Experiment> {
        let is_named = |experiment: &Experiment| {
            self.only
                .iter()
                .any(|name| name == experiment.name() || name == experiment.group())
        };
        Experiment::iter()
            .filter(|it| self.only.is_empty() || is_named(it))
            .collect()
    }

    pub(super) fn replayed_trial(&self) -> Result<Option<Trial>, String> {
        let Some(path) = &self.replay else {
            return Ok(None);
        };
        let trial =
            read_trial(path).map_err(|error| format!("--replay: {}: {error}", path.display()))?;
        if trial.position.is_some() && !self.target.is_empty() {
            return Err(
                "--replay: this trial holds a buyer, which is not possible with --target"
                    .to_string(),
            );
        }
        Ok(Some(trial))
    }

    /// Returns the arguments with which another run reaches the same shop.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut arguments = vec![self.file.display().to_string()];
        if let Some(database) = self.database {
            arguments.extend(["--database".to_string(), database.to_string()]);
        }
        if !self.target.is_empty() {
            arguments.extend([
                "--target".to_string(),
                self.target.join(","),
                "--create-real-orders".to_string(),
            ]);
        }
        arguments
    }
}

fn read_trial(path: &Path) -> Result<Trial, Box<dyn std::error::Error>> {
    let trial: Trial = serde_json::from_reader(File::open(path)?.take(REPLAY_BYTES_MAX))?;
    if !trial.is_valid() {
        return Err(format!("{} has no such trial", trial.experiment.name()).into());
    }
    Ok(trial)
}
