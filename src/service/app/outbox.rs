//! Relays the outbox to the sink: at least once, at the receiver's pace, and in sequence for each
//! order.

mod pacer;
mod retry;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use pacer::{Allowance, Pacer, Ticket};
use tokio::task::JoinSet;
use tokio::time::timeout;
use uuid::Uuid;

use super::App;
use super::stalls::{Stalls, Work};
use crate::domain::error::Refusal;
use crate::metric;
use crate::sink::{Failure, Scope, SendError, Sink};
use crate::store::{ClaimOrder, ClaimedEvent, Store};

pub(super) const JOB: &str = "event delivery";
const DELIVERY: Work = Work::For(JOB, Uuid::nil());
/// How often the outbox is polled for new events.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Failures are logged at most this often, because an outage fails every event.
const LOG_INTERVAL: Duration = Duration::from_secs(1);
/// While delivery fails, this is how often to check whether another process has delivered the events.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The state of delivery in this process. It survives database errors, so that they cause no
/// duplicates.
#[derive(Debug)]
pub(super) struct Relay {
    sink: Arc<dyn Sink>,
    pacer: Pacer,
    in_flight: JoinSet<Attempt>,
    /// Delivered events that are still in the outbox.
    delivered: Vec<Uuid>,
    /// The result of the attempts that have finished in this step. One delivery is progress.
    progress: Option<Result<(), String>>,
    next_log_at: Instant,
    next_stall_check_at: Instant,
}

/// The events of failed partitions, by cause and number of attempts. The relay does not slow down for them, so
/// they can be too many to update one by one.
type Postponed = BTreeMap<(String, i64), Retry>;

struct Retry {
    ids: Vec<Uuid>,
    delay: Duration,
}

#[derive(Debug)]
struct Attempt {
    claimed: ClaimedEvent,
    ticket: Ticket,
    result: Result<(), SendError>,
    finished_at: Instant,
}

impl App {
    /// Updates the outbox metrics if a receiver is configured. Always returns `false`: no work
    /// remains.
    pub(crate) async fn count_events(&self) -> Result<bool, Refusal> {
        if self.relay.is_some() {
            let (waiting, dead) = self.store.count_events().await?;
            metrics::gauge!(metric::OUTBOX_EVENTS, "state" => "waiting").set(waiting as f64);
            metrics::gauge!(metric::OUTBOX_EVENTS, "state" => "dead").set(dead as f64);
        }
        Ok(false)
    }

    /// Starts sending due events and records finished attempts. Call it again for as long as it
    /// returns `true`.
    pub(crate) async fn send_events(&self) -> Result<bool, Refusal> {
        let Some(relay) = &self.relay else {
            return Ok(false);
        };
        let mut relay = relay.lock().await;
        // After a database outage, delivered events may be due again until they are deleted.
        relay.delete_delivered(&self.store).await?;
        let found_events = relay.dispatch(&self.store).await?;
        let was_sending = relay.collect(&self.store).await?;
        relay.report_progress(&self.store, &self.stalls).await?;
        Ok(found_events || was_sending)
    }

    /// Records the attempts in flight at shutdown, so that a restart does not repeat them.
    pub(super) async fn finish_events(&self) {
        let Some(relay) = &self.relay else { return };
        while let Ok(true) = relay.lock().await.collect(&self.store).await {}
    }
}

impl Relay {
    pub(super) fn new(sink: Arc<dyn Sink>) -> Self {
        let now = Instant::now();
        let mut pacer = Pacer::new(sink.concurrency_max(), now);
        pacer.ignores_latency = sink.is_batching();
        Self {
            sink,
            pacer,
            in_flight: JoinSet::new(),
            delivered: Vec::new(),
            progress: None,
            next_log_at: now,
            next_stall_check_at: now,
        }
    }

