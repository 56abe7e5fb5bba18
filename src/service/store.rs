//! Storage on SQLite, PostgreSQL, MariaDB and MySQL. All of the service's SQL is in this module.
//!
//! Statements name their columns. A prepared statement that selects all columns would fail as soon
//! as a newer process adds one during a rolling upgrade.

mod activity;
mod apply;
mod backlog;
mod booking;
mod books;
mod bucket;
mod change;
mod claim;
mod cluster;
mod column;
mod connector;
mod correction;
mod dialect;
mod error;
mod event;
mod failed_events;
mod fence;
mod gate;
mod ledger;
mod migration;
mod movements;
mod order;
mod outbox;
mod page;
mod payment;
mod period;
mod permits;
mod pool;
mod primary;
mod rate;
mod rehearsal;
mod results;
mod retention;
mod script;
mod session;
mod settings;
mod standby;
mod stock;
pub mod tag;
mod ticket;
mod tombstone;
mod transaction;
mod transition;
mod unreadable;
mod url_file;
mod write_failures;

use std::sync::Arc;

pub(crate) use activity::Watched;
pub(crate) use backlog::QueuedActivity;
pub(crate) use books::Book;
pub(crate) use change::{ChangeKey, ChangeProgress, NewTimes};
pub(crate) use claim::ClaimOrder;
pub(crate) use cluster::MultiWriter;
pub use column::text;
use column::{json, parse, time, time_or_null};
pub use connector::Connector;
pub(crate) use connector::within;
pub use dialect::{Dialect, Statement};
use dialect::{Repeatable, Template, to_json};
pub(crate) use dialect::{bind_all, placeholders};
pub(crate) use error::of_response;
pub use error::{Outage, Rejection, StoreError};
pub(crate) use event::EVENT_TYPES;
pub use event::EventRow;
pub(crate) use fence::{FencedRows, StockRead};
use futures::FutureExt;
use futures::future::BoxFuture;
pub(crate) use gate::GateView;
pub(crate) use ledger::{LedgerEntry, LedgerPosition};
pub use migration::Migrator;
pub(crate) use migration::OpenError;
pub(crate) use movements::{Movement, Movements};
pub(crate) use order::OrdersOf;
pub(crate) use outbox::{ClaimedEvent, DeadLetter, EVENT_LEASE, Event, REJECTIONS_MAX};
use page::Plan;
pub(crate) use payment::{LockedOrders, OrderPayment, Paid, PaymentOutcome, Refund};
pub(crate) use period::BacklogPolicy;
pub use permits::{BatchPermit, Lane};
pub(crate) use permits::{Permits, Workload};
use pool::Pool;
pub use pool::STATEMENT_MAX;
pub(crate) use primary::Layout;
pub use primary::Role;
pub(crate) use results::{PERIODS_MAX, Record, RecordUpdate, ShareId, StoredRecord};
pub use script::Literal;
pub use session::Session;
pub(crate) use settings::READER_VERSION;
use sqlx::AnyConnection;
use sqlx::any::AnyRow;
pub(crate) use standby::{CONNECTED_STANDBYS, Requirement};
pub use stock::Fence;
pub(crate) use stock::{Stock, StockWrite, Units};
pub(crate) use ticket::{Ticket, Tickets};
use tokio::sync::Semaphore;
pub(crate) use transaction::{TRANSACTION_MAX, Tx};
pub(crate) use transition::Written;
use unreadable::{Decoder, Reports};
use write_failures::WriteKind;

use crate::domain::order::Order;
pub use crate::domain::order::Payment;

/// A handle to the database. Clones share one connection pool.
#[derive(Debug, Clone)]
pub struct Store {
    dialect: Dialect,
    pool: Pool,
    /// SQLite allows one writer. Writers queue here, because SQLite's own busy handler is unfair.
    writer: Arc<Semaphore>,
    long_scans: Arc<Semaphore>,
    unreadable: Arc<Reports>,
    /// False for a PostgreSQL database with a legacy encoding, which no session or column can
    /// override.
    stores_unicode: bool,
}

