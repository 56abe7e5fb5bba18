//! Stores the fencing tokens of lock holders in the stock rows.
//!
//! On PostgreSQL, a claim does not wait for an fsync. A crash can lose it, and only its nonce then
//! distinguishes two holders with the same token. Other databases commit the claim durably.

use futures::FutureExt;
use tokio::time::Instant;
use uuid::Uuid;

use super::dialect::Repeatable;
use super::script::{Literal, Script};
use super::settings::READER_VERSION;
use super::stock::{COLUMNS, StockWrite, decode_stock};
use super::tag::{AUTOCOMMIT, CLAIM_FENCE, READ_STOCK};
use super::write_failures::WriteKind;
use super::{Dialect, Fence, Plan, Session, Statement, Stock, Template};
use crate::domain::activity::{Activity, Sku};
use crate::store::StoreError;

/// The parameter is the token, or NULL if the database issues it.
const NEW_TOKEN: &str = "COALESCE(?, fence + 1)";

/// The stock that a lock holder has read, and how it has to be written back.
#[derive(Debug)]
pub(crate) struct StockRead {
    pub stock: Stock,
    pub write: StockWrite,
}

/// The stock rows that one lock protects, and that therefore share a fencing token.
#[derive(Debug, Clone, Copy)]
pub struct FencedRows<'a> {
    pub activity: Uuid,
    /// The tokens of another period's lock must not reach the rows.
    pub period: i64,
    /// `None` stands for all SKUs.
    pub sku: Option<&'a Sku>,
}

impl FencedRows<'_> {
    pub fn all(activity: &Activity) -> Self {
        Self {
            activity: activity.id,
            period: activity.period.number,
            sku: None,
        }
    }

    fn condition(self) -> &'static str {
        match self.sku {
            Some(_) => "activity_id = ? AND sku = ?",
            None => "activity_id = ?",
        }
    }

    /// Binds the parameters of [`Self::condition`].
    fn bind(self, statement: Statement) -> Statement {
        let statement = statement.bind(self.activity.to_string());
        match self.sku {
            Some(sku) => statement.bind(sku.to_string()),
            None => statement,
        }
    }

    fn select(self, dialect: Dialect) -> Statement {
        self.bind(dialect.sql(&format!("{} WHERE {}", select_stock(), self.condition())))
    }

    /// Returns [`Self::condition`] for a [`Script`].
    fn literal_condition(self) -> String {
        let of_activity = format!("activity_id = '{}'", self.activity);
        match self.sku {
            Some(sku) => format!("{of_activity} AND sku = {}", Literal(sku)),
            None => of_activity,
        }
    }
}

fn select_stock() -> String {
    format!(
        "{READ_STOCK} SELECT {COLUMNS}, available, version FROM activity_sku \
         JOIN activity ON id = activity_id"
    )
}

/// Returns the condition that a token is the newest. A claim that finds its own nonce also meets it,
/// so it can be repeated after a lost connection.
fn is_newest(token: &str, nonce: &str) -> String {
    format!("(fence < {token} OR (fence = {token} AND fence_nonce = {nonce}))")
}

