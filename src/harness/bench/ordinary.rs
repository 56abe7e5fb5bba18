//! Sells with *ordinary transactions*, as JDBC, MyBatis or GORM do: autocommit is off, each statement
//! is a round trip, and the isolation level is the server's default.
//!
//! The designs mirror `examples/shops/java/src/Designs.java`, with that shop's statements, threads
//! and timeouts. They run inside the service processes of a comparison and use its tables, so that
//! they meet the same load and the same checks.

mod buyer_set;
mod transaction;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use uuid::Uuid;

pub(super) use self::buyer_set::write_stock_back;
use self::transaction::{Outcome, Pool, Transaction, wait_for};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order};
use crate::domain::strategy::StrategyKind;
use crate::harness::bench::plan::Variant;
use crate::harness::bench::services::design_of;
use crate::lock::{LockName, LockOptions};
use crate::service::store::Store;
use crate::service::strategy::{Applied, Servers, Substitute};

const TAKE_UNIT: &str = "UPDATE activity_sku SET available = available - 1, version = version + 1 \
    WHERE activity_id = ? AND sku = ? AND available > 0";
const READ_STOCK: &str =
    "SELECT available, version FROM activity_sku WHERE activity_id = ? AND sku = ?";

/// Two processes together have the 200 request threads of the Java shop.
const THREADS: usize = 100;
/// How long a buyer waits for the Redis lock, or retries after version conflicts.
const CONTENTION_WAIT: Duration = Duration::from_secs(10);

/// Books the purchases of the activities whose id names a design.
#[derive(Debug)]
pub(crate) struct Ordinary {
    threads: Semaphore,
    pool: Pool,
    extra_statements: u8,
}

type Booked = Result<Outcome, Refusal>;

impl Ordinary {
    /// Each transaction runs `extra_statements` before its inserts.
    pub(crate) fn new(database_url: &str, extra_statements: u8) -> std::io::Result<Self> {
        Ok(Self {
            threads: Semaphore::new(THREADS),
            pool: Pool::new(database_url)?,
            extra_statements,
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
    ) -> Applied {
        if order.units() != 1 {
            return Err(Refusal::invalid("an ordinary transaction sells one unit"));
        }
        let purchase = Purchase {
            shop: self,
            servers,
            activity,
            order,
        };
        let _thread = wait_for(&self.threads).await?;
        match purchase.buy().await? {
            Outcome::Created(order) => Ok(vec![Some(order)]),
            // The service looks up the user's earlier order for the response.
            Outcome::Duplicate => Ok(vec![None]),
            Outcome::SoldOut => Err(Refusal::SoldOut {
                sku: order.lines[0].sku.clone(),
                left: 0,
            }),
        }
    }

    /// The activity's strategy has returned the unit to the database, but not to Redis.
    async fn cancelled(&self, servers: &Servers, order: &Order) -> Result<(), Refusal> {
        if matches!(
            design_of(order.activity_id),
            Some(Variant::Lua | Variant::LuaGate)
        ) {
            buyer_set::remove(servers.redis(StrategyKind::RedisLua)?, order).await?;
        }
        Ok(())
    }
}

/// One purchase, with a method for each design.
struct Purchase<'a> {
    shop: &'a Ordinary,
    servers: &'a Servers,
    activity: &'a Activity,
    order: &'a NewOrder,
}

impl Purchase<'_> {
    async fn buy(&self) -> Booked {
        let outcome = match design_of(self.activity.id) {
            Some(Variant::UpdateFirst) => self.update_first().await?,
            Some(Variant::UpdateLast) => self.update_last().await?,
            Some(Variant::ForUpdate) => self.for_update().await?,
            Some(Variant::Version) => self.version().await?,
            Some(Variant::Buckets) => self.buckets().await?,
            Some(Variant::RedisLock) => self.redis_lock().await?,
            // These designs know whether the user has an order before they refuse.
            Some(Variant::Lua) => return self.lua().await,
            Some(Variant::ReadFirst) => return self.read_first().await,
            Some(Variant::LuaGate) => return self.lua_gate().await,
            _ => return Err(Refusal::Internal),
        };
        if !matches!(outcome, Outcome::SoldOut) {
            return Ok(outcome);
        }

        // A user who bought the last unit must not receive "sold out" on a retry.
        let mut tx = self.begin().await?;
        if tx.has_live_order().await? {
            return tx.finish(Outcome::Duplicate).await;
        }
        tx.finish(outcome).await
    }

    async fn update_first(&self) -> Booked {
        let mut tx = self.begin().await?;
        if !tx.update(TAKE_UNIT, &[]).await? {
            return tx.finish(Outcome::SoldOut).await;
        }
        self.insert_and_commit(tx).await
    }

    async fn update_last(&self) -> Booked {
        self.insert_then_deduct(self.begin().await?).await
    }

