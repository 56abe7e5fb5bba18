//! Service processes under test, and an HTTP client that records its requests in a journal.

mod connection;
mod counters;
mod response;
mod terms;

use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::{LabError, Node};
use flashlock_service::domain::strategy::StrategyKind;
use futures::future::try_join_all;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use uuid::Uuid;

use self::connection::Connections;
pub(crate) use self::counters::Counters;
pub use self::counters::count_own_cpu;
pub(crate) use self::response::Attempt;
pub use self::response::Limits;
use self::response::{
    Body, Failure, is_settled, purchase_outcome, send, send_change, send_purchase,
};
use self::terms::activity_terms;
pub use self::terms::sku_name;
use crate::definition::{Design, Subject, Trial};
use crate::driver::{Accepted, Backoff, GiveUp, Retry, deadline};
use crate::journal::{Answer, Call, Change, EventKind, Journal, now, then};
use crate::remote::Remote;

/// The time limit for selling out the stock, and for retrying any one request.
pub const SALE_MAX: Duration = Duration::from_secs(15);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_millis(20);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The last group of an activity's id starts with these digits if the harness created it. The console
/// marks such activities.
pub const ID_MARKER: u32 = 0xf1a5_410c;

/// A group of service processes and a client for them.
#[derive(Debug, Clone)]
pub struct Services {
    /// The processes that receive requests.
    pub services: Vec<Arc<Node>>,
    /// The deployment that receives the requests instead, if the lab did not start it.
    remote: Option<Arc<Remote>>,
    http: reqwest::Client,
    /// The connections for purchases from the lab's processes.
    connections: Arc<Connections>,
    limits: Limits,
}

impl Services {
    /// Creates a client for running services. Retries rotate through them in this order.
    pub fn of(services: Vec<Arc<Node>>) -> Result<Self, LabError> {
        Ok(Self {
            services,
            remote: None,
            http: http_client(REQUEST_TIMEOUT)?,
            connections: Connections::new(REQUEST_TIMEOUT),
            limits: Limits::Off,
        })
    }

    /// Creates a client for a deployment that the lab did not start.
    pub fn at(remote: Remote) -> Self {
        Self {
            services: Vec::new(),
            http: remote.http.clone(),
            remote: Some(Arc::new(remote)),
            connections: Connections::new(REQUEST_TIMEOUT),
            limits: Limits::Off,
        }
    }

    pub fn remote(&self) -> Option<&Remote> {
        self.remote.as_deref()
    }

    /// Returns whether a poll learns when an order was booked, however long ago that was. Another
    /// host's clock is not comparable with this one's, so there only the time of the poll counts.
    pub(super) fn can_poll_late(&self) -> bool {
        self.remote.is_none()
    }

    /// Returns the number of processes or URLs that requests rotate through.
    pub fn endpoints(&self) -> usize {
        self.remote()
            .map_or(self.services.len(), |remote| remote.urls.len())
    }

    /// Returns the processes that receive requests.
    pub fn processes(&self) -> &[Arc<Node>] {
        &self.services
    }

    /// Sets the rate limits of the activities that this client creates.
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Returns a client with connections of its own, which abandons a request after `timeout`.
    pub(crate) fn with_timeout(&self, timeout: Duration) -> reqwest::Result<Self> {
        Ok(Self {
            http: http_client(timeout)?,
            connections: Connections::new(timeout),
            ..self.clone()
        })
    }

    /// Returns a client for the processes that `trial` uses. It shares this client's connections.
    pub fn for_trial(&self, trial: &Trial) -> Self {
        let count = trial
            .conditions
            .processes
            .map_or(self.services.len(), usize::from);
        self.through(&self.services[..count])
    }

    /// Returns a client for other processes. It shares this client's connections.
    pub fn through(&self, processes: &[Arc<Node>]) -> Self {
        Self {
            services: processes.to_vec(),
            ..self.clone()
        }
    }

