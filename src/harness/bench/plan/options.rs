//! Everything that `flashlock compare` was asked for, and the trials of each of its stages.
//!
//! [`Plan`] is released and cannot gain fields, so the newer options are kept beside it.

use clap::builder::TypedValueParser;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use serde_json::{Value as Json, json};

use super::{
    CONTROL, CROSS_ZONE_RTT_MS, Conditions, Parameter, Plan, Product, Servers, Target,
    TargetOptions, Trial,
};
use crate::domain::activity::Guard;

/// The id of [`Plan::database`] among the arguments.
const DATABASE_ARGUMENT: &str = "database";
/// The field of `plan.json` that is true if `--time-max-s` was not given.
pub(crate) const DEFAULT_BUDGET_FIELD: &str = "has_default_budget";
/// The default number of service processes.
pub(crate) const PROCESSES: usize = 2;
/// The stock of the control that accompanies a reader's own sale.
const CONTROL_STOCK: u32 = 100;

#[derive(Debug, Clone)]
pub(crate) struct CompareOptions {
    pub plan: Plan,
    /// The product of the plan's database family.
    pub product: Product,
    /// Whether `--database` was given. It must then agree with a file of requirements.
    pub is_product_named: bool,
    /// Whether `--time-max-s` was given. The default budget yields to what a ranking and a p99 need.
    pub is_budget_named: bool,
    pub conditions: Conditions,
    pub own_sale: Option<OwnSale>,
    pub target: Option<Target>,
}

/// The sale of `--requirements`. The plan has its stock and its arrival rate.
#[derive(Debug, Clone)]
pub(crate) struct OwnSale {
    pub buyers: u32,
    /// The requirements that the report judges the candidates by.
    pub requirements: Json,
    /// The text of the file, which the run keeps so that it can be repeated.
    pub source: String,
}

impl CompareOptions {
    pub(crate) fn new(plan: Plan) -> Self {
        Self {
            product: plan.database.into(),
            plan,
            is_product_named: false,
            is_budget_named: true,
            conditions: Conditions::default(),
            own_sale: None,
            target: None,
        }
    }

    /// Fails if the options contradict each other.
    pub(crate) fn validate(&self) -> Result<(), String> {
        let varied = self.plan.varied_parameter();
        if let Some((both, _)) = self.conditions.fixed().find(|(it, _)| Some(*it) == varied) {
            return Err(format!("{both} cannot be both fixed and varied"));
        }

        let is_lab = self.plan.servers == Servers::Lab && self.target.is_none();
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
        if self.plan.stock < self.conditions.skus.map_or(0, u32::from) {
            return Err("the stock must have at least one unit per SKU".to_string());
        }
        Ok(())
    }

    /// Returns whether `parameter` is varied, or fixed above zero.
    pub(crate) fn sets(&self, parameter: Parameter) -> bool {
        let mut fixed = self.conditions.fixed();
        self.plan.varied_parameter() == Some(parameter)
            || fixed.any(|(name, value)| name == parameter && value > 0.0)
    }

    /// Returns the number of service processes to start.
    pub(crate) fn processes(&self) -> usize {
        let fixed = self.conditions.processes.map_or(PROCESSES, usize::from);
        self.plan.services_max(fixed)
    }

    /// Returns the content of `plan.json`.
    pub(crate) fn to_json(&self) -> Json {
        let mut json = json!(self.plan);
        let conditions = json!(self.conditions);
        for (name, value) in conditions.as_object().into_iter().flatten() {
            json[name] = value.clone();
        }
        if !self.is_budget_named {
            json[DEFAULT_BUDGET_FIELD] = true.into();
        }
        if let Some(sale) = &self.own_sale {
            json["requirements"] = sale.requirements.clone();
        }
        if let Some(target) = &self.target {
            json["target"] = json!(target.urls);
        }
        json
    }

    /// Returns the sell-out trials of a block. A reader's own sale has only the control.
    pub(crate) fn sell_outs(&self, block: u16) -> Vec<Trial> {
        let mut trials = self.plan.trials(block);
        if self.own_sale.is_some() {
            trials.retain(|trial| trial.strategy == CONTROL && trial.has_guard(Guard::None));
            for control in &mut trials {
                control.stock = CONTROL_STOCK;
                control.batch_max = 1;
                control.rate = None;
            }
        }
        self.admit(trials)
    }

