//! The load of an incident: clients that retry until they get an order, and visitors of a page.

use std::ops::ControlFlow;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::metric::VISITOR;
use crate::definition::Trial;
use crate::driver::{Backoff, Buyer, Driver, GiveUp, Retry, Schedule};
use crate::journal::{Answer, EventKind, now};
use crate::services::{Purchase, SALE_MAX, Sale, Services};

const VISIT_INTERVAL_MS: usize = 100;
const RELOAD_DELAY: Duration = Duration::from_millis(100);

/// Opens the clients' connections by viewing the product page, as buyers do before a sale.
pub(super) async fn connect(services: &Services, sale: &Sale<'_>, trial: &Trial) {
    join_all((0..trial.load.crowd.into()).map(|client| services.load_page(sale.activity, client)))
        .await;
}

/// Buys until every client has been told that the stock is sold out, or the time is up.
pub(super) async fn buy(
    services: &Services,
    sale: &Sale<'_>,
    trial: &Trial,
    retry_delay: Duration,
) {
    let started = Instant::now();
    let end = started + trial.load.lasts_ms.map_or(SALE_MAX, Duration::from_millis);
    let retry = Retry {
        backoff: Backoff::Jittered(retry_delay),
        give_up: GiveUp::AfterPause(end),
    };

    let visit = |Buyer { number, client, .. }| async move {
        if let Some(rate) = trial.load.rate {
            let arrival = Duration::from_secs_f64(number as f64 / rate);
            if arrival > SALE_MAX {
                return ControlFlow::Break(());
            }
            sleep_until(started + arrival).await;
        }

        let user = format!("u{number}");
        let purchase = Purchase::by(&user);
        let send = |_| services.attempt(sale, client, &purchase);
        match retry.run(send).await.answer {
            Answer::SoldOut => ControlFlow::Break(()),
            _ => ControlFlow::Continue(()),
        }
    };
    let driver = Driver::new(Schedule::Closed {
        clients: trial.load.crowd.into(),
    });
    driver.run(|| Instant::now() < end, visit).await;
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
