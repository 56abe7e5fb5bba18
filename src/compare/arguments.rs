//! The arguments of `flashlock compare`, and the [`Plan`] that they resolve to.

mod locks;
mod own_sale;
mod profile;
mod sourced;
mod validate;

use std::path::Path;
use std::time::Duration;

use clap::builder::{
    EnumValueParser, PossibleValuesParser, RangedU64ValueParser, TypedValueParser,
};
use clap::error::ErrorKind;
use clap::{Parser, value_parser};
use flashlock_analysis::plan::{NO_DESIGNS, Named, Plan, Profile, Servers, Vary};
use flashlock_analysis::requirements::EXTRA_STATEMENTS_MAX;
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::{Booking, Guard};
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{
    Arrivals, COMPARED_BATCH_MAX, Design, RunConditions, TargetOptions,
};

pub(crate) use self::profile::{QUICK_DESIGNS, choose_delay, retain_default_ordinary};
use self::sourced::{Sourced, sourced};
pub(crate) use self::validate::validate;

/// The arguments that say what to compare, and how.
#[derive(Parser)]
pub struct Arguments {
    /// Set of defaults for the other options
    #[arg(long, value_enum, default_value_t)]
    profile: Profile,
    /// Strategies to compare (default: seven in the quick profile, and all in the others or with
    /// --replicated). The first is the baseline, and the control no-lock is always included
    #[arg(long, value_delimiter = ',')]
    strategies: Vec<StrategyKind>,
    /// Protections against a holder that writes after its lease has expired (lock strategies only)
    ///
    /// Without this option, the quick profile measures the speed of an unguarded lock only at the smallest
    /// batch size, and with --replicated not at all. The pause scenarios still test it.
    #[arg(long, value_delimiter = ',', default_value = "none,fence")]
    #[arg(value_parser = sourced(guard_parser()))]
    guards: Vec<Sourced<Guard>>,
    /// When to respond: after the database commit (sync), or after Redis has reserved the stock
    /// (async, gate strategies only). The default is both, but sync for the quick profile's own strategies
    #[arg(long, value_delimiter = ',', value_parser = sourced(EnumValueParser::<Booking>::new()))]
    #[arg(default_value = "sync,async", hide_default_value = true)]
    booking: Vec<Sourced<Booking>>,
    /// Maximum number of purchases per critical section; 1 disables batching (default: 1,500)
    ///
    /// Async booking ignores it, so the quick profile runs that only with the largest size.
    #[arg(long, value_delimiter = ',', value_parser = value_parser!(u16).range(1..=500))]
    #[arg(value_name = "N", default_values_t = [1, COMPARED_BATCH_MAX], hide_default_value = true)]
    batch_max: Vec<u16>,
    /// Servers to run on: temporary ones (lab), or those in FLASHLOCK_DATABASE_URL and related variables
    /// (config), where the data of earlier comparisons is deleted
    ///
    /// With config, the run adds no delay, kills no process and pauses no lock's holder, so it recommends
    /// no lock. Its services run with --accept-data-loss.
    #[arg(long, value_enum, default_value_t)]
    servers: Servers,
    /// Durability of acknowledged database writes, if the server can configure it
    ///
    /// With memory or second, the services run with --accept-data-loss. The report shows the settings that
    /// the server reports.
    #[arg(long, value_name = "CLASS", value_parser = ["memory", "second", "fsync"])]
    database_durability: Option<String>,
    /// Durability of acknowledged lock server writes, if the server can configure it
    #[arg(long, value_name = "CLASS", value_parser = ["memory", "second", "fsync"])]
    lock_durability: Option<String>,
    /// Database that stores the orders
    ///
    /// On SQLite, the run has no ordinary transactions, kills no process and pauses no lock's holder.
    #[arg(long, default_value = "postgres", value_parser = sourced(DatabaseKind::parser(|_| true)))]
    database: Sourced<DatabaseKind>,
    /// Run every strategy at each value of one parameter: rtt_ms, hold_ms, crowd, stock, skus or
    /// processes
    ///
    /// The summary is about the largest value. A sweep has no latency at a shared rate and no real sales,
    /// and does not repeat the faults at each value. The parameter cannot also be fixed.
    #[arg(long, value_name = "NAME=VALUE,…")]
    vary: Option<Vary>,
    /// Number of repetitions. Each block measures every configuration in a new random order. Without
    /// this option, the quick profile measures five, and ten of the fast configurations
    ///
    /// Fewer than five show no significant difference, and leave out the saturation and the real sales.
    /// With --lock, they also shorten the warm-up to a second, and fewer than three mean fewer failovers.
    #[arg(long, value_name = "N", value_parser = sourced(value_parser!(u16).range(1..=1000)))]
    #[arg(default_value = "25", hide_default_value = true)]
    #[arg(default_value_if("profile", "standard", "75"))]
    #[arg(default_value_if("profile", "thorough", "300"))]
    blocks: Sourced<u16>,
    /// Number of additional blocks that measure the finalists' capacity and latency
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(0..=100))]
    #[arg(default_value = "0")]
    #[arg(default_value_if("profile", "standard", "1"))]
    #[arg(default_value_if("profile", "thorough", "8"))]
    capacity_blocks: u16,
    /// Time budget in seconds. Blocks that would exceed it are skipped, but the first always runs,
    /// or the first five if this option is not given
    ///
    /// It does not cover the startup, the trials of --lock, the faults or the expiry of orders.
    #[arg(long, value_name = "SECONDS", value_parser = sourced(RangedU64ValueParser::<u64>::new()))]
    #[arg(default_value = "240")]
    #[arg(default_value_if("profile", "standard", "720"))]
    #[arg(default_value_if("profile", "thorough", "3500"))]
    time_max_s: Sourced<u64>,
    /// Units of stock per sell-out trial (at most 200 for the control)
    #[arg(long, value_parser = value_parser!(u32).range(20..=1_000_000))]
    #[arg(default_value = "100")]
    #[arg(default_value_if("profile", "standard", "200"))]
    #[arg(default_value_if("profile", "thorough", "500"))]
    stock: u32,
    /// Number of concurrent clients in the closed-loop workload
    ///
    /// To fill its batches, a batched row gets twice this number for each process, except with --vary crowd
    /// or --target. A low limit of open files lowers both numbers.
    #[arg(long, default_value_t = 64, value_parser = value_parser!(u16).range(1..=10_000))]
    crowd: u16,
    /// Use an open-loop workload with this many buyers per second
    ///
    /// The run then measures no throughput. Slow arrivals seldom race, so the control keeps a closed loop
    /// of --crowd clients, and at least 16.
    #[arg(long, value_parser = parse_rate)]
    rate: Option<f64>,
    /// Arrival process of the open-loop workload
    #[arg(long, value_enum, default_value_t)]
    arrivals: Arrivals,
    /// Seed for the order of trials and the arrival times (random by default)
    #[arg(long, default_value_t = rand::random_range(0..1_000_000), hide_default_value = true)]
    seed: u64,
    #[command(flatten)]
    conditions: RunConditions,
    /// Designs to measure as ordinary transactions, which send one statement per round trip. A
    /// deduction can follow a front, as in flag-buckets (default: update-last, unit-rows, redis-lock
    /// and batch in the quick profile, 6 designs with --replicated, and 14 in the other profiles, unless
    /// --strategies, --rate or --lock is given)
    #[arg(long, value_name = "DESIGNS", value_delimiter = ',', value_parser = design_names())]
    ordinary: Vec<String>,
    /// Number of statements that an ordinary transaction runs in addition for each order, just before its inserts
    ///
    /// They run while the stock is locked, except in batch and in the designs that update last.
    #[arg(long, value_name = "N", default_value_t = 0)]
    #[arg(value_parser = value_parser!(u8).range(..=i64::from(EXTRA_STATEMENTS_MAX)))]
    extra_statements: u8,
    /// Measure a lock library through its adapter: a label for its row, a backend as for `verify`,
    /// and the adapter's command as one argument. May be repeated. Unless other options say so, the
    /// run then has no strategies, the designs update-last and batch, and --rtt-ms 1
    ///
    /// It needs two or more processes, and a database server that the run starts. It excludes --rate,
    /// --vary and --requirements. With --replicated, the backend redis becomes redis-sentinel.
    #[arg(long, num_args = 3, value_names = ["LABEL", "BACKEND", "COMMAND"])]
    lock: Vec<String>,
    /// The lease of every lock of --lock (default: each library's own)
    ///
    /// ZooKeeper and etcd limit or round it, and the report has the lease in effect. The run cannot also
    /// have a lock in --strategies or --ordinary.
    #[arg(long, value_name = "MS", requires = "lock")]
    #[arg(value_parser = value_parser!(u64).range(1000..=120_000))]
    lease_ms: Option<u64>,
    /// The time that an adapter may take to start or to reply, in addition to a requested wait
    #[arg(long, value_name = "SECONDS", default_value_t = 15, requires = "lock")]
    #[arg(value_parser = value_parser!(u64).range(1..=60))]
    reply_timeout_s: u64,
    /// Buyers per second at which each row's latency is measured over up to 1,000 orders, or 0 to skip
    /// that (default: 60, or 25 with --lock, and less if a row is too slow)
    ///
    /// There is no such latency with --vary, --rate or --requirements. Unless this option or --lock is
    /// given, there is also none with --hold-ms, --target, fewer than five --blocks, or a --time-max-s of
    /// which it would take over half.
    #[arg(long, value_name = "N", value_parser = parse_latency_rate)]
    latency_rate: Option<f64>,
    #[command(flatten)]
    target: TargetOptions,
}

