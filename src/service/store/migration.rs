//! Applies the numbered migrations in `migrations/`, and checks that this binary can use a schema.
//!
//! The history is kept in sqlx's table and format. sqlx's own runner is not used, because it needs
//! DDL rights even when nothing is pending, waits for its lock without a deadline, and cannot
//! resume a failed migration on MySQL.

use std::io;
use std::time::{Duration, Instant};

use sha2::{Digest, Sha384};
use sqlx::any::AnyRow;
use sqlx::migrate::{Migrate, MigrateError};
use sqlx::{AnyConnection, AssertSqlSafe, Connection, Row};
use tokio::time::{sleep, timeout};

use super::dialect::{Dialect, Statement};
use super::settings::READER_VERSION;
use crate::lock::database::code;

const HISTORY: &str = "_sqlx_migrations";
/// The deadline for connecting and for queries of the catalogue or the history.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The deadline for a migration's own SQL, which may index a large table. Its lock waits end after
/// three seconds.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(900);
/// How long a process waits for another one to finish migrating.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// MySQL's error numbers for a table or view, a column, an index and a row that already exist.
const MYSQL_ALREADY_EXISTS: [&str; 4] = ["1050", "1060", "1061", "1062"];
const SQLITE_BUSY: [&str; 2] = ["5", "261"];

// Defines MYSQL, POSTGRES and SQLITE, each in ascending order of version.
include!(concat!(env!("OUT_DIR"), "/migrations.rs"));

/// Why a database could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("the database: {0}")]
    Database(#[from] sqlx::Error),
    #[error(
        "the database has a migration history that this version does not recognize. If flashlock \
         cc06ec7 wrote it, stop that version and run `flashlock migrate`. Otherwise give \
         flashlock a database or schema of its own"
    )]
    OtherVersion,
    #[error(
        "the schema could not be migrated: {0}. Remove the cause, then run `flashlock migrate`"
    )]
    Migration(MigrateError),
}

/// One file in `migrations/`.
#[derive(Debug)]
struct Script {
    version: i64,
    name: &'static str,
    sql: &'static str,
}

/// One row of the migration history.
struct Recorded {
    version: i64,
    checksum: Vec<u8>,
    is_complete: bool,
}

/// A dedicated connection for schema changes. Dropping it releases the migration lock.
#[derive(Debug)]
pub(crate) struct Migrator {
    pub(crate) connection: AnyConnection,
    pub(crate) dialect: Dialect,
}

impl Script {
    fn checksum(&self) -> Vec<u8> {
        Sha384::digest(self.sql).to_vec()
    }

    /// Splits the script at each semicolon that ends a line, leaving out comment lines.
    fn statements(&self) -> Vec<String> {
        let lines = self
            .sql
            .lines()
            .map(str::trim)
            .filter(|line| !line.starts_with("--"));
        let code: String = lines.flat_map(|line| [line, "\n"]).collect();
        code.split(";\n")
            .map(str::trim)
            .filter(|statement| !statement.is_empty())
            .map(String::from)
            .collect()
    }

    /// Returns the tables and views that must not exist before the script runs.
    fn new_tables(&self) -> impl Iterator<Item = &'static str> {
        let definitions = self
            .sql
            .lines()
            .filter(|line| !line.contains("IF NOT EXISTS"));
        definitions
            .filter_map(|line| {
                line.strip_prefix("CREATE TABLE ")
                    .or(line.strip_prefix("CREATE VIEW "))
            })
            .filter_map(|rest| rest.split([' ', '(']).next())
    }
}

impl Migrator {
    /// Connects, and creates the file of a new SQLite database.
    pub(crate) async fn connect(url: &str) -> Result<Self, OpenError> {
        sqlx::any::install_default_drivers();
        if Dialect::of_url(url) == Dialect::Sqlite {
            super::pool::create_sqlite_file(url)?;
        }

        let started = Instant::now();
        loop {
            match within(QUERY_TIMEOUT, Self::try_connect(url)).await {
                Err(error)
                    if is_starting(&error) && started.elapsed() < super::pool::CONNECTION_WAIT =>
                {
                    sleep(RETRY_INTERVAL).await;
                }
                connected => return Ok(connected?),
            }
        }
    }

    async fn try_connect(url: &str) -> Result<Self, sqlx::Error> {
        let mut connection = AnyConnection::connect(url).await?;
        let dialect = Dialect::of_url(url);
        sqlx::raw_sql(dialect.session())
            .execute(&mut connection)
            .await?;
        sqlx::raw_sql(dialect.migration_session())
            .execute(&mut connection)
            .await?;
        let dialect = dialect.inspect_server(&mut connection).await?;
        Ok(Self {
            connection,
            dialect,
        })
    }

