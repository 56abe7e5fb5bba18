//! Reconciliation. Orders are the source of truth: the database's stock counts are corrected from
//! the orders, and the counts in Redis from the database's.

mod gates;
pub(super) mod oversell;
mod schedule;
mod stock;

use std::collections::BTreeMap;

use serde::Serialize;
pub(super) use stock::AuditState;
use uuid::Uuid;

use super::App;
use crate::domain::error::Refusal;
use crate::domain::order::Correction;
use crate::gate::{self, Hold};
use crate::store::Book;

/// The name of the stock check in alarms and metrics.
pub(super) const AUDIT_JOB: &str = "stock audit";
pub(super) const GATE_JOB: &str = "gate reconciliation";
/// How many activities or shards a job reconciles concurrently.
const CONCURRENCY: usize = 8;

/// An activity's stock counts in the database and in Redis, and the corrections made to them.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub struct Reconciliation {
    pub stock: Vec<Book>,
    /// The unreserved units of each SKU in Redis, if the strategy reserves stock there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gate: Option<BTreeMap<String, i64>>,
    /// Reservations in Redis that have not been booked yet. Absent if Redis could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holds: Option<Vec<Hold>>,
    /// Why Redis could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gate_error: Option<String>,
    /// The last 100 corrections, newest first.
    pub corrections: Vec<Correction>,
}

impl App {
    /// Reports an activity's stock counts without changing them.
    pub(crate) async fn reconciliation(&self, id: Uuid) -> Result<Reconciliation, Refusal> {
        let sale = self.current_sale(id).await?;
        let mut counts = None;
        let mut holds = Some(Vec::new());
        let mut gate_error = None;
        if let Some(gate) = sale.gate() {
            match gate.snapshot().await {
                Ok(snapshot) => {
                    counts = Some(snapshot.counts());
                    holds = Some(snapshot.holds);
                }
                Err(error) => {
                    holds = None;
                    gate_error = Some(error.to_string());
                }
            }
        }

        Ok(Reconciliation {
            stock: sale.books.get(self.store.books(id)).await?,
            gate: counts,
            holds,
            gate_error,
            corrections: self.store.corrections(id).await?,
        })
    }

    /// Corrects an activity's stock counts now. Unlike the jobs, this also corrects a control such
    /// as `no-lock`.
    pub async fn reconcile(&self, id: Uuid) -> Result<Reconciliation, Refusal> {
        let sale = self.current_sale(id).await?;
        let books = sale
            .checked_books
            .get(stock::checked_books(&self.store, id))
            .await?;
        self.correct_stock(id, books).await?;
        if let Some(gate) = sale.gate() {
            let reconciled = gate::reconcile_one(&self.store, gate).await?;
            self.record_drift(id, &reconciled).await?;
        }
        self.reconciliation(id).await
    }
}
