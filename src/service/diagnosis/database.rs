//! Checks the database.

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use flashlock_lock::database::is_one_of;
use flashlock_platform::minimum;
use rustix::fs::{Access, access};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AnyConnection, AssertSqlSafe, Connection, Executor};

use super::data_loss::{self, Consequence};
use super::durability::{self, Durability, Replication, Settings};
use super::monitor::{Probe, ProbeResult};
use super::report::{Check, Report};
use super::semi_sync::{self, SemiSync};
use super::untested::UntestedDatabase;
use super::writes::check_free_space;
use crate::store::{Connector, Dialect, Layout, Migrator, MultiWriter, Role};

/// The tables that the service writes, each with one of its columns.
const TABLES: [(&str, &str); 13] = [
    ("activity", "id"),
    ("activity_change", "id"),
    ("activity_period", "ended_at"),
    ("activity_result", "version"),
    ("activity_sku", "sku"),
    ("stock_bucket", "sku"),
    ("deduction", "order_id"),
    ("correction", "id"),
    ("lock_lease", "name"),
    ("orders", "id"),
    ("order_tombstone", "id"),
    ("outbox", "id"),
    ("payment", "id"),
];
/// PostgreSQL's and MySQL's codes for a missing privilege.
const DENIED: &[&str] = &["42501", "1142", "1143"];
/// MySQL's codes for a view whose definer is missing or lacks a privilege.
const BROKEN_VIEW: &[&str] = &["1045", "1356", "1446", "1449", "1698"];
/// The connections of a process beyond its pool: those of the database lock and the health checks.
const EXTRA_CONNECTIONS: u64 = 11;

pub(crate) struct DatabaseProbe {
    connector: Connector,
    dialect: Dialect,
    sqlite_file: Option<PathBuf>,
    pool_size: u32,
    consequence: Consequence,
}

/// Checks that the service could start on the schema of an existing database, without
/// changing it.
pub async fn check_schema(url: &str, report: &mut Report) {
    let pending = async {
        let mut migrator = Migrator::connect(url).await?;
        let pending = migrator.count_pending().await?;
        if pending > 0 && migrator.dialect == Dialect::Postgres {
            let may_create = "SELECT 1 WHERE has_schema_privilege(current_schema(), 'CREATE')";
            if migrator
                .rows(Dialect::Postgres.sql(may_create))
                .await?
                .is_empty()
            {
                report.fail(
                    Check::Permissions,
                    "this role may not create tables, so the service cannot start",
                    "run `flashlock migrate` as the owner of the schema",
                );
            }
        }
        let dialect = migrator.dialect;
        if let Some(select) = dialect.live_key_index().filter(|_| pending == 0)
            && migrator.rows(dialect.sql(select)).await?.is_empty()
        {
            report.fail(
                Check::Schema,
                "orders has no visible unique key on (activity_id, live_key), which keeps a user from buying twice",
                "restore that key, under any name",
            );
        }
        migrator.close().await.map(|()| pending)
    };
    match pending.await {
        Ok(0) => report.pass(Check::Schema, "it is up to date"),
        Ok(count) => report.warn(
            Check::Schema,
            format!("pending migrations: {count}"),
            "run `flashlock migrate`, or start the service as a user who may create tables",
        ),
        Err(error) => report.fail(
            Check::Schema,
            error,
            "correct this before starting the service; see docs/upgrading.md",
        ),
    }
}

/// Names an untested database that appeared unreachable, because it rejected the session's settings.
pub async fn check_product(url: &str, accepts_data_loss: bool, report: &mut Report) {
    if let Some(database) = UntestedDatabase::detect(url).await {
        data_loss::in_product(database).add_to(report, Consequence::for_all(accepts_data_loss));
    }
}

fn sqlite_file(url: &str) -> Option<PathBuf> {
    if Dialect::of_url(url) != Dialect::Sqlite {
        return None;
    }
    let options: SqliteConnectOptions = url.parse().ok()?;
    Some(options.get_filename().to_path_buf())
}

#[async_trait]
impl Probe for DatabaseProbe {
    async fn run(&self, report: &mut Report) -> ProbeResult {
        if let Some(file) = &self.sqlite_file {
            if !file.exists() {
                check_new_file(file, report);
                return Ok(());
            }
            // This comes before the connection, which a full disk can prevent.
            check_free_space(file, report);
        }

        let mut connection = self.connector.connect_once().await?;
        // This comes first, because an untested database may reject the other queries.
        let untested = UntestedDatabase::of_connection(&mut connection, self.dialect).await;
        if let Some(database) = untested {
            data_loss::in_product(database).add_to(report, self.consequence);
        }

        let settings = durability::read_database(&mut connection, &self.connector).await?;
        report.pass(Check::Connectivity, "connected");
        // An untested database reports the version that it imitates, not its own.
        if untested.is_none() {
            self.check_version(&settings, report);
        }
        if self.dialect == Dialect::Sqlite {
            check_sqlite_access(&mut connection, report).await;
        } else {
            check_privileges(&mut connection, self.dialect, &settings, report).await;
        }
        connection.close().await?;

        self.check_durability(&settings, report);
        let layout = self.connector.layout();
        self.check_replication(&settings, layout.as_ref(), report);
        check_binary_log(&settings, report);
        self.check_connection_limit(&settings, report);
        if let Some(layout) = &layout {
            check_layout(layout, report);
            if settings.shared_storage().is_none() {
                check_standby_settings(layout, report);
            }
        }
        Ok(())
    }
}

