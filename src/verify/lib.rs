//! `flashlock verify`: tests any lock library through an adapter process.
//!
//! The checks, the exploration and `--replay` share one language of sequences. Running a sequence records a
//! history and decides nothing. Only the model gives verdicts, so `flashlock report` can check a run again.
//!
//! [`run`] records a verification, and [`report::present`] reports on it. This crate knows a library only
//! through the adapter protocol, and nothing of comparisons or shops.
//!
//! | Stage | Modules | Job |
//! |---|---|---|
//! | Start | `plan`, `servers`, `testbed` | Start the backend's servers, and three adapter processes with their proxies. `builtin` is the adapter of our own locks |
//! | Load | `load` | Measures the library without faults or proxies |
//! | Choose | `sequence`, `checks`, `trace`, `coverage`, `generator` | Define the scripted sequences, learn the library's commands, and derive the explored sequences |
//! | Run | `schedule`, `lane`, `execution`, `recorder`, `history` | Run batches of sequences on several testbeds, and store their histories |
//! | Check | `model`, `verdict`, `search` | Apply the rules of a leased lock to a history, build a failure's timeline, and shrink its sequence |
//! | Sell | `faults`, `service_lock` | Runs fault scenarios of `flashlock_trial` with the adapter in place of the service's lock |
//! | Present | `record`, `results`, `report` | Write `verify.json`, compute the verdicts of a stored run, and lay them out |

pub mod builtin;
mod checks;
mod clock;
mod coverage;
mod errors;
mod execution;
mod faults;
mod generator;
mod history;
mod lane;
mod load;
mod model;
mod patterns;
mod plan;
mod record;
mod recorder;
mod replicas;
pub mod report;
pub mod results;
mod schedule;
mod search;
mod sequence;
mod servers;
pub mod service_lock;
mod storage;
mod testbed;
mod trace;
mod verdict;
mod znodes;

use std::error::Error;
use std::path::Path;

use flashlock_document::catalogue;
use flashlock_document::text::Catalogue;
use flashlock_lab::Lab;
use flashlock_lab::adapter::Launch;
use flashlock_lab::server::{DatabaseKind, mysql};
use flashlock_platform::print_notice;
use flashlock_trial::run_directory::{Environment, begin, describe};
use futures::future::LocalBoxFuture;
use tokio::time::{Instant, timeout_at};

use self::clock::Clock;
use self::lane::{LANES, Lane, Log};
pub use self::plan::VerifyPlan;
use self::record::{Group, Record};

/// The translations of this crate.
static MESSAGES: Catalogue = catalogue!(["verify.ftl"], Some(&flashlock_analysis::MESSAGES));

/// Runs `plan` and stores the observations in `out`, which must be empty or absent.
///
/// Fails if a server cannot start, or if the adapter exits or violates the protocol.
pub fn run<'a>(
    plan: &'a VerifyPlan,
    out: &'a Path,
) -> LocalBoxFuture<'a, Result<(), Box<dyn Error>>> {
    Box::pin(async move {
        let start = Instant::now();
        let launch = plan.launch()?;
        let replay = plan.replay()?;
        let lab = Lab::new()?;
        if servers::database(plan.backend) == DatabaseKind::Mariadb {
            print_notice(format_args!(
                "MySQL is not installed, so this run uses MariaDB. {}",
                mysql::HOW_TO_INSTALL
            ));
        }
        let servers = [servers::start(&lab, plan.backend).await?];
        let direct = servers::direct(&launch, &servers[0]);

        // A faulty adapter fails here, which leaves `out` usable for the next attempt.
        let adapter = load::smoke_test(&direct).await?;
        let capabilities = adapter.library.capabilities;
        let scenarios = plan.scenarios(capabilities);
        let groups = plan.groups(capabilities);
        let exploration = plan.exploration(start, !scenarios.is_empty());
        if let Some(capability) = replay
            .as_ref()
            .and_then(|it| it.missing_capability(capabilities))
        {
            return Err(format!("--replay needs an adapter that declares {capability}").into());
        }
        if scenarios.is_empty() && groups.is_empty() && exploration.is_none() && replay.is_none() {
            return Err("--only selects nothing that applies to this library".into());
        }
        begin(out, plan)?;
        describe(out, &servers, Environment::new()).await?;

        let mut record = Record {
            backend: plan.backend,
            lease_ms: launch.hello.lease_ms,
            library: adapter.library.clone(),
            only: plan.selection(),
            is_finished: false,
            seconds: 0.0,
            not_run: groups.clone(),
            accepted: plan.accept.clone(),
            bypasses_clock: false,
            performance: None,
            checks: Vec::new(),
            search: None,
            scenarios: scenarios.iter().map(Into::into).collect(),
        };
        record.write(out)?;

        let stages = async {
            let log = Log::new(out);
            if groups.contains(&Group::Load) {
                load::run(adapter, &direct, &log, &mut record).await?;
            } else {
                drop(adapter);
            }
            let site = testbed::Site {
                lab: &lab,
                launch: &launch,
                shared: &servers[0],
                starting: &tokio::sync::Mutex::default(),
            };
            let mut lanes: Vec<_> = (0..LANES).map(|_| Lane::new(site, &log)).collect();
            if let Some(sequence) = &replay {
                search::replay(&mut lanes, sequence, &mut record).await?;
            } else {
                let failures =
                    schedule::run(&mut lanes, &groups, exploration, &mut record, out).await?;
                if let Some(first) = failures
                    .into_iter()
                    .next()
                    .filter(|_| plan.search_time().is_some())
                {
                    search::shrink(&mut lanes, first, &mut record, out).await?;
                }
            }
            drop(lanes);
            if scenarios.is_empty() {
                return Ok(true);
            }
            if record.has_defect() && !plan.keep_going {
                record.scenarios.clear();
                return Ok(false);
            }

            if scenarios.iter().any(faults::Scenario::steps_adapter_clock) {
                record.bypasses_clock = bypasses_clock(&lab, &direct).await?;
            }
            faults::run(&Lab::preferring_memory()?, &launch, &scenarios, out).await?;
            Ok::<bool, Box<dyn Error>>(true)
        };
        let time_limit = plan.time_limit();
        let result = timeout_at(start + time_limit, stages).await;
        record.seconds = start.elapsed().as_secs_f64();
        record.is_finished = matches!(result, Ok(Ok(true)));
        record.write(out)?;
        match result {
            Ok(result) => result.map(drop),
            Err(_elapsed) => {
                print_notice(format_args!(
                    "Stopped at the time limit of {time_limit:?}. --time-limit-s raises it."
                ));
                Ok(())
            }
        }
    })
}

/// Returns whether an adapter uses a lock without reading the clock that it is given.
async fn bypasses_clock(lab: &Lab, launch: &Launch) -> Result<bool, Box<dyn Error>> {
    let mut launch = launch.clone();
    let clock = Clock::install(lab, &mut launch)?;
    Ok(!clock.is_read_by(&load::smoke_test(&launch).await?))
}
