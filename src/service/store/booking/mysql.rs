//! Books a batch on MariaDB and MySQL with one [`Script`].
//!
//! The script assumes that every order is new. If the insert of the orders meets a duplicate, the
//! transaction continues with an insert that skips duplicates, and a second script for the orders that
//! remain. Any other error ends it.

use std::fmt::from_fn;

use uuid::Uuid;

use super::{BookingBatch, Commit, in_insertion_order, keep_inserted};
use crate::domain::activity::Sku;
use crate::domain::order::{Transition, Verdict};
use crate::store::dialect::to_json;
use crate::store::event::EventRow;
use crate::store::script::{Literal, Script, Stop};
use crate::store::tag::{INSERT_ORDERS, LOCK_STOCK, WRITE_STOCK};
use crate::store::{Fence, StockWrite, StoreError, Tx, Written};

impl Tx {
    /// Writes the batch's orders, events and stock counts, and returns a verdict per purchase.
    pub(in crate::store) async fn book_with_script(
        &mut self,
        mut batch: BookingBatch<'_>,
        write: StockWrite,
        commit: Commit,
    ) -> Result<Vec<Verdict>, StoreError> {
        let is_written = self.written_condition(&batch, write, commit);
        let mut script = self.script();
        batch.push_orders(&mut script);
        self.push_effects(&mut script, &batch, write, &is_written);
        let mut result = self.run_script(script, &batch.ids(), commit).await;

        if matches!(result, Err(Stop::Duplicate)) {
            let orders = in_insertion_order(&batch.verdicts);
            let inserted = self
                .insert_orders(&orders, Transition::Book.target())
                .await?;
            batch.verdicts = keep_inserted(batch.verdicts, &inserted);

            let mut script = self.script();
            self.push_effects(&mut script, &batch, write, &is_written);
            result = self.run_script(script, &batch.ids(), commit).await;
        }

        match result {
            Ok(()) => Ok(batch.verdicts),
            Err(Stop::Assertion) => Err(write.rejected()),
            Err(stop) => Err(stop.into()),
        }
    }

    /// Returns the condition that a stock write has matched its row in time.
    ///
    /// As on PostgreSQL, a write under a distributed lock without a fence has no time limit. A step
    /// of the database's clock would reject it, and so hide that the lock was lost.
    fn written_condition(
        &self,
        batch: &BookingBatch<'_>,
        write: StockWrite,
        commit: Commit,
    ) -> String {
        let holds_database_lock = commit == Commit::Auto && !self.is_begin_pending;
        if matches!(write, StockWrite::Absolute) && !holds_database_lock {
            return "ROW_COUNT() = 1".to_string();
        }
        let deadline = batch.stock.now.as_millisecond() + super::AGE_MAX_MS;
        self.dialect
            .render(&format!("ROW_COUNT() = 1 AND {{now}} < {deadline}"))
    }

    /// Appends the events and the stock writes, each of which must meet `is_written`.
    fn push_effects(
        &self,
        script: &mut Script,
        batch: &BookingBatch<'_>,
        write: StockWrite,
        is_written: &str,
    ) {
        batch.push_events(script);
        let is_unchanged = self.dialect.render(&self.write_condition());

        for (sku, delta) in Written::units(Transition::Book, batch.deduct, &batch.verdicts) {
            let row = format!(
                "activity_id = '{}' AND sku = {}",
                batch.activity,
                Literal(&sku)
            );
            if matches!(write, StockWrite::OneBucket) {
                push_bucket_choice(script, &row, batch.buckets);
            }
            let update = batch.stock_update(&sku, delta, write);
            script.push(format_args!(
                "{WRITE_STOCK} {update} AND {row} {is_unchanged}"
            ));
            script.assert(is_written);
        }
    }
}

impl BookingBatch<'_> {
    fn ids(&self) -> Vec<Uuid> {
        let orders = self.verdicts.iter().filter_map(Verdict::order);
        orders.map(|order| order.id.purchase).collect()
    }

    fn push_orders(&self, script: &mut Script) {
        if self.is_empty() {
            return;
        }
        let activity = self.activity;
        let state = Transition::Book.target();
        let created_at = self.stock.now.as_millisecond();
        let deadline = self.pay_deadline.as_millisecond();

        let rows = in_insertion_order(&self.verdicts).into_iter().map(|order| {
            let id = order.id.purchase;
            let user = Literal(&order.user_id);
            let cart = Literal(to_json(&order.lines));
            from_fn(move |f| {
                write!(
                    f,
                    "'{id}', '{activity}', {user}, {user}, '{state}', {cart}, \
                     {created_at}, {deadline}, {deadline}"
                )
            })
        });
        let insert = format!(
            "{INSERT_ORDERS} INSERT INTO orders \
             (id, activity_id, user_id, live_key, state, cart, created_at, pay_deadline, due_at)"
        );
        script.push_insert(&insert, rows);
        script.expect_duplicates();
    }

    fn push_events(&self, script: &mut Script) {
        if self.is_empty() {
            return;
        }
        let due_at = self.events_due_ms;
        let rows = self
            .verdicts
            .iter()
            .filter_map(Verdict::order)
            .map(|order| {
                let EventRow { id, payload, .. } = EventRow::new(order, None);
                let payload = Literal(payload);
                from_fn(move |f| write!(f, "'{id}', '{}', {payload}, {due_at}", order.id))
            });
        script.push_insert("INSERT INTO outbox (id, order_id, payload, next_at)", rows);
    }

    /// Returns an `UPDATE` up to the end of the condition of `write`.
    fn stock_update(&self, sku: &Sku, delta: i64, write: StockWrite) -> String {
        let units = -delta;
        let decrement = format!("available - {units} WHERE available >= {units}");
        let count = self.stock.left_of(sku) - units;

        let (table, change) = match write {
            StockWrite::Conditional => ("activity_sku", decrement),
            StockWrite::OneBucket | StockWrite::AllBuckets => {
                ("stock_bucket", format!("{decrement} AND bucket = @bucket"))
            }
            StockWrite::Absolute => ("activity_sku", format!("{count} WHERE TRUE")),
            StockWrite::Fenced { nonce } => {
                let Fence { generation, token } = self.stock.fence;
                let nonce = nonce.map_or(String::new(), |n| format!(" AND fence_nonce = {n}"));
                let claim = format!("fence_generation = {generation} AND fence = {token}{nonce}");
                ("activity_sku", format!("{count} WHERE {claim}"))
            }
        };
        format!("UPDATE {table} SET version = version + 1, available = {change}")
    }
}

/// Chooses a bucket as [`Tx::add_to_one_bucket`] does.
fn push_bucket_choice(script: &mut Script, of_sku: &str, buckets: i64) {
    let start = rand::random_range(0..buckets);
    script.push(format_args!("SET @bucket = {start}"));
    script.push(format_args!(
        "{LOCK_STOCK} SELECT bucket INTO @bucket FROM stock_bucket \
         WHERE {of_sku} AND bucket >= {start} AND bucket < {buckets} \
         ORDER BY bucket LIMIT 1 FOR UPDATE SKIP LOCKED"
    ));
}
