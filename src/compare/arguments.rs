//! Everything that `flashlock compare` was asked for.
//!
//! [`Plan`] is released and cannot gain fields, so the newer options are kept beside it.

pub(super) mod locks;
pub(super) mod steady;
mod trials;

use std::time::Duration;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use flashlock_lab::server::Product;
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::{Server, StrategyKind};
use serde_json::{Value as Json, json};

use self::locks::{LOCKS_FIELD, LockOptions, NamedLock, RIVALS};
use self::steady::{LATENCY_RATE_FIELD, SteadyOptions};
use super::ordinary::{NONE, OrdinaryOptions};
use super::{
    CONTROL, CROSS_ZONE_RTT_MS, Conditions, Parameter, Plan, Profile, Servers, Target,
    TargetOptions, Variant,
};
use crate::stats::bonferroni;

/// The id of [`Plan::database`] among the arguments.
const DATABASE_ARGUMENT: &str = "database";
/// The field of `plan.json` that is true if `--time-max-s` was not given.
pub const DEFAULT_BUDGET_FIELD: &str = "has_default_budget";
/// The field of `plan.json` with the error rate of each test, if the run chose its number of blocks.
pub const ALPHA_FIELD: &str = "significance_level";
/// The field of `plan.json` that is true if the delays which a run adds by default shared their blocks.
pub const INTERLEAVED_FIELD: &str = "interleaves_delays";
/// The most blocks of a quick run, which only its fast configurations get.
const SELECTED_BLOCKS_MAX: u16 = 10;
/// The default number of service processes.
pub const PROCESSES: usize = 2;

#[derive(Debug, Clone)]
pub struct CompareOptions {
    pub plan: Plan,
    /// The product of the plan's database family.
    pub product: Product,
    /// Whether `--database` was given. It must then agree with a file of requirements.
    pub is_product_named: bool,
    /// Whether `--strategies` was given. Their servers are then never skipped.
    pub has_named_strategies: bool,
    /// Whether `--time-max-s` was given. The default budget yields to what a ranking and a p99 need.
    pub is_budget_named: bool,
    /// Whether `--blocks` was given. Every configuration then gets that many.
    pub is_blocks_named: bool,
    pub conditions: Conditions,
    /// The designs of ordinary transactions.
    pub ordinary: Vec<Variant>,
    /// Whether `--ordinary` was given. The default yields to the servers that the run has.
    pub is_ordinary_named: bool,
    pub extra_statements: u8,
    pub locks: Vec<NamedLock>,
    /// The time that the adapter of a lock may take to reply, in addition to a requested wait.
    pub reply_timeout: Duration,
    /// The named rate of the steady load. Zero skips that stage.
    pub latency_rate: Option<f64>,
    /// The most clients that the run may choose by itself, given the limit of open files.
    pub clients_max: u16,
    pub own_sale: Option<OwnSale>,
    pub target: Option<Target>,
}

/// The sale of `--requirements`. The plan has its stock and its arrival rate.
#[derive(Debug, Clone)]
pub struct OwnSale {
    pub buyers: u32,
    /// The requirements that the report judges the candidates by.
    pub requirements: Json,
    /// The text of the file, which the run keeps so that it can be repeated.
    pub source: String,
}

impl CompareOptions {
    pub fn new(plan: Plan) -> Self {
        Self {
            product: plan.database.into(),
            has_named_strategies: !plan.strategies.is_empty(),
            plan,
            is_product_named: false,
            is_budget_named: true,
            is_blocks_named: true,
            conditions: Conditions::default(),
            ordinary: Vec::new(),
            is_ordinary_named: false,
            extra_statements: 0,
            locks: Vec::new(),
            reply_timeout: Duration::ZERO,
            latency_rate: None,
            clients_max: u16::MAX,
            own_sale: None,
            target: None,
        }
    }

