//! Stores the fencing tokens of lock holders in the stock rows.

use std::time::Instant;

use uuid::Uuid;

use super::settings::READER_VERSION;
use super::stock::{COLUMNS, StockWrite, decode_stock};
use super::tag::{AUTOCOMMIT, CLAIM_FENCE};
use super::{Dialect, Stock, Store, Template};
use crate::domain::error::Refusal;

/// The parameter is the token, or NULL if the database issues it.
const NEW_TOKEN: &str = "COALESCE(?, fence + 1)";

/// The stock that a lock holder has read, and how it has to be written back.
#[derive(Debug)]
pub(crate) struct StockRead {
    pub stock: Stock,
    pub write: StockWrite,
}

impl Store {
    /// Stores a fencing token, which stops earlier lock holders from writing, and then reads the
    /// stock. Without a `token`, the database issues one. Returns `Conflict` if the token is stale.
    pub async fn claim(&self, activity: Uuid, token: Option<i64>) -> Result<Stock, Refusal> {
        static CLAIM: Template = Template::new(|_| {
            format!(
                "{CLAIM_FENCE} UPDATE activity_sku SET fence = {NEW_TOKEN} \
                 WHERE activity_id = ? AND fence < {NEW_TOKEN}"
            )
        });
        let claim = CLAIM
            .sql(self.dialect)
            .bind(token)
            .bind(activity.to_string())
            .bind(token);

        let mut tx = self.begin().await?;
        if tx.execute(claim).await? == 0 {
            return Err(Refusal::Conflict);
        }
        let stock = tx.stock(activity).await?;
        tx.commit().await?;
        Ok(stock)
    }

    /// Does what [`Self::claim`] does, but on PostgreSQL with one statement that waits for no fsync.
    ///
    /// A crash or failover can lose such a claim, and the same token can then be issued again. The
    /// claim therefore also stores a random nonce, which the write checks. The log is sequential,
    /// so a committed write has made its claim durable. A lost claim thus never had a write and can
    /// never get one: to every other holder, including one that checks only its own durable token,
    /// it is as if it had not happened.
    pub(crate) async fn claim_with_nonce(
        &self,
        activity: Uuid,
        token: Option<i64>,
    ) -> Result<StockRead, Refusal> {
        static CLAIM: Template = Template::new(|_| {
            format!(
                "{CLAIM_FENCE} UPDATE activity_sku SET fence_nonce = ?, fence = {NEW_TOKEN} \
                 FROM activity a WHERE activity_id = ? AND fence < {NEW_TOKEN} \
                 AND a.id = activity_id AND min_reader_version <= {READER_VERSION} \
                 RETURNING {COLUMNS}, set_config('synchronous_commit', 'off', TRUE) {AUTOCOMMIT}"
            )
        });
        if self.dialect != Dialect::Postgres {
            return Ok(StockRead {
                stock: self.claim(activity, token).await?,
                write: StockWrite::Fenced { nonce: None },
            });
        }

        let asked_at = Instant::now();
        let nonce: i64 = rand::random();
        let claim = CLAIM
            .sql(self.dialect)
            .bind(nonce)
            .bind(token)
            .bind(activity.to_string())
            .bind(token);
        let rows = self.execute_returning(claim).await?;
        if rows.is_empty() {
            return Err(Refusal::Conflict);
        }
        Ok(StockRead {
            stock: decode_stock(&rows, asked_at)?,
            write: StockWrite::Fenced { nonce: Some(nonce) },
        })
    }

    /// Starts a new generation of tokens after a lock server has lost its counter. It has no effect
    /// unless the current generation is `from`.
    pub async fn raise_fence_generation(&self, activity: Uuid, from: i64) -> Result<(), Refusal> {
        let raise = "UPDATE activity_sku SET fence_generation = fence_generation + 1, fence = 0 \
                     WHERE activity_id = ? AND fence_generation = ?";
        self.execute(
            self.dialect
                .sql(raise)
                .bind(activity.to_string())
                .bind(from),
        )
        .await
        .map(drop)
    }
}