    /// Returns the slices of a block, each in its place in a random order.
    pub(crate) fn slices(&self, block: u16) -> Vec<Trial> {
        if !self.plan.has_slices() {
            return Vec::new();
        }
        let mut slices = self.admit(self.plan.slices(block));
        if self.adds_cross_zone_rows() {
            let delayed: Vec<_> = slices
                .iter()
                .filter(|trial| trial.variant.is_none() && !self.plan.is_secondary(trial))
                .map(|trial| Trial {
                    rtt_ms: CROSS_ZONE_RTT_MS,
                    varied: Some((Parameter::RttMs.to_string(), CROSS_ZONE_RTT_MS)),
                    ..trial.clone()
                })
                .collect();
            slices.extend(delayed);
        }
        slices
    }

    /// Returns one trial of the reader's own sale per candidate, in random order.
    pub(crate) fn own_sales(&self) -> Vec<Trial> {
        let Some((sale, rate)) = self.own_sale.as_ref().zip(self.plan.rate) else {
            return Vec::new();
        };
        let buyers = f64::from(sale.buyers);
        let lasts_ms = (buyers / rate * 1e3).ceil();
        let mut trials = self.admit(self.plan.trials(0));
        trials.retain(|trial| trial.strategy != CONTROL && !trial.is_twin);
        for trial in &mut trials {
            trial.lasts_ms = Some(lasts_ms as u64);
            trial.rate = Some(buyers / lasts_ms * 1e3);
        }
        trials
    }

    pub(crate) fn flows(&self) -> Vec<Trial> {
        self.admit(self.plan.flows())
    }

    /// Returns the configurations of the pause and expiry trials.
    pub(crate) fn defaults(&self) -> Vec<Trial> {
        self.admit(self.plan.defaults(0))
    }

    /// A run that names no condition shows what a second availability zone would change.
    fn adds_cross_zone_rows(&self) -> bool {
        self.conditions == Conditions::default()
            && self.plan.vary.is_none()
            && self.plan.servers == Servers::Lab
            && self.product != Product::Sqlite
            && self.target.is_none()
    }

    /// Applies the conditions, and leaves out what must not run on somebody's deployment: trials
    /// that are meant to oversell, and trials that pay.
    fn admit(&self, mut trials: Vec<Trial>) -> Vec<Trial> {
        if self.target.is_some() {
            trials.retain(|trial| {
                let is_unguarded = trial.kind().has_lock() && trial.has_guard(Guard::None);
                let pays = trial.is_whole_flow || trial.has_checkout();
                trial.strategy != CONTROL && !is_unguarded && !pays
            });
        }
        let trials = trials.into_iter();
        trials.map(|trial| self.conditions.apply(trial)).collect()
    }
}

impl Args for CompareOptions {
    fn augment_args(command: Command) -> Command {
        let command = Plan::augment_args(command).mut_arg(DATABASE_ARGUMENT, |argument| {
            argument.value_parser(Product::parser(|_| true).map(Product::family))
        });
        TargetOptions::augment_args(Conditions::augment_args(command))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for CompareOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let defaults = Self::new(Plan::from_arg_matches(matches)?);
        let is_named = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
        let mut names = matches.get_raw(DATABASE_ARGUMENT).into_iter().flatten();
        let named = names.find_map(|name| Product::from_str(name.to_str()?, false).ok());
        Ok(Self {
            product: named.unwrap_or(defaults.product),
            is_product_named: is_named(DATABASE_ARGUMENT),
            is_budget_named: is_named("time_max_s"),
            conditions: Conditions::from_arg_matches(matches)?,
            target: TargetOptions::from_arg_matches(matches)?.into_target(),
            ..defaults
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(arguments: &str) -> CompareOptions {
        let command = CompareOptions::augment_args(Command::new("compare").no_binary_name(true));
        let matches = command.try_get_matches_from(arguments.split_whitespace());
        CompareOptions::from_arg_matches(&matches.unwrap()).unwrap()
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
    fn contradictions_are_refused() {
        for arguments in [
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
