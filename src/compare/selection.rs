//! Narrows a plan to what can run: on this machine, or on a target.

use flashlock_analysis::plan::{Plan, Servers};
use flashlock_lab::LabError;
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Parameter, Target};
use flashlock_trial::installed::Selection;
use flashlock_trial::open_files;
use flashlock_trial::remote::Remote;

use super::arguments::{choose_delay, retain_default_ordinary, validate};
use super::deployment::required_servers;

/// Lowers the clients to the limit of open files. Fails if that would change the values of a sweep.
pub(super) fn fit_to_open_files(plan: &mut Plan) -> Result<(), LabError> {
    plan.clients_max = u16::try_from(open_files::connections_max()).unwrap_or(u16::MAX);
    let clients_max = u16::try_from(open_files::requests_max()).unwrap_or(u16::MAX);
    plan.crowd = plan.crowd.min(clients_max);

    let mut values = plan.vary.iter().flat_map(|vary| &vary.values);
    if plan.varied_parameter() == Some(Parameter::Crowd)
        && values.any(|it| *it > clients_max.into())
    {
        return Err(LabError::other(format!(
            "the limit of {} open files allows {clients_max} clients: raise it, or lower --vary",
            open_files::limit()
        )));
    }
    Ok(())
}

/// Limits `plan` to the usable servers. Fails if the user has named one that is not.
pub(super) fn select_installed(plan: &mut Plan, selection: &mut Selection) -> Result<(), LabError> {
    if plan.servers == Servers::Lab && plan.named.database {
        selection.require(plan.database.server().as_slice())?;
    }
    if plan.servers == Servers::Lab && !plan.named.strategies {
        if plan.own_sale.is_none() && plan.locks.is_empty() {
            plan.database = selection.database_or_fallback(plan.database);
            choose_delay(plan);
        }
        if plan.strategies.is_empty() {
            plan.strategies = selection.strategies();
        } else {
            selection.retain_runnable(&mut plan.strategies)?;
        }
    }
    retain_default_ordinary(plan);
    if plan.servers == Servers::Lab {
        selection.require(&required_servers(plan))?;
    }
    validate(plan).map_err(LabError::other)
}

/// Limits `plan` to the safe configurations that the target offers.
pub(super) async fn select_offered(plan: &mut Plan, target: &Target) -> Result<(), LabError> {
    let mut offered = Remote::new(target)?.strategies().await?;
    offered.retain(|strategy| *strategy != StrategyKind::NoLock);

    if plan.strategies.is_empty() {
        plan.strategies.clone_from(&offered);
    } else if plan.own_sale.is_some() || !plan.named.strategies {
        plan.strategies
            .retain(|strategy| offered.contains(strategy));
    }
    if plan.strategies.is_empty() || !plan.strategies.iter().all(|it| offered.contains(it)) {
        let names: Vec<&str> = offered.iter().map(Into::into).collect();
        let message = format!(
            "the target can be compared with these strategies only: {}",
            names.join(", ")
        );
        return Err(LabError::other(message));
    }

    plan.guards.retain(|guard| *guard != Guard::None);
    if plan.guards.is_empty() {
        return Err(LabError::other(
            "a lock on a target needs a guard, or it could oversell",
        ));
    }
    Ok(())
}
