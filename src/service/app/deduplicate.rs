//! Decides replays and refusals from one database read that concurrent purchases share.
//!
//! The reads are ordered: reservations, then stock, then orders. A reservation that has just become
//! an order is therefore found, and the buyer of the last unit is never told that it is sold out.

mod buyer_index;
mod last_read;
mod replays;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use buyer_index::BuyerIndex;
use jiff::Timestamp;
pub(super) use last_read::LastRead;
pub(super) use replays::Replays;
use tokio::sync::Mutex;
use uuid::Uuid;

use super::batch::Batcher;
use super::limit::concurrency::Limits;
use super::reserve::backlog::Backlog;
use super::reserve::gate_client::GateClient;
use super::timer::Timer;
use crate::domain::activity::{Activity, Sku};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order};
use crate::store::{BatchPermit, Lane, Stock, Store, StoreError};

const BATCH_SIZE: usize = 512;
/// Purchases skip the pre-check for this long after one has found the activity open and in stock.
const SKIP_TIME: Duration = Duration::from_secs(1);

/// The existing order for a replay, `None` if the purchase may proceed, or the reason why it may
/// not.
pub(super) type Verdict = Result<Option<Order>, Refusal>;

#[derive(Debug)]
pub(super) struct Precheck {
    reads: Batcher<Arc<NewOrder>, Finding>,
    skip: Timer,
    backlog: Option<Arc<Backlog>>,
    reader: Arc<Reader>,
}

#[derive(Debug)]
struct Finding {
    verdict: Verdict,
    /// Whether Redis held a reservation for the purchase before the database was read. It is `None`
    /// without a response from Redis.
    was_reserved: Option<bool>,
}

#[derive(Debug)]
struct Reader {
    activity: Uuid,
    opens_at: Timestamp,
    is_outdated: AtomicBool,
    store: Store,
    gate: Option<Arc<GateClient>>,
    skip: Timer,
    last_read: Arc<LastRead>,
    buyers: Mutex<BuyerIndex>,
}

impl Precheck {
    pub(crate) fn new(
        activity: &Activity,
        store: Store,
        gate: Option<Arc<GateClient>>,
        limits: Arc<Limits>,
    ) -> Self {
        let skip = Timer::expired();
        let backlog = gate.as_ref().and_then(|gate| gate.backlog.clone());
        let reader = Arc::new(Reader {
            activity: activity.id,
            opens_at: activity.opens_at,
            is_outdated: AtomicBool::new(false),
            store,
            gate,
            skip: skip.clone(),
            last_read: Arc::new(LastRead::new(limits)),
            buyers: Mutex::new(BuyerIndex::new(activity.id)),
        });
        let shared = Arc::clone(&reader);
        let reads = Batcher::taking_turns("look", BATCH_SIZE, 1, move || {
            let reader = Arc::clone(&shared);
            async move {
                // A gate is read first, and a slow Redis must not occupy the database's pool.
                let turn = match reader.gate {
                    Some(_) => None,
                    None => Some(reader.store.permits().for_batch().await),
                };
                move |orders| Arc::clone(&reader).read(turn.clone(), orders)
            }
        });
        Self {
            reads,
            skip,
            backlog,
            reader,
        }
    }

    /// Returns whether the stored activity has another opening time than the one that was loaded.
    /// It may then be a new activity with the same id, so every check fails with `Busy`.
    pub(crate) fn is_outdated(&self) -> bool {
        self.reader.is_outdated.load(Ordering::Relaxed)
    }

    /// Returns whether the purchase is likely to succeed, so that a pre-check would be wasted.
    ///
    /// While the pool is busy, even an old read is enough for sync booking, which checks everything again.
    /// Otherwise, each of many sales would need two turns for a batch.
    pub(crate) fn can_skip(&self, order: &NewOrder) -> bool {
        let saves_a_turn = || {
            self.backlog.is_none()
                && self.reader.store.permits().are_taken()
                && self.last_read().exists()
                && !self.is_outdated()
        };
        (self.skip.is_pending() || saves_a_turn()) && !self.last_read().rules_out(order)
    }

    pub(crate) fn last_read(&self) -> &Arc<LastRead> {
        &self.reader.last_read
    }

    /// Checks a purchase against a read that starts after this call.
    pub(crate) async fn check(&self, order: &Arc<NewOrder>) -> Verdict {
        self.find(order).await?.verdict
    }

    /// Checks a purchase that has just arrived. One that has a reservation from an earlier request
    /// proceeds even without stock: if it were refused here, it could still be booked once units
    /// are returned. Likewise, a queued purchase outlasts a pause and the closing time.
    pub(crate) async fn check_on_arrival(&self, order: &Arc<NewOrder>) -> Verdict {
        let mut finding = self.find(order).await?;
        // A concurrent duplicate may have been queued between the read of Redis and the closing.
        if self.backlog.is_some() && matches!(finding.verdict, Err(Refusal::ActivityEnded { .. })) {
            finding = self.find(order).await?;
        }
        let may_be_booked_later = match finding.verdict {
            Err(Refusal::SoldOut { .. }) => true,
            Err(Refusal::ActivityEnded { .. } | Refusal::ActivityPaused) => self.backlog.is_some(),
            _ => false,
        };
        if !may_be_booked_later {
            return finding.verdict;
        }
        match (finding.was_reserved, &self.backlog) {
            (Some(true), _) => Ok(None),
            (None, Some(backlog)) if backlog.is_known().await? => Err(Refusal::OutcomeUnknown),
            _ => finding.verdict,
        }
    }

