//! Finds the settings with which a server may lose what the service confirms, and which no session can
//! correct. The service refuses new activities while there is one, unless it accepts data loss.
//!
//! A setting that is hidden, or a server that is unreachable, is no risk.

use std::fmt::{self, Display};

use futures::FutureExt;
use sqlx::AnyConnection;

use super::durability::{self, Replication, Settings};
use super::report::{Check, Report};
use super::untested::UntestedDatabase;
use crate::gate::{ReplicaSet, Replicas};
use crate::store::{Connector, Dialect, Layout, MultiWriter, Role, Store, StoreError};

/// A setting that can lose confirmed data.
#[derive(Debug, Clone)]
pub(crate) struct Risk {
    check: Check,
    problem: String,
    remedy: &'static str,
}

/// What the service does about a risk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Consequence {
    Accepted,
    RefusesAsync,
    RefusesAll,
}

impl Consequence {
    /// Returns the consequence of a risk that concerns every activity.
    pub(super) fn for_all(accepts_data_loss: bool) -> Self {
        if accepts_data_loss {
            Self::Accepted
        } else {
            Self::RefusesAll
        }
    }
}

impl Risk {
    /// Reads the current risks of the database.
    pub(crate) async fn of_database(store: &Store) -> Result<Vec<Self>, StoreError> {
        let connector = store.connector();
        // Every session of SQLite sets `synchronous = FULL`.
        if connector.dialect() == Dialect::Sqlite {
            return Ok(Vec::new());
        }
        let reader = connector.clone();
        let read = store.inspect(move |connection| {
            let connector = reader.clone();
            async move { Self::of_connection(connection, &connector).await }.boxed()
        });
        read.await
    }

    async fn of_connection(
        connection: &mut AnyConnection,
        connector: &Connector,
    ) -> Result<Vec<Self>, sqlx::Error> {
        let untested = UntestedDatabase::of_connection(connection, connector.dialect()).await;
        let settings = match durability::read_database(connection, connector).await {
            Err(sqlx::Error::Database(_hidden)) => Settings::default(),
            settings => settings?,
        };
        let mut risks = Vec::from_iter(untested.map(in_product));
        risks.extend(in_commits(&settings));
        risks.extend(in_failover(&settings, connector.layout().as_ref()));
        Ok(risks)
    }

    /// Reads the current risks of the Redis master that holds a queue or the event stream.
    pub(crate) async fn of_redis(master: &ReplicaSet) -> Vec<Self> {
        let settings = Settings::of_redis_info(&master.info().await.unwrap_or_default());
        // This comes second, so that a replica which was only just attached does not excuse the lack
        // of an append-only file before purchases wait for it.
        let replicas = master.refresh().await.ok();
        let in_wait = replicas.as_ref().and_then(in_wait);
        let risks = [in_eviction(&settings), in_restart(&settings), in_wait];
        risks.into_iter().flatten().collect()
    }

    /// Adds the risk to a report: as a failure if the service refuses every new activity for it.
    pub(super) fn add_to(&self, report: &mut Report, consequence: Consequence) {
        let problem = &self.problem;
        match consequence {
            Consequence::Accepted => report.warn(self.check, problem, self.remedy),
            Consequence::RefusesAsync => {
                let problem = format!("{problem}, and async booking is refused");
                report.warn(self.check, problem, self.remedy);
            }
            Consequence::RefusesAll => {
                let remedy = format!("{}, or pass --accept-data-loss", self.remedy);
                report.fail(self.check, problem, &remedy);
            }
        }
    }
}

impl Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.problem, self.remedy)
    }
}

pub(crate) fn in_product(database: UntestedDatabase) -> Risk {
    Risk {
        check: Check::Version,
        problem: format!(
            "the database is {}, on which flashlock's guarantees are untested, so it may oversell",
            database.product
        ),
        remedy: "use PostgreSQL, MariaDB or MySQL",
    }
}

/// Returns the settings with which a crash of the database loses commits.
pub(super) fn in_commits(settings: &Settings) -> Vec<Risk> {
    // In Galera, the other nodes have every commit.
    let is_alone = settings.multi_writer != Some(MultiWriter::Galera);
    // MariaDB does not sync its binary log by default, so every ordinary primary with a replica would
    // be refused. It receives a warning instead.
    let relies_on_binlog = is_alone && settings.is_on("log_bin") && !settings.is_mariadb();
    let rules: [(&str, bool, &[&str], &'static str); 3] = [
        (
            "fsync",
            settings.shared_storage().is_none(),
            &["on"],
            "set fsync to on",
        ),
        (
            "innodb_flush_log_at_trx_commit",
            is_alone,
            &["1", "3"],
            "set innodb_flush_log_at_trx_commit to 1",
        ),
        (
            "sync_binlog",
            relies_on_binlog,
            &["1"],
            "set sync_binlog to 1",
        ),
    ];

    let risks = rules
        .into_iter()
        .filter_map(|(name, applies, safe, remedy)| {
            let value = settings.get(name)?;
            (applies && !safe.contains(&value)).then(|| Risk {
                check: Check::Durability,
                problem: format!(
                    "the database has {name} = {value}, so a crash can lose confirmed orders"
                ),
                remedy,
            })
        });
    risks.collect()
}

/// A URL that leads to several servers declares a failover, so its commits must wait for a standby.
pub(super) fn in_failover(settings: &Settings, layout: Option<&Layout>) -> Option<Risk> {
    let layout = layout?;
    if layout.others.is_empty() || settings.shared_storage().is_some() {
        return None;
    }
    let can_lose = match settings.replication {
        Replication::Asynchronous => true,
        // After a failover, there is no standby to promote until the old primary has been rebuilt.
        Replication::None => {
            let mut roles = layout.others.iter().map(|(_, role)| role);
            !layout.is_promoted || roles.any(|role| matches!(role, Role::Standby { .. }))
        }
        Replication::Synchronous | Replication::MultiWriter | Replication::Unknown => false,
    };
    can_lose.then(|| Risk {
        check: Check::Replication,
        problem: "the database URL has several hosts, but commits do not wait for a standby, so a \
                  failover can lose confirmed orders"
            .to_string(),
        remedy: "set synchronous_standby_names on every host, or list only the primary",
    })
}

/// Queues and the event stream never expire, so only the `allkeys` policies can evict them.
pub(super) fn in_eviction(settings: &Settings) -> Option<Risk> {
    let policy = settings.get("maxmemory_policy")?;
    (policy.starts_with("allkeys") && settings.number("maxmemory")? > 0).then(|| Risk {
        check: Check::Durability,
        problem: format!(
            "Redis has a maxmemory with the policy {policy}, so it may evict accepted orders and \
             unread events"
        ),
        remedy: "set maxmemory-policy to noeviction",
    })
}

pub(super) fn in_restart(settings: &Settings) -> Option<Risk> {
    let is_only_copy = settings.replication == Replication::None;
    (is_only_copy && settings.get("aof_enabled") == Some("0")).then(|| Risk {
        check: Check::Durability,
        problem:
            "Redis has neither an append-only file nor a replica, so a restart loses accepted \
                  orders and unread events"
                .to_string(),
        remedy: "set appendonly to yes, or add a replica",
    })
}

pub(super) fn in_wait(replicas: &Replicas) -> Option<Risk> {
    replicas.lacks_wait.then(|| Risk {
        check: Check::Replication,
        problem: "Redis has a replica, but does not support or allow WAIT, so a failover can lose \
                  accepted orders and unread events"
            .to_string(),
        remedy: "allow WAIT, or use a Redis that has it",
    })
}
