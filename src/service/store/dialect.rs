//! The differences between the supported databases' SQL, and helpers that build statements.

use std::fmt::{Display, Write};
use std::sync::OnceLock;

use serde::Serialize;
use sqlx::any::AnyArguments;
use sqlx::query::Query;
use sqlx::{Any, AnyConnection, AssertSqlSafe, Execute, SqlSafeStr, SqlStr};
use strum::EnumCount;

pub type Statement = Query<'static, Any, AnyArguments>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, EnumCount)]
pub enum Dialect {
    Sqlite,
    Postgres,
    Mariadb,
    Mysql,
}

/// The SQL of a frequent statement, which is built only once for each dialect.
pub(super) struct Template {
    build: fn(Dialect) -> String,
    rendered: [OnceLock<String>; Dialect::COUNT],
}

/// A statement that can be sent more than once.
pub(super) struct Repeatable {
    sql: SqlStr,
    arguments: AnyArguments,
}

impl Repeatable {
    pub(super) fn new(mut statement: Statement) -> Result<Self, sqlx::Error> {
        let arguments = statement.take_arguments().map_err(sqlx::Error::Encode)?;
        Ok(Self {
            arguments: arguments.unwrap_or_default(),
            sql: statement.sql(),
        })
    }

    pub(super) fn statement(&self) -> Statement {
        let mut arguments = AnyArguments::default();
        arguments.values.0.clone_from(&self.arguments.values.0);
        sqlx::query_with(self.sql.clone(), arguments)
    }
}

impl Template {
    /// `build` returns SQL in the notation of [`Dialect::sql`].
    pub(super) const fn new(build: fn(Dialect) -> String) -> Self {
        Self {
            build,
            rendered: [const { OnceLock::new() }; Dialect::COUNT],
        }
    }

    pub(super) fn sql(&'static self, dialect: Dialect) -> Statement {
        let rendered = &self.rendered[dialect as usize];
        statement(
            rendered
                .get_or_init(|| dialect.render(&(self.build)(dialect)))
                .as_str(),
        )
    }
}

impl Dialect {
    /// Returns the dialect of a URL's scheme. Only `Self::inspect_server` can distinguish MySQL
    /// from MariaDB.
    pub fn of_url(url: &str) -> Self {
        match url.split(':').next().unwrap_or_default() {
            "sqlite" => Self::Sqlite,
            "mysql" | "mariadb" => Self::Mariadb,
            // sqlx rejects unknown schemes.
            _ => Self::Postgres,
        }
    }

    /// Returns whether the server is MariaDB or MySQL.
    pub(super) fn is_mysql_family(self) -> bool {
        matches!(self, Self::Mariadb | Self::Mysql)
    }

    /// Returns the server's exact dialect.
    pub(super) async fn inspect_server(
        self,
        connection: &mut AnyConnection,
    ) -> Result<Self, sqlx::Error> {
        match self {
            Self::Sqlite | Self::Postgres => Ok(self),
            Self::Mariadb | Self::Mysql => {
                let version: String = sqlx::query_scalar("SELECT VERSION()")
                    .fetch_one(connection)
                    .await?;
                Ok(if version.contains("MariaDB") {
                    Self::Mariadb
                } else {
                    Self::Mysql
                })
            }
        }
    }

    /// Builds a statement. `?` is a parameter, `{now}` is the database's clock in Unix
    /// milliseconds, and `{bigint}` is the type to cast sums to, because some servers return them
    /// as decimals.
    pub fn sql(self, sql: &str) -> Statement {
        statement(AssertSqlSafe(self.render(sql)))
    }

    /// Translates the notation of [`Self::sql`] into this dialect. Users' text can look like that
    /// notation, so a literal must be added only afterwards.
    pub(super) fn render(self, sql: &str) -> String {
        let (now, bigint) = match self {
            Self::Sqlite => ("CAST(unixepoch('subsec') * 1000 AS INTEGER)", "BIGINT"),
            Self::Postgres => (
                "CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT)",
                "BIGINT",
            ),
            Self::Mariadb | Self::Mysql => {
                ("CAST(UNIX_TIMESTAMP(NOW(3)) * 1000 AS SIGNED)", "SIGNED")
            }
        };
        let sql = sql.replace("{now}", now).replace("{bigint}", bigint);
        if self != Self::Postgres {
            return sql;
        }

        let mut parts = sql.split('?');
        let mut numbered = parts.next().unwrap_or_default().to_string();
        for (part, n) in parts.zip(1..) {
            let _infallible = write!(numbered, "${n}{part}");
        }
        numbered
    }

