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
use flashlock_document::progress::Progress;
use flashlock_lab::{Lab, LabError};
use flashlock_platform::print_notice;
use futures::future::LocalBoxFuture;

pub use self::catalogue::{Incident, IncidentPlan, Version};
pub use self::result::{Conclusion, IncidentResult, Measurement, Results};
use self::sale::IncidentSale;
use crate::installed::Selection;
use crate::open_files;
use crate::run_directory::{Environment, begin, describe};
use crate::testbed::Servers;
use crate::topology::{Server, Topology};

/// Runs the plan in a new lab and writes its journals to `out`, which must be empty or absent.
pub fn run<'a>(plan: &'a IncidentPlan, out: &'a Path) -> LocalBoxFuture<'a, Result<(), LabError>> {
    Box::pin(async move {
        let mut incidents = Incident::value_variants().to_vec();
        incidents.retain(|incident| plan.incidents.is_empty() || plan.incidents.contains(incident));
        let plan = IncidentPlan { incidents, ..*plan };

        open_files::raise_limit();
        let installed = Selection::new()?;
        let mut specs = Vec::new();
        for incident in &plan.incidents {
            installed.require(incident.servers())?;
            let mut spec = incident.spec();
            spec.load.clients = clients(plan.clients, spec.load.clients)?;
            specs.push(spec);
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
        describe(out, &servers.nodes, Environment::new()).await?;

        for (&incident, spec) in plan.incidents.iter().zip(specs) {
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
    })
}

/// Fits an incident's `usual` clients to the open file limit, or fails if the `named` ones exceed it.
/// Otherwise, failed connections would count as failed attempts.
fn clients(named: Option<u16>, usual: u16) -> io::Result<u16> {
    let allowed = u16::try_from(open_files::for_buyers()).unwrap_or(u16::MAX);
    let limit = format!(
        "the limit of {} open files allows {allowed} clients",
        open_files::limit()
    );
    match named {
        Some(clients) if clients > allowed => Err(io::Error::other(format!(
            "{limit}: raise it with ulimit -n, or lower --clients"
        ))),
        Some(clients) => Ok(clients),
        None if usual > allowed => {
            print_notice(format_args!(
                "An incident has {usual} clients, but {limit}."
            ));
            Ok(allowed)
        }
        None => Ok(usual),
    }
}
