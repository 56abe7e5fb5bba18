//! Runs the batches of one activity's purchases and payments through its strategy.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;

use crate::app::batch::Batcher;
use crate::app::outdated::Outdated;
use crate::app::payments::Deductions;
use crate::app::queue::{Booker, transactions_max};
use crate::domain::activity::Activity;
use crate::domain::busy::BusyCause;
use crate::domain::order::{Change, NewOrder, Order, Payment, SOLD_OUT_REASON, Verdict};
use crate::gate::Gate;
use crate::metric;
use crate::store::{BatchPermit, Outage, Rejection, Session, Store, StoreError, Tickets, Workload};
use crate::strategy::{Applied, Strategy};
use crate::tally::{Recorder, count_conflict};

/// Runs the activity's critical section.
#[derive(Debug)]
pub(super) struct StockWriter {
    pub activity: Arc<Activity>,
    pub store: Store,
    pub strategy: Arc<dyn Strategy>,
    pub gate: Option<Gate>,
    pub recorder: Recorder,
    pub outdated: Outdated,
    /// Whether the last critical section has not received its lock.
    pub lacks_lock: AtomicBool,
}

#[async_trait]
impl Booker for StockWriter {
    async fn book(
        &self,
        permit: &BatchPermit,
        tickets: Tickets,
        orders: &[Arc<NewOrder>],
    ) -> Applied {
        let session = Session::for_batch(&self.store, self.activity.id, permit, tickets);
        let verdicts = match self.book_in(&session, orders).await {
            // These errors do not apply to replays in the batch, so each purchase is checked on its own.
            Err(StoreError::Conflict) => vec![Verdict::Conflict; orders.len()],
            Err(StoreError::Rejected(_)) => vec![Verdict::Rejected; orders.len()],
            applied => applied?,
        };
        if let Some(gate) = &self.gate {
            gate.booked(verdicts.iter().filter_map(Verdict::order));
        }
        Ok(verdicts)
    }
}

impl StockWriter {
    /// Runs the critical section for `orders`, and records it in the sale's results.
    pub(crate) async fn book_in(&self, session: &Session<'_>, orders: &[Arc<NewOrder>]) -> Applied {
        if !self.outdated.is_set() {
            self.recorder.count_batch(orders.len());
        }
        let change = Change::Book(orders);
        let critical_section = async {
            let applied = self.run_strategy(session, &change).await;
            if matches!(applied, Err(StoreError::Conflict)) {
                count_conflict();
            }
            if let Some(order) = applied.iter().flatten().find_map(Verdict::order) {
                self.store.confirm(order);
            }
            applied
        };
        self.recorder.observe(critical_section).await
    }

    /// Runs the critical section for any other change.
    pub(crate) async fn apply(&self, change: &Change<'_>) -> Applied {
        let session = Session::new(&self.store, Workload::Stock(self.activity.id));
        if let Some(gate) = &self.gate {
            gate.adopt(&self.closed_from_earlier_periods(change)).await;
        }
        match self.run_strategy(&session, change).await {
            Err(StoreError::Rejected(Rejection::Changed)) => Err(StoreError::Conflict),
            applied => applied,
        }
    }

    /// Runs the strategy, unless its period is known to have ended.
    async fn run_strategy(&self, session: &Session<'_>, change: &Change<'_>) -> Applied {
        if self.outdated.is_set() {
            return Err(Rejection::Changed.into());
        }
        let applied = self.strategy.apply(session, &self.activity, change).await;
        if matches!(applied, Err(StoreError::Rejected(Rejection::Changed))) {
            self.outdated.set();
        }
        let lacks_lock = matches!(
            applied,
            Err(StoreError::Unavailable(Outage::LockServer)
                | StoreError::TimedOut(BusyCause::LockWait))
        );
        self.lacks_lock.store(lacks_lock, Ordering::Relaxed);
        applied
    }

    /// Returns the orders that `change` closes, and that this period's gate has not admitted.
    fn closed_from_earlier_periods<'a>(&self, change: &Change<'a>) -> Vec<&'a Order> {
        let closed = match *change {
            Change::Close(orders, _) => orders,
            Change::Refund(order, _) => std::slice::from_ref(order),
            Change::Book(_) | Change::Pay(_) | Change::Correct(_) | Change::CorrectAll(_) => &[],
        };
        let began_at = self.activity.period.began_at;
        let is_earlier = |order: &&Order| Some(order.created_at) <= began_at;
        closed.iter().filter(is_earlier).collect()
    }

    pub(crate) fn start_deducting(self: Arc<Self>) -> Deductions {
        let size = self.activity.batch_size();
        Batcher::new("payment", size, transactions_max(size), move |payments| {
            Arc::clone(&self).pay_batch(payments)
        })
    }

    async fn pay_batch(self: Arc<Self>, payments: Vec<(Order, Payment)>) -> Applied {
        let verdicts = self.apply(&Change::Pay(&payments)).await?;
        let written = verdicts.iter().filter_map(Verdict::order);
        let closed = written.filter(|order| !order.is_live()).count();
        metrics::counter!(metric::ORDERS_CLOSED, "reason" => SOLD_OUT_REASON)
            .increment(closed as u64);
        Ok(verdicts)
    }
}