    /// Fails if the options contradict each other.
    pub fn validate(&self) -> Result<(), String> {
        let varied = self.plan.varied_parameter();
        if let Some((both, _)) = self.conditions.fixed().find(|(it, _)| Some(*it) == varied) {
            return Err(format!("{both} cannot be both fixed and varied"));
        }

        self.validate_locks()?;
        let is_single_rate = self.plan.vary.is_none() && self.plan.rate.is_none();
        if self.latency_rate > Some(0.0) && !is_single_rate {
            return Err("--latency-rate cannot be combined with --vary or --rate".to_string());
        }

        let is_lab = self.plan.servers == Servers::Lab && self.target.is_none();
        if self.conditions.replicated {
            if !is_lab {
                return Err("replicated needs --servers lab, and no --target".to_string());
            }
            self.validate_standby()?;
        }
        for delay in [Parameter::RttMs, Parameter::HoldMs] {
            if self.sets(delay) && !is_lab {
                return Err(format!("{delay} needs --servers lab, and no --target"));
            }
        }
        if self.sets(Parameter::HoldMs) && self.product == Product::Sqlite {
            return Err("hold_ms needs --database postgres, mariadb or mysql".to_string());
        }
        if self.sets(Parameter::Processes) && self.target.is_some() {
            return Err("with --target, list one URL per process instead of a number".to_string());
        }
        if !self.ordinary.is_empty() && !self.can_run_ordinary() {
            return Err(
                "ordinary transactions need a database server, and no --target".to_string(),
            );
        }
        if self.extra_statements > 0 && !self.has_ordinary_transactions() {
            return Err("--extra-statements needs designs in --ordinary".to_string());
        }
        if self.plan.stock < self.conditions.skus.map_or(0, u32::from) {
            return Err("the stock must have at least one unit per SKU".to_string());
        }
        Ok(())
    }