    /// Creates the activity `id` for `trial`. If the strategy has a gate, loads it, as a job would before
    /// a scheduled sale.
    pub async fn open(&self, id: Uuid, trial: &Trial) -> reqwest::Result<()> {
        self.create(id, trial).await?;
        if trial.has_gate() {
            let _left_to_the_job = self.operate(id, "reconciliation").await;
            self.settle(id, usize::MAX).await;
        }
        Ok(())
    }

    /// Ends an activity, so that background jobs stop maintaining it.
    pub async fn close(&self, activity: Uuid) {
        match self.remote() {
            Some(remote) => remote.close(activity).await,
            None => drop(self.operate(activity, "close").await),
        }
    }

    /// Returns whether the activity is known to be paused.
    pub(crate) async fn is_paused(&self, activity: Uuid) -> bool {
        let url = format!("{}/v1/activities/{activity}", self.url(0));
        self.get::<Value>(&url)
            .await
            .is_ok_and(|it| it["state"] == "PAUSED")
    }

    pub(crate) async fn operate(&self, activity: Uuid, action: &str) -> reqwest::Result<()> {
        let url = format!("{}/v1/activities/{activity}/{action}", self.url(0));
        send(self.http.post(url).json(&json!({}))).await
    }

    pub(crate) async fn change_strategy(
        &self,
        activity: Uuid,
        strategy: StrategyKind,
    ) -> reqwest::Result<()> {
        let url = format!("{}/v1/activities/{activity}", self.url(0));
        let key = Uuid::new_v4().to_string();
        let request = |_| {
            let request = self.http.patch(&url).header("idempotency-key", &key);
            send(request.json(&json!({"strategy": strategy})))
        };
        prompt_retry(now()).run(request).await
    }

    /// The client chooses the id, which makes it safe to retry after a lost response.
    async fn create(&self, id: Uuid, trial: &Trial) -> reqwest::Result<()> {
        if let Some(remote) = self.remote() {
            remote.own(id);
        }
        let terms = activity_terms(id, trial, self.limits);
        let url = format!("{}/v1/activities", self.url(0));

        let request = |_| send(self.http.post(&url).json(&terms));
        match prompt_retry(now()).run(request).await {
            Err(error) if Failure::of(&error) != Failure::Conflict => Err(error),
            _ => Ok(()),
        }
    }

