//! Decides replays and refusals from one database read that concurrent purchases share.
//!
//! The reads are ordered: reservations, then stock, then orders. A reservation that has just become
//! an order is therefore found, and the buyer of the last unit is never told that it is sold out.

mod buyer_index;
mod database;
mod last_read;
mod replays;

use std::sync::Arc;
use std::time::Duration;

use buyer_index::BuyerIndex;
pub(super) use database::Database;
use jiff::Timestamp;
pub(super) use last_read::{LastRead, StockTrend};
pub(super) use replays::Replays;
use tokio::sync::Mutex;
use uuid::Uuid;

use super::batch::Batcher;
use super::outdated::Outdated;
use super::reserve::backlog::Backlog;
use super::reserve::{Reserver, Settlement};
use super::timer::Timer;
use crate::domain::activity::{Activity, Period, Sku};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order};
use crate::store::{BatchPermit, Lane, Stock, StoreError};

const BATCH_SIZE: usize = 512;
/// Purchases skip the pre-check for this long after one has found the activity open and in stock.
const SKIP_TIME: Duration = Duration::from_secs(1);

/// The existing order for a replay, `None` if the purchase may proceed, or the reason why it may
/// not.
pub(super) type Checked = Result<Option<Order>, Refusal>;

#[derive(Debug)]
pub(super) struct Precheck {
    reads: Batcher<Arc<NewOrder>, Finding>,
    skip: Timer,
    reader: Arc<Reader>,
}

#[derive(Debug)]
struct Finding {
    result: Checked,
    /// Whether Redis held a reservation for the purchase before the database was read. It is `None`
    /// without a response from Redis.
    was_reserved: Option<bool>,
}

#[derive(Debug)]
struct Reader {
    activity: Uuid,
    opens_at: Timestamp,
    period: Period,
    outdated: Outdated,
    database: Arc<dyn Database>,
    gate: Option<Arc<dyn Reserver>>,
    backlog: Option<Arc<Backlog>>,
    skip: Timer,
    last_read: Arc<LastRead>,
    buyers: Mutex<BuyerIndex>,
}

impl Precheck {
    pub(crate) fn new(
        activity: &Activity,
        database: Arc<dyn Database>,
        gate: Option<Arc<dyn Reserver>>,
        backlog: Option<Arc<Backlog>>,
        outdated: Outdated,
    ) -> Self {
        let skip = Timer::expired();
        let reader = Arc::new(Reader {
            activity: activity.id,
            opens_at: activity.opens_at,
            period: activity.period,
            outdated,
            database,
            gate,
            backlog,
            skip: skip.clone(),
            last_read: Arc::default(),
            buyers: Mutex::new(BuyerIndex::new(activity.id)),
        });
        let shared = Arc::clone(&reader);
        let reads = Batcher::with_permits("look", BATCH_SIZE, 1, move || {
            let reader = Arc::clone(&shared);
            async move {
                // A gate is read first, and a slow Redis must not occupy the database's pool.
                let permit = match reader.gate {
                    Some(_) => None,
                    None => Some(reader.database.permits().for_batch().await),
                };
                move |orders| Arc::clone(&reader).read(permit.clone(), orders)
            }
        });
        Self {
            reads,
            skip,
            reader,
        }
    }

    /// Returns whether a read has found the loaded settings to be those with which the activity has opened.
    pub(crate) fn has_seen_opening(&self) -> bool {
        self.last_read().get().is_some_and(|it| it.has_opened())
    }

    /// Returns whether the purchase is likely to succeed, so that a pre-check would be wasted.
    ///
    /// While the pool is busy, even an old read is enough for sync booking, which checks everything again.
    /// Otherwise, each of many sales would wait for the pool twice per batch. A user id that the database may
    /// be unable to store is always checked, because async booking would accept it. So is every purchase at a
    /// gate that does not know the buyers of earlier periods.
    pub(crate) fn can_skip(&self, order: &NewOrder) -> bool {
        let Reader {
            database,
            gate,
            backlog,
            last_read,
            period,
            ..
        } = &*self.reader;
        if gate.is_some() && period.began_at.is_some() {
            return false;
        }
        let spares_the_pool = || backlog.is_none() && database.permits().are_taken();
        (self.skip.is_pending() || spares_the_pool())
            && last_read.get().is_some_and(|stock| !stock.rules_out(order))
            && database.can_encode(order.user.as_ref())
    }

