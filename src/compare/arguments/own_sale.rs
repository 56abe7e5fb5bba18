//! Turns requirements into the comparison that runs the reader's own sale.

use std::io;
use std::path::Path;

use flashlock_lab::server::Product;
use flashlock_platform::files::file_error;
use flashlock_service::domain::activity::{DEFAULT_BATCH_MAX, Guard};
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::plan::{
    CROSS_ZONE_RTT_MS, CompareOptions, Conditions, OwnSale, Servers, Variant,
};
use flashlock_trial::spike::SALE_LIMIT;
use serde::Deserialize;
use serde_json::json;

use super::number::COUNT_MAX;
use super::requirements::SaleRequirements;
use crate::run::Run;

/// Makes `options` run the sale that `file` describes.
pub fn plan_own_sale(options: &mut CompareOptions, file: &Path) -> io::Result<()> {
    let (requirements, source) = SaleRequirements::from_file(file)?;
    configure(options, &requirements, source)
        .map_err(|error| file_error(file, io::Error::other(error)))
}

fn configure(
    options: &mut CompareOptions,
    requirements: &SaleRequirements,
    source: String,
) -> Result<(), String> {
    let stock = requirements.stock;
    if stock == 0.0 {
        return Err("stock must be a whole number from 1 to 1,000,000".to_string());
    }
    let buyers = requirements
        .buyers
        .unwrap_or(requirements.demand().buyers as u32);
    if !(1..=COUNT_MAX).contains(&buyers) {
        return Err("buyers must be from 1 to 1,000,000; the default is five per unit".to_string());
    }
    let rate = requirements.demand().buyers_per_s;
    let arrival_s = f64::from(buyers) / rate;
    if arrival_s > SALE_LIMIT.as_secs_f64() {
        return Err(format!(
            "the buyers arrive over {arrival_s:.0} s, but a candidate is stopped after {} s; \
             describe the opening spike with fewer buyers",
            SALE_LIMIT.as_secs()
        ));
    }

    // On servers that the lab does not start, the round-trip time is whatever it is.
    let is_lab = options.target.is_none() && options.plan.servers == Servers::Lab;
    if !is_lab && requirements.hold_ms > Some(0.0) {
        return Err("hold_ms needs --servers lab, and no --target".to_string());
    }
    let flag = options.conditions.replicated.then_some(true);
    options.conditions.replicated =
        agree("replicated", flag, requirements.replicated)? == Some(true);
    let named = options.is_product_named.then_some(options.product);
    options.product = agree("database", named, requirements.database)?.unwrap_or_default();
    if options.target.is_none() {
        options.conditions = conditions(options, requirements)?;
    }

    choose_ordinary(options, requirements)?;

    let plan = &mut options.plan;
    plan.database = options.product.family();
    plan.stock = stock as u32;
    plan.rate = Some(rate);
    plan.blocks = 1;
    plan.guards = vec![Guard::Fence.to_string()];
    plan.batch_max = match requirements.batching {
        _ if requirements.is_ordinary() => vec![1],
        Some(false) => vec![1],
        Some(true) | None => vec![DEFAULT_BATCH_MAX],
    };
    if plan.strategies.is_empty() {
        plan.strategies = requirements.candidates();
    }
    options.own_sale = Some(OwnSale {
        buyers,
        requirements: json!(requirements),
        source,
    });
    Ok(())
}

fn choose_ordinary(
    options: &mut CompareOptions,
    requirements: &SaleRequirements,
) -> Result<(), String> {
    if !options.is_ordinary_named {
        let designs = requirements.is_ordinary().then(Variant::candidates);
        options.ordinary = designs.into_iter().flatten().collect();
        options
            .ordinary
            .retain(|design| !design.needs_redis() || requirements.operates("redis"));
        options
            .ordinary
            .retain(|design| *design != Variant::Batch || requirements.batching != Some(false));
        options.is_ordinary_named = requirements.is_ordinary();
    }
    if options.ordinary.is_empty() == requirements.is_ordinary() {
        return Err("transactions differs from --ordinary".to_string());
    }
    let named = |count: u8| Some(count).filter(|count| *count > 0);
    let counts = [options.extra_statements, requirements.extra_statements].map(named);
    options.extra_statements = agree("extra_statements", counts[0], counts[1])?.unwrap_or(0);
    Ok(())
}

fn conditions(
    options: &CompareOptions,
    requirements: &SaleRequirements,
) -> Result<Conditions, String> {
    let flags = options.conditions;
    let mut conditions = Conditions {
        processes: agree("processes", flags.processes, requirements.processes)?,
        skus: agree("skus", flags.skus, requirements.skus)?,
        ..flags
    };
    if options.plan.servers == Servers::Lab {
        // SQLite has no network.
        let default_ms = (options.product != Product::Sqlite).then_some(CROSS_ZONE_RTT_MS);
        conditions.rtt_ms = agree("rtt_ms", flags.rtt_ms, requirements.rtt_ms)?.or(default_ms);
        conditions.hold_ms = agree("hold_ms", flags.hold_ms, requirements.hold_ms)?;
    }
    Ok(conditions)
}

/// Returns the value that an option or the file gives. Fails if they differ.
fn agree<T: PartialEq>(
    name: &str,
    option: Option<T>,
    file: Option<T>,
) -> Result<Option<T>, String> {
    match (option, file) {
        (Some(option), Some(file)) if option != file => {
            Err(format!("{name} differs from --{}", name.replace('_', "-")))
        }
        (option, file) => Ok(option.or(file)),
    }
}

impl SaleRequirements {
    /// Returns the requirements that a reader's own sale ran with, or else the defaults.
    pub fn of(run: &Run) -> Self {
        Self::deserialize(&run.plan["requirements"]).unwrap_or_default()
    }

    /// Names the fields that describe another load than that of `run`, if that is a reader's own sale.
    pub(crate) fn differences_from_sale(&self, run: &Run) -> Vec<String> {
        if !run.is_own_sale() {
            return Vec::new();
        }
        let load = |sale: &Self| {
            let buyers = sale.buyers.map_or(0.0, f64::from);
            [
                ("stock", sale.stock),
                ("buyers", buyers),
                ("peak_rate_per_s", sale.peak_rate_per_s),
            ]
        };
        std::iter::zip(load(self), load(&Self::of(run)))
            .filter(|((_, wanted), (_, measured))| *wanted > 0.0 && wanted != measured)
            .map(|((name, wanted), _)| format!("{name}={wanted}"))
            .collect()
    }

    fn operates(&self, server: &str) -> bool {
        self.servers.iter().any(|name| name == server)
    }

    /// Returns one strategy for each design that could win: the simplest, the fastest in the
    /// database alone, a gate, and a lock on a server that is already in operation.
    pub(crate) fn candidates(&self) -> Vec<StrategyKind> {
        // A comparison needs a strategy, although only the ordinary transactions run the sale.
        if self.is_ordinary() {
            return vec![StrategyKind::DbConditionalUpdate];
        }
        let locks = [
            ("redis", StrategyKind::RedisSetNx),
            ("zookeeper", StrategyKind::Zookeeper),
            ("etcd", StrategyKind::Etcd),
            ("redlock", StrategyKind::Redlock),
        ];
        let (_, lock) = locks
            .into_iter()
            .find(|(server, _)| self.operates(server))
            .unwrap_or(locks[0]);
        let second = if self.fairness {
            StrategyKind::DbForUpdate
        } else {
            StrategyKind::DbBuckets
        };
        vec![
            StrategyKind::DbConditionalUpdate,
            second,
            StrategyKind::RedisLua,
            lock,
        ]
    }
}
