//! The options that add lock libraries to a comparison, and the trials of their table.

use std::time::Duration;

use clap::ValueEnum;
use flashlock_lab::adapter::protocol::Backend;
use flashlock_lab::server::Product;
use flashlock_service::domain::strategy::StrategyKind;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};

use super::CompareOptions;
use crate::plan::{Deduction, Servers, Subject, Trial, UNLIMITED_STOCK, Variant, Workload};
use crate::stats::RANKED_BLOCKS_MIN;

/// The field of `plan.json` that lists the [`NamedLock`]s.
pub const LOCKS_FIELD: &str = "locks";
/// The designs without a lock that accompany the libraries, unless `--ordinary` names others.
pub(super) const RIVALS: [Variant; 2] = [Variant::UpdateLast, Variant::Batch];

/// Each lock has processes of its own, which all stay up until the end of the run.
const LOCKS_MAX: usize = 20;
const LABEL_CHARS_MAX: usize = 32;
/// This is many times the interval at which libraries poll.
const LONG_SLICE_MS: u64 = 3000;
/// The survivor of a crash sells these few units, so that its trial ends with a sell-out.
const CRASH_STOCK: u32 = 20;
/// The longest warm-up of one adapter. A run with too few blocks for a ranking takes the brief one.
const WARM_UP: Duration = Duration::from_secs(12);
const BRIEF_WARM_UP: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub(super) struct LockOptions {
    /// Measure a lock library through its adapter: a label for its row, a backend as for `verify`,
    /// and the adapter's command as one argument. May be repeated. Unless other options say so, the
    /// run then has no strategies, the designs update-last and batch, and --rtt-ms 1
    #[arg(long, num_args = 3, value_names = ["LABEL", "BACKEND", "COMMAND"])]
    lock: Vec<String>,
    /// The time that an adapter may take to start or to reply, in addition to a requested wait
    #[arg(long, value_name = "SECONDS", default_value_t = 15, requires = "lock")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=60))]
    pub reply_timeout_s: u64,
}

/// One value of `--lock`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NamedLock {
    pub label: String,
    pub backend: Backend,
    /// The program and its arguments, quoted as for a shell.
    pub command: String,
}

impl LockOptions {
    pub(super) fn locks(&self) -> Result<Vec<NamedLock>, String> {
        let (values, _) = self.lock.as_chunks();
        if values.len() > LOCKS_MAX {
            return Err(format!("a run can have at most {LOCKS_MAX} locks"));
        }
        let mut locks: Vec<NamedLock> = Vec::new();
        for [label, backend, command] in values {
            if locks.iter().any(|lock| lock.label == *label) {
                return Err(format!("two locks have the label {label:?}"));
            }
            locks.push(NamedLock::parse(label, backend, command)?);
        }
        Ok(locks)
    }
}

impl NamedLock {
    fn parse(label: &str, backend: &str, command: &str) -> Result<Self, String> {
        check_label(label)?;
        let backend = Backend::from_str(backend, false).map_err(|_unknown| {
            let names = Backend::value_variants().iter().map(Backend::to_string);
            let names = Vec::from_iter(names).join(", ");
            format!("the backend of {label} is {backend:?}, but must be one of {names}")
        })?;
        let lock = Self {
            label: label.to_string(),
            backend,
            command: command.to_string(),
        };
        lock.program()?;
        Ok(lock)
    }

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

/// A label names a row in tables and in `--fail-if`, so it must be one word that no other row has.
fn check_label(label: &str) -> Result<(), String> {
    let is_word = label.starts_with(char::is_alphanumeric)
        && label.chars().count() <= LABEL_CHARS_MAX
        && (label.chars()).all(|it| it.is_alphanumeric() || "-_.".contains(it));
    if !is_word {
        return Err(format!(
            "a lock's label must start with a letter or a digit, and have at most \
             {LABEL_CHARS_MAX} letters, digits, hyphens, underscores and dots"
        ));
    }
    let is_design = Variant::ordinary().any(|design| design.to_string() == label);
    if is_design || label.parse::<StrategyKind>().is_ok() {
        return Err(format!(
            "{label} names one of flashlock's own rows: choose another label, such as my-{label}"
        ));
    }
    Ok(())
}

impl CompareOptions {
    /// Fails if the run cannot measure its locks.
    pub(super) fn validate_locks(&self) -> Result<(), &'static str> {
        let has_cluster = (self.locks.iter()).any(|it| it.backend == Backend::RedisCluster);
        if self.locks.is_empty() {
            Ok(())
        } else if self.plan.servers != Servers::Lab || self.target.is_some() {
            Err("--lock needs --servers lab, and no --target")
        } else if self.product == Product::Sqlite {
            Err("--lock needs --database postgres, mariadb or mysql")
        } else if self.plan.vary.is_some() {
            Err("--lock cannot be combined with --vary")
        } else if self.plan.rate.is_some() {
            Err("with --lock, --latency-rate sets the arrival rate instead of --rate")
        } else if self.processes() < 2 {
            Err("--lock needs at least two processes, because it kills one")
        } else if has_cluster && self.conditions.rtt_ms != Some(0.0) {
            Err("redis-cluster needs --rtt-ms 0, because its nodes lead clients past the delay")
        } else {
            Ok(())
        }
    }

