//! Servers that only take time and fail. The checkouts before them, and the pool's permits, are the real ones.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use crate::app::checkout::{Checkout, Path};
use crate::app::deduplicate::{Database, Precheck, Replays};
use crate::app::lock;
use crate::app::outdated::Outdated;
use crate::app::queue::{Booker, Queue};
use crate::app::rate_limit::RateLimiter;
use crate::app::reserve::{Reserver, Settlement};
use crate::domain::activity::{Activity, ActivityState, Sku, UserId};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{Line, NewOrder, Order, OrderId, OrderState, Verdict};
use crate::domain::outcome::Outcome;
use crate::gate::{Admission, GateError};
use crate::store::{
    BatchPermit, Dialect, Fence, Lane, Permits, Stock, StoreError, Tickets, Units, Workload,
};
use crate::strategy::Applied;

pub(super) const SECOND: Duration = Duration::from_secs(1);
/// The longest wait for a row lock or a write permit.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
const START: Timestamp = Timestamp::constant(32_000_000_000, 0);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Strategy {
    Database,
    Gate,
    Lock,
}

#[derive(Debug, Clone)]
pub(super) struct Setup {
    pub sales: usize,
    /// The rows of this many of the sales stay locked.
    pub blocked: usize,
    pub pool: usize,
    pub strategy: Strategy,
    pub batch_size: usize,
    pub stock: usize,
    /// A booking takes one for its read, and one for its write.
    pub round_trip: Duration,
    /// The database does not respond in this period after the start.
    pub stall: Range<Duration>,
    pub queue_wait: Duration,
    pub closes_after: Duration,
    /// The connection of each batch with several orders fails while it commits.
    pub loses_commits: bool,
}

#[derive(Debug)]
struct Servers {
    setup: Setup,
    permits: Permits,
    started: Instant,
    orders: Mutex<HashMap<Uuid, HashMap<OrderId, Order>>>,
}

/// The strategy and the gate of one sale.
#[derive(Debug)]
struct SaleServers {
    servers: Arc<Servers>,
    id: Uuid,
    is_blocked: bool,
    distributed_lock: tokio::sync::Mutex<()>,
    /// The purchases that have taken a unit at the gate.
    reserved: Mutex<HashSet<OrderId>>,
}

pub(super) struct Sale {
    pub checkout: Arc<Checkout>,
    servers: Arc<SaleServers>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Response {
    Booked,
    SoldOut,
    Refused,
    /// The sale has ended, or the outcome is unknown.
    Other,
}

fn sku() -> Sku {
    "tea".to_string().try_into().unwrap()
}

impl Setup {
    pub(super) fn start(&self) -> Vec<Arc<Sale>> {
        let servers = Arc::new(Servers {
            setup: self.clone(),
            permits: Permits::new(Dialect::Postgres, self.pool),
            started: Instant::now(),
            orders: Mutex::default(),
        });
        let replays = Arc::new(Replays::new(servers.clone()));
        let start = |number| Arc::new(Sale::start(number, &servers, &replays));
        (0..self.sales).map(start).collect()
    }
}

impl Servers {
    async fn round_trip(&self) {
        sleep(self.setup.round_trip).await;
        if self.setup.stall.contains(&self.started.elapsed()) {
            sleep_until(self.started + self.setup.stall.end).await;
        }
    }

    async fn statement(&self, lane: Lane<'_>) -> Result<(), StoreError> {
        let _permit = self.permits.for_statement(lane).await?;
        self.round_trip().await;
        Ok(())
    }

    fn sold(&self, sale: Uuid) -> usize {
        lock(&self.orders).get(&sale).map_or(0, HashMap::len)
    }
}

#[async_trait]
impl Database for Servers {
    fn permits(&self) -> &Permits {
        &self.permits
    }

    fn can_encode(&self, _text: &str) -> bool {
        true
    }

    async fn stock_in(&self, lane: Lane<'_>, activity: Uuid) -> Result<Stock, StoreError> {
        let asked_at = Instant::now();
        self.statement(lane).await?;
        let total = self.setup.stock as i64;
        let sold = self.sold(activity) as i64;
        let units = Units {
            total,
            left: total - sold,
            version: sold,
        };
        Ok(Stock {
            period: 0,
            state: ActivityState::Open,
            opens_at: START,
            closes_at: START + self.setup.closes_after,
            now: START + self.started.elapsed(),
            asked_at,
            skus: BTreeMap::from([(sku(), units)]),
            fence: Fence {
                generation: 0,
                token: 0,
            },
        })
    }

