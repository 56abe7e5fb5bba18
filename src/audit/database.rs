//! The audit's own connection to the shop's database, which bypasses the proxies.

pub(super) mod account;
pub(super) mod snapshot;
mod table;
mod trigger;

use std::collections::BTreeSet;
use std::time::Duration;

use flashlock_lab::server::DatabaseKind;
use futures::TryStreamExt;
use sqlx::mysql::MySqlDatabaseError;
use sqlx::{
    AssertSqlSafe, Column as _, Connection as _, Either, MySqlConnection, PgConnection, Row as _,
};
use tokio::sync::Mutex;
use tokio::time::timeout;

use self::table::Table;

const MYSQL_SYSTEM_SCHEMAS: &str = "('mysql', 'sys', 'information_schema', 'performance_schema')";
const POSTGRES_LOCK_TIMEOUT: &str = "55P03";
const MYSQL_LOCK_TIMEOUT: u16 = 1205;
const STATEMENT_MAX: Duration = Duration::from_secs(60);

pub(super) struct Database {
    pub product: DatabaseKind,
    url: String,
    /// Whether only queries may run, each in a read-only transaction.
    is_read_only: bool,
    connection: Mutex<Connection>,
}

enum Connection {
    Postgres(PgConnection),
    Mysql(MySqlConnection),
}

/// Why a statement has failed, with the message.
enum Failure {
    LockTimeout(String),
    Other(String),
}

/// The values of a row, as text.
type Row = Vec<Option<String>>;

#[derive(Default)]
pub(super) struct ResultSet {
    pub columns: Vec<String>,
    pub rows: Vec<Row>,
    pub rows_affected: u64,
}

impl Database {
    /// Connects to a server that the audit has started.
    pub(super) async fn connect(product: DatabaseKind, url: &str) -> Result<Self, String> {
        let database = Self::open(product, url, false).await?;
        // A transaction that the shop has left open must not stop the audit.
        let limit = match product {
            DatabaseKind::Postgres => "SET lock_timeout = '5s'",
            _ => "SET innodb_lock_wait_timeout = 5, lock_wait_timeout = 5",
        };
        database.rows(limit).await?;
        Ok(database)
    }

    /// Opens another connection to a server that the audit has started.
    pub(super) async fn reconnect(&self) -> Result<Self, String> {
        Self::connect(self.product, &self.url).await
    }

    /// Connects to somebody's server.
    pub(super) async fn connect_read_only(url: &str) -> Result<Self, String> {
        let product = match url.split_once("://") {
            Some(("postgres" | "postgresql", _)) => DatabaseKind::Postgres,
            Some(("mysql" | "mariadb", _)) => DatabaseKind::Mysql,
            _ => return Err("expected a URL that starts with postgres:// or mysql://".to_string()),
        };
        flashlock_platform::tls::check_database_trust(url)?;
        Self::open(product, url, true).await
    }

    async fn open(product: DatabaseKind, url: &str, is_read_only: bool) -> Result<Self, String> {
        let connection = match product {
            DatabaseKind::Postgres => within_limit(PgConnection::connect(url))
                .await
                .map(Connection::Postgres),
            _ => within_limit(MySqlConnection::connect(url))
                .await
                .map(Connection::Mysql),
        };
        Ok(Self {
            product,
            url: url.to_string(),
            is_read_only,
            connection: Mutex::new(connection?),
        })
    }

    /// Runs SQL from the shop file.
    pub(super) async fn run(&self, sql: &str) -> Result<ResultSet, String> {
        if self.is_read_only {
            self.query_read_only(sql).await
        } else {
            Ok(self.query(sql).await?)
        }
    }

    /// In parentheses, and alone in its request, `sql` can neither end the transaction nor change a table.
    async fn query_read_only(&self, sql: &str) -> Result<ResultSet, String> {
        let sql = sql.trim().trim_end_matches(';');
        if sql.contains(';') {
            return Err("a query for --target must be a single SELECT".to_string());
        }
        self.rows("START TRANSACTION READ ONLY").await?;
        let rows = self.query(&format!("({sql}\n)")).await;
        self.rows("ROLLBACK").await?;
        Ok(rows?)
    }

    /// Blocks writes to the tables with the lower-case `names`, until [`Self::unlock_tables`]. Returns false
    /// if another session keeps a lock on them.
    pub(super) async fn lock_tables(&self, names: &BTreeSet<String>) -> Result<bool, String> {
        let mut sql = "BEGIN".to_string();
        for table in Table::all(self)
            .await?
            .iter()
            .filter(|it| names.contains(&it.short_name()))
        {
            sql += &match self.product {
                DatabaseKind::Postgres => format!("; LOCK TABLE {} IN EXCLUSIVE MODE", table.name),
                _ => format!("; SELECT COUNT(*) FROM {} FOR UPDATE", table.name),
            };
        }
        match self.query(&sql).await {
            Err(Failure::LockTimeout(_)) => self.unlock_tables().await.map(|()| false),
            Err(Failure::Other(message)) => Err(message),
            Ok(_) => Ok(true),
        }
    }