    /// Returns the sell-out trial of each row in the table of locks: the libraries, and then the
    /// ordinary transactions. A run without `--lock` has none.
    pub fn lock_rows(&self) -> Vec<Trial> {
        if self.locks.is_empty() {
            return Vec::new();
        }
        let libraries = self.locks.iter().map(|lock| Trial {
            guard: Subject::library_guard(&lock.label, lock.backend),
            ..self.plan.ordinary_trial(Variant::Library, 0)
        });
        let designs = self.ordinary.iter();
        let designs = designs.map(|design| self.plan.ordinary_trial(*design, 0));
        self.admit(self.with_batch_clients(libraries.chain(designs).collect()))
    }

    /// Returns the number of blocks of [`Self::long_slices`].
    pub fn long_slice_blocks(&self) -> u16 {
        if self.is_blocks_named {
            self.plan.blocks
        } else {
            RANKED_BLOCKS_MIN as u16
        }
    }

    /// Returns a slice for each of `rows`, in random order. Unless a strategy is the run's A/A run,
    /// the first library has a second slice.
    pub fn long_slices(&self, mut rows: Vec<Trial>, block: u16) -> Vec<Trial> {
        let first = rows.iter().find(|row| row.subject().is_library());
        let repeat = first.filter(|_| self.plan.subjects() == [StrategyKind::NoLock]);
        rows.extend(repeat.cloned().map(|row| Trial {
            is_twin: true,
            ..row
        }));
        for row in &mut rows {
            row.block = block;
            row.stock = UNLIMITED_STOCK;
            row.lasts_ms = Some(LONG_SLICE_MS);
            row.load_percent = Workload::LongSlice.load_percent();
        }
        rows.shuffle(&mut StdRng::seed_from_u64(self.plan.seed_of(block)));
        rows
    }

    /// Returns the time for which an adapter may lock separate names before its first trial.
    pub fn lock_warm_up(&self) -> Duration {
        if usize::from(self.long_slice_blocks()) < RANKED_BLOCKS_MIN {
            BRIEF_WARM_UP
        } else {
            WARM_UP
        }
    }
}

impl Trial {
    /// Returns the trial that kills a process of this row, unless its orders lock no stock row.
    pub fn crash(&self) -> Option<Self> {
        (self.deduction() != Some(Deduction::InsertOnly)).then(|| Self {
            stock: CRASH_STOCK,
            skus: 1,
            load_percent: Workload::Crash.load_percent(),
            ..self.clone()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{options, try_options};
    use super::*;

    const TWO: &str = "--lock a redis true --lock b.2 etcd true";

    #[test]
    fn locks_replace_the_strategies_and_run_beside_two_designs() {
        let options = options(TWO);
        options.validate().unwrap();
        assert_eq!(options.plan.subjects(), [StrategyKind::NoLock]);
        assert!(options.slices(0).is_empty() && options.spikes().is_empty());

        let mut slices = options.long_slices(options.lock_rows(), 0);
        assert!(slices.iter().all(|slice| slice.rtt_ms == 1.0));
        slices.sort_by_key(Trial::name);
        let rows = Vec::from_iter(
            slices
                .iter()
                .map(|it| format!("{} {}", it.name(), it.crowd)),
        );
        let expected = [
            "a 64",
            "a (again) 64",
            "b.2 64",
            "ordinary batch 256",
            "ordinary update-last 64",
        ];
        assert_eq!(rows, expected);
    }

    #[test]
    fn named_strategies_keep_their_trials_and_their_a_a_run() {
        let options = options(&format!("{TWO} --strategies etcd --ordinary none"));
        assert!(options.slices(0).iter().any(|slice| slice.is_twin));
        assert_eq!(options.long_slices(options.lock_rows(), 0).len(), 2);
    }

    #[test]
    fn a_lock_that_cannot_be_measured_is_refused() {
        let many = String::from_iter((0..=LOCKS_MAX).map(|n| format!("--lock l{n} redis x ")));
        for (arguments, message) in [
            ("--lock a redis", "3 values"),
            ("--lock a mongo x", "one of redis, "),
            ("--lock a redis 'x", "unclosed quote"),
            ("--lock a redis #", "is empty"),
            ("--lock =1+1 redis x", "must start with"),
            ("--lock a<b redis x", "must start with"),
            ("--lock etcd etcd x", "my-etcd"),
            ("--lock batch etcd x", "my-batch"),
            ("--lock a redis x --lock a etcd y", "two locks"),
            (&many, "at most 20"),
        ] {
            let error = try_options(arguments).unwrap_err().to_string();
            assert!(error.contains(message), "{arguments}: {error}");
        }
        for other in [
            "--database sqlite",
            "--servers config",
            "--rate 50",
            "--vary crowd=8",
            "--processes 1",
            "--lock c redis-cluster x",
        ] {
            let options = options(&format!("{TWO} {other}"));
            options.validate().expect_err(other);
        }
    }
}