impl Session<'_> {
    async fn claim_durably(
        &self,
        rows: FencedRows<'_>,
        token: Option<i64>,
    ) -> Result<Stock, StoreError> {
        let claim = self.store.dialect.sql(&format!(
            "{CLAIM_FENCE} UPDATE activity_sku SET fence = {NEW_TOKEN} \
             WHERE fence < {NEW_TOKEN} AND period_number = {} AND {}",
            rows.period,
            rows.condition()
        ));

        let mut tx = self.begin().await?;
        tx.kind = WriteKind::FenceClaim;
        if tx.execute(rows.bind(claim.bind(token).bind(token))).await? == 0 {
            return Err(StoreError::Conflict);
        }
        let stock = decode_stock(&tx.rows(rows.select(self.store.dialect)).await?, tx.begun)?;
        tx.commit().await?;
        Ok(stock)
    }

    /// Claims durably, in one round trip to MariaDB or MySQL. The server may roll a script back
    /// without an error, and the read may then show another holder's token. The write therefore
    /// checks the nonce.
    async fn claim_with_script(
        &self,
        rows: FencedRows<'_>,
        token: Option<i64>,
    ) -> Result<StockRead, StoreError> {
        let token = token.map_or("fence + 1".to_string(), |token| token.to_string());
        let nonce: i64 = rand::random();
        let condition = rows.literal_condition();

        let mut script = Script::default();
        script.push("BEGIN");
        script.push(format_args!(
            "{CLAIM_FENCE} UPDATE activity_sku SET fence = {token}, fence_nonce = {nonce} \
             WHERE {condition} AND period_number = {} AND {}",
            rows.period,
            is_newest(&token, &nonce.to_string())
        ));
        let select = self.store.dialect.render(&select_stock());
        script.push(format_args!("{select} WHERE {condition}"));
        script.push_commit();

        let asked_at = Instant::now();
        let _permit = self.write_permit().await?;
        let claim = self.store.pool.get_after(self.lane, |connection| {
            let script = script.clone();
            async move {
                connection.write = Some(WriteKind::FenceClaim);
                let reply = connection.script(&script).await;
                if reply.is_ok() {
                    connection.confirm_write();
                } else if connection.is_reusable {
                    let _closed_on_failure = connection.end("ROLLBACK").await;
                }
                match reply.map_err(StoreError::from) {
                    // A claim sells nothing, and is safe to repeat.
                    Err(StoreError::MayHaveCommitted) => Err(StoreError::MayHaveRun),
                    reply => reply,
                }
            }
            .boxed()
        });
        let (_, reply) = claim.await?;

        match reply.counts[..] {
            [_begin, claimed, ..] if claimed > 0 => Ok(StockRead {
                stock: decode_stock(&reply.rows, asked_at)?,
                write: StockWrite::Fenced { nonce: Some(nonce) },
            }),
            _ => Err(StoreError::Conflict),
        }
    }

    /// Stores a fencing token, which stops earlier lock holders from writing, and then reads the
    /// stock. Without a `token`, the database issues one. Returns `Conflict` if the token is stale or the period has ended.
    ///
    /// On PostgreSQL, this is one statement that waits for no fsync.
    /// A crash or failover can lose such a claim, and the same token can then be issued again. The
    /// claim therefore also stores a random nonce, which the write checks. The log is sequential,
    /// so a committed write has made its claim durable. A lost claim thus never had a write and can
    /// never get one: to every other holder, including one that checks only its own durable token,
    /// it is as if it had not happened.
    pub(crate) async fn claim(
        &self,
        rows: FencedRows<'_>,
        token: Option<i64>,
    ) -> Result<StockRead, StoreError> {
        static CLAIM: Template = Template::new(|_| {
            let token = "COALESCE($2, fence + 1)";
            let is_newest = is_newest(token, "$1");
            format!(
                "{CLAIM_FENCE} UPDATE activity_sku SET fence_nonce = $1, fence = {token} \
                 FROM activity a WHERE activity_id = $3 AND {is_newest} \
                 AND sku = COALESCE($4, sku) AND period_number = $5 \
                 AND a.id = activity_id AND min_reader_version <= {READER_VERSION} \
                 RETURNING {COLUMNS}, available, version, \
                 set_config('synchronous_commit', 'off', TRUE) {AUTOCOMMIT}"
            )
        });
        if self.store.uses_scripts() {
            return self.claim_with_script(rows, token).await;
        }
        if self.store.dialect != Dialect::Postgres {
            return Ok(StockRead {
                stock: self.claim_durably(rows, token).await?,
                write: StockWrite::Fenced { nonce: None },
            });
        }

        let asked_at = Instant::now();
        let nonce: i64 = rand::random();
        let claim = CLAIM
            .sql(self.store.dialect)
            .bind(nonce)
            .bind(token)
            .bind(rows.activity.to_string())
            .bind(rows.sku.map(Sku::to_string))
            .bind(rows.period);
        let _permit = self.write_permit().await?;
        let claim = Repeatable::new(claim)?;
        let write = self.store.pool.get_after(self.lane, |connection| {
            let kind = WriteKind::FenceClaim;
            connection.write_returning(kind, claim.statement()).boxed()
        });
        let (_, rows) = write.await?;
        if rows.is_empty() {
            return Err(StoreError::Conflict);
        }
        Ok(StockRead {
            stock: decode_stock(&rows, asked_at)?,
            write: StockWrite::Fenced { nonce: Some(nonce) },
        })
    }

    /// Starts a new generation of tokens after a lock server has lost its counter. It has no effect
    /// unless the current generation is `from`.
    pub(crate) async fn raise_generation(
        &self,
        rows: FencedRows<'_>,
        from: i64,
    ) -> Result<(), StoreError> {
        let raise = self.store.dialect.sql(&format!(
            "UPDATE activity_sku SET fence_generation = fence_generation + 1, fence = 0 \
             WHERE fence_generation = ? AND {}",
            rows.condition()
        ));
        self.execute(rows.bind(raise.bind(from))).await.map(drop)
    }

    /// Returns the token that is stored in the rows of one lock, unless their period has ended.
    pub async fn fence(&self, rows: FencedRows<'_>) -> Result<Fence, StoreError> {
        let select = rows.select(self.store.dialect);
        let selected = self.store.rows_in(self.lane, Plan::Any, select).await?;
        let stock = decode_stock(&selected, Instant::now())?;
        stock.check_period(rows.period)?;
        Ok(stock.fence)
    }
}