    /// Waits until no other process is migrating. On SQLite, each migration takes the write lock
    /// instead.
    pub(crate) async fn lock(&mut self) -> Result<(), OpenError> {
        let try_lock = match self.dialect {
            Dialect::Sqlite => return Ok(()),
            // The two-key form cannot collide with the single keys of the db-advisory strategy.
            Dialect::Postgres => "SELECT 1 WHERE pg_try_advisory_lock(1718378867, 1)",
            Dialect::Mariadb | Dialect::Mysql => {
                "SELECT 1 FROM DUAL WHERE GET_LOCK(CONCAT('flashlock.migrate.', \
                 CRC32(DATABASE())), 0) = 1"
            }
        };

        let started = Instant::now();
        while self.rows(self.dialect.sql(try_lock)).await?.is_empty() {
            if started.elapsed() > LOCK_TIMEOUT {
                return Err(blocked(format!(
                    "another process has held the migration lock for {LOCK_TIMEOUT:?}"
                )));
            }
            sleep(RETRY_INTERVAL).await;
        }
        Ok(())
    }

    /// Applies the pending migrations and returns the schema version. It only reads if none is
    /// pending.
    pub(crate) async fn upgrade(&mut self) -> Result<i64, OpenError> {
        let history = self.history().await?;
        self.check_compatibility(&history).await?;

        let mut version = history.last().map_or(0, |recorded| recorded.version);
        for script in scripts(self.dialect) {
            if !history
                .iter()
                .any(|recorded| recorded.version == script.version && recorded.is_complete)
            {
                self.lock().await?;
                self.apply(script).await.map_err(|error| match error {
                    OpenError::Database(cause) => {
                        OpenError::Migration(MigrateError::ExecuteMigration(cause, script.version))
                    }
                    other => other,
                })?;
                version = version.max(script.version);
            }
        }
        Ok(version)
    }

    /// Accepts migrations of later releases, unless one of them has raised the schema's minimum
    /// reader version.
    async fn check_compatibility(&mut self, history: &[Recorded]) -> Result<(), OpenError> {
        let scripts = scripts(self.dialect);
        if history
            .first()
            .is_some_and(|first| first.checksum != scripts[0].checksum())
        {
            return Err(OpenError::OtherVersion);
        }
        for recorded in history {
            let script = scripts
                .iter()
                .find(|script| script.version == recorded.version);
            if script.is_some_and(|script| script.checksum() != recorded.checksum) {
                return Err(OpenError::Migration(MigrateError::VersionMismatch(
                    recorded.version,
                )));
            }
        }

        if self.has_table("schema_compatibility").await? {
            let select =
                "SELECT min_reader_version FROM schema_compatibility WHERE min_reader_version > ?";
            if let Some(row) = self
                .rows(self.dialect.sql(select).bind(READER_VERSION))
                .await?
                .first()
            {
                let required: i64 = row.try_get(0)?;
                let reason = format!(
                    "its schema needs a newer flashlock (reader version {required}; this one has \
                     {READER_VERSION})"
                );
                return Err(sqlx::Error::InvalidArgument(reason).into());
            }
        }
        Ok(())
    }

    /// Runs one script. Where DDL is transactional, a failure is rolled back when the connection is
    /// dropped.
    async fn apply(&mut self, script: &Script) -> Result<(), OpenError> {
        match self.dialect {
            Dialect::Sqlite => self.run("BEGIN IMMEDIATE").await?,
            Dialect::Postgres => self.run("BEGIN").await?,
            Dialect::Mariadb | Dialect::Mysql => {}
        }

        // Another process may have applied the script while this one waited for the lock.
        match self
            .history()
            .await?
            .iter()
            .find(|recorded| recorded.version == script.version)
        {
            Some(recorded) if recorded.is_complete => return Ok(self.run("COMMIT").await?),
            Some(_) => tracing::info!(
                version = script.version,
                "resuming an interrupted migration"
            ),
            None => self.record_start(script).await?,
        }

        let started = Instant::now();
        match self.dialect {
            Dialect::Sqlite | Dialect::Postgres => self.run(script.sql).await?,
            Dialect::Mariadb | Dialect::Mysql => self.run_resumably(script).await?,
        }

        let elapsed_ns = i64::try_from(started.elapsed().as_nanos()).unwrap_or(i64::MAX);
        let complete =
            format!("UPDATE {HISTORY} SET success = TRUE, execution_time = ? WHERE version = ?");
        self.rows(
            self.dialect
                .sql(&complete)
                .bind(elapsed_ns)
                .bind(script.version),
        )
        .await?;
        self.run("COMMIT").await?;
        tracing::info!(
            version = script.version,
            name = script.name,
            "applied a migration"
        );
        Ok(())
    }

    /// Checks for name clashes first, so that a resumed migration never adopts another
    /// application's table.
    async fn record_start(&mut self, script: &Script) -> Result<(), OpenError> {
        for table in script.new_tables() {
            if self.has_table(table).await? {
                return Err(blocked(format!(
                    "the table `{table}` already exists, and flashlock needs a database or \
                     schema of its own"
                )));
            }
        }

        if !self.has_table(HISTORY).await? {
            within(QUERY_TIMEOUT, async {
                Ok(self.connection.ensure_migrations_table(HISTORY).await?)
            })
            .await?;
        }
        let insert = self.dialect.sql(&format!(
            "INSERT INTO {HISTORY} (version, description, success, checksum, execution_time) \
             VALUES (?, ?, FALSE, ?, -1)"
        ));
        self.rows(
            insert
                .bind(script.version)
                .bind(script.name)
                .bind(script.checksum()),
        )
        .await?;
        Ok(())
    }