    pub(super) async fn unlock_tables(&self) -> Result<(), String> {
        self.rows("ROLLBACK").await.map(drop)
    }

    /// Counts the sessions that wait for a lock. On MariaDB, all that wait for rows count as one.
    pub(super) async fn lock_waits(&self) -> Result<usize, String> {
        // `innodb_trx` would be the same on both, but it is not refreshed while it is polled.
        let named_locks = "SELECT 1 FROM information_schema.processlist \
            WHERE state = 'User lock' OR state LIKE 'Waiting for%lock'";
        let query = match self.product {
            DatabaseKind::Postgres => "SELECT 1 FROM pg_locks WHERE NOT granted".to_string(),
            DatabaseKind::Mysql => {
                format!("SELECT 1 FROM performance_schema.data_lock_waits UNION ALL {named_locks}")
            }
            DatabaseKind::Mariadb | DatabaseKind::Sqlite => format!(
                "SHOW GLOBAL STATUS WHERE variable_name = 'Innodb_row_lock_current_waits' AND value > 0; {named_locks}"
            ),
        };
        Ok(self.rows(&query).await?.len())
    }

    /// Returns the values of a query with one column.
    async fn values(&self, sql: &str) -> Result<Vec<String>, String> {
        Ok(self
            .rows(sql)
            .await?
            .into_iter()
            .flatten()
            .flatten()
            .collect())
    }

    async fn rows(&self, sql: &str) -> Result<Vec<Row>, String> {
        Ok(self.query(sql).await?.rows)
    }

    /// Uses the text protocol, in which every type can be read as a string.
    async fn query(&self, sql: &str) -> Result<ResultSet, Failure> {
        let query = sqlx::raw_sql(AssertSqlSafe(sql.to_string()));
        match &mut *self.connection.lock().await {
            Connection::Postgres(connection) => ResultSet::new(
                within_limit(query.fetch_many(connection).try_collect()).await?,
                |result| result.rows_affected(),
                |row, index| row.try_get_unchecked(index),
            ),
            Connection::Mysql(connection) => ResultSet::new(
                within_limit(query.fetch_many(connection).try_collect()).await?,
                |result| result.rows_affected(),
                |row, index| row.try_get_unchecked(index),
            ),
        }
    }
}

impl ResultSet {
    fn new<S, R: sqlx::Row>(
        items: Vec<Either<S, R>>,
        affected: fn(&S) -> u64,
        value: fn(&R, usize) -> sqlx::Result<Option<String>>,
    ) -> Result<Self, Failure> {
        let rows_affected = items
            .iter()
            .filter_map(|it| it.as_ref().left())
            .map(affected)
            .sum();
        let rows = Vec::from_iter(items.into_iter().filter_map(Either::right));
        let columns = rows.first().into_iter().flat_map(R::columns);
        let values = rows
            .iter()
            .map(|row| (0..row.len()).map(|index| value(row, index)).collect());
        Ok(Self {
            rows_affected,
            columns: columns.map(|column| column.name().to_string()).collect(),
            rows: values.collect::<sqlx::Result<_>>()?,
        })
    }
}

impl From<sqlx::Error> for Failure {
    fn from(error: sqlx::Error) -> Self {
        let sqlx::Error::Database(error) = error else {
            return Self::Other(error.to_string());
        };
        let number = error.try_downcast_ref().map(MySqlDatabaseError::number);
        if number == Some(MYSQL_LOCK_TIMEOUT)
            || error.code().as_deref() == Some(POSTGRES_LOCK_TIMEOUT)
        {
            Self::LockTimeout(error.message().to_string())
        } else {
            Self::Other(error.message().to_string())
        }
    }
}

impl From<Failure> for String {
    fn from((Failure::LockTimeout(message) | Failure::Other(message)): Failure) -> Self {
        message
    }
}

async fn within_limit<T>(request: impl Future<Output = sqlx::Result<T>>) -> Result<T, Failure> {
    match timeout(STATEMENT_MAX, request).await {
        Ok(output) => Ok(output?),
        Err(_elapsed) => Err(Failure::Other(format!(
            "the database did not respond within {STATEMENT_MAX:?}"
        ))),
    }
}