impl Store {
    /// Connects and applies any pending migrations.
    pub async fn open(connector: Connector, connections_max: u32) -> Result<Self, OpenError> {
        let mut migrator = Migrator::connect(connector.given_url()).await?;
        migrator.upgrade().await?;
        let dialect = migrator.dialect;

        let legacy_encoding =
            "SELECT 1 WHERE current_setting('server_encoding') NOT IN ('UTF8', 'SQL_ASCII')";
        let stores_unicode = dialect != Dialect::Postgres
            || migrator
                .rows(dialect.sql(legacy_encoding))
                .await?
                .is_empty();
        if !stores_unicode {
            tracing::warn!(
                "ids that the database's encoding cannot represent will receive 400; \
                 use a database created with ENCODING 'UTF8' TEMPLATE template0"
            );
        }

        let pool = Pool::connect(connector, dialect, connections_max).await?;
        migrator.close().await?;

        Ok(Self {
            dialect,
            pool,
            writer: Arc::new(Semaphore::new(1)),
            long_scans: Arc::new(books::long_scan_permits(connections_max)),
            unreadable: Arc::default(),
            stores_unicode,
        })
    }

    pub(crate) fn connector(&self) -> &Connector {
        &self.pool.connector
    }

    /// Returns whether the statements of a step are sent together. A multi-writer cluster aborts
    /// transactions routinely, and reports that reliably only if each statement is a request.
    fn uses_scripts(&self) -> bool {
        self.dialect.is_mysql_family() && self.connector().multi_writer().is_none()
    }

    pub(crate) fn permits(&self) -> &Permits {
        &self.pool.permits
    }

    /// Returns whether the database's encoding is known to represent `text`.
    pub(crate) fn can_encode(&self, text: &str) -> bool {
        self.stores_unicode || text.is_ascii()
    }

    /// Checks that the database responds. It uses the spare connection, so a busy pool does not delay it.
    pub async fn check(&self) -> Result<(), StoreError> {
        self.pool.ping(self.dialect).await
    }

    /// Remembers an order that has just been committed, for [`Self::check_confirmed_orders`].
    pub(crate) fn confirm(&self, order: &Order) {
        if !self.connector().accepts_data_loss() {
            self.pool.confirmed.add(order);
        }
    }

    /// Like [`Self::confirm`], for an order that another request may have committed long ago.
    pub(crate) fn confirm_again(&self, order: &Order) {
        if self.pool.confirmed.is_newer(order) {
            self.confirm(order);
        }
    }

    /// Pauses the sales of which the database lacks an order that this process has confirmed.
    pub(crate) async fn check_confirmed_orders(&self) -> Result<(), StoreError> {
        let checked = self.pool.get_after(Lane::Shared, |connection| {
            let confirmed = Arc::clone(&self.pool.confirmed);
            async move { confirmed.check(connection).await }.boxed()
        });
        checked.await.map(drop)
    }

    /// Reads the server's settings on a connection of the pool. `read` may run twice.
    pub(crate) async fn inspect<T: Send + 'static>(
        &self,
        read: impl for<'a> Fn(&'a mut AnyConnection) -> BoxFuture<'a, Result<T, sqlx::Error>>
        + Clone
        + Send
        + Sync
        + 'static,
    ) -> Result<T, StoreError> {
        let first = self.pool.get_after(Lane::Shared, |connection| {
            connection.inspect(read.clone()).boxed()
        });
        Ok(first.await?.1)
    }

    /// Runs a read, or a write that is safe to repeat.
    async fn rows(&self, statement: Statement) -> Result<Vec<AnyRow>, StoreError> {
        self.rows_in(Lane::Shared, Plan::Any, statement).await
    }

    async fn rows_in(
        &self,
        lane: Lane<'_>,
        plan: Plan,
        statement: Statement,
    ) -> Result<Vec<AnyRow>, StoreError> {
        let read = Repeatable::new(statement)?;
        let first = self
            .pool
            .get_after(lane, |connection| match (plan, self.dialect) {
                (Plan::IndexOrder, Dialect::Postgres) => connection
                    .rows_with("SET LOCAL enable_sort = off", read.statement())
                    .boxed(),
                (Plan::IndexOrder | Plan::Any, _) => connection.rows(read.statement()).boxed(),
            });
        Ok(first.await?.1)
    }

    /// Runs a single write that belongs to no activity, and returns the number of affected rows.
    async fn execute(&self, statement: Statement) -> Result<u64, StoreError> {
        Session::unlimited(self).execute(statement).await
    }

    /// Starts a write transaction that belongs to no activity.
    pub async fn begin(&self) -> Result<Tx, StoreError> {
        Session::unlimited(self).begin().await
    }
}
