//! Direct access to the database of a comparison: whose data it holds, its stock, and cleaning up.

use std::io;

use flashlock_analysis::plan::{Plan, Servers};
use flashlock_lab::server::DatabaseKind;
use flashlock_service::store::text;
use flashlock_trial::final_state::driver_url;
use flashlock_trial::services::ID_MARKER;
use sqlx::any::{AnyPoolOptions, AnyRow};
use sqlx::{AnyPool, AssertSqlSafe, Row};
use uuid::Uuid;

/// The tables that a sale writes, each with the column that starts with the activity's id.
const SALE_TABLES: [(&str, &str); 12] = [
    ("activity_change", "activity_id"),
    ("activity_period", "activity_id"),
    ("activity_result", "activity_id"),
    ("activity_sku", "activity_id"),
    ("correction", "activity_id"),
    ("deduction", "activity_id"),
    ("order_tombstone", "activity_id"),
    ("orders", "activity_id"),
    ("outbox", "order_id"),
    ("payment", "activity_id"),
    ("stock_bucket", "activity_id"),
    ("activity", "id"),
];
/// The table of delays that `hold_ms` adds, and its column with the activity's id.
const DELAY_TABLE: (&str, &str) = ("comparison_delay", "activity_id");

/// The table that shows that the service created the schema.
const SCHEMA_TABLE: &str = "schema_compatibility";
/// The service's tables that hold no sale data.
const BOOKKEEPING_TABLES: [&str; 3] = [SCHEMA_TABLE, "_sqlx_migrations", "lock_lease"];

#[derive(Clone)]
pub(super) struct Tables {
    pool: AnyPool,
    database: DatabaseKind,
    /// In a database that the run has started, other tables are those of its lock libraries.
    servers: Servers,
}

impl Tables {
    /// Connects on first use, because a SQLite file exists only once the service has started.
    pub(super) fn new(plan: &Plan, url: &str) -> io::Result<Self> {
        sqlx::any::install_default_drivers();
        let pool = AnyPoolOptions::new()
            .max_connections(1)
            .connect_lazy(&driver_url(url)?);
        Ok(Self {
            pool: pool.map_err(database_error)?,
            database: plan.database,
            servers: plan.servers,
        })
    }

    /// Fails if any table has a row that no comparison wrote. This only reads.
    pub(super) async fn ensure_disposable(&self) -> io::Result<()> {
        let names = self.names().await?;
        let has_schema = names.iter().any(|name| name == SCHEMA_TABLE);

        for name in &names {
            if has_schema && BOOKKEEPING_TABLES.contains(&name.as_str()) {
                continue;
            }
            let mut own_tables = SALE_TABLES.iter().chain([&DELAY_TABLE]);
            let filter = match own_tables.find(|(table, _)| table == name) {
                Some((_, column)) if has_schema => {
                    format!("WHERE SUBSTR({column}, 25, 8) <> '{ID_MARKER:08x}'")
                }
                _ => String::new(),
            };
            let foreign = self
                .query(format!("SELECT 1 FROM {name} {filter} LIMIT 1"))
                .await?;
            if !foreign.is_empty() {
                return Err(io::Error::other(format!(
                    "the table {name} has data that no comparison wrote: \
                     point FLASHLOCK_DATABASE_URL at an empty database"
                )));
            }
        }
        Ok(())
    }

    /// Returns the names of all tables. Any but the service's own are quoted as SQL requires.
    async fn names(&self) -> io::Result<Vec<String>> {
        let sql = match self.database {
            DatabaseKind::Postgres => {
                "SELECT oid::regclass::text AS name FROM pg_class WHERE relkind = 'r' \
                 AND relnamespace::regnamespace::text !~ '^(pg_|information_schema$)'"
            }
            DatabaseKind::Mariadb | DatabaseKind::Mysql => {
                "SELECT table_name AS name FROM information_schema.tables \
                 WHERE table_schema = DATABASE() AND table_type <> 'VIEW'"
            }
            // The comparison creates its own file.
            DatabaseKind::Sqlite => return Ok(Vec::new()),
        };

        let mut names = Vec::new();
        for row in self.query(sql.to_string()).await? {
            let name = text(&row, "name").map_err(database_error)?;
            let is_own = BOOKKEEPING_TABLES.contains(&name.as_str())
                || SALE_TABLES
                    .iter()
                    .chain([&DELAY_TABLE])
                    .any(|(table, _)| *table == name);
            names.push(match self.database {
                DatabaseKind::Mariadb | DatabaseKind::Mysql if !is_own => {
                    format!("`{}`", name.replace('`', "``"))
                }
                _ => name,
            });
        }
        Ok(names)
    }

    /// Deletes all sales, unless there is foreign data. The services must have stopped.
    pub(super) async fn clear(&self) -> io::Result<()> {
        if self.servers == Servers::Config {
            self.ensure_disposable().await?;
        }
        let command = match self.database {
            DatabaseKind::Postgres | DatabaseKind::Mariadb | DatabaseKind::Mysql => {
                "TRUNCATE TABLE"
            }
            DatabaseKind::Sqlite => "DELETE FROM",
        };
        for (table, _) in SALE_TABLES {
            self.query(format!("{command} {table}")).await?;
        }
        Ok(())
    }

    /// Returns the available units of `activity`, summed over its SKUs.
    pub(super) async fn available(&self, activity: Uuid) -> io::Result<i64> {
        let sql = ["activity_sku", "stock_bucket"]
            .map(|table| format!("SELECT available FROM {table} WHERE activity_id = '{activity}'"))
            .join(" UNION ALL ");
        let rows = self.query(sql).await?;
        rows.iter()
            .map(|row| row.try_get::<i64, _>(0).map_err(database_error))
            .sum()
    }

    async fn query(&self, sql: String) -> io::Result<Vec<AnyRow>> {
        sqlx::raw_sql(AssertSqlSafe(sql))
            .fetch_all(&self.pool)
            .await
            .map_err(database_error)
    }
}

fn database_error(error: sqlx::Error) -> io::Error {
    io::Error::other(format!("cannot use the database: {error}"))
}
