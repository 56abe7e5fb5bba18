//! Makes the database itself raise an error at a chosen statement.

use sqlx::any::AnyPoolOptions;
use sqlx::{AnyPool, AssertSqlSafe};

use super::proxy::{Plan, Protocol, Proxy};
use crate::service::shop::Shop;

/// One way to fail.
#[derive(Debug)]
pub struct Failure {
    /// The SQL that runs in place of the statement.
    sql: &'static str,
    kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Error,
    /// The `ROLLBACK` that follows fails too.
    RepeatedError,
    /// The transaction ends without an error, as it can on Galera inside a request with several
    /// statements.
    SilentRollback,
}

const fn failure(sql: &'static str, kind: Kind) -> Failure {
    Failure { sql, kind }
}

const MYSQL_SETUP: &str = "
    CREATE PROCEDURE fail(number INT) SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = number;
    CREATE PROCEDURE abort_with(number INT) BEGIN ROLLBACK; CALL fail(number); END";
const MYSQL_FAILURES: [Failure; 9] = [
    // A duplicate key, an overflow, a lock timeout, a read-only server and a deadlock.
    failure("CALL fail(1062)", Kind::Error),
    failure("CALL fail(1690)", Kind::Error),
    failure("CALL fail(1205)", Kind::Error),
    failure("CALL fail(1290)", Kind::Error),
    failure("CALL abort_with(1213)", Kind::Error),
    // The service does not know this number.
    failure("CALL fail(30001)", Kind::Error),
    failure("CALL fail(30001)", Kind::RepeatedError),
    failure("KILL CONNECTION_ID()", Kind::Error),
    failure("ROLLBACK", Kind::SilentRollback),
];

const POSTGRES_SETUP: &str = "CREATE FUNCTION fail(state text) RETURNS void LANGUAGE plpgsql \
    AS 'BEGIN RAISE USING ERRCODE = state; END'";
const POSTGRES_FAILURES: [Failure; 8] = [
    // A duplicate key, a violated check, a lock timeout, a read-only server and a deadlock.
    failure("SELECT fail('23505')", Kind::Error),
    failure("SELECT fail('23514')", Kind::Error),
    failure("SELECT fail('55P03')", Kind::Error),
    failure("SELECT fail('25006')", Kind::Error),
    failure("SELECT fail('40P01')", Kind::Error),
    failure("SELECT fail('P0001')", Kind::Error),
    failure("SELECT fail('P0001')", Kind::RepeatedError),
    failure("SELECT pg_terminate_backend(pg_backend_pid())", Kind::Error),
];

const SQLITE_SETUP: &str = "
    CREATE TABLE parent (id INT PRIMARY KEY);
    INSERT INTO parent VALUES (1);
    CREATE TABLE child (id INT REFERENCES parent DEFERRABLE INITIALLY DEFERRED)";
const SQLITE_FAILURES: [Failure; 5] = [
    failure("INSERT INTO parent VALUES (1)", Kind::Error),
    failure("SELECT RAISE(ABORT, 'injected')", Kind::Error),
    // This keeps what the statement has written so far.
    failure("SELECT RAISE(FAIL, 'injected')", Kind::Error),
    failure("SELECT RAISE(ROLLBACK, 'injected')", Kind::Error),
    // This fails the commit.
    failure("INSERT INTO child VALUES (2)", Kind::Error),
];
const SQLITE_TABLES: [&str; 8] = [
    "activity",
    "activity_sku",
    "stock_bucket",
    "orders",
    "outbox",
    "payment",
    "deduction",
    "correction",
];

pub struct Injector {
    url: String,
    failures: &'static [Failure],
    /// SQLite has no connection to intercept, so triggers make its inserts and updates fail.
    proxy: Option<Proxy>,
    pool: AnyPool,
}

impl Injector {
    pub async fn start(database: &str, shop: &Shop) -> Self {
        let (setup, failures, protocol): (_, &[Failure], _) = match database {
            "mariadb" => (MYSQL_SETUP, &MYSQL_FAILURES, Some(Protocol::Mysql)),
            "postgres" => (POSTGRES_SETUP, &POSTGRES_FAILURES, Some(Protocol::Postgres)),
            _ => (SQLITE_SETUP, &SQLITE_FAILURES, None),
        };
        let url = shop.database_url();
        let mut injector = Self {
            // A second connection to SQLite could have a stale copy of the schema.
            pool: AnyPoolOptions::new()
                .max_connections(1)
                .connect(&url)
                .await
                .unwrap(),
            url,
            failures,
            proxy: None,
        };
        injector.execute(setup.to_string()).await;
        if let Some(protocol) = protocol {
            let proxy = Proxy::start(protocol, &injector.url).await;
            injector.url.clone_from(&proxy.url);
            injector.proxy = Some(proxy);
        }
        injector
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    pub fn failures(&self) -> &'static [Failure] {
        self.failures
    }

    /// Returns the number of positions at which `write` may fail.
    pub async fn positions(&self, write: impl Future) -> usize {
        let Some(proxy) = &self.proxy else {
            return 2 * SQLITE_TABLES.len();
        };
        proxy.arm(Plan::default());
        write.await;
        proxy.plan().statements
    }

    /// Runs `write` with a failure at `position`. Returns the statement that failed, if one did.
    pub async fn fail<T, E>(
        &self,
        position: usize,
        failure: &Failure,
        write: impl Future<Output = Result<T, E>>,
    ) -> (Option<String>, Result<T, E>) {
        if let Some(proxy) = &self.proxy {
            proxy.arm(Plan {
                position: Some(position),
                replacement: failure.sql,
                replaces_rollback: failure.kind == Kind::RepeatedError,
                only_in_scripts: failure.kind == Kind::SilentRollback,
                ..Plan::default()
            });
            let result = write.await;
            return (proxy.disarm(), result);
        }

        let operation = ["INSERT", "UPDATE"][position % 2];
        let event = format!("{operation} ON {}", SQLITE_TABLES[position / 2]);
        let action = failure.sql;
        self.execute(format!(
            "CREATE TRIGGER injected AFTER {event} BEGIN {action}; END"
        ))
        .await;
        let result = write.await;
        self.execute("DROP TRIGGER injected".to_string()).await;
        (result.is_err().then_some(event), result)
    }

    async fn execute(&self, sql: String) {
        let statements = sqlx::raw_sql(AssertSqlSafe(sql));
        statements.execute(&self.pool).await.unwrap();
    }
}
