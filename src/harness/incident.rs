//! Reproduces well-known failures on real servers, and repeats each load with its fix.
//!
//! An incident is a pair of trials. [`run`] writes their journals, and [`Results`] computes the
//! verdicts from those alone.

mod catalogue;
mod clients;
mod metric;
mod power_loss;
mod result;
mod sale;

use std::io;
use std::path::Path;

use clap::ValueEnum;
use futures::future::try_join;
use rustix::process::{Resource, getrlimit, setrlimit};

pub(crate) use self::catalogue::{Incident, IncidentPlan, Version};
pub(crate) use self::result::{Conclusion, IncidentResult, Measurement, Results};
use self::sale::Testbed;
use crate::harness::bench::compare::{begin, describe};
use crate::harness::bench::installed::Selection;
use crate::harness::bench::progress::Progress;
use crate::harness::lab::{Lab, LabError};
use crate::harness::server::postgres::POSTGRES;
use crate::harness::server::redis::REDIS;

/// Runs the plan in a new lab and writes its journals to `out`, which must be empty or absent.
pub(crate) async fn run(plan: &IncidentPlan, out: &Path) -> Result<(), LabError> {
    let mut incidents = Incident::value_variants().to_vec();
    incidents.retain(|incident| plan.incidents.is_empty() || plan.incidents.contains(incident));
    let plan = IncidentPlan { incidents, ..*plan };

    let installed = Selection::new()?;
    for incident in &plan.incidents {
        installed.require(incident.servers())?;
        allow_connections(plan.clients.unwrap_or(incident.spec().load.clients))?;
    }
    begin(out, &plan)?;

    let lab = Lab::new()?;
    let redis = async {
        if plan.incidents.iter().any(|incident| incident.needs_redis()) {
            lab.start(&REDIS, &[]).await.map(Some)
        } else {
            Ok(None)
        }
    };
    let (database, redis) = try_join(lab.start(&POSTGRES, &[]), redis).await?;
    let servers: Vec<_> = [database].into_iter().chain(redis).collect();
    describe(out, &servers).await?;
    let testbed = Testbed {
        lab: &lab,
        database: &servers[0][0],
        redis: servers.get(1).map(|nodes| &nodes[0]),
    };

    for &incident in &plan.incidents {
        let mut spec = incident.spec();
        spec.load.clients = plan.clients.unwrap_or(spec.load.clients);
        let progress = Progress::start(incident.into(), Version::BOTH.len());
        for version in Version::BOTH {
            let trial = spec.trial(incident, version);
            let journal = testbed
                .sell(&spec.load, spec.setup(version), &trial)
                .await?;
            journal.write(&incident.journal(version, out), &trial)?;
            progress.advance();
        }
        progress.finish();
    }
    Ok(())
}

/// Raises the open file limit. Otherwise, failed connections would count as failed attempts.
fn allow_connections(clients: u16) -> io::Result<()> {
    /// An allowance for page requests, connections that are closing, and other files.
    const OTHER_FILES: u64 = 512;

    let needed = u64::from(clients) + OTHER_FILES;
    let mut limit = getrlimit(Resource::Nofile);
    if let Some(maximum) = limit.maximum.filter(|maximum| *maximum < needed) {
        return Err(io::Error::other(format!(
            "{clients} clients need {needed} open files, but the limit is {maximum}: \
             raise it with ulimit -n, or lower --clients"
        )));
    }
    limit.current = limit.maximum;
    Ok(setrlimit(Resource::Nofile, limit)?)
}
