//! Runs the batches of one activity's purchases and payments through its strategy.

use std::sync::Arc;
use std::time::Duration;

use crate::app::batch::Batcher;
use crate::app::deduplicate::LastRead;
use crate::app::payments::Deductions;
use crate::app::reserve::gate_client::GateClient;
use crate::app::waiting::line::{Entry, Line, LockTurns, workers};
use crate::domain::activity::Activity;
use crate::domain::order::{Change, NewOrder, Order, Payment, SOLD_OUT_REASON, Verdict};
use crate::metric;
use crate::store::{BatchPermit, Session, Store, StoreError, Tickets, Workload};
use crate::strategy::{Applied, Family, Strategy};
use crate::tally::{Recorder, count_conflict};

pub(crate) type BookingLine = Line<Arc<NewOrder>, Order>;

/// Runs the activity's critical section.
#[derive(Debug)]
pub(super) struct StockWriter {
    pub activity: Arc<Activity>,
    pub store: Store,
    pub strategy: Arc<dyn Strategy>,
    pub last_read: Arc<LastRead>,
    pub queue_wait: Duration,
    pub gate_client: Option<Arc<GateClient>>,
    pub recorder: Recorder,
}

impl StockWriter {
    pub(crate) async fn apply(&self, change: &Change<'_>) -> Applied {
        let session = Session::new(&self.store, Workload::Stock(self.activity.id));
        self.strategy.apply(&session, &self.activity, change).await
    }

    /// Runs the critical section for `orders` in `session`, and records it in the sale's results.
    pub(crate) async fn book(&self, session: &Session<'_>, orders: &[Arc<NewOrder>]) -> Applied {
        self.recorder.count_batch(orders.len());
        let change = Change::Book(orders);
        let critical_section = async {
            let booked = self.strategy.apply(session, &self.activity, &change).await;
            if matches!(booked, Err(StoreError::Conflict)) {
                count_conflict();
            }
            if let Some(order) = booked.iter().flatten().find_map(Verdict::order) {
                self.store.confirm(order);
            }
            booked
        };
        self.recorder.observe(critical_section).await
    }

    pub(crate) fn start_booking(self: Arc<Self>) -> BookingLine {
        let lock_turns = LockTurns::default();
        Line::start(self.batch_size(), self.queue_wait, move || {
            let writer = Arc::clone(&self);
            let lock_turns = lock_turns.clone();
            async move {
                let (permit, lock_turn) = match writer.activity.strategy.spec().family {
                    Family::Database | Family::Gate => {
                        (writer.store.permits().for_batch().await, None)
                    }
                    Family::Lock => (
                        BatchPermit::default(),
                        Some(lock_turns.next(writer.store.permits().are_taken()).await),
                    ),
                    // A control must be free to race.
                    Family::Control => (BatchPermit::default(), None),
                };
                move |batch| {
                    let _held = &lock_turn;
                    Arc::clone(&writer).book_batch(permit.clone(), batch)
                }
            }
        })
    }

    pub(crate) fn start_deducting(self: Arc<Self>) -> Deductions {
        Batcher::new(
            "payment",
            self.batch_size(),
            workers(self.batch_size()),
            move |payments| Arc::clone(&self).pay_batch(payments),
        )
    }

    fn batch_size(&self) -> usize {
        usize::try_from(self.activity.batch_max).unwrap_or(1).max(1)
    }

    async fn pay_batch(self: Arc<Self>, payments: Vec<(Order, Payment)>) -> Applied {
        let decided = self.apply(&Change::Pay(&payments)).await?;
        let closed = decided
            .iter()
            .filter_map(Verdict::order)
            .filter(|order| !order.is_live());
        metrics::counter!(metric::ORDERS_CLOSED, "reason" => SOLD_OUT_REASON)
            .increment(closed.count() as u64);
        Ok(decided)
    }

    async fn book_batch(
        self: Arc<Self>,
        permit: BatchPermit,
        batch: Vec<Entry<Arc<NewOrder>>>,
    ) -> Result<Vec<Option<Order>>, StoreError> {
        let tickets = Tickets(batch.iter().map(|entry| entry.ticket.clone()).collect());
        let orders = Vec::from_iter(batch.into_iter().map(|entry| entry.purchase));
        // After the sell-out, queued purchases share a fresh pre-check instead of each taking the lock.
        if orders.iter().all(|order| self.last_read.rules_out(order)) {
            return Ok(vec![None; orders.len()]);
        }

        let session = Session::for_batch(&self.store, self.activity.id, &permit, tickets);
        let booked = match self.book(&session, &orders).await {
            // These refusals do not apply to replays in the batch, so each purchase is checked on
            // its own.
            Err(StoreError::Conflict | StoreError::Rejected(_)) => vec![None; orders.len()],
            applied => applied?.iter().map(|it| it.order().cloned()).collect(),
        };
        if let Some(client) = &self.gate_client {
            client.gate.booked(booked.iter().flatten());
        }
        Ok(booked)
    }
}
