//! Reads a server's durability and replication settings. Whatever cannot be read is `Unknown`.

use std::collections::BTreeMap;
use std::time::Duration;

use flashlock_lock::redis::{self as lock_redis, Master};
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, RedisResult};
use sqlx::{AnyConnection, Connection, Executor};
use tokio::time::timeout;

use crate::store::{CONNECTED_STANDBYS, Connector, Dialect, MultiWriter, text};

const DATABASE_TIMEOUT: Duration = Duration::from_secs(5);
const REDIS_TIMEOUT: Duration = Duration::from_secs(1);

/// Any role can count the rows of `pg_stat_replication`, although it cannot read their state.
const POSTGRES: &str = r#"
    SELECT name AS "Variable_name", setting AS "Value" FROM pg_settings
    WHERE name IN ('server_version', 'fsync', 'synchronous_commit', 'synchronous_standby_names',
        'transaction_read_only')
    UNION ALL SELECT 'connection_limit', LEAST(
        current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int,
        (SELECT NULLIF(rolconnlimit, -1) FROM pg_roles WHERE rolname = session_user AND NOT rolsuper),
        (SELECT NULLIF(datconnlimit, -1) FROM pg_database WHERE datname = current_database()))::text
    UNION ALL SELECT 'shared_storage', 'Aurora' WHERE to_regproc('aurora_version') IS NOT NULL
    UNION ALL SELECT 'shared_storage', 'Neon' WHERE current_setting('neon.timeline_id', true) <> ''
        AND current_setting('synchronous_standby_names') = 'walproposer'
    UNION ALL SELECT 'in_recovery', pg_is_in_recovery()::text
    UNION ALL SELECT 'standbys', count(*)::text FROM pg_stat_replication
    WHERE application_name <> 'pg_basebackup' AND NOT EXISTS
        (SELECT FROM pg_replication_slots WHERE active_pid = pid AND slot_type = 'logical')"#;
const MYSQL: &str = "
    SHOW VARIABLES WHERE Variable_name IN ('version', 'innodb_flush_log_at_trx_commit',
        'log_bin', 'sync_binlog', 'read_only', 'innodb_read_only', 'binlog_format',
        'sql_log_bin', 'max_connections', 'max_user_connections')
        OR Variable_name LIKE 'rpl_semi_sync%';
    SHOW GLOBAL STATUS WHERE Variable_name IN ('Slaves_connected', 'wsrep_ready',
        'Rpl_semi_sync_master_status', 'Rpl_semi_sync_source_status',
        'Rpl_semi_sync_master_clients', 'Rpl_semi_sync_source_clients')";
const SQLITE: &str = "
    SELECT 'version' AS Variable_name, sqlite_version() AS Value
    UNION ALL SELECT 'synchronous', CAST(synchronous AS TEXT) FROM pragma_synchronous";
const REDIS_FIELDS: [&str; 8] = [
    "maxmemory",
    "used_memory",
    "redis_version",
    "run_id",
    "role",
    "cluster_enabled",
    "aof_enabled",
    "maxmemory_policy",
];

/// What a server reports about itself.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    pub version: Option<String>,
    pub durability: Durability,
    pub replication: Replication,
    pub multi_writer: Option<MultiWriter>,
    /// The settings that were read, under the server's names for them.
    pub values: BTreeMap<String, String>,
    /// The names of PostgreSQL's connected standbys. They are read only if commits wait for some.
    pub standbys: Vec<String>,
    /// Whether one of this user's commits has been waiting for a replica for seconds.
    pub has_blocked_commits: bool,
}

/// What happens to acknowledged writes if the machine loses power.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub enum Durability {
    /// None is lost.
    Fsync,
    /// The most recent ones may be lost.
    Second,
    /// Any may be lost.
    Memory,
    #[default]
    Unknown,
}

/// How writes reach other nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub enum Replication {
    /// No replica is connected.
    None,
    /// A failover can lose acknowledged writes.
    Asynchronous,
    /// A commit waits for a replica.
    Synchronous,
    /// Every node accepts writes, as in Galera.
    MultiWriter,
    #[default]
    Unknown,
}