    /// MySQL commits each DDL statement, so this skips whatever an interrupted attempt has already
    /// created.
    async fn run_resumably(&mut self, script: &Script) -> Result<(), sqlx::Error> {
        for statement in script.statements() {
            match self.run(&statement).await {
                Err(error) if has_code(&error, &MYSQL_ALREADY_EXISTS) => {}
                result => result?,
            }
        }
        Ok(())
    }

    async fn history(&mut self) -> Result<Vec<Recorded>, sqlx::Error> {
        if !self.has_table(HISTORY).await? {
            return Ok(Vec::new());
        }
        let select = format!(
            "SELECT version, checksum, CASE WHEN success THEN 1 ELSE 0 END FROM {HISTORY} ORDER \
             BY 1"
        );
        let rows = self.rows(self.dialect.sql(&select)).await?;
        rows.iter()
            .map(|row| {
                let is_complete = row.try_get::<i64, _>(2)? == 1;
                Ok(Recorded {
                    version: row.try_get(0)?,
                    checksum: row.try_get(1)?,
                    is_complete,
                })
            })
            .collect()
    }

    /// Returns whether the current database or schema has a table or view with this name.
    pub(crate) async fn has_table(&mut self, name: &str) -> Result<bool, sqlx::Error> {
        let select = match self.dialect {
            Dialect::Sqlite => "SELECT 1 FROM sqlite_master WHERE name = ?",
            Dialect::Postgres => {
                "SELECT 1 FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace \
                 WHERE nspname = current_schema() AND relname = ?"
            }
            Dialect::Mariadb | Dialect::Mysql => {
                "SELECT 1 FROM information_schema.tables WHERE table_schema = DATABASE() AND \
                 table_name = ?"
            }
        };
        Ok(!self
            .rows(self.dialect.sql(select).bind(name.to_string()))
            .await?
            .is_empty())
    }

    /// Runs a short statement, with a deadline.
    pub(crate) async fn rows(&mut self, statement: Statement) -> Result<Vec<AnyRow>, sqlx::Error> {
        within(QUERY_TIMEOUT, statement.fetch_all(&mut self.connection)).await
    }

    /// Runs SQL that may take minutes, with a deadline.
    pub(crate) async fn run(&mut self, sql: &str) -> Result<(), sqlx::Error> {
        within(
            SCRIPT_TIMEOUT,
            sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut self.connection),
        )
        .await
        .map(drop)
    }

    /// Disconnects cleanly, so that the server does not log an aborted connection.
    pub(crate) async fn close(self) -> Result<(), OpenError> {
        Ok(within(QUERY_TIMEOUT, self.connection.close()).await?)
    }
}

fn scripts(dialect: Dialect) -> &'static [Script] {
    match dialect {
        Dialect::Sqlite => SQLITE,
        Dialect::Postgres => POSTGRES,
        Dialect::Mariadb | Dialect::Mysql => MYSQL,
    }
}

fn blocked(reason: String) -> OpenError {
    OpenError::Migration(MigrateError::Source(reason.into()))
}

fn has_code(error: &sqlx::Error, codes: &[&str]) -> bool {
    error
        .as_database_error()
        .is_some_and(|error| codes.contains(&code(error).as_str()))
}

/// Returns whether the server may still be starting, or another process is initializing the SQLite
/// file.
fn is_starting(error: &sqlx::Error) -> bool {
    match error {
        sqlx::Error::Io(error) => error.kind() == io::ErrorKind::ConnectionRefused,
        sqlx::Error::Database(cause) => {
            cause.is_transient_in_connect_phase() || has_code(error, &SQLITE_BUSY)
        }
        _ => false,
    }
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, sqlx::Error>>,
) -> Result<T, sqlx::Error> {
    let timed_out = |_elapsed| {
        io::Error::new(
            io::ErrorKind::TimedOut,
            format!("no response within {limit:?}"),
        )
    };
    timeout(limit, call).await.map_err(timed_out)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_dialect_has_the_same_consecutive_migrations() {
        let expected: Vec<_> = (1..).zip(SQLITE.iter().map(|script| script.name)).collect();
        for scripts in [SQLITE, POSTGRES, MYSQL] {
            let found: Vec<_> = scripts
                .iter()
                .map(|script| (script.version, script.name))
                .collect();
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn migrations_are_additive_unless_they_raise_the_reader_version() {
        for script in [SQLITE, POSTGRES, MYSQL].into_iter().flatten() {
            let is_breaking = script.sql.contains("UPDATE schema_compatibility");
            for statement in script.statements() {
                let is_optional = !statement.contains("NOT NULL") || statement.contains("DEFAULT");
                let adds_column = statement.contains(" ADD COLUMN ") && is_optional;
                let is_additive = adds_column
                    || statement.starts_with("CREATE")
                    || statement.starts_with("INSERT");
                assert!(is_additive || is_breaking, "{statement}");
            }
        }
    }
}
