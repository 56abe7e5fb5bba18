//! The load of the spike and of a reader's own sale: a fixed number of buyers arrive on schedule,
//! whatever the service does, and each retries until it has a decision.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flashlock_lab::Node;
use futures::future::{LocalBoxFuture, join};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::buyers::DUPLICATE_EVERY;
use crate::definition::Trial;
use crate::driver::{
    Accepted, AcceptedOrders, Backoff, Buyer, Driver, GiveUp, Retry, Schedule, deadline,
    poll_accepted,
};
use crate::journal::{Answer, EventKind, Phase, now};
use crate::record::Record;
use crate::services::{Attempt, Counters, Purchase, SALE_MAX, Services};
use crate::{open_files, statements};

/// No request is sent after this time. Those in flight still complete.
pub const SALE_LIMIT: Duration = Duration::from_secs(45);
/// The spike ends after this time, and abandons the requests that are in flight.
pub const SPIKE_LIMIT: Duration = Duration::from_secs(10);
/// A buyer gives up this long after arriving.
pub const PATIENCE: Duration = Duration::from_secs(30);
pub(crate) const BACKOFF: Backoff = Backoff::Exponential {
    first: Duration::from_secs(1),
    max: Duration::from_secs(8),
};

struct Spike<'a> {
    services: &'a Services,
    record: &'a Record,
    /// The wait for a connection counts towards a buyer's latency.
    connections: Semaphore,
    /// Whether this machine allows too few open files, so that a wait for a connection is the load
    /// generator's delay rather than the service's.
    lacks_connections: bool,
    stop_at: Instant,
    /// Whether an accepted order has stayed undecided for [`SALE_MAX`].
    has_booking_stopped: AtomicBool,
}

/// Returns the time after which the sale of `trial` is stopped.
pub fn time_limit(trial: &Trial) -> Duration {
    if trial.workload.checks_model() {
        SPIKE_LIMIT
    } else {
        SALE_LIMIT
    }
}

/// Runs the sale of `record`, and records the resource counters of `servers` around it.
pub fn run<'a>(
    services: &'a Services,
    record: &'a Record,
    servers: &'a [&'a Node],
) -> LocalBoxFuture<'a, ()> {
    Box::pin(async move {
        let Record { trial, journal, .. } = record;
        statements::sample(journal, servers).await;
        services.count(journal, servers, Counters::CpuOnly).await;
        journal.add("buyers", EventKind::Phase(Phase::Selling));

        let spike = &Spike {
            services,
            record,
            connections: Semaphore::new(open_files::connections_max()),
            lacks_connections: open_files::restricts_load(),
            stop_at: Instant::now() + time_limit(trial),
            has_booking_stopped: AtomicBool::new(false),
        };
        let driver = Driver::new(Schedule::open(
            trial,
            trial.buyers().unwrap_or_default(),
            None,
        ));
        let purchases = |accepted: AcceptedOrders| async move {
            let has_time = || Instant::now() < spike.stop_at;
            driver
                .run(has_time, |buyer| spike.visit(buyer, &accepted))
                .await;
        };
        poll_accepted(services.can_poll_late(), purchases, |it| spike.poll(it)).await;

        services.count(journal, servers, Counters::CpuOnly).await;
        statements::sample(journal, servers).await;
        journal.add("buyers", EventKind::Phase(Phase::Over));
    })
}

