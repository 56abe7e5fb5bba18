//! The deductions, which book winners. They mirror `examples/shops/java/src/Designs.java`.

use std::time::Duration;

use flashlock_lock::{LockName, LockOptions};
use flashlock_service::domain::activity::sku_lock_id;
use flashlock_service::domain::busy::BusyCause;
use flashlock_service::domain::error::Refusal;
use flashlock_service::domain::strategy::StrategyKind;
use tokio::time::{Instant, sleep};

use super::pause::{self, PAUSE_WAIT};
use super::transaction::{Outcome, Transaction};
use super::{Booked, PAUSED_BUYER, Purchase};
use crate::definition::Deduction;

const TAKE_UNIT: &str = "UPDATE activity_sku SET available = available - 1, version = version + 1 \
    WHERE activity_id = ? AND sku = ? AND available > 0";
const READ_STOCK: &str =
    "SELECT available, version FROM activity_sku WHERE activity_id = ? AND sku = ?";
/// How long a buyer waits for the Redis lock, or repeats its transaction.
pub(super) const CONTENTION_WAIT: Duration = Duration::from_secs(10);
/// The lease of the Redis lock, which a watchdog renews.
pub const REDIS_LOCK_LEASE: Duration = Duration::from_secs(3);

impl Purchase<'_> {
    pub(super) async fn deduct(&self) -> Booked {
        match self.deduction {
            Deduction::UpdateFirst => self.update_first().await,
            Deduction::UpdateLast => self.update_last().await,
            Deduction::ForUpdate => self.for_update().await,
            Deduction::Version => self.version().await,
            Deduction::Batch => self.shop.batches.buy(self.activity, self.order).await,
            Deduction::Buckets => self.buckets().await,
            Deduction::UnitRows => self.unit_rows().await,
            Deduction::RedisLock => self.redis_lock().await,
            Deduction::InsertOnly => self.insert_and_commit(self.begin().await?).await,
        }
    }

    async fn update_first(&self) -> Booked {
        let mut tx = self.begin().await?;
        if !tx.update(TAKE_UNIT, &[]).await? {
            return tx.finish(Outcome::SoldOut).await;
        }
        self.insert_and_commit(tx).await
    }

    async fn update_last(&self) -> Booked {
        let mut tx = self.begin().await?;
        let outcome = self.insert(&mut tx).await?;
        if matches!(outcome, Outcome::Created(_)) && !tx.update(TAKE_UNIT, &[]).await? {
            return tx.finish(Outcome::SoldOut).await;
        }
        tx.finish(outcome).await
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
        Err(Refusal::from(BusyCause::Conflicts))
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

    async fn redis_lock(&self) -> Booked {
        if let Some(library) = &self.shop.library {
            let name = sku_lock_id(self.activity.id, &self.order.lines[0].sku);
            return library
                .run_under(name, CONTENTION_WAIT, self.under_lock())
                .await;
        }

        let name = format!("ordinary-{}-{}", self.activity.id, self.order.lines[0].sku);
        let name = name
            .parse::<LockName>()
            .map_err(|_invalid| Refusal::Internal)?;
        let options = LockOptions {
            wait: CONTENTION_WAIT,
            ttl: REDIS_LOCK_LEASE,
            ..LockOptions::default()
        };
        let client = self.servers.lock(StrategyKind::RedisSetNx)?.with(options);
        let lock = client
            .acquire(&name)
            .await
            .map_err(|_busy| BusyCause::LockWait)?;

        let booked = self.under_lock().await;
        let _expires_otherwise = lock.release().await;
        booked
    }

    /// The update stays conditional, because a pause can give the lock to two buyers.
    async fn under_lock(&self) -> Booked {
        let mut tx = self.begin().await?;
        let is_in_stock = matches!(tx.read(READ_STOCK).await?, Some([(1..), _]));
        if self.order.user.as_ref() == PAUSED_BUYER {
            tx.lift_idle_timeout().await?;
            self.await_pause().await?;
        }
        if !is_in_stock || !tx.update(TAKE_UNIT, &[]).await? {
            return tx.finish(Outcome::SoldOut).await;
        }
        self.insert_and_commit(tx).await
    }

    /// Gives the comparison the time to pause this process.
    async fn await_pause(&self) -> Result<(), Refusal> {
        if let Some(library) = &self.shop.library {
            library.announce_write()?;
        } else {
            let redis = self.servers.redis(StrategyKind::RedisSetNx)?;
            pause::announce_write(redis, self.activity.id).await?;
        }
        sleep(PAUSE_WAIT).await;
        Ok(())
    }

    async fn insert(&self, tx: &mut Transaction<'_>) -> Booked {
        tx.send_extra_statements(self.shop.extra_statements).await?;
        tx.insert_order_and_event().await
    }

    pub(super) async fn insert_and_commit(&self, mut tx: Transaction<'_>) -> Booked {
        let outcome = self.insert(&mut tx).await?;
        tx.finish(outcome).await
    }
}
