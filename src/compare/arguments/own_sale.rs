//! Turns requirements into the comparison that runs the reader's own sale.

use std::path::Path;

use flashlock_analysis::plan::{OwnSale, Plan, Servers};
use flashlock_analysis::requirements::{COUNT_MAX, Requirements};
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::Guard;
use flashlock_trial::definition::{COMPARED_BATCH_MAX, CROSS_ZONE_RTT_MS, Design, RunConditions};
use flashlock_trial::slice::held_orders_max;
use flashlock_trial::spike::SALE_LIMIT;

/// Makes `plan` run the sale that `file` describes.
pub(super) fn apply(plan: &mut Plan, file: &Path) -> Result<(), String> {
    let (requirements, source) =
        Requirements::from_file(file).map_err(|error| error.to_string())?;
    configure(plan, &requirements, source).map_err(|error| format!("{}: {error}", file.display()))
}

fn configure(plan: &mut Plan, requirements: &Requirements, source: String) -> Result<(), String> {
    let stock = requirements.stock;
    if stock == 0.0 {
        return Err("stock must be a whole number from 1 to 1,000,000".to_string());
    }
    let buyers = requirements.scheduled_buyers();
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
    if !plan.is_in_lab() && requirements.hold_ms > Some(0.0) {
        return Err("hold_ms needs --servers lab, and no --target".to_string());
    }
    let flag = plan.conditions.replicated.then_some(true);
    plan.conditions.replicated = agree("replicated", flag, requirements.replicated)? == Some(true);
    let named = plan.named.database.then_some(plan.database);
    plan.database = agree("database", named, requirements.database)?.unwrap_or_default();
    plan.conditions.skus = agree("skus", plan.conditions.skus, requirements.skus)?;
    // The processes and the network of a target are what they are.
    if plan.target.is_none() {
        plan.conditions = conditions(plan, requirements)?;
    }

    choose_ordinary(plan, requirements)?;

    plan.stock = stock as u32;
    plan.rate = Some(rate);
    plan.blocks = 1;
    plan.guards = vec![Guard::Fence];
    plan.batch_max = match requirements.batching {
        _ if requirements.is_ordinary() => vec![1],
        Some(false) => vec![1],
        Some(true) | None => {
            // A larger batch would hold the stock row beyond the lock timeout.
            let held_max = held_orders_max(requirements.hold_ms.unwrap_or_default());
            vec![held_max.clamp(2, COMPARED_BATCH_MAX.into()) as u16]
        }
    };
    if plan.strategies.is_empty() {
        plan.strategies = requirements.candidates();
    }
    plan.own_sale = Some(OwnSale {
        requirements: requirements.clone(),
        source,
    });
    Ok(())
}

fn choose_ordinary(plan: &mut Plan, requirements: &Requirements) -> Result<(), String> {
    if !plan.named.ordinary {
        let designs = requirements.is_ordinary().then(Design::candidates);
        plan.ordinary = designs.into_iter().flatten().collect();
        plan.ordinary
            .retain(|design| !design.needs_redis() || requirements.operates("redis"));
        plan.ordinary
            .retain(|design| *design != Design::BATCH || requirements.batching != Some(false));
        plan.named.ordinary = requirements.is_ordinary();
    }
    if plan.ordinary.is_empty() == requirements.is_ordinary() {
        return Err("transactions differs from --ordinary".to_string());
    }
    let named = |count: u8| Some(count).filter(|count| *count > 0);
    let counts = [plan.extra_statements, requirements.extra_statements].map(named);
    plan.extra_statements = agree("extra_statements", counts[0], counts[1])?.unwrap_or(0);
    Ok(())
}

fn conditions(plan: &Plan, requirements: &Requirements) -> Result<RunConditions, String> {
    let flags = plan.conditions;
    let mut conditions = RunConditions {
        processes: agree("processes", flags.processes, requirements.processes)?,
        ..flags
    };
    if plan.servers == Servers::Lab {
        // SQLite has no network.
        let default_ms = (plan.database != DatabaseKind::Sqlite).then_some(CROSS_ZONE_RTT_MS);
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
