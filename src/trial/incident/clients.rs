//! The load of an incident: clients that retry until they get an order, and visitors of a page.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::metric::VISITOR;
use crate::driver::{Backoff, GiveUp, Retry};
use crate::journal::{Answer, EventKind, now};
use crate::plan::Trial;
use crate::services::{Purchase, SALE_MAX, Sale, Services};

const VISIT_INTERVAL_MS: usize = 100;
const RELOAD_DELAY: Duration = Duration::from_millis(100);

pub(super) struct Clients<'a> {
    services: &'a Services,
    sale: &'a Sale<'a>,
    trial: &'a Trial,
    retry_delay: Duration,
    started: Instant,
    next_buyer: AtomicU32,
}

impl<'a> Clients<'a> {
    /// Opens the clients' connections by viewing the product page, as buyers do before a sale.
    pub(super) async fn connect(
        services: &'a Services,
        sale: &'a Sale<'a>,
        trial: &'a Trial,
        retry_delay: Duration,
    ) -> Self {
        join_all((0..trial.crowd.into()).map(|client| services.load_page(sale.activity, client)))
            .await;
        Self {
            services,
            sale,
            trial,
            retry_delay,
            started: Instant::now(),
            next_buyer: AtomicU32::new(0),
        }
    }

    /// Buys until every client has been told that the stock is sold out, or the time is up.
    pub(super) async fn buy(&self) {
        join_all((0..self.trial.crowd.into()).map(|client| self.run_client(client))).await;
    }

    async fn run_client(&self, client: usize) {
        while Instant::now() < self.end() {
            let buyer = self.next_buyer.fetch_add(1, Ordering::Relaxed);
            if let Some(rate) = self.trial.rate {
                let arrival = Duration::from_secs_f64(f64::from(buyer) / rate);
                if arrival > SALE_MAX {
                    return;
                }
                sleep_until(self.started + arrival).await;
            }
            if self.purchase(client, &format!("u{buyer}")).await == Answer::SoldOut {
                return;
            }
        }
    }

    async fn purchase(&self, client: usize, user: &str) -> Answer {
        let purchase = Purchase::by(user);
        let retry = Retry {
            backoff: Backoff::Jittered(self.retry_delay),
            give_up: GiveUp::AfterPause(self.end()),
        };
        let send = |_| self.services.attempt(self.sale, client, &purchase);
        retry.run(send).await.answer
    }

    fn end(&self) -> Instant {
        self.started + self.trial.lasts_ms.map_or(SALE_MAX, Duration::from_millis)
    }
}

/// Requests the page of `sale` on a fixed schedule, so that a stall cannot suppress its own samples.
pub(super) async fn view_pages(services: &Services, sale: &Sale<'_>, duration_ms: u64) {
    let schedule = (0..duration_ms).step_by(VISIT_INTERVAL_MS).enumerate();
    join_all(schedule.map(async |(visitor, due_ms)| {
        sleep(Duration::from_millis(due_ms)).await;
        view_page(services, sale, visitor).await;
    }))
    .await;
}

/// Records the time until the page has loaded, including reloads after errors.
async fn view_page(services: &Services, sale: &Sale<'_>, visitor: usize) {
    let sent = now();
    let reloading = async {
        while services.load_page(sale.activity, visitor).await.is_err() {
            sleep(RELOAD_DELAY).await;
        }
    };
    let event = match timeout(SALE_MAX, reloading).await {
        Ok(()) => EventKind::Look { sent },
        Err(_elapsed) => EventKind::Fault("the page did not load".into()),
    };
    sale.journal.add(VISITOR, event);
}
