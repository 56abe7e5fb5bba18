//! Stores payments and due refunds.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::settings::check_reader_version;
use super::{Decoder, Store, Workload, order, parse, text, time};
use crate::domain::error::Refusal;
use crate::domain::order::{Order, OrderId, Transition};

const REFUND: Decoder<Refund> = Decoder {
    table: "payment",
    decode: decode_refund,
};

/// A transaction of a payment provider.
#[derive(Debug, Clone, Deserialize)]
pub struct Payment {
    pub provider: String,
    pub provider_txn: String,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display, utoipa::ToSchema,
)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[strum(serialize_all = "SCREAMING_SNAKE_CASE")]
pub enum PaymentOutcome {
    /// The payment has paid the order.
    Applied,
    /// The order was not payable, so the payment has to be refunded.
    RefundDue,
    /// An operator has recorded the refund.
    Refunded,
}

/// A payment that has to be refunded.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
pub struct Refund {
    pub id: Uuid,
    pub order_id: OrderId,
    pub provider: String,
    pub provider_txn: String,
    pub created_at: Timestamp,
}

impl Store {
    /// Records a provider's transaction once. A replay returns its recorded outcome.
    pub async fn pay(
        &self,
        id: OrderId,
        payment: &Payment,
    ) -> Result<(PaymentOutcome, Order), Refusal> {
        let Payment {
            provider,
            provider_txn,
        } = payment;
        let payment_id = Uuid::new_v5(
            &Uuid::NAMESPACE_URL,
            format!("{provider}\0{provider_txn}").as_bytes(),
        );

        let mut tx = self
            .isolated(Workload::Payment(id.activity))
            .begin()
            .await?;
        let lock = self.dialect.for_update("orders");
        let select = format!(
            "SELECT {}, {{now}} AS now_ms, (SELECT min_reader_version FROM activity a WHERE a.id \
             = activity_id) AS min_reader_version FROM orders WHERE id = ? AND activity_id = ? \
             {lock}",
            order::COLUMNS
        );
        let select = self
            .dialect
            .sql(&select)
            .bind(id.purchase.to_string())
            .bind(id.activity.to_string());
        let rows = tx.rows(select).await?;
        let mut paid = self.decode(&order::ORDER, rows.first().ok_or(Refusal::OrderNotFound)?)?;
        check_reader_version(&rows[0])?;
        let now = time(&rows[0], "now_ms")?;

        let before = self
            .dialect
            .sql("SELECT order_id, outcome FROM payment WHERE id = ?");
        if let Some(row) = tx.rows(before.bind(payment_id.to_string())).await?.first() {
            return match parse::<Uuid>(row, "order_id")? == id.purchase {
                true => Ok((parse(row, "outcome")?, paid)),
                false => Err(Refusal::invalid(
                    "provider_txn: this transaction has paid another order",
                )),
            };
        }

        let outcome = if paid.status == Transition::Pay.source() {
            PaymentOutcome::Applied
        } else {
            PaymentOutcome::RefundDue
        };
        if outcome == PaymentOutcome::Applied {
            // A payment may bypass the strategy's critical section only because it moves no stock.
            const { assert!(Transition::Pay.stock_effect(1) == 0) };
            let update = self
                .dialect
                .sql("UPDATE orders SET state = 'PAID', due_at = NULL WHERE id = ?");
            tx.execute(update.bind(id.purchase.to_string())).await?;
            paid.status = Transition::Pay.target();
            tx.insert_events(&[&paid], Some(now)).await?;
        }

        let insert = "INSERT INTO payment (id, order_id, activity_id, provider, provider_txn, \
            outcome, created_at) VALUES (?, ?, ?, ?, ?, ?, ?)";
        let insert = self
            .dialect
            .sql(insert)
            .bind(payment_id.to_string())
            .bind(id.purchase.to_string());
        let insert = insert
            .bind(id.activity.to_string())
            .bind(provider.clone())
            .bind(provider_txn.clone());
        tx.execute(insert.bind(outcome.to_string()).bind(now.as_millisecond()))
            .await?;
        tx.commit().await?;
        Ok((outcome, paid))
    }

    /// Lists due refunds in ascending order of id, starting after `after`.
    pub async fn refunds(&self, after: Option<Uuid>, limit: i64) -> Result<Vec<Refund>, Refusal> {
        let select = "SELECT id, activity_id, order_id, provider, provider_txn, created_at FROM \
            payment WHERE outcome = 'REFUND_DUE' AND id > ? ORDER BY id LIMIT ?";
        let after = after.map(|id| id.to_string()).unwrap_or_default();
        self.read_page_by_id(&REFUND, select, &after, limit).await
    }

    /// Records that a refund has been made. Repeating this has no effect.
    pub async fn refund_done(&self, id: Uuid) -> Result<(), Refusal> {
        let update =
            "UPDATE payment SET outcome = 'REFUNDED' WHERE id = ? AND outcome <> 'APPLIED'";
        match self
            .execute(self.dialect.sql(update).bind(id.to_string()))
            .await?
        {
            0 => Err(Refusal::NotFound { what: "refund" }),
            _ => Ok(()),
        }
    }
}

fn decode_refund(row: &AnyRow) -> Result<Refund, sqlx::Error> {
    Ok(Refund {
        id: parse(row, "id")?,
        order_id: OrderId {
            activity: parse(row, "activity_id")?,
            purchase: parse(row, "order_id")?,
        },
        provider: text(row, "provider")?,
        provider_txn: text(row, "provider_txn")?,
        created_at: time(row, "created_at")?,
    })
}
