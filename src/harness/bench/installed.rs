//! Limits a run to the servers that are installed.

use std::io;
use std::path::{Path, PathBuf};

use strum::IntoEnumIterator;

use crate::domain::strategy::StrategyKind;
use crate::harness::bench::plan::{Database, Plan, Product, Servers, servers_of};
use crate::harness::bench::run_directory::{Environment, SKIPPED_SECTION, STAND_IN_FIELD};
use crate::harness::lab::LabError;
use crate::harness::server::etcd::ETCD;
use crate::harness::server::mariadb::MARIADB;
use crate::harness::server::mysql;
use crate::harness::server::postgres::POSTGRES;
use crate::harness::server::redis::{REDIS, REDLOCK};
use crate::harness::server::zookeeper::ZOOKEEPER;
use crate::harness::server::{Facts, ServerKind, named};
use crate::service::logging::print_notice;

/// The programs and files that each server needs.
const REQUIREMENTS: [(&ServerKind, &[&str]); 6] = [
    (&POSTGRES, &["postgres", "initdb", "psql"]),
    (&MARIADB, &["mariadbd", "mariadb-install-db"]),
    (&REDIS, &["redis-server", "redis-cli"]),
    (&REDLOCK, &["redis-server", "redis-cli"]),
    (&ZOOKEEPER, &["java", "/usr/share/java/zookeeper.jar"]),
    (&ETCD, &["etcd"]),
];

/// Chooses among the installed servers, and remembers those that it had to skip.
pub(crate) struct Selection {
    missing: Vec<&'static str>,
    /// The packages that would install each skipped server, by the server's name.
    pub(crate) skipped: Facts,
    /// Whether MariaDB runs although MySQL was requested.
    has_stand_in: bool,
}

impl Selection {
    /// Inspects this machine. Fails without curl, with which the lab queries the service.
    pub(crate) fn new() -> io::Result<Self> {
        if !exists("curl") {
            return Err(io::Error::other("curl is not installed: apt install curl"));
        }
        let missing = REQUIREMENTS
            .iter()
            .filter(|(_, files)| !files.iter().all(|file| exists(file)))
            .map(|(kind, _)| kind.name);
        Ok(Self {
            missing: missing.collect(),
            skipped: Facts::new(),
            has_stand_in: false,
        })
    }

    /// Fails unless all of `kinds` are installed.
    pub(crate) fn require(&self, kinds: &[&'static ServerKind]) -> Result<(), LabError> {
        match kinds.iter().find(|kind| self.missing.contains(&kind.name)) {
            Some(kind) => Err(LabError::NotInstalled(kind)),
            None => Ok(()),
        }
    }

    /// Returns the product that the lab runs for `requested`. MariaDB stands in for MySQL.
    pub(crate) fn database(&mut self, requested: Product) -> Product {
        if requested != Product::Mysql || mysql::program().is_some() {
            return requested;
        }
        print_notice(format_args!(
            "MariaDB stands in for MySQL, which is not installed. {}",
            mysql::HOW_TO_INSTALL
        ));
        self.has_stand_in = true;
        Product::Mariadb
    }

    /// Returns the sections of `environment.json` that record what was skipped or replaced.
    pub(crate) fn environment(&self) -> Environment {
        let mut environment = Environment::from([(SKIPPED_SECTION, self.skipped.clone())]);
        if self.has_stand_in {
            let stand_in = (STAND_IN_FIELD.to_string(), Product::Mysql.to_string());
            environment.insert(MARIADB.name, [stand_in].into());
        }
        environment
    }

    /// Returns the part of `plan` that can run. A plan that names its strategies is not changed, so
    /// that it fails if a server is missing.
    pub(crate) fn plan(&mut self, plan: &Plan) -> Plan {
        let mut plan = plan.clone();
        if plan.servers == Servers::Config || !plan.strategies.is_empty() {
            return plan;
        }

        if plan.database == Database::Postgres && !self.admits(&POSTGRES) {
            plan.database = if self.missing.contains(&MARIADB.name) {
                Database::Sqlite
            } else {
                Database::Mariadb
            };
        }
        plan.strategies = self.strategies();
        plan
    }

    /// Drops the strategies whose servers are missing. Fails if that leaves none.
    pub(crate) fn retain_runnable(
        &mut self,
        strategies: &mut Vec<StrategyKind>,
    ) -> Result<(), LabError> {
        let first = strategies.first().copied();
        strategies.retain(|strategy| servers_of(*strategy).iter().all(|kind| self.admits(kind)));
        match first {
            Some(first) if strategies.is_empty() => self.require(servers_of(first)),
            _ => Ok(()),
        }
    }

    /// Returns the strategies that can run, as a value of `--strategies`: empty means all.
    pub(crate) fn strategies(&mut self) -> Vec<StrategyKind> {
        let (runnable, skipped): (Vec<_>, Vec<_>) = StrategyKind::iter()
            .partition(|strategy| servers_of(*strategy).iter().all(|kind| self.admits(kind)));
        if skipped.is_empty() {
            Vec::new()
        } else {
            runnable
        }
    }

    pub(crate) fn admits(&mut self, kind: &ServerKind) -> bool {
        let &ServerKind { name, packages, .. } = kind;
        let is_missing = self.missing.contains(&name);
        if is_missing && self.skipped.insert(name.into(), packages.into()).is_none() {
            print_notice(format_args!(
                "Skipping {name}, which is not installed: apt install {packages}"
            ));
        }
        !is_missing
    }
}

/// Returns whether an absolute path exists, or a program is in a directory that the lab searches.
fn exists(file: &str) -> bool {
    if named::chosen().iter().any(|it| it.replaces == file) {
        return true;
    }
    let postgres = Path::new("/usr/lib/postgresql")
        .read_dir()
        .into_iter()
        .flatten()
        .flatten();
    named::search_path()
        .into_iter()
        .chain([PathBuf::from("/usr/sbin")])
        .chain(postgres.map(|version| version.path().join("bin")))
        .any(|dir| dir.join(file).is_file())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::bench::plan::tests::plan;

    fn without_servers() -> Selection {
        Selection {
            missing: REQUIREMENTS.iter().map(|(kind, _)| kind.name).collect(),
            skipped: Facts::new(),
            has_stand_in: false,
        }
    }

    #[test]
    fn without_any_server_the_default_plan_runs_on_sqlite() {
        let mut selection = without_servers();
        let plan = selection.plan(&plan(&[]).unwrap());
        assert_eq!(plan.database, Database::Sqlite);
        assert!(plan.subjects().contains(&StrategyKind::DbVersion));
        assert!(
            plan.subjects()
                .iter()
                .all(|kind| kind.spec().server.is_none())
        );
        assert_eq!(selection.skipped["postgres"], "postgresql");
    }

    #[test]
    fn a_named_strategy_is_not_skipped() {
        let plan = without_servers().plan(&plan(&["--strategies=etcd"]).unwrap());
        assert_eq!(plan.database, Database::Postgres);
        assert_eq!(plan.strategies, [StrategyKind::Etcd]);
    }
}
