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
use rustix::process::{Resource, getrlimit, setrlimit};

pub(crate) use self::catalogue::{Incident, IncidentPlan, Version};
pub(crate) use self::result::{Conclusion, IncidentResult, Measurement, Results};
use self::sale::IncidentSale;
use crate::harness::bench::compare::{begin, describe};
use crate::harness::bench::installed::Selection;
use crate::harness::bench::progress::Progress;
use crate::harness::bench::testbed::Servers;
use crate::harness::bench::topology::{Server, Topology};
use crate::harness::lab::{Lab, LabError};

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
    let kinds = plan.incidents.iter().map(|incident| incident.servers());
    let kinds = kinds.max_by_key(|kinds| kinds.len()).unwrap_or_default();
    let topology = Topology {
        servers: kinds.iter().map(|kind| Server::new(kind)).collect(),
        ..Topology::default()
    };
    let servers = Servers::start(&lab, &topology).await?;
    describe(out, &servers.nodes).await?;

    for &incident in &plan.incidents {
        let mut spec = incident.spec();
        spec.load.clients = plan.clients.unwrap_or(spec.load.clients);
        let progress = Progress::start(<&str>::from(incident), Version::BOTH.len());
        for version in Version::BOTH {
            let trial = spec.trial(incident, version);
            let file = incident.journal(version, out);
            IncidentSale::new(&lab, &servers, &spec, version)
                .sell(trial, file)
                .await?;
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