    async fn orders_of(
        &self,
        lane: Lane<'_>,
        _activity: Uuid,
        purchases: &[Arc<NewOrder>],
    ) -> Result<Vec<Order>, StoreError> {
        if purchases.is_empty() {
            return Ok(Vec::new());
        }
        let ids = Vec::from_iter(purchases.iter().map(|it| it.id));
        self.booked_orders(lane, &ids).await
    }

    async fn booked_orders(
        &self,
        lane: Lane<'_>,
        ids: &[OrderId],
    ) -> Result<Vec<Order>, StoreError> {
        self.statement(lane).await?;
        let orders = lock(&self.orders);
        let find = |id: &OrderId| orders.get(&id.activity)?.get(id).cloned();
        Ok(ids.iter().filter_map(find).collect())
    }

    async fn buyers(
        &self,
        lane: Lane<'_>,
        activity: Uuid,
        _since: (Timestamp, Uuid),
        _limit: i64,
    ) -> Result<Vec<(Timestamp, Uuid, UserId)>, StoreError> {
        self.statement(lane).await?;
        let orders = lock(&self.orders);
        let orders = orders.get(&activity).into_iter().flat_map(HashMap::values);
        Ok(orders
            .map(|it| (it.created_at, it.id.purchase, it.user_id.clone()))
            .collect())
    }
}

#[async_trait]
impl Booker for SaleServers {
    async fn book(
        &self,
        permit: &BatchPermit,
        tickets: Tickets,
        orders: &[Arc<NewOrder>],
    ) -> Applied {
        let Servers { setup, permits, .. } = &*self.servers;
        let lane = Lane::Batch(permit);
        let last_deadline = tickets.last_deadline().unwrap();
        let mut began = None;
        let mut _lock = None;
        if setup.strategy == Strategy::Lock {
            let acquired = timeout_at(last_deadline, self.distributed_lock.lock()).await;
            let acquired = acquired.ok().filter(|_| tickets.claim_all());
            _lock = Some(acquired.ok_or(StoreError::TimedOut(BusyCause::LockWait))?);
            began = Some(Instant::now());
        }
        self.servers.statement(lane).await?;
        if self.servers.started.elapsed() >= setup.closes_after {
            return Ok(vec![Verdict::Rejected; orders.len()]);
        }

        let wait = LOCK_TIMEOUT.min(last_deadline - Instant::now());
        let _write = permits
            .for_write(lane, Workload::Stock(self.id), wait)
            .await?;
        let _connection = permits.for_statement(lane).await?;
        if !tickets.claim_all() {
            return Err(StoreError::TimedOut(BusyCause::SlowDatabase));
        }
        let began = began.unwrap_or_else(Instant::now);
        if self.is_blocked {
            sleep(LOCK_TIMEOUT).await;
            return Err(StoreError::TimedOut(BusyCause::LockWait));
        }
        self.servers.round_trip().await;

        if setup.loses_commits && orders.len() > 1 {
            return Err(StoreError::MayHaveCommitted);
        }

        let mut stored = lock(&self.servers.orders);
        let stored = stored.entry(self.id).or_default();
        let decide = |(index, purchase): (usize, &Arc<NewOrder>)| {
            if !tickets.claim(index) {
                return Verdict::Expired;
            }
            assert!(
                began < tickets.0[index].deadline,
                "a purchase was booked after its deadline"
            );
            if stored.contains_key(&purchase.id) {
                return Verdict::Duplicate;
            }
            if stored.len() == setup.stock {
                return Verdict::SoldOut;
            }
            let order = purchase.into_order(OrderState::PendingPayment, START);
            stored.insert(order.id, order.clone());
            Verdict::Written(order)
        };
        Ok(orders.iter().enumerate().map(decide).collect())
    }
}

#[async_trait]
impl Reserver for SaleServers {
    async fn admit(
        &self,
        order: &Arc<NewOrder>,
        _deadline: Instant,
    ) -> Result<Option<Admission>, Refusal> {
        sleep(self.servers.setup.round_trip).await;
        let mut reserved = lock(&self.reserved);
        Ok(Some(if reserved.contains(&order.id) {
            Admission::Replay
        } else if reserved.len() == self.servers.setup.stock {
            Admission::SoldOut(sku())
        } else {
            reserved.insert(order.id);
            Admission::Admitted
        }))
    }

