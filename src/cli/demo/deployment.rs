//! Starts the installed servers and the two service processes behind the demo.

use std::path::PathBuf;

use flashlock_lab::server::DatabaseKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::{Lab, LabError};
use flashlock_platform::print_notice;
use flashlock_service::domain::strategy::{Feature, StrategyKind};
use flashlock_trial::definition::servers_of;
use flashlock_trial::installed::Selection;
use flashlock_trial::testbed::{DATABASE_URL, Testbed};
use flashlock_trial::topology::{Server, Service, Topology, sqlite_url};
use strum::IntoEnumIterator;

const SERVICES: usize = 2;

pub(super) struct Deployment {
    pub testbed: Testbed,
    pub database: DatabaseKind,
    /// The strategies that the servers support.
    pub strategies: Vec<StrategyKind>,
    /// A directory that is deleted with the lab.
    pub scratch: PathBuf,
}

impl Deployment {
    pub(super) async fn start(lab: &Lab, installed: &mut Selection) -> Result<Self, LabError> {
        let (database, mut kinds) = if installed.admits(&POSTGRES) {
            (DatabaseKind::Postgres, vec![&POSTGRES])
        } else if installed.admits(&MARIADB) {
            (DatabaseKind::Mariadb, vec![&MARIADB])
        } else {
            (DatabaseKind::Sqlite, Vec::new())
        };
        let strategies: Vec<_> = StrategyKind::iter()
            .filter(|strategy| {
                database != DatabaseKind::Sqlite || strategy.spec().supports(Feature::Sqlite)
            })
            .filter(|strategy| {
                servers_of(*strategy)
                    .iter()
                    .all(|kind| installed.admits(kind))
            })
            .collect();
        for kind in strategies.iter().copied().flat_map(servers_of) {
            if !kinds.iter().any(|known| known.name == kind.name) {
                kinds.push(kind);
            }
        }

        print_notice(format_args!(
            "Starting the servers and {SERVICES} service processes on {database}."
        ));
        let mut topology = Topology {
            servers: kinds.into_iter().map(Server::new).collect(),
            services: vec![Service::default(); SERVICES],
            keeps_running: true,
            ..Topology::default()
        };
        if database == DatabaseKind::Sqlite {
            topology
                .external
                .push((DATABASE_URL, sqlite_url(&lab.dir)?));
        }

        Ok(Self {
            testbed: Testbed::start(lab, topology).await?,
            database,
            strategies,
            scratch: lab.dir.clone(),
        })
    }
}