impl DatabaseProbe {
    pub(crate) fn new(
        url: &str,
        connector: Connector,
        pool_size: u32,
        accepts_data_loss: bool,
    ) -> Self {
        Self {
            connector,
            dialect: Dialect::of_url(url),
            sqlite_file: sqlite_file(url),
            pool_size,
            consequence: Consequence::for_all(accepts_data_loss),
        }
    }

    fn check_version(&self, settings: &Settings, report: &mut Report) {
        let version = settings.version.as_deref();
        let minimum = match self.dialect {
            Dialect::Sqlite => minimum::SQLITE,
            Dialect::Postgres => minimum::POSTGRES,
            Dialect::Mariadb | Dialect::Mysql if settings.is_mariadb() => minimum::MARIADB,
            Dialect::Mariadb | Dialect::Mysql => minimum::MYSQL,
        };
        report.version(version, minimum);
    }

    fn check_durability(&self, settings: &Settings, report: &mut Report) {
        let risks = data_loss::in_commits(settings);
        for risk in &risks {
            risk.add_to(report, self.consequence);
        }

        let check = Check::Durability;
        match settings.durability {
            _ if !risks.is_empty() => {}
            Durability::Fsync => report.pass(check, "commits are synced to disk"),
            Durability::Unknown => report.unknown(check, "the settings are hidden"),
            _ if settings.multi_writer == Some(MultiWriter::Galera) => report.warn(
                check,
                "a power loss of all nodes can lose confirmed orders",
                "set innodb_flush_log_at_trx_commit and sync_binlog to 1",
            ),
            _ if self.dialect == Dialect::Postgres => report.warn(
                check,
                "synchronous_commit is off, so a crash can lose confirmed orders",
                "leave out --accept-data-loss",
            ),
            Durability::Second | Durability::Memory => report.warn(
                check,
                "the binary log is not synced, so a power loss can lose confirmed orders",
                "set sync_binlog to 1",
            ),
        }
    }

    fn check_replication(&self, settings: &Settings, layout: Option<&Layout>, report: &mut Report) {
        if let Some(risk) = data_loss::in_failover(settings, layout) {
            return risk.add_to(report, self.consequence);
        }
        if let Some(semi_sync) = SemiSync::of(settings)
            .filter(|_| settings.multi_writer.is_none() && settings.is_on("log_bin"))
        {
            return semi_sync.check(report);
        }
        let check = Check::Replication;
        if let Some(product) = settings.shared_storage() {
            return report.pass(check, format!("commits wait for the storage of {product}"));
        }
        match settings.replication {
            Replication::None if layout.is_some_and(|layout| !layout.others.is_empty()) => report
                .warn(
                    check,
                    "the primary has had no standby since its promotion",
                    "rebuild a standby, and name it in synchronous_standby_names",
                ),
            Replication::None => report.pass(check, "no replica is connected"),
            Replication::Asynchronous => report.warn(
                check,
                "replication is asynchronous, so promoting a replica can lose confirmed orders",
                if self.dialect == Dialect::Postgres {
                    "use the replicas only for reads, or set synchronous_standby_names"
                } else {
                    semi_sync::REMEDY
                },
            ),
            Replication::Synchronous if self.dialect == Dialect::Postgres => {
                super::standby::check(settings, report);
            }
            Replication::Synchronous => report.pass(check, "commits wait for a replica"),
            Replication::MultiWriter => check_cluster(settings, report),
            Replication::Unknown => report.unknown(check, "the replicas cannot be listed"),
        }
    }

    fn check_connection_limit(&self, settings: &Settings, report: &mut Report) {
        let names = [
            "connection_limit",
            "max_connections",
            "max_user_connections",
        ];
        let limits = names.iter().filter_map(|name| settings.number(name));
        // A pooler shares the server's connections among its clients.
        let Some(limit) = limits
            .filter(|limit| *limit > 0 && !self.connector.is_behind_pooler())
            .min()
        else {
            return;
        };
        let needed = u64::from(self.pool_size) + EXTRA_CONNECTIONS;
        match limit / needed {
            0 => report.warn(
                Check::Capacity,
                format!("it allows {limit} connections, and one process may need {needed}"),
                "raise the limit, or lower --database-connections-max",
            ),
            processes => report.pass(
                Check::Capacity,
                format!("it allows {limit} connections; processes that fit, with {needed} each: {processes}"),
            ),
        }
    }
}

