//! Applies the numbered migrations in `migrations/`, and checks that this binary can use a schema.
//!
//! The history is kept in sqlx's table and format. sqlx's own runner is not used, because it needs
//! DDL rights even when nothing is pending, waits for its lock without a deadline, and cannot
//! resume a failed migration on MySQL.

use std::time::{Duration, Instant};

use flashlock_lock::database::is_one_of;
use sha2::{Digest, Sha384};
use sqlx::any::AnyRow;
use sqlx::migrate::{Migrate, MigrateError};
use sqlx::{AnyConnection, AssertSqlSafe, Connection, Row};
use tokio::time::sleep;

use super::connector::{BEGIN_BEHIND_POOLER, Connector, within};
use super::dialect::{Dialect, Statement};
use super::settings::READER_VERSION;

const HISTORY: &str = "_sqlx_migrations";
/// The deadline for queries of the catalogue or the history.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The deadline for a migration's own SQL, which may index a large table. Its lock waits end after
/// three seconds.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(900);
/// How long a process waits for another one to finish migrating.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// MySQL's error numbers for a table or view, a column, an index and a row that already exist.
const MYSQL_ALREADY_EXISTS: [&str; 4] = ["1050", "1060", "1061", "1062"];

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
pub struct Migrator {
    pub(crate) connection: AnyConnection,
    pub(crate) dialect: Dialect,
    /// If true, a transaction is always open, and it holds the settings and the migration lock.
    pub(crate) is_behind_pooler: bool,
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
    pub async fn connect(url: &str) -> Result<Self, OpenError> {
        if Dialect::of_url(url) == Dialect::Sqlite {
            super::pool::create_sqlite_file(url)?;
        }

        let connector = Connector::new(url)?;
        let mut connection = connector.connect().await?;
        let inspection = Dialect::of_url(url).inspect_server(&mut connection);
        let mut migrator = Self {
            dialect: within(QUERY_TIMEOUT, inspection).await?,
            connection,
            is_behind_pooler: connector.is_behind_pooler(),
        };
        migrator.apply_settings().await?;
        Ok(migrator)
    }

    async fn apply_settings(&mut self) -> Result<(), sqlx::Error> {
        let sql = if self.is_behind_pooler {
            format!("{BEGIN_BEHIND_POOLER}; SET LOCAL statement_timeout = 0")
        } else {
            self.dialect.migration_session().to_string()
        };
        within(QUERY_TIMEOUT, self.run(&sql)).await
    }

    async fn commit(&mut self) -> Result<(), sqlx::Error> {
        self.run("COMMIT").await?;
        if self.is_behind_pooler {
            self.apply_settings().await?;
        }
        Ok(())
    }

