//! The load of a reader's own sale: a fixed number of buyers arrive on schedule, whatever the service
//! does, and each retries until it has a decision.

use std::sync::Mutex;
use std::time::Duration;

use futures::future::{join, ready};
use futures::{StreamExt, stream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};

use crate::harness::bench::buyers::{DUPLICATE_EVERY, POLLS_MAX, arrivals};
use crate::harness::bench::journal::{Answer, EventKind, Phase, now};
use crate::harness::bench::record::Record;
use crate::harness::bench::services::{Counters, Purchase, Services};
use crate::harness::lab::Node;

/// No request is sent after this time. Those in flight still complete.
pub(crate) const SALE_LIMIT: Duration = Duration::from_secs(45);
/// A buyer gives up this long after arriving.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
/// The first retry follows the service's `Retry-After`, and each later one waits twice as long.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(8);
/// Buyers share this many connections, as they would behind a gateway. The wait for one counts
/// towards their latency.
const CONNECTIONS_MAX: usize = 8000;
/// The open files that the rest of the process needs.
const OTHER_FILES: u64 = 500;

struct Spike<'a> {
    services: &'a Services,
    record: &'a Record,
    connections: Semaphore,
    stop_at: Instant,
    /// The purchases that received 202, with the ids of their orders.
    accepted: Mutex<Vec<(Attempts, String)>>,
}

/// The requests that share one idempotency key.
#[derive(Clone, Copy)]
struct Attempts {
    buyer: usize,
    key: u8,
    due: u64,
}

/// Runs the sale of `record`, and records the resource counters of `servers` around it.
pub(super) async fn run(services: &Services, record: &Record, servers: &[&Node]) {
    let Record { trial, journal, .. } = record;
    services.count(journal, servers, Counters::CpuOnly).await;
    journal.add("buyers", EventKind::Phase(Phase::Selling));

    let spike = Spike {
        services,
        record,
        connections: Semaphore::new(connections_max()),
        stop_at: Instant::now() + SALE_LIMIT,
        accepted: Mutex::default(),
    };
    arrivals(trial.arrivals, trial.rate.unwrap_or(1.0), trial.seed)
        .take(trial.buyers().unwrap_or_default())
        .take_while(|_| ready(Instant::now() < spike.stop_at))
        .enumerate()
        .for_each_concurrent(None, |(buyer, due)| spike.visit(buyer, due))
        .await;
    spike.poll_accepted_orders().await;

    services.count(journal, servers, Counters::CpuOnly).await;
    journal.add("buyers", EventKind::Phase(Phase::Over));
}

impl Spike<'_> {
    async fn visit(&self, buyer: usize, due: u64) {
        let purchase = |key| self.purchase(Attempts { buyer, key, due });
        if buyer.is_multiple_of(DUPLICATE_EVERY) {
            // Boxed, because every waiting buyer would otherwise reserve room for two purchases.
            Box::pin(join(purchase(0), purchase(1))).await;
        } else {
            purchase(0).await;
        }
    }

    async fn purchase(&self, attempts: Attempts) {
        let Attempts { buyer, key, due } = attempts;
        let purchase = Purchase {
            user: &format!("u{buyer}"),
            key,
            due,
            sku: buyer % usize::from(self.record.trial.skus.max(1)),
        };
        let waited = Duration::from_nanos(now().saturating_sub(due));
        let give_up_at = self
            .stop_at
            .min(Instant::now() + PATIENCE.saturating_sub(waited));

        let mut delay = FIRST_RETRY_DELAY;
        for via in buyer + usize::from(key).. {
            let sent = now();
            let Ok(connection) = timeout_at(give_up_at, self.connections.acquire()).await else {
                return;
            };
            let sale = self.record.sale();
            let (answer, order) = self
                .services
                .attempt_since(sent, &sale, via, &purchase)
                .await;
            drop(connection);

            if let (Answer::Accepted, Some(order)) = (answer, order) {
                let mut accepted = self.accepted.lock().expect("the mutex is not poisoned");
                accepted.push((attempts, order));
            }
            // Jitter keeps buyers who were refused together from returning together.
            let pause = delay.mul_f64(rand::random_range(1.0..1.5));
            if !answer.is_retryable() || Instant::now() + pause >= give_up_at {
                return;
            }
            sleep(pause).await;
            delay = RETRY_DELAY_MAX.min(delay * 2);
        }
    }

    /// Learns when each accepted order was booked. This waits until the sale is over, because
    /// polling would add to its load.
    async fn poll_accepted_orders(&self) {
        let accepted =
            std::mem::take(&mut *self.accepted.lock().expect("the mutex is not poisoned"));
        let sale = self.record.sale();
        stream::iter(accepted)
            .for_each_concurrent(POLLS_MAX, |(Attempts { buyer, key, due }, order)| {
                let sale = &sale;
                async move {
                    let user = format!("u{buyer}");
                    self.services.is_booked(sale, &user, key, due, &order).await;
                }
            })
            .await;
    }
}

/// Idle connections to one process stay open while others are busy, so half the limit is reserve.
fn connections_max() -> usize {
    let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    let usable = files.map_or(u64::MAX, |files| files.saturating_sub(OTHER_FILES) / 2);
    usable.clamp(1, CONNECTIONS_MAX as u64) as usize
}
