//! Limits a run to the servers that are installed, new enough, and able to start.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use flashlock_lab::LabError;
use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::mysql::{self, MYSQL};
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::{REDIS, REDLOCK};
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_lab::server::{DatabaseKind, ServerKind, named};
use flashlock_lab::version::{self, Outdated};
use flashlock_platform::print_notice;
use flashlock_service::domain::strategy::StrategyKind;
use strum::IntoEnumIterator;

use crate::definition::servers_of;
use crate::run_directory::{Environment, FAILED_SECTION, OUTDATED_SECTION, SKIPPED_SECTION};

/// The programs and files that each server needs.
const REQUIREMENTS: [(&ServerKind, &[&str]); 7] = [
    (&POSTGRES, &["postgres", "initdb", "psql"]),
    (&MARIADB, &["mariadbd", "mariadb-install-db"]),
    // MariaDB's package also has a `mysqld`, so `mysql::program` looks for this one.
    (&MYSQL, &[]),
    (&REDIS, &["redis-server", "redis-cli"]),
    (&REDLOCK, &["redis-server", "redis-cli"]),
    (&ZOOKEEPER, &["java", "/usr/share/java/zookeeper.jar"]),
    (&ETCD, &["etcd"]),
];

/// Chooses among the installed servers, and remembers those that it had to skip.
pub struct Selection {
    servers: BTreeMap<&'static str, Installation>,
}

struct Installation {
    kind: &'static ServerKind,
    files: &'static [&'static str],
    /// This is determined on first use, because it runs the server's program.
    problem: OnceLock<Option<Problem>>,
    is_skipped: bool,
}

/// Why a server cannot be used.
enum Problem {
    Missing,
    Outdated(Outdated),
    /// It cannot start, with this error.
    Failed(String),
}

impl Installation {
    fn problem(&self) -> Option<&Problem> {
        let inspect = || {
            if self.kind.name == MYSQL.name && mysql::program().is_none() {
                return Some(Problem::Failed(mysql::not_installed()));
            }
            if self.files.iter().any(|file| named::find(file).is_none()) {
                return Some(Problem::Missing);
            }
            version::outdated(self.kind).map(Problem::Outdated)
        };
        self.problem.get_or_init(inspect).as_ref()
    }

    fn error(&self) -> Option<LabError> {
        Some(match self.problem()? {
            Problem::Missing => LabError::NotInstalled(self.kind),
            Problem::Outdated(outdated) => LabError::other(outdated.clone()),
            Problem::Failed(error) => LabError::other(error.clone()),
        })
    }

    /// Returns whether `--server` names the server's program.
    fn is_named(&self) -> bool {
        named::chosen()
            .iter()
            .any(|it| self.files.contains(&it.replaces))
    }
}

impl Selection {
    /// Fails without curl, with which some faults are confirmed, or if `--server` names a server
    /// that cannot be used.
    pub fn new() -> Result<Self, LabError> {
        if named::find("curl").is_none() {
            return Err(LabError::other("curl is not installed: apt install curl"));
        }
        let installation = |(kind, files): (&'static ServerKind, _)| {
            let installation = Installation {
                kind,
                files,
                problem: OnceLock::new(),
                is_skipped: false,
            };
            (kind.name, installation)
        };
        let servers = BTreeMap::from(REQUIREMENTS.map(installation));
        if let Some(error) = servers
            .values()
            .filter(|it| it.is_named())
            .find_map(Installation::error)
        {
            return Err(error);
        }
        Ok(Self { servers })
    }