    /// Fails if the database cannot wait for a standby.
    fn validate_standby(&self) -> Result<(), &'static str> {
        match (self.product, self.plan.database_durability.as_deref()) {
            (Product::Sqlite, _) => Err("replicated needs --database postgres, mariadb or mysql"),
            (Product::Postgres, Some("second")) => Err(
                "replicated needs synchronous_commit, which --database-durability second turns off",
            ),
            _ => Ok(()),
        }
    }

    /// Puts replicas into different availability zones, unless the options name a delay.
    pub fn separate_replicas(&mut self) {
        if self.conditions.replicated && !self.sets(Parameter::RttMs) {
            self.conditions.rtt_ms.get_or_insert(CROSS_ZONE_RTT_MS);
        }
    }

    /// Returns whether the run leaves out what the decision table and the advice can do without, so that
    /// it has time for the outages.
    pub fn favours_outages(&self) -> bool {
        self.conditions.replicated && self.plan.profile == Profile::Quick
    }

    pub fn has_ordinary_transactions(&self) -> bool {
        !self.ordinary.is_empty() || !self.locks.is_empty()
    }

    /// Makes the run about its locks, as far as the other options leave that open.
    fn focus_on_locks(&mut self) {
        self.conditions.rtt_ms.get_or_insert(CROSS_ZONE_RTT_MS);
        if !self.is_ordinary_named {
            self.ordinary = RIVALS.to_vec();
        }
        if !self.has_named_strategies {
            self.plan.strategies = vec![StrategyKind::NoLock];
            self.plan.blocks = self.long_slice_blocks();
            self.is_blocks_named = true;
        }
    }

    fn can_run_ordinary(&self) -> bool {
        self.product != Product::Sqlite && self.target.is_none()
    }

    /// Drops the ordinary transactions that would add a server to the run, unless they were named.
    pub fn retain_default_ordinary(&mut self) {
        if self.is_ordinary_named {
            return;
        }
        let subjects = self.plan.subjects();
        let mut servers = subjects.iter().map(|strategy| strategy.spec().server);
        let has_redis = servers.any(|server| server == Some(Server::Redis));
        let can_run = self.can_run_ordinary();
        self.ordinary
            .retain(|design| can_run && (has_redis || !design.needs_redis()));
    }

    /// Returns the error rate of each test that compares one configuration with all others.
    fn alpha(&self) -> f64 {
        let trials = self.plan.trials(1).into_iter();
        let candidates =
            trials.filter(|it| it.varied.is_none() && !it.is_twin && it.strategy != CONTROL);
        bonferroni((candidates.count() + self.lock_rows().len()).saturating_sub(1))
    }

    /// Returns whether slow configurations get fewer slices than fast ones.
    pub fn is_selective(&self) -> bool {
        !self.is_blocks_named && self.plan.profile == Profile::Quick && self.plan.has_slices()
    }

    /// Returns the most blocks of slices.
    pub fn slice_blocks(&self) -> u16 {
        if self.is_selective() {
            SELECTED_BLOCKS_MAX
        } else {
            self.plan.blocks
        }
    }

    /// Returns whether `parameter` is varied, or fixed above zero.
    pub fn sets(&self, parameter: Parameter) -> bool {
        let mut fixed = self.conditions.fixed();
        self.plan.varied_parameter() == Some(parameter)
            || fixed.any(|(name, value)| name == parameter && value > 0.0)
    }

    /// Returns the number of service processes to start.
    pub fn processes(&self) -> usize {
        let fixed = self.conditions.processes.map_or(PROCESSES, usize::from);
        self.plan.services_max(fixed)
    }

    /// Returns the content of `plan.json`.
    pub fn to_json(&self) -> Json {
        let mut json = json!(self.plan);
        let conditions = json!(self.conditions);
        for (name, value) in conditions.as_object().into_iter().flatten() {
            json[name] = value.clone();
        }
        if !self.is_budget_named {
            json[DEFAULT_BUDGET_FIELD] = true.into();
        }
        if !self.fitting_slices(0).is_empty() {
            json[INTERLEAVED_FIELD] = true.into();
        }
        if self.is_selective() {
            json[ALPHA_FIELD] = self.alpha().into();
            json["blocks"] = self.slice_blocks().into();
        }
        if !self.ordinary.is_empty() {
            json["ordinary"] = json!(self.ordinary);
        } else if self.is_ordinary_named {
            json["ordinary"] = json!([NONE]);
        }
        if self.extra_statements > 0 {
            json["extra_statements"] = self.extra_statements.into();
        }
        if !self.locks.is_empty() {
            json[LOCKS_FIELD] = json!(self.locks);
        }
        if let Some(rate) = self.latency_rate {
            json[LATENCY_RATE_FIELD] = rate.into();
        }
        if let Some(sale) = &self.own_sale {
            json["requirements"] = sale.requirements.clone();
        }
        if let Some(target) = &self.target {
            json["target"] = json!(target.urls);
        }
        json
    }
}

