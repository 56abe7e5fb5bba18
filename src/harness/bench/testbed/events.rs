//! Collects the events that the services and the database recorded during a scenario.

use sqlx::Row;

use super::{FaultTestbed, lab_error};
use crate::domain::activity::sku_lock_id;
use crate::harness::bench::journal::{Event, EventKind, StockWrite, now};
use crate::harness::bench::plan::Trial;
use crate::harness::bench::services::{Sale, sku_name};
use crate::harness::lab::LabError;

const WRITES: &str = "SELECT sku, seen::text,
    (EXTRACT(EPOCH FROM clock_timestamp() - at) * 1e9)::bigint AS age_ns
    FROM stock_write WHERE activity_id = $1 ORDER BY n";

impl FaultTestbed {
    /// Copies the activity's lock events and stock writes into its journal.
    pub(crate) async fn collect_events(
        &self,
        sale: &Sale<'_>,
        trial: &Trial,
    ) -> Result<(), LabError> {
        let locks: Vec<_> = (0..trial.skus.into())
            .filter_map(|sku| sku_name(sku).try_into().ok())
            .map(|sku| sku_lock_id(sale.activity, &sku))
            .chain([sale.activity])
            .map(|id| id.to_string())
            .collect();
        let lock_events = std::fs::read_to_string(&self.lock_journal).unwrap_or_default();
        for line in lock_events.lines() {
            if locks.iter().any(|lock| line.contains(lock)) {
                sale.journal
                    .add_event(serde_json::from_str(line).map_err(lab_error)?);
            }
        }

        let writes = sqlx::query(WRITES).bind(&self.current.activity);
        for row in writes.fetch_all(&self.sql).await.map_err(lab_error)? {
            let write: StockWrite = serde_json::from_str(row.get("seen")).map_err(lab_error)?;
            // An order that deducts nothing still updates the row's version.
            if trial.deducts_on_payment() && write.moved == 0 && write.was == write.became {
                continue;
            }
            let observer = match trial.skus {
                ..=1 => "database".to_string(),
                _ => row.get("sku"),
            };
            let age_ns = u64::try_from(row.get::<i64, _>("age_ns")).unwrap_or_default();
            let at = now().saturating_sub(age_ns);
            sale.journal
                .add_event(Event(at, observer.into(), EventKind::Write(write)));
        }
        Ok(())
    }
}