fn check_layout(layout: &Layout, report: &mut Report) {
    let primary = &layout.primary;
    let writable = layout.addresses(Role::Writable).join(", ");
    if writable.is_empty() {
        return report.pass(Check::Topology, format!("{primary} is the primary"));
    }
    report.fail(
        Check::Topology,
        format!("several hosts accept writes: {primary}, which is used, and {writable}"),
        &format!("stop {writable}, or a process that cannot reach {primary} may use it"),
    );
}

/// This refuses nothing, because a failover manager may set the names when it promotes a standby.
fn check_standby_settings(layout: &Layout, report: &mut Report) {
    let standbys = layout.addresses(Role::Standby {
        names_standbys: false,
    });
    if !standbys.is_empty() {
        report.warn(
            Check::Replication,
            format!(
                "{} has no synchronous_standby_names, so after its promotion, a failback can lose \
                 confirmed orders",
                standbys.join(", ")
            ),
            "set it on every host, unless your failover manager does that at the promotion",
        );
    }
}

fn check_cluster(settings: &Settings, report: &mut Report) {
    match settings.multi_writer {
        Some(MultiWriter::Galera) if !settings.is_on("wsrep_ready") => report.fail(
            Check::Replication,
            "this Galera node has no quorum or is not synchronized",
            "restore the cluster, or connect to another node",
        ),
        Some(cluster) => report.pass(
            Check::Replication,
            format!("{cluster}; db-advisory is refused"),
        ),
        None => {}
    }
}

/// InnoDB refuses writes under READ COMMITTED that would be logged as statements.
fn check_binary_log(settings: &Settings, report: &mut Report) {
    let is_logged = settings.is_on("log_bin") && settings.get("sql_log_bin") != Some("OFF");
    if is_logged && settings.get("binlog_format") == Some("STATEMENT") {
        report.fail(
            Check::Replication,
            "binlog_format is STATEMENT, with which the server refuses every purchase",
            "set binlog_format to ROW or MIXED",
        );
    }
}

fn check_new_file(file: &Path, report: &mut Report) {
    match access(file.with_file_name("."), Access::WRITE_OK) {
        Ok(()) => report.pass(Check::Permissions, "the file can be created"),
        Err(error) => report.fail(
            Check::Permissions,
            format!("the file cannot be created ({error})"),
            "use an existing, writable directory",
        ),
    }
}

async fn check_sqlite_access(connection: &mut AnyConnection, report: &mut Report) {
    const SQLITE_READONLY: &[&str] = &["8", "1032", "1544"];
    let write = sqlx::raw_sql("PRAGMA busy_timeout = 0; DELETE FROM lock_lease WHERE FALSE");
    match connection.execute(write).await {
        Ok(_) => report.pass(Check::Permissions, "the file is writable"),
        Err(error) if is_one_of(&error, SQLITE_READONLY) => report.fail(
            Check::Permissions,
            "the database is read-only",
            "make the file and its directory writable",
        ),
        Err(error) => report.unknown(Check::Permissions, error),
    }
}

/// `EXPLAIN` checks a statement's privileges without running it.
async fn check_privileges(
    connection: &mut AnyConnection,
    dialect: Dialect,
    settings: &Settings,
    report: &mut Report,
) {
    let read_only = ["transaction_read_only", "read_only", "innodb_read_only"];
    if let Some(setting) = read_only.into_iter().find(|name| settings.is_on(name)) {
        return report.fail(
            Check::Permissions,
            format!("the database is read-only ({setting} is on)"),
            "connect to the primary, or turn the setting off",
        );
    }

    let statements = TABLES.map(|(table, column)| {
        format!(
            "EXPLAIN INSERT INTO {table} SELECT * FROM {table} WHERE FALSE; \
             EXPLAIN UPDATE {table} SET {column} = {column} WHERE FALSE; \
             EXPLAIN DELETE FROM {table} WHERE FALSE"
        )
    });
    let mut batch = statements.join("; ");
    batch += "; SELECT 1 FROM stock_ledger WHERE FALSE; SELECT 1 FROM live_line WHERE FALSE";
    if dialect == Dialect::Postgres {
        // Behind a pooler, the session has no timeout. The batch is one implicit transaction.
        batch.insert_str(0, "SET LOCAL lock_timeout = '3s'; ");
    }
    let explain = sqlx::raw_sql(AssertSqlSafe(batch));
    match connection.execute(explain).await {
        Ok(_) => report.pass(Check::Permissions, "the tables are readable and writable"),
        Err(error) if is_one_of(&error, DENIED) => report.fail(
            Check::Permissions,
            error,
            "grant SELECT, INSERT, UPDATE and DELETE on all tables",
        ),
        Err(error) if is_one_of(&error, BROKEN_VIEW) => report.fail(
            Check::Permissions,
            format!("a view is unusable ({error})"),
            "run `flashlock migrate`, which makes the views independent of their creator",
        ),
        Err(error) => report.unknown(Check::Permissions, error),
    }
}