    pub(crate) fn last_read(&self) -> &Arc<LastRead> {
        &self.reader.last_read
    }

    /// Checks a purchase against a read that starts after this call.
    pub(crate) async fn check(&self, order: &Arc<NewOrder>) -> Checked {
        self.find(order).await?.result
    }

    /// Checks a purchase that has just arrived. One that has a reservation from an earlier request
    /// proceeds even without stock: if it were refused here, it could still be booked once units
    /// are returned. Likewise, a queued purchase outlasts a pause and the closing time.
    pub(crate) async fn check_on_arrival(&self, order: &Arc<NewOrder>) -> Checked {
        let mut finding = self.find(order).await?;
        // A concurrent duplicate may have been queued between the read of Redis and the closing.
        if self.reader.backlog.is_some()
            && matches!(finding.result, Err(Refusal::ActivityEnded { .. }))
        {
            finding = self.find(order).await?;
        }
        let may_be_booked_later = match finding.result {
            Err(Refusal::SoldOut { .. }) => true,
            Err(Refusal::ActivityEnded { .. } | Refusal::ActivityPaused) => {
                self.reader.backlog.is_some()
            }
            _ => false,
        };
        if !may_be_booked_later {
            return finding.result;
        }
        match (finding.was_reserved, &self.reader.backlog) {
            (Some(true), _) => Ok(None),
            (None, Some(backlog)) if backlog.is_known().await? => Err(Refusal::OutcomeUnknown),
            _ => finding.result,
        }
    }

    async fn find(&self, order: &Arc<NewOrder>) -> Result<Finding, Refusal> {
        if self.reader.outdated.is_set() {
            return Err(BusyCause::ActivityChanged.into());
        }
        let mut finding = self.reads.submit(Arc::clone(order)).await?;
        if finding.result.is_err() {
            self.skip.set(Duration::ZERO);
        }

        // The refusal is final, but a reservation could be booked once the user's other order ends.
        if let (Err(Refusal::AlreadyPurchased { .. }), Some(true), Some(gate)) =
            (&finding.result, finding.was_reserved, &self.reader.gate)
        {
            if self.reader.backlog.is_some() {
                finding.result = Err(Refusal::OutcomeUnknown);
            } else {
                gate.settle(order, Settlement::Release(NewOrder::clone(order)))
                    .await;
            }
        }
        Ok(finding)
    }
}

impl Reader {
    async fn read(
        self: Arc<Self>,
        permit: Option<BatchPermit>,
        purchases: Vec<Arc<NewOrder>>,
    ) -> Result<Vec<Finding>, StoreError> {
        let reservations = match &self.gate {
            Some(gate) => gate.reservations(&purchases).await,
            None => Vec::new(),
        };
        let permit = match permit {
            Some(permit) => permit,
            None => self.database.permits().for_batch().await,
        };
        let lane = Lane::Batch(&permit);
        let stock = self.database.stock_in(lane, self.activity).await?;
        // With another opening time, it may even be a new activity with the same id.
        if stock.period != self.period.number || stock.opens_at != self.opens_at {
            self.outdated.set();
            let finding = || Finding {
                result: Err(BusyCause::ActivityChanged.into()),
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
                result: decide(purchase, &stock, &orders),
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
        if self
            .backlog
            .as_ref()
            .is_some_and(|backlog| backlog.was_seen())
        {
            return self
                .database
                .orders_of(lane, self.activity, purchases)
                .await;
        }

        let mut buyers = self.buyers.lock().await;
        let unavailable: Vec<&Sku> = purchases
            .iter()
            .filter_map(|purchase| unavailable_sku(purchase, stock))
            .collect();
        if !unavailable.is_empty() {
            buyers
                .refresh(&*self.database, lane, stock, &unavailable)
                .await?;
        }

        let candidates: Vec<_> = purchases
            .iter()
            .filter(|purchase| {
                unavailable_sku(purchase, stock).is_none() || buyers.may_contain(purchase)
            })
            .cloned()
            .collect();
        self.database
            .orders_of(lane, self.activity, &candidates)
            .await
    }
}

/// Checks, in order of precedence: a replay, the user's other order, the activity's phase, and the
/// stock.
pub(super) fn decide(purchase: &NewOrder, stock: &Stock, orders: &[Order]) -> Checked {
    if let Some(original) = orders.iter().find(|order| order.id == purchase.id) {
        return purchase.replay_of(original.clone()).map(Some);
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