impl Spike<'_> {
    async fn visit(&self, buyer: Buyer, accepted: &AcceptedOrders) -> ControlFlow<()> {
        let purchase = |key| self.purchase(buyer, key, accepted);
        if buyer.number.is_multiple_of(DUPLICATE_EVERY) {
            // Boxed, because every waiting buyer would otherwise reserve room for two purchases.
            Box::pin(join(purchase(0), purchase(1))).await;
        } else {
            purchase(0).await;
        }
        ControlFlow::Continue(())
    }

    async fn purchase(&self, buyer: Buyer, key: u8, accepted: &AcceptedOrders) {
        let Buyer { number, due, .. } = buyer;
        let user = format!("u{number}");
        let purchase = Purchase {
            user: &user,
            key,
            due,
            sku: number % usize::from(self.record.trial.load.skus.max(1)),
        };
        let give_up_at = self.stop_at.min(deadline(due, PATIENCE));
        let retry = Retry {
            backoff: BACKOFF,
            give_up: GiveUp::BeforePause(give_up_at),
        };
        let via = number + usize::from(key);
        let send = |retries| self.attempt(via + retries, &purchase, give_up_at);
        let last = retry.run(send).await;

        if let (Answer::Accepted, Some(order)) = (last.answer, last.order) {
            accepted.push(Accepted {
                user,
                key,
                due,
                order,
            });
        }
    }

    /// Sends `purchase` once, unless no connection becomes free before `give_up_at`.
    async fn attempt(&self, via: usize, purchase: &Purchase<'_>, give_up_at: Instant) -> Attempt {
        let queued = now();
        let Ok(_connection) = timeout_at(give_up_at, self.connections.acquire()).await else {
            return Attempt::OPEN;
        };
        let sent = if self.lacks_connections {
            now()
        } else {
            queued
        };
        let sale = self.record.sale();
        tokio::select! {
            attempt = self.services.attempt_since(sent, &sale, via, purchase) => attempt,
            () = sleep_until(self.stop_at), if self.record.trial.workload.checks_model() => {
                purchase.record(sale.journal, sent, &Attempt::OPEN);
                Attempt::OPEN
            }
        }
    }

    /// Learns when an accepted order was booked. Once booking has stopped, the outcome is left open.
    async fn poll(&self, accepted: Accepted) {
        let sale = self.record.sale();
        if self.has_booking_stopped.load(Ordering::Relaxed) {
            return sale
                .journal
                .add_event(accepted.outcome(now(), Answer::Open));
        }
        let started = Instant::now();
        self.services.is_booked(&sale, &accepted).await;
        self.has_booking_stopped
            .fetch_or(started.elapsed() >= SALE_MAX, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::http::StatusCode;
    use flashlock_service::domain::strategy::StrategyKind;
    use tokio::net::TcpListener;

    use super::*;
    use crate::definition::{Configuration, Load, Purpose, Subject, Target, Workload};
    use crate::history::History;
    use crate::remote::Remote;

    /// Sends the double click of one buyer of the spike to `routes`, and returns every outcome.
    async fn outcomes(routes: Router) -> Vec<Answer> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, routes).into_future());
        let target = Target {
            urls: vec![url],
            token: None,
        };

        let record = Record::new(Trial {
            subject: Subject::Strategy(Configuration {
                batch_max: 64,
                ..Configuration::plain(StrategyKind::RedisLua)
            }),
            workload: Workload::Sale(Purpose::Spike),
            load: Load {
                stock: 100,
                skus: 1,
                crowd: 64,
                rate: Some(1000.0),
                lasts_ms: Some(1),
                ..Load::default()
            },
            ..Trial::default()
        });
        run(&Services::at(Remote::new(&target).unwrap()), &record, &[]).await;
        let events = record.journal.events();
        let calls = History::new(&record.trial, &events).calls();
        calls.map(|(_, _, call)| call.answer).collect()
    }

    #[tokio::test]
    async fn a_buyer_does_not_return_before_retry_after() {
        let busy = |seconds: &'static str| {
            let body = r#"{"type":"/problems/busy"}"#;
            Router::new().fallback((
                StatusCode::SERVICE_UNAVAILABLE,
                [("retry-after", seconds)],
                body,
            ))
        };
        assert_eq!(outcomes(busy("60")).await, [Answer::Busy; 2]);
        assert_eq!(outcomes(busy("5")).await, [Answer::Busy; 4]);
    }

    #[tokio::test]
    async fn a_request_that_outlasts_the_spike_has_an_unknown_outcome() {
        let hang = Router::new().fallback(std::future::pending::<()>);
        assert_eq!(outcomes(hang).await, [Answer::Open; 2]);
    }
}