    async fn reservations(&self, orders: &[Arc<NewOrder>]) -> Vec<bool> {
        vec![false; orders.len()]
    }

    async fn accepted(&self, _id: OrderId) -> Result<Option<Order>, GateError> {
        Ok(None)
    }

    async fn units_left(&self, _order: &NewOrder, _sku: &Sku) -> i64 {
        0
    }

    async fn withdraw(&self, order: &NewOrder, _requested_at: Instant) -> bool {
        lock(&self.reserved).remove(&order.id)
    }

    async fn settle(&self, order: &NewOrder, settlement: Settlement<'_>) {
        if let Settlement::Release(_) | Settlement::Reject(_) = settlement {
            lock(&self.reserved).remove(&order.id);
        }
    }
}

impl Sale {
    fn start(number: usize, servers: &Arc<Servers>, replays: &Arc<Replays>) -> Self {
        let setup = &servers.setup;
        let activity: Activity = serde_json::from_value(json!({
            "id": Uuid::from_u128(number as u128),
            "strategy": match setup.strategy {
                Strategy::Database => "db-conditional-update",
                Strategy::Gate => "redis-lua",
                Strategy::Lock => "redis-set-nx",
            },
            "skus": [{"sku": sku(), "stock": setup.stock}],
            "batch_max": setup.batch_size,
            "opens_at": START,
            "closes_at": START + setup.closes_after,
        }))
        .unwrap();
        let own = Arc::new(SaleServers {
            servers: Arc::clone(servers),
            id: activity.id,
            is_blocked: number < setup.blocked,
            distributed_lock: tokio::sync::Mutex::default(),
            reserved: Mutex::default(),
        });

        let gate = (setup.strategy == Strategy::Gate).then(|| own.clone() as Arc<dyn Reserver>);
        let precheck = Precheck::new(
            &activity,
            servers.clone(),
            gate.clone(),
            None,
            Outdated::default(),
        );
        let last_read = Arc::clone(precheck.last_read());
        let tasks = TaskTracker::new();
        let queue = Queue::new(
            &activity,
            setup.queue_wait,
            last_read,
            servers.clone(),
            own.clone(),
            tasks.clone(),
        );
        let checkout = Checkout {
            rate_limiter: RateLimiter::new(&activity, None),
            activity: Arc::new(activity),
            precheck,
            replays: Arc::clone(replays),
            queue: Arc::new(queue),
            path: gate.map_or(Path::Direct, Path::Gated),
            tasks,
        };
        Self {
            checkout: Arc::new(checkout),
            servers: own,
        }
    }

    pub(super) fn sold(&self) -> usize {
        self.servers.servers.sold(self.servers.id)
    }

    pub(super) fn reserved(&self) -> usize {
        lock(&self.servers.reserved).len()
    }

    pub(super) fn order(&self, buyer: usize) -> Arc<NewOrder> {
        let id = OrderId {
            activity: self.servers.id,
            purchase: Uuid::from_u128(buyer as u128),
        };
        let lines = vec![Line {
            sku: sku(),
            quantity: 1,
        }];
        let user = buyer.to_string().try_into().unwrap();
        Arc::new(NewOrder { id, user, lines })
    }

    pub(super) async fn try_to_buy(&self, buyer: usize) -> Result<Outcome, Refusal> {
        self.checkout.buy(&self.order(buyer), Instant::now()).await
    }

    pub(super) async fn buy(&self, buyer: usize) -> Response {
        match self.try_to_buy(buyer).await {
            Ok(_) => Response::Booked,
            Err(Refusal::SoldOut { .. }) => Response::SoldOut,
            Err(Refusal::Busy { .. } | Refusal::Limited { .. }) => Response::Refused,
            Err(Refusal::ActivityEnded { .. } | Refusal::OutcomeUnknown) => Response::Other,
            Err(refusal) => panic!("{refusal:?}"),
        }
    }

    /// A payment reads its order, and then writes.
    pub(super) async fn pay(&self) -> Result<(), StoreError> {
        let servers = &self.servers.servers;
        servers.statement(Lane::Shared).await?;
        let workload = Workload::Payment(self.servers.id);
        let _write = servers
            .permits
            .for_write(Lane::Shared, workload, LOCK_TIMEOUT)
            .await?;
        servers.statement(Lane::Shared).await
    }
}