    async fn find(&self, order: &Arc<NewOrder>) -> Result<Finding, Refusal> {
        let mut finding = self.reads.submit(Arc::clone(order)).await?;
        if finding.verdict.is_err() {
            self.skip.set(Duration::ZERO);
        }

        // The refusal is final, but a reservation could be booked once the user's other order ends.
        if let (Err(Refusal::AlreadyPurchased { .. }), Some(true), Some(client)) =
            (&finding.verdict, finding.was_reserved, &self.reader.gate)
        {
            if self.backlog.is_some() {
                finding.verdict = Err(Refusal::OutcomeUnknown);
            } else {
                client.gate.ended(&[NewOrder::clone(order)]).await;
            }
        }
        Ok(finding)
    }
}

impl Reader {
    async fn read(
        self: Arc<Self>,
        turn: Option<BatchPermit>,
        purchases: Vec<Arc<NewOrder>>,
    ) -> Result<Vec<Finding>, StoreError> {
        let reservations = match &self.gate {
            Some(gate) => gate.reservations(&purchases).await,
            None => Vec::new(),
        };
        let permit = match turn {
            Some(permit) => permit,
            None => self.store.permits().for_batch().await,
        };
        let lane = Lane::Batch(&permit);
        let stock = self.store.stock_in(lane, self.activity).await?;
        if stock.opens_at != self.opens_at {
            self.is_outdated.store(true, Ordering::Relaxed);
            let finding = || Finding {
                verdict: Err(BusyCause::ActivityChanged.into()),
                was_reserved: None,
            };
            return Ok(purchases.iter().map(|_| finding()).collect());
        }
        self.last_read.record(&stock);
        let orders = self.existing_orders(lane, &purchases, &stock).await?;

        self.skip.set(skip_time(&stock));

        let findings = purchases
            .iter()
            .enumerate()
            .map(|(index, purchase)| Finding {
                verdict: decide(purchase, &stock, &orders),
                was_reserved: reservations.get(index).copied(),
            });
        Ok(findings.collect())
    }

    /// Queries orders only for buyers who may have one or may get one. A spike before the opening
    /// or after the sell-out therefore costs just the read of the stock.
    async fn existing_orders(
        &self,
        lane: Lane<'_>,
        purchases: &[Arc<NewOrder>],
        stock: &Stock,
    ) -> Result<Vec<Order>, StoreError> {
        // The index cannot catch up while a backlog drains, and trying would slow the consumers.
        let backlog = self.gate.as_ref().and_then(|gate| gate.backlog.as_ref());
        if backlog.is_some_and(|backlog| backlog.was_seen()) {
            return self.store.orders_of(lane, self.activity, purchases).await;
        }

        let mut buyers = self.buyers.lock().await;
        let unavailable: Vec<&Sku> = purchases
            .iter()
            .filter_map(|purchase| unavailable_sku(purchase, stock))
            .collect();
        if !unavailable.is_empty() {
            buyers
                .refresh(&self.store, lane, stock, &unavailable)
                .await?;
        }

        let candidates: Vec<_> = purchases
            .iter()
            .filter(|purchase| {
                unavailable_sku(purchase, stock).is_none() || buyers.may_contain(purchase)
            })
            .cloned()
            .collect();
        self.store.orders_of(lane, self.activity, &candidates).await
    }
}

/// Checks, in order of precedence: a replay, the user's other order, the activity's phase, and the
/// stock.
pub(super) fn decide(purchase: &NewOrder, stock: &Stock, orders: &[Order]) -> Verdict {
    if let Some(original) = orders.iter().find(|order| order.id == purchase.id) {
        if original.lines != purchase.lines {
            return Err(Refusal::IdempotencyKeyReused);
        }
        return Ok(Some(original.clone()));
    }

    let mut live = orders.iter().filter(|order| order.is_live());
    if let Some(other) = live.find(|order| order.user_id == purchase.user) {
        return Err(Refusal::AlreadyPurchased {
            order_id: other.id,
            status: other.status,
        });
    }

    stock.check_open()?;
    match stock.short_of(&purchase.lines) {
        Some(sku) => Err(Refusal::SoldOut {
            sku: sku.clone(),
            left: stock.left_of(sku),
        }),
        None => Ok(None),
    }
}

/// Returns a SKU of the purchase that cannot be sold now. Any original of a replay contains that
/// SKU too.
fn unavailable_sku<'a>(purchase: &'a NewOrder, stock: &Stock) -> Option<&'a Sku> {
    let is_closed = stock.check_open().is_err();
    let first = purchase.lines.first().map(|line| &line.sku);
    stock
        .short_of(&purchase.lines)
        .or(first.filter(|_| is_closed))
}

/// Returns how long pre-checks may be skipped. They resume a second before the activity closes.
fn skip_time(stock: &Stock) -> Duration {
    let has_units = stock.skus.values().any(|units| units.left > 0);
    if !has_units || stock.check_open().is_err() {
        return Duration::ZERO;
    }
    let remaining =
        Duration::try_from(stock.closes_at.duration_since(stock.now)).unwrap_or_default();
    SKIP_TIME.min(remaining.saturating_sub(SKIP_TIME))
}