    /// Fails unless all of `kinds` can be used.
    pub fn require(&self, kinds: &[&'static ServerKind]) -> Result<(), LabError> {
        let error = kinds
            .iter()
            .find_map(|kind| self.servers.get(kind.name)?.error());
        error.map_or(Ok(()), Err)
    }

    /// Treats the server whose start failed with `error` as unusable from now on, so that the caller
    /// can choose again. Returns the error if that would not help, or if the user named the server.
    pub fn note_failure(&mut self, error: LabError) -> Result<(), LabError> {
        let name = match &error {
            LabError::Failed { kind, .. } => *kind,
            LabError::NotInstalled(kind) => kind.name,
            LabError::Io(_) | LabError::Http(_) => return Err(error),
        };
        match self.servers.get_mut(name) {
            Some(server) if server.problem().is_none() && !server.is_named() => {
                server.problem = Some(Problem::Failed(error.to_string())).into();
                Ok(())
            }
            _ => Err(error),
        }
    }

    pub(crate) fn has_skipped(&self, kind: &ServerKind) -> bool {
        self.servers.get(kind.name).is_some_and(|it| it.is_skipped)
    }

    /// Returns the sections of `environment.json` that record what was skipped.
    pub fn environment(&self) -> Environment {
        let mut environment = Environment::new();
        for server in self.servers.values().filter(|it| it.is_skipped) {
            let (section, detail) = match server.problem() {
                Some(Problem::Missing) | None => (SKIPPED_SECTION, server.kind.packages),
                Some(Problem::Outdated(outdated)) => (OUTDATED_SECTION, outdated.version.as_str()),
                Some(Problem::Failed(error)) => {
                    (FAILED_SECTION, error.lines().next().unwrap_or_default())
                }
            };
            environment
                .entry(section)
                .or_default()
                .insert(server.kind.name.to_string(), detail.to_string());
        }
        environment
    }

    /// Returns `database`, unless it is a PostgreSQL that cannot run. MariaDB or else SQLite replaces that.
    pub fn database_or_fallback(&mut self, database: DatabaseKind) -> DatabaseKind {
        if database != DatabaseKind::Postgres || self.admits(&POSTGRES) {
            database
        } else if self.admits(&MARIADB) {
            DatabaseKind::Mariadb
        } else {
            DatabaseKind::Sqlite
        }
    }

    /// Drops the strategies whose servers are missing. Fails if that leaves none.
    pub fn retain_runnable(&mut self, strategies: &mut Vec<StrategyKind>) -> Result<(), LabError> {
        let first = strategies.first().copied();
        strategies.retain(|strategy| servers_of(*strategy).iter().all(|kind| self.admits(kind)));
        match first {
            Some(first) if strategies.is_empty() => self.require(servers_of(first)),
            _ => Ok(()),
        }
    }

    /// Returns the strategies that can run, as a value of `--strategies`: empty means all.
    pub fn strategies(&mut self) -> Vec<StrategyKind> {
        let (runnable, skipped): (Vec<_>, Vec<_>) = StrategyKind::iter()
            .partition(|strategy| servers_of(*strategy).iter().all(|kind| self.admits(kind)));
        if skipped.is_empty() {
            Vec::new()
        } else {
            runnable
        }
    }

    /// Returns whether the server can be used. Otherwise, records and announces that it is skipped.
    pub fn admits(&mut self, kind: &ServerKind) -> bool {
        let Some(server) = self.servers.get_mut(kind.name) else {
            return true;
        };
        let Some(error) = server.error() else {
            return true;
        };
        if !std::mem::replace(&mut server.is_skipped, true) {
            print_notice(format_args!("Skipping {}, because {error}", kind.name));
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn without_servers() -> Selection {
        let mut selection = Selection::new().unwrap();
        for server in selection.servers.values_mut() {
            server.problem = Some(Problem::Missing).into();
        }
        selection
    }

    #[test]
    fn without_any_server_the_default_plan_runs_on_sqlite() {
        let mut selection = without_servers();
        let database = selection.database_or_fallback(DatabaseKind::Postgres);
        let strategies = selection.strategies();
        assert_eq!(database, DatabaseKind::Sqlite);
        assert!(strategies.contains(&StrategyKind::DbVersion));
        assert!(strategies.iter().all(|kind| kind.spec().server.is_none()));
        assert_eq!(
            selection.environment()[SKIPPED_SECTION]["postgres"],
            "postgresql"
        );
    }

    #[test]
    fn a_selection_of_strategies_must_keep_one() {
        let mut strategies = vec![StrategyKind::Etcd, StrategyKind::DbVersion];
        without_servers().retain_runnable(&mut strategies).unwrap();
        assert_eq!(strategies, [StrategyKind::DbVersion]);

        let mut strategies = vec![StrategyKind::Etcd];
        assert!(without_servers().retain_runnable(&mut strategies).is_err());
    }
}
