//! The job that checks the database's stock counts against the orders.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::schedule::{Due, LastAudit};
use super::{AUDIT_JOB, CONCURRENCY};
use crate::app::stalls::Work;
use crate::app::{App, lock};
use crate::domain::error::Refusal;
use crate::domain::order::{Correction, CorrectionKind};
use crate::metric;
use crate::store::{Book, Store, StoreError, Watched};

/// A scan that takes longer continues in the background, so that it delays no other activity.
const SCAN_WAIT: Duration = Duration::from_secs(2);

/// The progress of this process in checking one activity.
#[derive(Debug, Default)]
pub(in crate::app) struct AuditState {
    last: Option<LastAudit>,
    running: Option<Audit>,
}

#[derive(Debug)]
struct Audit {
    /// The stock before the scan.
    stock: Watched,
    started_at: Instant,
    scan: AbortOnDropHandle<Result<Scan, Refusal>>,
}

#[derive(Debug)]
enum Scan {
    /// The number of live orders has not changed.
    SameCount,
    Summed {
        live_orders: i64,
        books: Vec<Book>,
    },
}

impl App {
    /// Checks the current activities that are due, and settles those that have ended. Always
    /// returns `false`: no work remains.
    pub(crate) async fn check_stocks(&self) -> Result<bool, Refusal> {
        let activities = self.store.watched().await?;
        let ids: HashSet<Uuid> = activities.iter().map(|activity| activity.id).collect();
        let rehearsals = activities.iter().filter(|activity| activity.is_rehearsal);
        *lock(&self.watched_rehearsals) = rehearsals.map(|activity| activity.id).collect();
        lock(&self.audits).retain(|id, _| ids.contains(id));
        self.stalls.retain(AUDIT_JOB, |id| ids.contains(&id));
        let gated = self.store.watched_with_gate().await?;
        let gated: HashSet<Uuid> = gated.iter().map(|activity| activity.id).collect();

        stream::iter(&activities)
            .for_each_concurrent(CONCURRENCY, async |activity| {
                self.advance_audit(activity).await;
                // An activity with reservations in Redis is settled once those are gone.
                if self.has_final_audit(activity.id) && !gated.contains(&activity.id) {
                    let _retried_on_next_run = self.store.settled(activity.id).await;
                }
            })
            .await;
        Ok(false)
    }

    /// Returns whether this process has checked the activity since it ended.
    pub(super) fn has_final_audit(&self, id: Uuid) -> bool {
        let audits = lock(&self.audits);
        let last = audits.get(&id).and_then(|state| state.last.as_ref());
        last.is_some_and(LastAudit::is_final)
    }

    fn with_audit_state<T>(&self, id: Uuid, action: impl FnOnce(&mut AuditState) -> T) -> T {
        action(lock(&self.audits).entry(id).or_default())
    }

    /// Starts a check if one is due, and finishes it if its scan has ended.
    async fn advance_audit(&self, activity: &Watched) {
        let Some(mut audit) = self.current_audit(activity).await else {
            return;
        };
        let wait = SCAN_WAIT.saturating_sub(audit.started_at.elapsed());
        match timeout(wait, &mut audit.scan).await {
            Ok(joined) => {
                self.finish_audit(audit, joined.unwrap_or(Err(Refusal::Internal)))
                    .await
            }
            Err(_elapsed) => {
                self.with_audit_state(activity.id, |state| state.running = Some(audit))
            }
        }
    }

    /// Takes the running check, or starts the one that is due.
    async fn current_audit(&self, activity: &Watched) -> Option<Audit> {
        let id = activity.id;
        if let Some(running) = self.with_audit_state(id, |state| state.running.take()) {
            return Some(running);
        }
        let started_at = Instant::now();
        let due = self.with_audit_state(id, |state| match &state.last {
            Some(last) => last.next(activity, started_at),
            None => Some(Due::Sum),
        })?;

        let sale = self.sale(id).await;
        let store = self.store.clone();
        let substitute = self.servers.instruments.substitute.as_ref();
        let is_replaced = substitute.is_some_and(|it| it.replaces(id));
        let scan = tokio::spawn(async move {
            // A control is meant to oversell, and the harness checks a substitute's stock itself.
            if sale?.activity.is_control() || is_replaced {
                return Ok(Scan::Summed {
                    live_orders: 0,
                    books: Vec::new(),
                });
            }
            scan(&store, id, due).await
        });
        Some(Audit {
            stock: activity.clone(),
            started_at,
            scan: AbortOnDropHandle::new(scan),
        })
    }