    /// Builds a statement whose only parameter is `{in_ids}`, a test for membership in `ids`, which
    /// must not be empty. On PostgreSQL one prepared statement serves any number of ids.
    pub(super) fn sql_with_ids<T: Display>(self, sql: &str, ids: &[T]) -> Statement {
        if self == Self::Postgres {
            // The subquery hides the list from the planner, which would otherwise plan every call.
            let test = "= ANY (CAST((SELECT string_to_array(?, chr(10))) AS text[]))";
            return self.sql(&sql.replace("{in_ids}", test)).bind(list(ids));
        }
        let test = format!("IN ({})", placeholders(ids.len()));
        bind_all(self.sql(&sql.replace("{in_ids}", &test)), ids)
    }

    /// Returns the SQL that every connection runs first. It sets timeouts, and overrides each
    /// server default that would change the meaning of a statement.
    ///
    /// PostgreSQL keeps a prepared statement's plan until the table is next analyzed. A sequential
    /// scan that suits the empty tables before a sale would still be used a million rows later, so
    /// those scans are disabled. So is JIT compilation, which their penalty cost would trigger.
    /// An incremental sort would let a lookup use the wrong index, and read a whole sale. A server
    /// without that setting must still connect, so that `doctor` can name its version.
    ///
    /// Only MariaDB runs `/*M! … */`, and only MySQL runs `/*!80000 … */`. MySQL has no idle
    /// transaction timeout, so it has to close every idle session to free the row locks of a paused
    /// process. Its statement timeout covers only reads.
    pub(super) fn session(self) -> &'static str {
        match self {
            Self::Sqlite => {
                "PRAGMA busy_timeout = 3000; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL"
            }
            Self::Postgres => {
                "SET default_transaction_isolation = 'read committed'; \
                 SET enable_seqscan = off; SET jit = off; \
                 SET lock_timeout = '3s'; SET statement_timeout = '5s'; \
                 SET idle_in_transaction_session_timeout = '12s'; \
                 SELECT set_config('enable_incremental_sort', 'off', false) \
                 WHERE current_setting('enable_incremental_sort', true) = 'on'"
            }
            Self::Mariadb | Self::Mysql => {
                "SET SESSION sql_mode = \
                 'STRICT_ALL_TABLES,PIPES_AS_CONCAT,NO_ENGINE_SUBSTITUTION'; SET NAMES utf8mb4 \
                 COLLATE utf8mb4_bin; SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; \
                 SET SESSION time_zone = '+00:00', autocommit = 1, completion_type = 'NO_CHAIN', \
                 sql_safe_updates = 0, sql_big_selects = 1, sql_select_limit = \
                 18446744073709551615, innodb_lock_wait_timeout = 3, lock_wait_timeout = 3 /*M! \
                 , max_statement_time = 5, idle_transaction_timeout = 12 */ /*!80000 \
                 , max_execution_time = 5000, wait_timeout = 12 */"
            }
        }
    }

    /// Returns a query for this user's commits that have been waiting for a replica for seconds.
    pub(crate) fn blocked_commits(self) -> &'static str {
        match self {
            Self::Sqlite => "SELECT 1 WHERE FALSE",
            Self::Postgres => {
                "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' \
                 AND usename = current_user AND query_start < now() - interval '3 s' LIMIT 1"
            }
            Self::Mariadb | Self::Mysql => {
                "SELECT 1 FROM information_schema.processlist WHERE db = DATABASE() \
                 AND state LIKE 'Waiting for semi-sync ACK%' AND time >= 3 LIMIT 1"
            }
        }
    }

    /// Returns a query for the `name` of the unique key on `(activity_id, live_key)` of `orders`, if
    /// this dialect has index hints. The server chooses between the two comments, as in
    /// [`Self::session`], because a proxy may report another version than it has.
    pub(crate) fn live_key_index(self) -> Option<&'static str> {
        self.is_mysql_family().then_some(
            "SELECT index_name AS name FROM information_schema.statistics \
             WHERE table_schema = DATABASE() AND table_name = 'orders' AND non_unique = 0 \
             /*M! AND ignored = 'NO' */ /*!80000 AND is_visible = 'YES' */ GROUP BY index_name \
             HAVING GROUP_CONCAT(column_name ORDER BY seq_in_index) = 'activity_id,live_key'",
        )
    }

    /// Returns `table` for a `FROM` clause that reads it only through `index`. PostgreSQL has no such
    /// hint.
    pub(super) fn through_index(self, table: &str, index: &str) -> String {
        match self {
            Self::Sqlite => format!("{table} INDEXED BY {index}"),
            Self::Postgres => table.to_string(),
            Self::Mariadb | Self::Mysql => format!("{table} FORCE INDEX ({index})"),
        }
    }

    /// Returns the SQL that a migration runs after [`Self::session`]. Statements may run long, but
    /// lock waits stay short, because purchases queue behind a waiting DDL statement.
    pub(super) fn migration_session(self) -> &'static str {
        match self {
            Self::Sqlite => "PRAGMA busy_timeout = 8000",
            Self::Postgres => "SET statement_timeout = 0",
            Self::Mariadb | Self::Mysql => {
                "SET SESSION default_storage_engine = InnoDB /*M! , max_statement_time = 0 */ \
                 /*!80000 , max_execution_time = 0, wait_timeout = DEFAULT */"
            }
        }
    }

    /// Returns the clause that locks the selected rows of `table`. SQLite's single writer needs
    /// none.
    pub(super) fn for_update(self, table: &str) -> String {
        match self {
            Self::Sqlite => String::new(),
            Self::Postgres => format!("FOR UPDATE OF {table}"),
            Self::Mariadb | Self::Mysql => "FOR UPDATE".to_string(),
        }
    }

    /// Returns a table expression `r` that expands one parameter, a JSON array of objects, into
    /// rows. `columns` has the form `name type, …`, where each type is `text` or `bigint`.
    pub(crate) fn json_table(self, columns: &str) -> String {
        let each = |column: fn(&str, &str) -> String| {
            let columns = columns
                .split(", ")
                .filter_map(|column| column.split_once(' '));
            columns
                .map(|(name, kind)| column(name, kind))
                .collect::<Vec<_>>()
                .join(", ")
        };
        match self {
            Self::Sqlite => {
                let columns = each(|name, _| format!("value ->> '{name}' AS {name}"));
                format!("(SELECT {columns} FROM json_each(?)) AS r")
            }
            Self::Postgres => format!("json_to_recordset(CAST(? AS json)) AS r ({columns})"),
            Self::Mariadb | Self::Mysql => {
                // Without an explicit character set, the text is converted to the database's
                // default, often latin1.
                const TEXT: &str = "LONGTEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin";
                let columns = each(|name, kind| {
                    let kind = if kind == "text" { TEXT } else { "BIGINT" };
                    format!("{name} {kind} PATH '$.{name}'")
                });
                format!("JSON_TABLE(?, '$[*]' COLUMNS ({columns})) AS r")
            }
        }
    }
}