    /// Starts as many attempts as the pacer allows. Returns whether any event was due.
    async fn dispatch(&mut self, store: &Store) -> Result<bool, Refusal> {
        let (limit, order) = match self.pacer.allowance(Instant::now()) {
            Allowance::Events(count) => (count as i64, ClaimOrder::OldestFirst),
            // Events that make the receiver hang tend to be adjacent, so the probe comes from the
            // other end.
            Allowance::Probe => (1, ClaimOrder::NewestFirst),
            Allowance::Nothing => return Ok(false),
        };
        let claim = store.claim_events(limit, order, self.sink.lease()).await?;

        for claimed in claim.events {
            let sink = Arc::clone(&self.sink);
            let ticket = self.pacer.start(Instant::now());
            self.in_flight.spawn(async move {
                let result = sink.send(&claimed.event).await;
                Attempt {
                    claimed,
                    ticket,
                    result,
                    finished_at: Instant::now(),
                }
            });
        }
        Ok(claim.any_due)
    }

    /// Waits briefly for an attempt to finish, and records all that have. Returns whether any was
    /// in flight.
    async fn collect(&mut self, store: &Store) -> Result<bool, Refusal> {
        let was_sending = !self.in_flight.is_empty();
        let mut finished = timeout(POLL_INTERVAL, self.in_flight.join_next())
            .await
            .unwrap_or_default();
        let mut postponed = Postponed::new();
        while let Some(attempt) = finished {
            let Ok(attempt) = attempt else {
                // The sink panicked and its ticket is lost. The events become due again when their
                // leases end.
                *self = Self::new(Arc::clone(&self.sink));
                return Err(Refusal::Internal);
            };
            self.record(store, attempt, &mut postponed).await?;
            finished = self.in_flight.try_join_next();
        }

        for ((cause, _attempts), retry) in postponed {
            store.events_failed(&retry.ids, cause, retry.delay).await?;
        }
        self.delete_delivered(store).await?;
        Ok(was_sending)
    }

    /// Reports the result of this step. Delivery is no longer stalled once no failed event remains,
    /// whichever process delivered them.
    async fn report_progress(&mut self, store: &Store, stalls: &Stalls) -> Result<(), Refusal> {
        let now = Instant::now();
        if let Some(progress) = self.progress.take() {
            stalls.record(DELIVERY, &progress);
        } else if now >= self.next_stall_check_at && stalls.is_failing(DELIVERY) {
            self.next_stall_check_at = now + STALL_CHECK_INTERVAL;
            if !store.has_failed_events().await? {
                stalls.forget(DELIVERY);
            }
        }
        Ok(())
    }

    async fn delete_delivered(&mut self, store: &Store) -> Result<(), Refusal> {
        store.events_delivered(&self.delivered).await?;
        self.delivered.clear();
        Ok(())
    }

    async fn record(
        &mut self,
        store: &Store,
        attempt: Attempt,
        postponed: &mut Postponed,
    ) -> Result<(), Refusal> {
        let Attempt {
            claimed,
            ticket,
            result,
            finished_at,
        } = attempt;
        self.pacer.finish(&ticket, &result, finished_at);
        let label = match result.as_ref().map_err(|error| error.kind) {
            Ok(()) => "delivered",
            Err(Failure::Rejected | Failure::Overloaded | Failure::RateLimited) => "refused",
            Err(Failure::Unreachable) => "unreachable",
        };
        metrics::counter!(metric::EVENT_DELIVERIES, "result" => label).increment(1);

        let Err(error) = result else {
            self.delivered.push(claimed.event.id);
            self.progress = Some(Ok(()));
            return Ok(());
        };
        self.progress
            .get_or_insert_with(|| Err(error.message.clone()));
        if finished_at >= self.next_log_at {
            self.next_log_at = finished_at + LOG_INTERVAL;
            tracing::warn!(event = %claimed.event.id, error = error.message, "an event was not delivered");
        }
        let delay = retry::delay(&claimed, &error);
        if error.scope == Scope::Partition {
            let entry = postponed.entry((error.message, claimed.event.attempts));
            let ids = Vec::new();
            let retry = entry.or_insert(Retry { ids, delay });
            retry.ids.push(claimed.event.id);
            return Ok(());
        }
        store
            .event_failed(
                claimed.event.id,
                error.message,
                delay,
                error.kind == Failure::Rejected,
            )
            .await?;
        Ok(())
    }
}
