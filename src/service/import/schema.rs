//! Recognizes the cc06ec7 schema and makes the schema changes of a conversion.
//!
//! The stage of a conversion follows from which tables exist. Each change below is atomic, also on
//! MariaDB, where DDL is not transactional, so an interruption always leaves the database in one of
//! the stages.

use crate::store::{Dialect, Migrator, text};

/// The prefix under which the old tables and their indexes are kept.
pub(super) const ARCHIVE_PREFIX: &str = "cc06ec7_";

const OLD_TABLES: [&str; 17] = [
    "_sqlx_migrations",
    "activity",
    "activity_sku",
    "compensation",
    "delivery",
    "deployment",
    "distributed_lock",
    "inbox",
    "lock_fence",
    "order_line",
    "orders",
    "outbox",
    "payment",
    "recon_finding",
    "recon_run",
    "refund",
    "stock_ledger",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// The database is empty, or cc06ec7 did not create it.
    NothingToImport,
    /// The old tables have their original names, so cc06ec7 can still use the database.
    Unconverted,
    /// The old tables are renamed, and `legacy_progress` records which rows have been copied.
    Copying,
    /// All rows are copied, and `legacy_activity` lists the converted activities.
    Converted,
}

pub(super) async fn stage(database: &mut Migrator) -> sqlx::Result<Stage> {
    let select = match database.dialect {
        Dialect::Sqlite => "SELECT name FROM sqlite_master WHERE type = 'table'",
        Dialect::Postgres => {
            "SELECT CAST(tablename AS TEXT) AS name FROM pg_tables \
             WHERE schemaname = current_schema()"
        }
        Dialect::Mariadb | Dialect::Mysql => {
            "SELECT table_name AS name FROM information_schema.tables \
             WHERE table_schema = DATABASE() AND table_type = 'BASE TABLE'"
        }
    };
    let rows = database.rows(database.dialect.sql(select)).await?;
    let tables = rows
        .iter()
        .map(|row| text(row, "name"))
        .collect::<sqlx::Result<Vec<_>>>()?;
    let exists = |name: &str| tables.iter().any(|table| table == name);

    Ok(if OLD_TABLES.into_iter().all(exists) {
        Stage::Unconverted
    } else if exists("legacy_progress") {
        Stage::Copying
    } else if exists("legacy_activity") {
        Stage::Converted
    } else {
        Stage::NothingToImport
    })
}

/// Moves the database from [`Stage::Unconverted`] to [`Stage::Copying`].
pub(super) async fn archive_old_tables(database: &mut Migrator) -> sqlx::Result<()> {
    // The progress table comes first: without it, `serve` would mistake the database for an empty
    // one.
    let mut statements = vec![
        "CREATE TABLE IF NOT EXISTS legacy_progress (step VARCHAR(16) PRIMARY KEY, \
         last_key VARCHAR(36) NOT NULL)"
            .to_string(),
        "CREATE TABLE IF NOT EXISTS legacy_activity (id VARCHAR(36) PRIMARY KEY)".to_string(),
    ];

    if matches!(database.dialect, Dialect::Mariadb | Dialect::Mysql) {
        // A single RENAME TABLE statement is atomic.
        let renames = OLD_TABLES.map(|table| format!("{table} TO {ARCHIVE_PREFIX}{table}"));
        statements.push(format!("RENAME TABLE {}", renames.join(", ")));
    } else {
        for table in OLD_TABLES {
            statements.extend(index_renames(database, table).await?);
            statements.push(format!(
                "ALTER TABLE {table} RENAME TO {ARCHIVE_PREFIX}{table}"
            ));
        }
    }

    database.run("BEGIN").await?;
    for statement in statements {
        database.run(&statement).await?;
    }
    database.run("COMMIT").await
}

/// Returns the statements that rename the indexes of `table`. In SQLite and PostgreSQL, index names
/// are unique per schema, and today's tables reuse some of them.
async fn index_renames(database: &mut Migrator, table: &str) -> sqlx::Result<Vec<String>> {
    let select = if database.dialect == Dialect::Sqlite {
        // SQLite cannot rename an index, so the index is rebuilt.
        format!(
            "SELECT format('DROP INDEX \"%w\"; ', name) \
             || replace(sql, 'INDEX ' || name, 'INDEX {ARCHIVE_PREFIX}' || name) \
             AS statement FROM sqlite_master WHERE type = 'index' AND sql IS NOT NULL \
             AND tbl_name = ?"
        )
    } else {
        format!(
            "SELECT format('ALTER INDEX %I RENAME TO %I', indexname, \
             '{ARCHIVE_PREFIX}' || indexname) AS statement \
             FROM pg_indexes WHERE schemaname = current_schema() AND tablename = ?"
        )
    };
    let rows = database
        .rows(database.dialect.sql(&select).bind(table.to_string()))
        .await?;
    rows.iter().map(|row| text(row, "statement")).collect()
}

/// Moves the database from [`Stage::Copying`] to [`Stage::Converted`].
pub(super) async fn finish(database: &mut Migrator) -> sqlx::Result<()> {
    database.run("DROP TABLE legacy_progress").await
}
