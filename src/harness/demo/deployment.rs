//! Starts the installed servers and the two service processes behind the demo.

use std::path::PathBuf;

use futures::future::try_join_all;
use strum::IntoEnumIterator;

use crate::domain::strategy::{Feature, StrategyKind};
use crate::harness::bench::installed::Selection;
use crate::harness::bench::plan::{Database, servers_of};
use crate::harness::bench::services::Services;
use crate::harness::lab::{self, Lab, LabError, Node};
use crate::harness::server::{mariadb::MARIADB, postgres::POSTGRES};
use crate::service::logging::print_notice;

const SERVICES: usize = 2;

pub(super) struct Deployment {
    pub shop: Services,
    pub database: Database,
    pub database_url: String,
    /// The strategies that the servers support.
    pub strategies: Vec<StrategyKind>,
    /// A directory that is deleted with the lab.
    pub scratch: PathBuf,
    _servers: Vec<Vec<Node>>,
}

impl Deployment {
    pub(super) async fn start(lab: &Lab, installed: &mut Selection) -> Result<Self, LabError> {
        let (database, mut kinds) = if installed.admits(&POSTGRES) {
            (Database::Postgres, vec![&POSTGRES])
        } else if installed.admits(&MARIADB) {
            (Database::Mariadb, vec![&MARIADB])
        } else {
            (Database::Sqlite, Vec::new())
        };
        let strategies: Vec<_> = StrategyKind::iter()
            .filter(|strategy| {
                database != Database::Sqlite || strategy.spec().supports(Feature::Sqlite)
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
        let servers = try_join_all(kinds.into_iter().map(|kind| lab.start(kind, &[]))).await?;
        let mut env: Vec<_> = servers.iter().map(|nodes| lab::option(nodes)).collect();
        let database_url = if database == Database::Sqlite {
            format!("sqlite:{}", lab.dir.join("sale.db").display())
        } else {
            servers[0][0].url()
        };
        env.push(("FLASHLOCK_DATABASE_URL", database_url.clone()));

        Ok(Self {
            shop: Services::start(lab, SERVICES, &env).await?,
            database,
            database_url,
            strategies,
            scratch: lab.dir.clone(),
            _servers: servers,
        })
    }
}
