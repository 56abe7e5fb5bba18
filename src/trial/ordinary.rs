//! Sells with *ordinary transactions*, as JDBC, MyBatis or GORM do: autocommit is off, each statement
//! is a round trip, and the isolation level is the server's default.
//!
//! A design is a *front*, which turns losers away, and a *deduction*, which books winners. Both mirror
//! the shop in `examples/shops/java`, with its statements, threads and timeouts.
//! They run inside the service processes of a comparison and use its tables, so that
//! they meet the same load and the same checks.

mod batches;
mod buyer_set;
mod deduction;
mod flag;
mod front;
mod library;
mod pause;
mod pool;
mod transaction;
mod unit_rows;

use std::sync::Arc;

use async_trait::async_trait;
use flashlock_service::domain::activity::Activity;
use flashlock_service::domain::error::Refusal;
use flashlock_service::domain::order::{NewOrder, Order};
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_service::store::Store;
use flashlock_service::strategy::{Servers, Substitute};
use tokio::sync::Semaphore;
use uuid::Uuid;

use self::batches::Batches;
pub use self::batches::EXTRA_STATEMENTS_TIME;
pub(super) use self::buyer_set::write_stock_back;
pub use self::deduction::REDIS_LOCK_LEASE;
pub use self::flag::FLAG_LIFETIME;
use self::flag::Flags;
pub use self::library::{LibraryLock, LibraryReports, LibrarySetup, OWNERS, OpenHold};
pub use self::pause::{PAUSED_BUYER, is_before_write};
pub use self::pool::CONNECTIONS_MAX;
use self::pool::{Pool, wait_for};
use self::transaction::{Outcome, Transaction};
use crate::definition::{Deduction, Design, Front};
use crate::services::design_of;

/// Two processes together have the 200 request threads of the Java shop.
pub const THREADS: usize = 100;

/// Books the purchases of the activities whose id names a design.
#[derive(Debug)]
pub struct Ordinary {
    threads: Semaphore,
    pool: Arc<Pool>,
    flags: Flags,
    batches: Arc<Batches>,
    extra_statements: u8,
    /// The lock that replaces ours in the design `redis-lock`.
    pub library: Option<LibraryLock>,
}

type Booked = Result<Outcome, Refusal>;

impl Ordinary {
    /// Each order runs `extra_statements` before its inserts.
    pub fn new(database_url: &str, extra_statements: u8) -> std::io::Result<Self> {
        let pool = Pool::start(database_url)?;
        Ok(Self {
            threads: Semaphore::new(THREADS),
            batches: Batches::new(Arc::clone(&pool), extra_statements),
            pool,
            flags: Flags::default(),
            extra_statements,
            library: None,
        })
    }
}

#[async_trait]
impl Substitute for Ordinary {
    fn replaces(&self, activity: Uuid) -> bool {
        design_of(activity).is_some()
    }

    async fn book(
        &self,
        _: &Store,
        servers: &Servers,
        activity: &Activity,
        order: &Arc<NewOrder>,
    ) -> Result<Option<Order>, Refusal> {
        if order.units() != 1 {
            return Err(Refusal::invalid("an ordinary transaction sells one unit"));
        }
        let Design { front, deduction } = design_of(activity.id).ok_or(Refusal::Internal)?;
        let purchase = Purchase {
            deduction,
            shop: self,
            servers,
            activity,
            order,
        };
        let _thread = wait_for(&self.threads).await?;
        match purchase.buy(front).await? {
            Outcome::Created(order) => Ok(Some(order)),
            // The service looks up the user's earlier order for the response.
            Outcome::Duplicate => Ok(None),
            Outcome::SoldOut => Err(Refusal::SoldOut {
                sku: order.lines[0].sku.clone(),
                left: 0,
            }),
        }
    }

    /// The activity's strategy has returned the unit to the database, but not to the front.
    async fn cancelled(&self, servers: &Servers, order: &Order) -> Result<(), Refusal> {
        match design_of(order.activity_id).map(|it| it.front) {
            Some(Front::Lua) => {
                buyer_set::remove(servers.redis(StrategyKind::RedisLua)?, order).await?;
            }
            Some(Front::Flag) => self.flags.clear(order.activity_id, &order.lines[0].sku),
            Some(Front::None | Front::Read | Front::SharedRead) | None => {}
        }
        Ok(())
    }
}

/// One purchase, with a method for each front and each deduction.
struct Purchase<'a> {
    deduction: Deduction,
    shop: &'a Ordinary,
    servers: &'a Servers,
    activity: &'a Activity,
    order: &'a Arc<NewOrder>,
}

impl Purchase<'_> {
    async fn begin(&self) -> Result<Transaction<'_>, Refusal> {
        Transaction::begin(&self.shop.pool, self.activity, self.order).await
    }
}