    /// Waits until no other process is migrating. On SQLite, each migration takes the write lock
    /// instead.
    pub async fn lock(&mut self) -> Result<(), OpenError> {
        let try_lock = match self.dialect {
            Dialect::Sqlite => return Ok(()),
            // The two-key form cannot collide with the single keys of the db-advisory strategy.
            Dialect::Postgres if self.is_behind_pooler => {
                "SELECT 1 WHERE pg_try_advisory_xact_lock(1718378867, 1)"
            }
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
    pub async fn upgrade(&mut self) -> Result<i64, OpenError> {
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

    /// Returns how many migrations [`Self::upgrade`] would apply, or why it would refuse to.
    pub(crate) async fn count_pending(&mut self) -> Result<usize, OpenError> {
        let history = self.history().await?;
        self.check_compatibility(&history).await?;

        let mut pending = 0;
        for script in scripts(self.dialect) {
            match history.iter().find(|row| row.version == script.version) {
                Some(recorded) if recorded.is_complete => continue,
                Some(_interrupted) => {}
                None => self.check_names(script).await?,
            }
            pending += 1;
        }
        Ok(pending)
    }

    /// Accepts migrations of later releases, unless one of them has raised the schema's minimum
    /// reader version.
    async fn check_compatibility(&mut self, history: &[Recorded]) -> Result<(), OpenError> {
        let scripts = scripts(self.dialect);
        if history.is_empty() && self.dialect == Dialect::Postgres {
            self.check_search_path().await?;
        }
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

    /// Refuses to create tables that would hide those in a later schema of the search path. That
    /// happens as soon as someone creates a schema with the role's name.
    async fn check_search_path(&mut self) -> Result<(), OpenError> {
        let select = self.dialect.sql(
            "SELECT CAST(nspname AS text), CAST(current_schema() AS text) FROM pg_class \
             JOIN pg_namespace n ON n.oid = relnamespace WHERE relname = 'activity_sku' \
             AND nspname = ANY (current_schemas(false)) AND nspname <> current_schema()",
        );
        let Some(row) = self.rows(select).await?.pop() else {
            return Ok(());
        };
        let existing: String = row.try_get(0)?;
        let first: String = row.try_get(1)?;
        Err(blocked(format!(
            "flashlock's tables are in the schema {existing:?}, but the search path starts with \
             {first:?}. Set the role's search_path to {existing:?} to use them, or to {first:?} \
             alone for a separate deployment"
        )))
    }

    /// Runs one script. Where DDL is transactional, a failure is rolled back when the connection is
    /// dropped.
    async fn apply(&mut self, script: &Script) -> Result<(), OpenError> {
        match self.dialect {
            Dialect::Sqlite => self.run("BEGIN IMMEDIATE").await?,
            Dialect::Postgres if !self.is_behind_pooler => self.run("BEGIN").await?,
            Dialect::Postgres | Dialect::Mariadb | Dialect::Mysql => {}
        }

        // Another process may have applied the script while this one waited for the lock.
        match self
            .history()
            .await?
            .iter()
            .find(|recorded| recorded.version == script.version)
        {
            Some(recorded) if recorded.is_complete => return Ok(self.commit().await?),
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
        self.commit().await?;
        tracing::info!(
            version = script.version,
            name = script.name,
            "applied a migration"
        );
        Ok(())
    }

    async fn check_names(&mut self, script: &Script) -> Result<(), OpenError> {
        for table in script.new_tables() {
            if self.has_table(table).await? {
                return Err(blocked(format!(
                    "the table `{table}` already exists, and flashlock needs a database or \
                     schema of its own"
                )));
            }
        }
        Ok(())
    }

    /// Checks for name clashes first, so that a resumed migration never adopts another
    /// application's table.
    async fn record_start(&mut self, script: &Script) -> Result<(), OpenError> {
        self.check_names(script).await?;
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
                Err(error) if is_one_of(&error, &MYSQL_ALREADY_EXISTS) => {}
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
    pub async fn rows(&mut self, statement: Statement) -> Result<Vec<AnyRow>, sqlx::Error> {
        let statement = statement.persistent(!self.is_behind_pooler);
        within(QUERY_TIMEOUT, statement.fetch_all(&mut self.connection)).await
    }

    /// Runs SQL that may take minutes, with a deadline.
    pub async fn run(&mut self, sql: &str) -> Result<(), sqlx::Error> {
        within(
            SCRIPT_TIMEOUT,
            sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut self.connection),
        )
        .await
        .map(drop)
    }

    /// Disconnects cleanly, so that the server does not log an aborted connection.
    pub async fn close(mut self) -> Result<(), OpenError> {
        if self.is_behind_pooler {
            within(QUERY_TIMEOUT, self.run("COMMIT")).await?;
        }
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
                // SQLite has no CREATE OR REPLACE VIEW.
                let replaces_view = statement.strip_prefix("DROP VIEW ").is_some_and(|view| {
                    script
                        .sql
                        .contains(&format!("{statement};\nCREATE VIEW IF NOT EXISTS {view} "))
                });
                let is_additive = adds_column
                    || replaces_view
                    || statement.starts_with("CREATE")
                    || statement.starts_with("INSERT");
                assert!(is_additive || is_breaking, "{statement}");
            }
        }
    }
}