    /// Waits until the activity's gate agrees with its stock and no SKU has more than
    /// `live_orders_max` live orders.
    ///
    /// Gives up after [`SALE_MAX`] and leaves any remaining difference for the checks to report.
    pub async fn settle(&self, activity: Uuid, live_orders_max: usize) {
        let url = format!("{}/v1/activities/{activity}/reconciliation", self.url(0));
        let started = now();
        while !has_timed_out(started) {
            let report: Value = self.get(&url).await.unwrap_or_default();
            if is_settled(&report, live_orders_max) {
                return;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    pub async fn get<T: DeserializeOwned>(&self, url: &str) -> reqwest::Result<T> {
        self.http.get(url).send().await?.json().await
    }

    /// Buys one unit of the first SKU now, with the first idempotency key. See [`Self::buy_sku`].
    pub async fn buy(&self, sale: &Sale<'_>, via: usize, user: &str) -> (Answer, Option<String>) {
        self.buy_sku(sale, via, user, 0, now(), 0).await
    }

    /// Buys one unit of SKU number `sku` and returns the last outcome with its order id.
    ///
    /// The first attempt goes to service number `via`. Retries reuse the idempotency `key` and stop
    /// [`SALE_MAX`] after the scheduled time `due`. Every attempt is recorded.
    pub async fn buy_sku(
        &self,
        sale: &Sale<'_>,
        via: usize,
        user: &str,
        key: u8,
        due: u64,
        sku: usize,
    ) -> (Answer, Option<String>) {
        let purchase = Purchase {
            user,
            key,
            due,
            sku,
        };
        let send = |retries| self.attempt(sale, via + retries, &purchase);
        let last = prompt_retry(due).run(send).await;
        (last.answer, last.order)
    }

    /// Sends a purchase to service number `via` once, and records the outcome.
    pub async fn attempt(&self, sale: &Sale<'_>, via: usize, purchase: &Purchase<'_>) -> Attempt {
        self.attempt_since(now(), sale, via, purchase).await
    }

    /// Like [`Self::attempt`], for a request that has waited for a connection since `sent`.
    pub(crate) async fn attempt_since(
        &self,
        sent: u64,
        sale: &Sale<'_>,
        via: usize,
        purchase: &Purchase<'_>,
    ) -> Attempt {
        let &Purchase { user, key, sku, .. } = purchase;
        let attempt = self
            .send_purchase(sale.activity, via, user, key, &sku_name(sku))
            .await;
        purchase.record(sale.journal, sent, &attempt);
        attempt
    }

    /// Sends a purchase of one unit to service number `via` once.
    pub(crate) async fn send_purchase(
        &self,
        activity: Uuid,
        via: usize,
        user: &str,
        key: u8,
        sku: &str,
    ) -> Attempt {
        let path = format!("/v1/activities/{activity}/orders");
        let body = format!(
            r#"{{"user_id":{},"lines":[{{"sku":{},"quantity":1}}]}}"#,
            Value::from(self.user_id(user)),
            Value::from(sku)
        );
        let response = if self.remote.is_some() {
            let request = self.http.post(self.url(via) + &path);
            // Boxed, because every waiting buyer would otherwise reserve room for it.
            Box::pin(send_purchase(request, key, body)).await
        } else {
            let node = &self.services[via % self.services.len()];
            let service = node.address();
            self.connections.post(service, &path, key, &body).await.ok()
        };
        purchase_outcome(response, self.limits)
    }

    fn url(&self, via: usize) -> String {
        let index = via % self.endpoints();
        match self.remote() {
            Some(remote) => remote.urls[index].clone(),
            None => self.services[index].url(),
        }
    }

    /// Returns the id under which the service knows the buyer that journals call `user`.
    fn user_id(&self, user: &str) -> String {
        self.remote()
            .map_or_else(|| user.to_string(), |_| Remote::user_id(user))
    }

    /// Polls an asynchronously accepted order until it is decided, records the outcome, and returns
    /// whether it was booked.
    pub(crate) async fn is_booked(&self, sale: &Sale<'_>, accepted: &Accepted) -> bool {
        let Accepted {
            user, order, due, ..
        } = accepted;
        let url = format!(
            "{}/v1/orders/{order}?user_id={}",
            self.url(0),
            self.user_id(user)
        );
        let started = now();
        let mut answer = Answer::Open;
        let mut at = started;
        while answer == Answer::Open && !has_timed_out(started) {
            let body: Body = self.get(&url).await.unwrap_or_default();
            // Prefer the database's timestamp, because polling can lag far behind the booking.
            at = body
                .created_at
                .filter(|_| self.can_poll_late())
                .map_or_else(now, |at| then(at.as_millisecond()).max(*due));
            answer = body.booking_outcome();
            if answer == Answer::Open {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }

        sale.journal.add_event(accepted.outcome(at, answer));
        answer == Answer::Booked
    }

    /// Requests the product page and records the latency if the request succeeds.
    pub(crate) async fn look(&self, sale: &Sale<'_>) {
        let sent = now();
        if self.load_page(sale.activity, 0).await.is_ok() {
            sale.journal.add("buyer", EventKind::Look { sent });
        }
    }

    /// Requests the product page from service number `via`.
    pub(crate) async fn load_page(&self, activity: Uuid, via: usize) -> reqwest::Result<()> {
        send(
            self.http
                .get(format!("{}/v1/activities/{activity}", self.url(via))),
        )
        .await
    }

    /// Pays for an order (`kind` is `payments`) or cancels it (`cancel`), and records the outcome.
    /// Transient failures are retried for up to [`SALE_MAX`].
    pub async fn change(
        &self,
        sale: &Sale<'_>,
        via: usize,
        kind: &'static str,
        user: &str,
        order: &str,
    ) {
        let mut terms = json!({"user_id": self.user_id(user)});
        if kind == Change::PAYMENT {
            // A payment on somebody's deployment could ship goods.
            if self.remote.is_some() {
                return;
            }
            terms["provider"] = json!("bank");
            terms["provider_txn"] = json!(order);
        }
        let sent = now();
        let request = |retries| {
            let url = format!("{}/v1/orders/{order}/{kind}", self.url(via + retries));
            send_change(self.http.post(url).json(&terms))
        };
        let result = prompt_retry(sent).run(request).await;

        let is_refund_due = result.as_ref().is_ok_and(Body::is_refund_due);
        let change = Change {
            sent,
            kind: if is_refund_due {
                Change::REFUND_DUE
            } else {
                kind
            }
            .into(),
            order: order.to_string(),
            is_done: result.is_ok(),
        };
        sale.journal.add("buyer", EventKind::Change(change));
    }

    /// Restarts the service processes that have exited.
    pub async fn revive(&self) -> Result<(), LabError> {
        let ended = self
            .services
            .iter()
            .filter(|node| node.process.ended().is_some());
        try_join_all(ended.map(|node| node.restart())).await?;
        Ok(())
    }
}

/// An activity and the journal that records its events.
#[derive(Debug)]
pub struct Sale<'a> {
    pub activity: Uuid,
    pub journal: &'a Journal,
}

/// A purchase of one unit, which all its attempts share. See [`Call`] for the fields.
pub struct Purchase<'a> {
    pub user: &'a str,
    pub key: u8,
    pub due: u64,
    /// The number of the SKU.
    pub sku: usize,
}

impl<'a> Purchase<'a> {
    /// Returns a purchase of the first SKU that is due now, with the first idempotency key.
    pub fn by(user: &'a str) -> Self {
        Self {
            user,
            key: 0,
            due: now(),
            sku: 0,
        }
    }

    /// Records the outcome of an attempt that was sent at `sent`.
    pub(crate) fn record(&self, journal: &Journal, sent: u64, attempt: &Attempt) {
        let call = Call {
            due: self.due,
            sent,
            user: self.user.to_string(),
            key: self.key,
            answer: attempt.answer,
            order: attempt.order.clone(),
        };
        journal.add("buyer", EventKind::Call(call));
    }
}

/// Retries after a short pause, until [`SALE_MAX`] has passed since `since`.
fn prompt_retry(since: u64) -> Retry {
    Retry {
        backoff: Backoff::Fixed(RETRY_DELAY),
        give_up: GiveUp::AfterResponse(deadline(since, SALE_MAX)),
    }
}

/// The services use plain HTTP on loopback, so the client needs neither a proxy nor the system's
/// certificates, which are slow to load.
fn http_client(timeout: Duration) -> reqwest::Result<reqwest::Client> {
    flashlock_platform::http::http_client()
        .no_proxy()
        .tls_certs_only([])
        .timeout(timeout)
        .build()
}

/// Returns a random activity id that contains [`ID_MARKER`], and then the design of an ordinary
/// transaction, which every process thereby learns.
pub(super) fn marked_id(subject: &Subject) -> Uuid {
    let mut bytes = Uuid::new_v4().into_bytes();
    bytes[10..14].copy_from_slice(&ID_MARKER.to_be_bytes());
    bytes[14] = match subject {
        Subject::Strategy(_) | Subject::Variant(..) => 0,
        Subject::Ordinary(design) => design.id_byte(),
        Subject::Library { .. } => Design::REDIS_LOCK.id_byte(),
    };
    Uuid::from_bytes(bytes)
}

/// Returns the design of the ordinary transaction that [`marked_id`] put into `activity`.
pub(super) fn design_of(activity: Uuid) -> Option<Design> {
    let bytes = activity.as_bytes();
    let is_marked = bytes[10..14] == ID_MARKER.to_be_bytes();
    Design::from_id_byte(bytes[14]).filter(|_| is_marked)
}

fn has_timed_out(since: u64) -> bool {
    Duration::from_nanos(now() - since) > SALE_MAX
}
