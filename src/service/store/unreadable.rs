//! Isolates rows that cannot be decoded: they are reported, and batches and lists continue without
//! them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use sqlx::any::AnyRow;
use uuid::Uuid;

use super::{Lane, Plan, Statement, Store, parse, text};
use crate::store::StoreError;

/// A report expires when its row has not failed again for this long.
const REPORT_TTL: Duration = Duration::from_secs(60);
const REPORTS_MAX: usize = 1000;

/// Decodes the rows of one table.
pub(super) struct Decoder<T> {
    pub table: &'static str,
    pub decode: fn(&AnyRow) -> Result<T, sqlx::Error>,
}

/// A row that recently failed to decode.
#[derive(Debug, Clone)]
pub(crate) struct UnreadableRow {
    /// The nil id if the row does not name its activity.
    pub activity: Uuid,
    pub message: String,
    seen_at: Instant,
}

/// The current reports, by table and row id.
#[derive(Debug, Default)]
pub(super) struct Reports(Mutex<BTreeMap<String, UnreadableRow>>);

impl Reports {
    fn current(&self) -> MutexGuard<'_, BTreeMap<String, UnreadableRow>> {
        let mut reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        reports.retain(|_, report| now - report.seen_at < REPORT_TTL);
        reports
    }

    fn add(&self, table: &str, row: &AnyRow, cause: &sqlx::Error) {
        let name = format!("{table} row {:?}", text(row, "id").unwrap_or_default());
        let activity = parse(
            row,
            if table == "activity" {
                "id"
            } else {
                "activity_id"
            },
        )
        .unwrap_or_default();
        let message = format!("{name} is unreadable: {cause}");

        let mut reports = self.current();
        if !reports.contains_key(&name) {
            if reports.len() >= REPORTS_MAX {
                return;
            }
            tracing::error!(%activity, "{message}");
        }
        reports.insert(
            name,
            UnreadableRow {
                activity,
                message,
                seen_at: Instant::now(),
            },
        );
    }
}

impl Store {
    /// Returns the rows that this process has recently failed to decode.
    pub(crate) fn unreadable_rows(&self) -> Vec<UnreadableRow> {
        self.unreadable.current().values().cloned().collect()
    }

    /// Decodes a row that the caller cannot do without, and reports it on failure.
    pub(super) fn decode<T>(&self, decoder: &Decoder<T>, row: &AnyRow) -> Result<T, StoreError> {
        (decoder.decode)(row).map_err(|cause| {
            self.unreadable.add(decoder.table, row, &cause);
            StoreError::Internal
        })
    }

    /// Decodes a batch, reporting and skipping unreadable rows.
    pub(super) fn decode_readable<T>(&self, decoder: &Decoder<T>, rows: &[AnyRow]) -> Vec<T> {
        rows.iter()
            .filter_map(|row| self.decode(decoder, row).ok())
            .collect()
    }

    /// Reads `limit` readable rows, so that a shorter page still means the end of the list.
    ///
    /// `select` builds the query that continues after a given row. Its last parameter, the row
    /// limit, is bound here.
    pub(super) async fn read_page<T>(
        &self,
        lane: Lane<'_>,
        plan: Plan,
        decoder: &Decoder<T>,
        limit: i64,
        select: impl Fn(Option<&AnyRow>) -> Result<Statement, sqlx::Error>,
    ) -> Result<Vec<T>, StoreError> {
        let size = usize::try_from(limit).unwrap_or_default();
        let mut page = Vec::new();
        let mut last_row = None;
        while page.len() < size {
            let mut rows = self
                .rows_in(lane, plan, select(last_row.as_ref())?.bind(limit))
                .await?;
            page.extend(self.decode_readable(decoder, &rows));
            if rows.len() < size {
                break;
            }
            last_row = rows.pop();
        }
        page.truncate(size);
        Ok(page)
    }

    /// Like [`Self::read_page`], for a query whose two parameters are the id to continue after and
    /// the row limit.
    pub(super) async fn read_page_by_id<T>(
        &self,
        lane: Lane<'_>,
        plan: Plan,
        decoder: &Decoder<T>,
        select: &str,
        after: &str,
        limit: i64,
    ) -> Result<Vec<T>, StoreError> {
        self.read_page(lane, plan, decoder, limit, |last_row| {
            let after = last_row.map_or(Ok(after.to_string()), |row| text(row, "id"))?;
            Ok(self.dialect.sql(select).bind(after))
        })
        .await
    }
}
