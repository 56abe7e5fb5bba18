//! `flashlock verify`: tests any lock library through an adapter process.
//!
//! | Stage | Module | Question |
//! |---|---|---|
//! | Load | [`load`] | Is the lock exclusive without faults, and how fast is it? |
//! | Lock checks | [`schedule`], [`check`] | Does the library have a defect? |
//! | Fault matrix | [`faults`] | Does a sale under this lock oversell? |
//! | Search, on request | [`search`] | Does a combination of operations and faults reveal a defect? |

pub(crate) mod adapter;
pub(crate) mod builtin;
mod check;
mod clock;
mod expiry;
mod faults;
mod load;
mod plan;
mod record;
mod replicas;
pub(crate) mod report;
pub(crate) mod results;
mod schedule;
mod search;
mod servers;
mod slot;
mod testbed;
mod trace;

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use self::adapter::Launch;
use self::clock::Clock;
pub(crate) use self::plan::VerifyPlan;
use self::record::{Group, Record};
use self::search::Task;
use crate::harness::bench::compare::{begin, describe};
use crate::harness::bench::plan::Product;
use crate::harness::lab::Lab;
use crate::service::logging::print_notice;

/// Whatever is unfinished after this time is inconclusive. A search has its own time.
const TIME_LIMIT: Duration = Duration::from_secs(170);

/// Runs `plan` and stores the observations in `out`, which must be empty or absent.
///
/// Fails if a server cannot start, or if the adapter exits or violates the protocol.
pub(crate) async fn run(plan: &VerifyPlan, out: &Path) -> Result<(), Box<dyn Error>> {
    let launch = plan.launch()?;
    let task = plan.task()?;
    // Each defect costs a new testbed.
    let mut time_limit = if plan.keep_going {
        TIME_LIMIT * 2
    } else {
        TIME_LIMIT
    };
    if let Some(Task::Search { duration, .. }) = task {
        time_limit += duration + search::EXTRA_TIME;
    }
    let deadline = Instant::now() + time_limit;
    let lab = Lab::new()?;
    if servers::database(plan.backend) == Product::Mariadb {
        print_notice(format_args!(
            "MySQL is not installed, so this run uses MariaDB. `make mysql` installs it."
        ));
    }
    let servers = [servers::start(&lab, plan.backend).await?];
    let direct = servers::direct(&launch, &servers[0]);

    // A faulty adapter fails here, which leaves `out` usable for the next attempt.
    let adapter = load::smoke_test(&direct).await?;
    let capabilities = adapter.library.capabilities;
    let scenarios = plan.scenarios(capabilities);
    let groups = plan.groups(capabilities);
    if let Some(Task::Replay(sequence)) = &task
        && let Some(capability) = sequence.missing_capability(capabilities)
    {
        return Err(format!("--replay needs an adapter that declares {capability}").into());
    }
    if scenarios.is_empty() && groups.is_empty() && task.is_none() {
        return Err("--only selects nothing that applies to this library".into());
    }
    begin(out, plan)?;
    describe(out, &servers).await?;

    let mut record = Record {
        backend: plan.backend,
        lease_ms: launch.hello.lease_ms,
        library: adapter.library.clone(),
        only: plan.selection(),
        is_finished: false,
        bypasses_clock: false,
        performance: None,
        checks: Vec::new(),
        search: None,
        scenarios: scenarios.iter().map(Into::into).collect(),
    };
    record.write(out)?;

    let stages = async {
        if groups.contains(&Group::Load) {
            load::run(&adapter, &direct, &mut record).await?;
        }
        drop(adapter);
        let site = testbed::Site {
            lab: &lab,
            launch: &launch,
            shared: &servers[0],
            starting: &tokio::sync::Mutex::default(),
        };
        let must_stop = |record: &Record| record.has_defect() && !plan.keep_going;
        if !must_stop(&record) {
            schedule::run(site, &groups, plan.keep_going, &mut record).await?;
        }
        if must_stop(&record) {
            record.scenarios.clear();
            return Ok(false);
        }

        if scenarios.iter().any(faults::Scenario::steps_adapter_clock) {
            record.bypasses_clock = bypasses_clock(&lab, &direct).await?;
        }
        if !scenarios.is_empty() {
            faults::run(&Lab::preferring_memory()?, &launch, &scenarios, out).await?;
        }
        if let Some(task) = &task {
            search::run(site, task, &mut record, out).await?;
        }
        Ok::<bool, Box<dyn Error>>(true)
    };
    let result = timeout_at(deadline, stages).await;
    record.is_finished = matches!(result, Ok(Ok(true)));
    record.write(out)?;
    match result {
        Ok(result) => result.map(drop),
        Err(_elapsed) => {
            print_notice(format_args!("Stopped at the time limit of {time_limit:?}."));
            Ok(())
        }
    }
}

/// Returns whether an adapter uses a lock without reading the clock that it is given.
async fn bypasses_clock(lab: &Lab, launch: &Launch) -> Result<bool, Box<dyn Error>> {
    let mut launch = launch.clone();
    let clock = Clock::install(lab, &mut launch)?;
    Ok(!clock.is_read_by(&load::smoke_test(&launch).await?))
}
