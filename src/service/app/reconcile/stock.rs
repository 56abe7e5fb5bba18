//! The job that audits the database's stock counts against the orders.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use uuid::Uuid;

use super::{AUDIT_JOB, CONCURRENCY};
use crate::domain::error::Refusal;
use crate::domain::order::{Correction, CorrectionKind};
use crate::service::app::stalls::Work;
use crate::service::app::{App, lock};
use crate::service::store::Watched;

/// An audit sums all orders, so the next one waits this many times as long as the last one took.
const COOLDOWN_FACTOR: u32 = 20;
const COOLDOWN_MAX: Duration = Duration::from_secs(30);
/// Unchanged stock is audited this often, because an order that lacks its deduction, or is edited by
/// hand, does not change the stock.
const IDLE_INTERVAL: Duration = Duration::from_secs(40);

#[derive(Debug)]
pub(in crate::service::app) struct LastAudit {
    /// The stock that was audited, or `None` if the audit has to be retried.
    stock: Option<Watched>,
    /// Whether the activity had ended.
    is_final: bool,
    started: Instant,
    cooldown: Duration,
}

impl App {
    /// Audits the current activities that are due, and settles those that have ended. Always
    /// returns `false`: no work remains.
    pub async fn check_stocks(&self) -> Result<bool, Refusal> {
        let activities = self.store.watched().await?;
        let ids: HashSet<Uuid> = activities.iter().map(|activity| activity.id).collect();
        lock(&self.audits).retain(|id, _| ids.contains(id));
        self.stalls.retain(AUDIT_JOB, |id| ids.contains(&id));
        let gated = self.store.watched_with_gate().await?;
        let gated: HashSet<Uuid> = gated.iter().map(|activity| activity.id).collect();

        stream::iter(&activities)
            .for_each_concurrent(CONCURRENCY, async |activity| {
                if self.is_audit_due(activity) {
                    self.audit(activity).await;
                }
                // An activity with reservations in Redis is settled once those are gone.
                if activity.is_over && !gated.contains(&activity.id) {
                    let _retried_on_next_run = self.store.settled(activity.id).await;
                }
            })
            .await;
        Ok(false)
    }

    fn is_audit_due(&self, activity: &Watched) -> bool {
        match lock(&self.audits).get(&activity.id) {
            // A settled activity is never audited again.
            Some(last) if activity.is_over && !last.is_final => true,
            Some(last) if last.stock.as_ref() == Some(activity) => {
                last.started.elapsed() > IDLE_INTERVAL
            }
            Some(last) => last.started.elapsed() > last.cooldown,
            None => true,
        }
    }

    /// Returns whether this process has tried to audit the activity since it ended.
    pub(super) fn has_final_audit(&self, id: Uuid) -> bool {
        lock(&self.audits)
            .get(&id)
            .is_some_and(|last| last.is_final)
    }

    async fn audit(&self, activity: &Watched) {
        let started = Instant::now();
        let result = match self.sale(activity.id).await {
            Ok(sale) if sale.activity.is_control() => Ok(()),
            Ok(_) => self.correct_stock(activity.id).await,
            Err(refusal) => Err(refusal),
        };
        self.stalls
            .record(Work::For(AUDIT_JOB, activity.id), &result);
        if let Err(error) = &result {
            tracing::warn!(activity = %activity.id, %error, "cannot audit the stock");
        }

        let is_decided = result.err().is_none_or(|refusal| refusal.is_final());
        let audit = LastAudit {
            stock: is_decided.then(|| activity.clone()),
            is_final: activity.is_over,
            started,
            cooldown: (started.elapsed() * COOLDOWN_FACTOR).min(COOLDOWN_MAX),
        };
        lock(&self.audits).insert(activity.id, audit);
    }

    /// Sets each SKU's available stock to its total minus the units that orders hold.
    pub(super) async fn correct_stock(&self, id: Uuid) -> Result<(), Refusal> {
        let books = self.store.books(id).await;
        // An unreadable cart fails the sum or is missing from it. Its units must not be sold again.
        let suspects_carts = match &books {
            Ok(books) => books
                .iter()
                .any(|book| book.available + book.held < book.total),
            Err(refusal) => matches!(refusal, Refusal::Internal),
        };
        if suspects_carts {
            self.store.check_live_carts(id).await?;
        }

        for book in books? {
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
            match self.apply_corrections(id, vec![correction]).await {
                Err(Refusal::Conflict) => continue,
                applied => applied?,
            };
            metrics::counter!("flashlock_stock_corrections_total").increment(1);
            tracing::error!(activity = %id, ?book, "the stock count did not match the orders");
        }
        Ok(())
    }
}