    async fn for_update(&self) -> Booked {
        let mut tx = self.begin().await?;
        let read = tx.read(&format!("{READ_STOCK} FOR UPDATE")).await?;
        let Some([(1..), _]) = read else {
            return tx.finish(Outcome::SoldOut).await;
        };
        tx.update(TAKE_UNIT, &[]).await?;
        self.insert_and_commit(tx).await
    }

    /// Each attempt needs a new transaction, because REPEATABLE READ would return the old version.
    async fn version(&self) -> Booked {
        let update = format!("{TAKE_UNIT} AND version = ?");
        let started = Instant::now();
        while started.elapsed() < CONTENTION_WAIT {
            let mut tx = self.begin().await?;
            let Some([(1..), version]) = tx.read(READ_STOCK).await? else {
                return tx.finish(Outcome::SoldOut).await;
            };
            match tx.update(&update, &[version]).await {
                Ok(true) => return self.insert_and_commit(tx).await,
                // With `innodb_snapshot_isolation`, MariaDB reports a changed row as error 1020.
                Ok(false) | Err(Refusal::Conflict) => {}
                Err(refusal) => return Err(refusal),
            }
            tx.finish(Outcome::SoldOut).await?;
        }
        Err(Refusal::Busy)
    }

    /// Each bucket needs a new transaction. Under REPEATABLE READ, an update keeps its lock even on
    /// an empty bucket, so buyers who went on to each other's buckets would deadlock.
    async fn buckets(&self) -> Booked {
        let update = TAKE_UNIT.replace("activity_sku", "stock_bucket") + " AND bucket = ?";
        let fullest = "SELECT bucket FROM stock_bucket WHERE activity_id = ? AND sku = ? \
            AND available > 0 ORDER BY available DESC LIMIT 1";

        let mut next = Some([rand::random_range(0..self.activity.buckets.unwrap_or(1))]);
        while let Some(bucket) = next {
            let mut tx = self.begin().await?;
            if tx.update(&update, &bucket).await? {
                return self.insert_and_commit(tx).await;
            }
            next = tx.read(fullest).await?;
            tx.finish(Outcome::SoldOut).await?;
        }
        Ok(Outcome::SoldOut)
    }

    /// The update stays conditional, because a pause can give the lock to two buyers.
    async fn redis_lock(&self) -> Booked {
        let name = format!("ordinary-{}-{}", self.activity.id, self.order.lines[0].sku);
        let name = name
            .parse::<LockName>()
            .map_err(|_invalid| Refusal::Internal)?;
        let options = LockOptions {
            wait: CONTENTION_WAIT,
            ..LockOptions::default()
        };
        let client = self.servers.lock(StrategyKind::RedisSetNx)?.with(options);
        let lock = client.acquire(&name).await.map_err(|_busy| Refusal::Busy)?;

        let under_lock = async {
            let mut tx = self.begin().await?;
            let is_in_stock = matches!(tx.read(READ_STOCK).await?, Some([(1..), _]));
            if !is_in_stock || !tx.update(TAKE_UNIT, &[]).await? {
                return tx.finish(Outcome::SoldOut).await;
            }
            self.insert_and_commit(tx).await
        };
        let booked = under_lock.await;
        let _expires_otherwise = lock.release().await;
        booked
    }

    /// Redis is the only stock check, so this oversells if Redis loses data.
    async fn lua(&self) -> Booked {
        let redis = self.servers.redis(StrategyKind::RedisLua)?;
        buyer_set::add(redis, self.activity, self.order).await?;
        self.insert_and_commit(self.begin().await?).await
    }

    /// The read ends its transaction, because MariaDB refuses to update a row that has changed since
    /// the transaction's snapshot.
    async fn read_first(&self) -> Booked {
        let mut tx = self.begin().await?;
        if let Some(refusal) = tx.check_stock_and_user().await? {
            return tx.finish(refusal).await;
        }
        tx.roll_back().await?;
        self.insert_then_deduct(tx).await
    }

    /// If the database has no unit, Redis counted one too many, and keeping the reservation corrects
    /// that.
    async fn lua_gate(&self) -> Booked {
        let redis = self.servers.redis(StrategyKind::RedisLua)?;
        buyer_set::add(redis, self.activity, self.order).await?;
        self.update_last().await
    }

    async fn begin(&self) -> Result<Transaction<'_>, Refusal> {
        self.shop.pool.begin(self.activity, self.order).await
    }

    async fn insert(&self, tx: &mut Transaction<'_>) -> Booked {
        for _ in 0..self.shop.extra_statements {
            tx.send("SELECT 1").await?;
        }
        tx.insert_order_and_event().await
    }

    async fn insert_and_commit(&self, mut tx: Transaction<'_>) -> Booked {
        let outcome = self.insert(&mut tx).await?;
        tx.finish(outcome).await
    }

    async fn insert_then_deduct(&self, mut tx: Transaction<'_>) -> Booked {
        let outcome = self.insert(&mut tx).await?;
        if matches!(outcome, Outcome::Created(_)) && !tx.update(TAKE_UNIT, &[]).await? {
            return tx.finish(Outcome::SoldOut).await;
        }
        tx.finish(outcome).await
    }
}