/// Why the arguments make no plan.
#[derive(Debug)]
pub enum InvalidArguments {
    /// The values of one option are malformed.
    Usage(clap::Error),
    /// Options contradict each other or the requirements, or that file is invalid.
    Rejected(String),
}

impl Arguments {
    /// Returns whether `--target` names a running deployment.
    pub fn has_target(&self) -> bool {
        self.target.clone().into_target().is_some()
    }

    /// Resolves the arguments, together with the file of `--requirements`, into the plan of a run.
    pub fn resolve(self, requirements: Option<&Path>) -> Result<Plan, InvalidArguments> {
        let mut plan = self.into_plan().map_err(InvalidArguments::Usage)?;
        match requirements {
            Some(file) => own_sale::apply(&mut plan, file).map_err(InvalidArguments::Rejected)?,
            None => profile::apply(&mut plan),
        }
        validate(&plan).map_err(InvalidArguments::Rejected)?;
        Ok(plan)
    }

    /// Returns the plan of a run without requirements, whether or not its options contradict each other.
    pub(crate) fn with_defaults(self) -> Result<Plan, clap::Error> {
        let mut plan = self.into_plan()?;
        profile::apply(&mut plan);
        Ok(plan)
    }

    /// Returns the plan without the defaults that depend on other options.
    fn into_plan(self) -> Result<Plan, clap::Error> {
        let invalid = |reason| clap::Error::raw(ErrorKind::ValueValidation, reason);
        let is_named = |design: &Design| self.ordinary.contains(&design.to_string());
        Ok(Plan {
            named: Named {
                database: self.database.is_named,
                strategies: !self.strategies.is_empty(),
                ordinary: !self.ordinary.is_empty(),
                guards: self.guards.iter().any(|guard| guard.is_named),
                booking: self.booking.iter().any(|booking| booking.is_named),
                delay: self.conditions.rtt_ms.is_some(),
                blocks: self.blocks.is_named,
                budget: self.time_max_s.is_named,
            },
            profile: self.profile,
            strategies: self.strategies,
            guards: self.guards.iter().map(|guard| guard.value).collect(),
            booking: self.booking.iter().map(|booking| booking.value).collect(),
            batch_max: self.batch_max,
            ordinary: Design::all().filter(is_named).collect(),
            locks: locks::parse(&self.lock).map_err(invalid)?,
            lease_ms: self.lease_ms,
            reply_timeout: Duration::from_secs(self.reply_timeout_s),
            database: self.database.value,
            servers: self.servers,
            database_durability: self.database_durability,
            lock_durability: self.lock_durability,
            target: self.target.into_target(),
            conditions: self.conditions,
            vary: self.vary,
            extra_statements: self.extra_statements,
            stock: self.stock,
            crowd: self.crowd,
            clients_max: u16::MAX,
            rate: self.rate,
            arrivals: self.arrivals,
            latency_rate: self.latency_rate,
            own_sale: None,
            blocks: self.blocks.value,
            capacity_blocks: self.capacity_blocks,
            time_max_s: self.time_max_s.value,
            seed: self.seed,
            significance_level: None,
            interleaves_delays: false,
            omits_map: false,
            has_default_sentinels: false,
            steady_rate: None,
        })
    }
}

