//! Converts payments and refunds, which today share one table.

use serde_json::{Value, json};
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::batch::Batch;
use super::source::{RowResult, Source, parse, timestamp};
use crate::import::error::ImportError;
use crate::store::{PaymentOutcome, text};

const SELECT_PAYMENTS: &str = "\
    SELECT p.id, p.order_id, o.activity_id, p.provider, p.provider_txn, p.created_at, \
      CASE WHEN r.state = 'DONE' THEN 'REFUNDED' ELSE p.outcome END AS outcome \
    FROM {old}payment p LEFT JOIN {old}orders o ON o.id = p.order_id \
    LEFT JOIN {old}refund r ON r.payment_id = p.id WHERE p.id IN ({keys})";

pub(super) async fn convert(source: &mut Source<'_>, ids: &[String]) -> Result<Batch, ImportError> {
    let mut batch = Batch::default();
    for row in source.rows(SELECT_PAYMENTS, ids).await? {
        let id = text(&row, "id")?;
        batch.add(
            "payment",
            payment(&row).map_err(|cause| ImportError::invalid_row("payment", &id, cause))?,
        );
    }
    Ok(batch)
}

fn payment(row: &AnyRow) -> RowResult<Value> {
    let provider = text(row, "provider")?;
    let provider_txn = text(row, "provider_txn")?;

    // `Store::pay` recognizes a replay by this id. The old id was random and never appeared in the
    // API.
    let id = Uuid::new_v5(
        &Uuid::NAMESPACE_URL,
        format!("{provider}\0{provider_txn}").as_bytes(),
    );

    Ok(json!({
        "id": id,
        "order_id": parse::<Uuid>(row, "order_id")?,
        "activity_id": parse::<Uuid>(row, "activity_id")?,
        "provider": provider,
        "provider_txn": provider_txn,
        "outcome": parse::<PaymentOutcome>(row, "outcome")?,
        "created_at": timestamp(row, "created_at")?.as_millisecond(),
    }))
}