/// Returns the settings of the database at `url`, without the corrections of a session.
pub async fn of_database(url: &str) -> Settings {
    query_database(url).await.unwrap_or_default()
}

/// Returns the settings of a Redis server. Reading `appendfsync` needs `CONFIG GET`.
pub async fn of_redis(server: &Master) -> Settings {
    let query = async {
        let mut connection = connect_redis(server).await?;
        let mut settings = read_redis(&mut connection).await?;
        let config: RedisResult<BTreeMap<String, String>> = redis::cmd("CONFIG")
            .arg(&["GET", "appendfsync"])
            .query_async(&mut connection)
            .await;
        settings.values.extend(config.unwrap_or_default());
        RedisResult::Ok(settings.classify_redis())
    };
    query.await.unwrap_or_default()
}

async fn query_database(url: &str) -> Result<Settings, sqlx::Error> {
    let query = async {
        let connector = Connector::new(url)?.accepting_data_loss(true);
        let mut connection = connector.connect_once().await?;
        let settings = read_database(&mut connection, &connector).await?;
        connection.close().await?;
        Ok(settings)
    };
    timeout(DATABASE_TIMEOUT, query)
        .await
        .map_err(std::io::Error::from)?
}

/// Returns the settings that apply to the transactions of `connector`.
pub(super) async fn read_database(
    connection: &mut AnyConnection,
    connector: &Connector,
) -> Result<Settings, sqlx::Error> {
    let dialect = connector.dialect();
    let query = match dialect {
        Dialect::Sqlite => SQLITE,
        Dialect::Postgres => POSTGRES,
        Dialect::Mariadb | Dialect::Mysql => MYSQL,
    };
    let mut values = BTreeMap::new();
    for row in connection.fetch_all(sqlx::raw_sql(query)).await? {
        values.insert(text(&row, "Variable_name")?, text(&row, "Value")?);
    }

    // Behind a pooler, each transaction makes this correction, and the session lacks it.
    if let Some(level) = values.get_mut("synchronous_commit")
        && connector.makes_commits_durable()
        && matches!(level.as_str(), "off" | "local")
    {
        *level = "on".to_string();
    }

    // MySQL has no status variable for its replicas, and lists them only for privileged users.
    if values.contains_key("log_bin")
        && !values.contains_key("Slaves_connected")
        && let Ok(replicas) = connection.fetch_all(sqlx::raw_sql("SHOW REPLICAS")).await
    {
        values.insert("Slaves_connected".to_string(), replicas.len().to_string());
    }

    let settings = Settings::unclassified(values);
    let mut settings = match dialect {
        Dialect::Sqlite => settings.classify_sqlite(),
        Dialect::Postgres => settings.classify_postgres(),
        Dialect::Mariadb | Dialect::Mysql => {
            settings.classify_mysql(MultiWriter::detect(connection).await?)
        }
    };

    if settings.replication == Replication::Synchronous {
        let blocked = sqlx::raw_sql(dialect.blocked_commits());
        settings.has_blocked_commits = !connection.fetch_all(blocked).await?.is_empty();
        if dialect == Dialect::Postgres {
            let standbys = sqlx::raw_sql(CONNECTED_STANDBYS);
            for row in connection.fetch_all(standbys).await? {
                settings.standbys.push(text(&row, "application_name")?);
            }
        }
    }
    Ok(settings)
}

pub(super) async fn connect_redis(server: &Master) -> RedisResult<MultiplexedConnection> {
    let limits = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(REDIS_TIMEOUT))
        .set_response_timeout(Some(REDIS_TIMEOUT));
    server.connect(&limits).await
}

/// Uses `INFO` alone, because hosted servers usually deny `CONFIG`.
pub(super) async fn read_redis(connection: &mut MultiplexedConnection) -> RedisResult<Settings> {
    let info: String = redis::cmd("INFO").query_async(connection).await?;
    Ok(Settings::of_redis_info(&info))
}

