//! The fronts, which turn losers away. They mirror `examples/shops/java/src/Fronts.java`.

use flashlock_service::domain::error::Refusal;
use flashlock_service::domain::strategy::StrategyKind;

use super::transaction::{Outcome, Winners};
use super::{Booked, Purchase, buyer_set};
use crate::definition::Front;

impl Purchase<'_> {
    pub(super) async fn buy(&self, front: Front) -> Booked {
        // The deductions are boxed, because every loser would otherwise reserve room for them.
        match front {
            Front::None => Box::pin(self.deduct_and_confirm()).await,
            Front::Read => Box::pin(self.read()).await,
            // The batch reads for all of its buyers.
            Front::SharedRead => Box::pin(self.deduct()).await,
            Front::Flag => self.flag().await,
            Front::Lua => self.lua().await,
        }
    }

    /// The read has a transaction of its own, because MariaDB refuses to update a row that has
    /// changed since the transaction's snapshot.
    async fn read(&self) -> Booked {
        let mut tx = self.begin().await?;
        let refusal = tx.check_stock_and_user().await?;
        tx.roll_back().await?;
        match refusal {
            Some(refusal) => Ok(refusal),
            None => self.deduct_and_confirm().await,
        }
    }

    async fn flag(&self) -> Booked {
        let flag = self
            .shop
            .flags
            .of(self.activity.id, &self.order.lines[0].sku);
        let user = self.order.user.to_string();
        let load = || Box::pin(self.load_winners());
        if flag.is_set()
            && let Some(refusal) = flag.refuse(&user, load).await?
        {
            return Ok(refusal);
        }

        let outcome = Box::pin(self.deduct()).await?;
        if !matches!(outcome, Outcome::SoldOut) {
            return Ok(outcome);
        }
        match flag.refuse(&user, load).await? {
            Some(refusal) => Ok(refusal),
            None => Box::pin(self.confirm_refusal()).await,
        }
    }

    async fn load_winners(&self) -> Result<Option<Winners>, Refusal> {
        let mut tx = self.begin().await?;
        let winners = tx.winners_if_sold_out().await?;
        tx.roll_back().await?;
        Ok(winners)
    }

    /// If the database has no unit, Redis counted one too many, and keeping the reservation corrects
    /// that.
    async fn lua(&self) -> Booked {
        let redis = self.servers.redis(StrategyKind::RedisLua)?;
        buyer_set::add(redis, self.activity, self.order).await?;
        Box::pin(self.deduct_and_confirm()).await
    }

    async fn deduct_and_confirm(&self) -> Booked {
        match self.deduct().await? {
            Outcome::SoldOut => self.confirm_refusal().await,
            outcome => Ok(outcome),
        }
    }

    /// A user who bought the last unit must not receive "sold out" on a retry.
    async fn confirm_refusal(&self) -> Booked {
        let mut tx = self.begin().await?;
        if tx.has_live_order().await? {
            return tx.finish(Outcome::Duplicate).await;
        }
        tx.finish(Outcome::SoldOut).await
    }
}