    async fn finish_audit(&self, audit: Audit, scan: Result<Scan, Refusal>) {
        let id = audit.stock.id;
        let result = match scan {
            Ok(Scan::SameCount) => {
                return self.with_audit_state(id, |state| {
                    if let Some(last) = &mut state.last {
                        last.counted_at = audit.started_at;
                    }
                });
            }
            Ok(Scan::Summed { live_orders, books }) => {
                self.correct_stock(id, books).await.map(|()| live_orders)
            }
            Err(refusal) => Err(refusal),
        };
        self.stalls.record(Work::For(AUDIT_JOB, id), &result);

        let live_orders = match result {
            Ok(live_orders) => Some(live_orders),
            Err(error) => {
                tracing::warn!(activity = %id, %error, "cannot check the stock");
                // A retry cannot help, for example because this process lacks the strategy's server.
                (error.is_final() || self.unservable.contains(id)).then_some(0)
            }
        };
        let last = LastAudit {
            stock: audit.stock,
            live_orders,
            started_at: audit.started_at,
            took: audit.started_at.elapsed(),
            counted_at: audit.started_at,
        };
        self.with_audit_state(id, |state| state.last = Some(last));
    }

    /// Sets each SKU's available stock to its total minus the units that orders hold.
    pub(super) async fn correct_stock(&self, id: Uuid, books: Vec<Book>) -> Result<(), Refusal> {
        for book in books {
            let expected = (book.total - book.held).max(0);
            // Processes that find the same mismatch derive the same id, so only one corrects it.
            let mismatch = if book.available != expected {
                format!("{}\0correction {}", book.sku, book.corrections)
            } else if book.held > book.total {
                // The count cannot go below zero, but the oversell is still recorded.
                format!("{}\0sold {}", book.sku, book.held)
            } else {
                continue;
            };

            let correction = Correction {
                id: Uuid::new_v5(&id, mismatch.as_bytes()),
                kind: CorrectionKind::Stock,
                sku: book.sku.clone(),
                was: Some(book.available),
                became: expected,
                live_orders: Some(book.live_orders),
                at: self.store.now().await?,
            };
            match self
                .apply_corrections(self.sale(id).await?, vec![correction])
                .await
            {
                Err(Refusal::Conflict) => continue,
                applied => applied?,
            };
            metrics::counter!(metric::STOCK_CORRECTIONS).increment(1);
            tracing::error!(activity = %id, ?book, "the stock count did not match the orders");
        }
        Ok(())
    }
}

async fn scan(store: &Store, id: Uuid, due: Due) -> Result<Scan, Refusal> {
    // The count comes first, so that it includes no order that the sum has missed.
    let live_orders = store.count_live_orders(id).await?;
    if due == Due::Count(live_orders) {
        return Ok(Scan::SameCount);
    }
    let books = checked_books(store, id).await?;
    Ok(Scan::Summed { live_orders, books })
}

/// Returns balances from which the stock may be corrected.
pub(super) async fn checked_books(store: &Store, id: Uuid) -> Result<Vec<Book>, StoreError> {
    let books = store.books(id).await;
    // An unreadable cart fails the sum or is missing from it. Its units must not be sold again.
    let suspects_carts = match &books {
        Ok(books) => books
            .iter()
            .any(|book| book.available + book.held < book.total),
        Err(error) => *error == StoreError::Internal,
    };
    if suspects_carts {
        store.check_live_carts(id).await?;
    }
    books
}