fn can_run_ordinary(plan: &Plan) -> bool {
    plan.database != DatabaseKind::Sqlite && plan.target.is_none()
}

fn guard_parser() -> impl TypedValueParser<Value = Guard> {
    let names = PossibleValuesParser::new(["none", "lease", "fence"]);
    names.try_map(|name| name.parse::<Guard>())
}

fn design_names() -> PossibleValuesParser {
    let designs = Design::all().map(|design| design.to_string());
    PossibleValuesParser::new(designs.chain([NO_DESIGNS.to_string()]))
}

fn parse_rate(text: &str) -> Result<f64, String> {
    let rate = text
        .parse()
        .ok()
        .filter(|rate| (0.1..=100_000.0).contains(rate));
    rate.ok_or_else(|| "expected 0.1 to 100,000 buyers per second".to_string())
}

fn parse_latency_rate(text: &str) -> Result<f64, &'static str> {
    let is_valid = |rate: &f64| *rate == 0.0 || (1.0..=1000.0).contains(rate);
    let rate = text.parse().ok().filter(is_valid);
    rate.ok_or("expected 1 to 1,000 buyers per second, or 0")
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns the plan of `arguments`, or the message that refuses them.
    pub(crate) fn try_plan(arguments: &str) -> Result<Plan, String> {
        let words = ["compare"].into_iter().chain(arguments.split_whitespace());
        let arguments = Arguments::try_parse_from(words).map_err(|error| error.to_string())?;
        arguments.resolve(None).map_err(|error| match error {
            InvalidArguments::Usage(error) => error.to_string(),
            InvalidArguments::Rejected(message) => message,
        })
    }

    pub(crate) fn plan(arguments: &str) -> Plan {
        try_plan(arguments).unwrap()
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
            try_plan(arguments).expect_err(arguments);
        }
    }

    #[test]
    fn invalid_options_are_rejected() {
        try_plan("--strategies redis-setnx").unwrap_err();
        try_plan("--guards fences").unwrap_err();
        try_plan("--blocks 0").unwrap_err();
        try_plan("--rate 0").unwrap_err();
        try_plan("--vary skus=1.5").unwrap_err();
    }

    #[test]
    fn a_default_that_is_named_counts_as_named() {
        let Named {
            database,
            blocks,
            budget,
            ..
        } = plan("--profile standard").named;
        assert_eq!([database, blocks, budget], [false; 3]);
        let Named {
            database,
            blocks,
            budget,
            ..
        } = plan("--database postgres --blocks 25 --time-max-s 240").named;
        assert_eq!([database, blocks, budget], [true; 3]);
    }
}