impl Settings {
    pub(super) fn of_redis_info(info: &str) -> Self {
        let values = info
            .lines()
            .filter_map(|line| line.split_once(':'))
            .filter(|(name, _)| REDIS_FIELDS.contains(name))
            .map(|(name, value)| (name.to_string(), value.to_string()));
        let mut settings = Self::unclassified(values.collect()).classify_redis();
        settings.replication = match lock_redis::Replication::of_master(info) {
            Some(master) if master.online == 0 => Replication::None,
            None if settings.get("role").is_none() => Replication::Unknown,
            Some(_) | None => Replication::Asynchronous,
        };
        settings
    }

    pub(super) fn is_mariadb(&self) -> bool {
        self.version
            .as_ref()
            .is_some_and(|it| it.contains("MariaDB"))
    }

    /// Returns the hosted product, if a commit waits for storage that outlives the server and that its
    /// standbys share. Neither `fsync` nor a standby matters then.
    pub(super) fn shared_storage(&self) -> Option<&str> {
        self.get("shared_storage")
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.parse().ok()
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        matches!(self.get(name), Some("on" | "ON" | "true" | "1"))
    }

    fn unclassified(values: BTreeMap<String, String>) -> Self {
        let version = ["version", "server_version", "redis_version"]
            .into_iter()
            .find_map(|name| values.get(name).cloned());
        Self {
            version,
            values,
            ..Self::default()
        }
    }

    fn replication_by_count(&self, name: &str) -> Replication {
        match self.get(name) {
            Some("0") => Replication::None,
            Some(_) => Replication::Asynchronous,
            None => Replication::Unknown,
        }
    }

    fn classify_sqlite(mut self) -> Self {
        self.durability = match self.get("synchronous") {
            Some("0") => Durability::Memory,
            Some("1") => Durability::Second,
            Some(_) => Durability::Fsync,
            None => Durability::Unknown,
        };
        self.replication = Replication::None;
        self
    }

    fn classify_postgres(mut self) -> Self {
        self.durability = match (self.get("fsync"), self.get("synchronous_commit")) {
            (Some("off"), _) if self.shared_storage().is_none() => Durability::Memory,
            (_, Some("off")) => Durability::Second,
            (Some(_), Some(_)) => Durability::Fsync,
            _ => Durability::Unknown,
        };

        let names_standbys = !matches!(self.get("synchronous_standby_names"), None | Some(""));
        let waits = !matches!(self.get("synchronous_commit"), Some("off" | "local"));
        self.replication = if self.is_on("in_recovery") {
            Replication::Unknown
        } else if names_standbys && waits {
            Replication::Synchronous
        } else {
            self.replication_by_count("standbys")
        };
        self
    }

    fn classify_mysql(mut self, multi_writer: Option<MultiWriter>) -> Self {
        // Crash recovery rolls back the transactions that are missing from the binary log.
        let syncs_binlog = !self.is_on("log_bin") || self.get("sync_binlog") == Some("1");
        self.durability = match self.get("innodb_flush_log_at_trx_commit") {
            Some("1" | "3") if syncs_binlog => Durability::Fsync,
            Some(_) => Durability::Second,
            None => Durability::Unknown,
        };

        self.multi_writer = multi_writer;
        self.replication = if multi_writer.is_some() {
            Replication::MultiWriter
        } else if self.get("log_bin") == Some("OFF") {
            Replication::None
        } else if self.is_on("Rpl_semi_sync_master_status")
            || self.is_on("Rpl_semi_sync_source_status")
        {
            Replication::Synchronous
        } else {
            self.replication_by_count("Slaves_connected")
        };
        self
    }

    fn classify_redis(mut self) -> Self {
        self.durability = match (self.get("aof_enabled"), self.get("appendfsync")) {
            (Some("0"), _) | (_, Some("no")) => Durability::Memory,
            (Some(_), Some("always")) => Durability::Fsync,
            (Some(_), Some("everysec")) => Durability::Second,
            _ => Durability::Unknown,
        };
        self
    }
}