impl Args for CompareOptions {
    fn augment_args(command: Command) -> Command {
        let command = Plan::augment_args(command).mut_arg(DATABASE_ARGUMENT, |argument| {
            argument.value_parser(Product::parser(|_| true).map(Product::family))
        });
        let command = OrdinaryOptions::augment_args(Conditions::augment_args(command));
        let command = SteadyOptions::augment_args(LockOptions::augment_args(command));
        TargetOptions::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for CompareOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let defaults = Self {
            conditions: Conditions::from_arg_matches(matches)?,
            ..Self::new(Plan::from_arg_matches(matches)?)
        };
        let is_named = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
        let mut names = matches.get_raw(DATABASE_ARGUMENT).into_iter().flatten();
        let named = names.find_map(|name| Product::from_str(name.to_str()?, false).ok());
        let ordinary = OrdinaryOptions::from_arg_matches(matches)?;
        let is_whole = defaults.plan.strategies.is_empty() && defaults.plan.rate.is_none();
        let has_time_for = |design: &Variant| {
            !defaults.favours_outages() || (design.is_recipe() && !design.needs_redis())
        };
        let all = || {
            Variant::default_ordinary()
                .filter(|design| is_whole && has_time_for(design))
                .collect()
        };
        let locks = LockOptions::from_arg_matches(matches)?;
        let invalid = |reason| clap::Error::raw(ErrorKind::ValueValidation, reason);
        let mut options = Self {
            locks: locks.locks().map_err(invalid)?,
            reply_timeout: Duration::from_secs(locks.reply_timeout_s),
            latency_rate: SteadyOptions::from_arg_matches(matches)?.latency_rate,
            product: named.unwrap_or(defaults.product),
            is_product_named: is_named(DATABASE_ARGUMENT),
            is_budget_named: is_named("time_max_s"),
            is_blocks_named: is_named("blocks"),
            ordinary: ordinary.designs().unwrap_or_else(all),
            is_ordinary_named: is_named("ordinary"),
            extra_statements: ordinary.extra_statements,
            target: TargetOptions::from_arg_matches(matches)?.into_target(),
            ..defaults
        };
        // The pause scenarios still show what a lock does without a guard.
        if options.favours_outages() && !is_named("guards") {
            options.plan.guards = vec![Guard::Fence.to_string()];
        }
        if !options.locks.is_empty() {
            options.focus_on_locks();
        }
        options.retain_default_ordinary();
        Ok(options)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Trial;

    pub(super) fn try_options(arguments: &str) -> Result<CompareOptions, clap::Error> {
        let command = CompareOptions::augment_args(Command::new("compare").no_binary_name(true));
        let matches = command.try_get_matches_from(arguments.split_whitespace())?;
        CompareOptions::from_arg_matches(&matches)
    }

    pub(super) fn options(arguments: &str) -> CompareOptions {
        try_options(arguments).unwrap()
    }

    #[test]
    fn conditions_combine_with_each_other_and_with_a_sweep() {
        let options = options("--rtt-ms 2 --processes 3 --skus 4 --vary hold_ms=5");
        options.validate().unwrap();
        let trials = [options.sell_outs(0), options.slices(0), options.defaults()].concat();
        assert!(trials.iter().any(|trial| trial.hold_ms == 5.0));
        for trial in trials {
            assert_eq!(
                (trial.rtt_ms, trial.processes, trial.skus),
                (2.0, Some(3), 4)
            );
        }
    }

    #[test]
    fn replicas_are_a_millisecond_apart_unless_the_options_name_a_delay() {
        for (arguments, rtt_ms) in [
            ("", None),
            ("--replicated", Some(1.0)),
            ("--replicated --rtt-ms 0", Some(0.0)),
            ("--replicated --vary rtt_ms=2", None),
        ] {
            let mut options = options(arguments);
            options.separate_replicas();
            options.validate().unwrap();
            assert_eq!(options.conditions.rtt_ms, rtt_ms, "{arguments}");
        }
    }

    #[test]
    fn a_quick_replicated_run_loads_unguarded_locks_only_on_request() {
        assert_eq!(options("--replicated").plan.guards, ["fence"]);
        assert_eq!(options("--replicated --guards none").plan.guards, ["none"]);
    }

    #[test]
    fn only_a_run_without_conditions_adds_delayed_rows() {
        for (arguments, is_added) in [
            ("", true),
            ("--database mysql", true),
            ("--rtt-ms 0", false),
            ("--hold-ms 5", false),
            ("--vary crowd=8", false),
            ("--database sqlite", false),
            ("--target http://127.0.0.1:1", false),
        ] {
            let slices = options(arguments).slices(0);
            let has_delay = slices.iter().any(|trial| trial.rtt_ms > 0.0);
            assert_eq!(has_delay, is_added, "{arguments}");
        }
    }

    #[test]
    fn every_configuration_that_has_a_slice_is_warmed_up() {
        for arguments in [
            "",
            "--profile standard",
            "--profile standard --blocks 20",
            "--vary rtt_ms=1,2,5 --blocks 20",
        ] {
            let options = options(arguments);
            let warm: Vec<_> = options.warm_up_slices().iter().map(Trial::way).collect();
            assert!(warm.iter().any(|way| way.contains("update-first")));

            for block in 0..options.slice_blocks() {
                for trial in [options.slices(block), options.fitting_slices(block)].concat() {
                    assert!(warm.contains(&trial.way()), "{arguments}: {}", trial.way());
                }
            }
        }
    }

    #[test]
    fn ordinary_transactions_run_unless_the_options_narrow_the_run() {
        let names: Vec<_> = Variant::ordinary().map(|it| it.to_string()).collect();
        for (arguments, count) in [
            ("", 13),
            ("--database mysql --vary skus=1,4", 13),
            ("--strategies etcd", 0),
            (
                &format!("--strategies etcd --ordinary {}", names.join(",")),
                26,
            ),
            ("--ordinary none", 0),
            ("--replicated", 4),
            ("--replicated --ordinary update-last", 1),
            ("--replicated --profile standard", 13),
            ("--rate 100", 0),
            ("--database sqlite", 0),
            ("--target http://127.0.0.1:1", 0),
        ] {
            let options = options(arguments);
            options.validate().unwrap();
            assert_eq!(options.ordinary.len(), count, "{arguments}");
        }
    }

    #[test]
    fn every_batched_design_has_the_same_clients() {
        for (arguments, clients) in [
            ("", &[256][..]),
            ("--processes 3", &[384]),
            ("--vary crowd=8", &[8, 256]),
        ] {
            let mut slices = options(arguments).slices(0);
            slices.retain(|it| it.is_batched() && it.rtt_ms == 0.0);
            slices.sort_by_key(|it| it.crowd);
            slices.dedup_by_key(|it| it.crowd);
            assert_eq!(Vec::from_iter(slices.iter().map(|it| it.crowd)), clients);
        }
    }

    #[test]
    fn the_spike_runs_only_finalists_that_have_a_rival() {
        for (arguments, count) in [
            ("", 5),
            ("--profile standard", 5),
            ("--database mysql --rtt-ms 2", 5),
            ("--batch-max 1", 3),
            ("--database sqlite", 2),
            ("--ordinary read-first,buckets", 2),
            ("--strategies redis-lua", 0),
            ("--blocks 1", 0),
            ("--replicated", 0),
            ("--time-max-s 30", 0),
            ("--rate 100", 0),
            ("--vary skus=1,4", 0),
            ("--target http://127.0.0.1:1", 0),
        ] {
            assert_eq!(options(arguments).spikes().len(), count, "{arguments}");
        }
        for trial in options("").spikes() {
            assert_eq!(
                (trial.stock, trial.buyers(), trial.rtt_ms),
                (100, Some(5000), 1.0)
            );
        }
    }

    #[test]
    fn only_the_control_has_concurrent_clients_at_a_fixed_rate() {
        for (arguments, clients) in [("--rate 60", 64), ("--rate 0.1 --crowd 1", 16)] {
            let trials = options(arguments).sell_outs(0).into_iter();
            let (controls, others): (Vec<_>, Vec<_>) =
                trials.partition(|it| it.strategy == CONTROL);
            assert!(!controls.is_empty());
            for control in controls {
                assert_eq!((control.rate, control.crowd), (None, clients));
            }
            assert!(others.iter().all(|trial| trial.rate.is_some()));
        }
    }

    #[test]
    fn contradictions_are_refused() {
        for arguments in [
            "--ordinary lua --database sqlite",
            "--ordinary lua --target http://127.0.0.1:1",
            "--ordinary none --extra-statements 2",
            "--rtt-ms 1 --vary rtt_ms=2",
            "--rtt-ms 1 --servers config",
            "--hold-ms 1 --database sqlite",
            "--hold-ms 1 --target http://127.0.0.1:1",
            "--processes 2 --target http://127.0.0.1:1",
        ] {
            options(arguments).validate().expect_err(arguments);
        }
    }

    #[test]
    fn a_target_gets_no_trial_that_pays_or_is_meant_to_oversell() {
        let options = options("--profile standard --target http://127.0.0.1:1");
        assert!(options.flows().is_empty());
        for trial in [options.sell_outs(0), options.slices(0)].concat() {
            assert!(trial.strategy != CONTROL && !trial.has_checkout());
            assert!(!trial.kind().has_lock() || trial.has_guard(Guard::Fence));
        }
    }
}