/// Turns rendered SQL into a statement. Every statement of the store is created here.
pub(super) fn statement(sql: impl SqlSafeStr) -> Statement {
    sqlx::query(sql)
}

/// Joins values with line feeds into one parameter, which PostgreSQL splits with `string_to_array`.
/// This needs no escaping, because ids, names and compact JSON never contain a line feed.
pub(super) fn list(values: impl IntoIterator<Item = impl Display>) -> String {
    let mut list = String::new();
    for value in values {
        let _infallible = writeln!(list, "{value}");
    }
    list.pop();
    list
}

/// Serializes a column's value, or the rows for [`Dialect::json_table`].
pub(super) fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("stored types have only string keys")
}

/// Returns `?, ?, …` for [`bind_all`]. The count is rounded up to a power of two, which limits the
/// number of prepared statements on each connection.
pub(crate) fn placeholders(count: usize) -> String {
    vec!["?"; count.next_power_of_two()].join(", ")
}

/// Binds `values` as text, and repeats the last one to fill the remaining [`placeholders`].
pub(crate) fn bind_all<T: ToString>(statement: Statement, values: &[T]) -> Statement {
    let padding = values.len().next_power_of_two() - values.len();
    let padded = values
        .iter()
        .chain(values.last().into_iter().cycle().take(padding));
    padded.fold(statement, |statement, value| {
        statement.bind(value.to_string())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_statements_serve_all_batches() {
        let texts: std::collections::HashSet<_> = (1..=512).map(placeholders).collect();
        assert_eq!(texts.len(), 10);
    }

    /// MySQL rejects a statement that consists of a comment alone.
    #[test]
    fn mariadb_settings_are_never_a_whole_statement() {
        let statements = Dialect::Mysql
            .session()
            .split(';')
            .map(|statement| statement.split("/*M!").next());
        assert!(statements.flatten().all(|read| !read.trim().is_empty()));
    }
}
