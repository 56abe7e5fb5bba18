//! Measures what open consoles cost a sale that saturates the machine.
//!
//! Short slices with and without consoles alternate on the same sale. The consoles are replayed,
//! because browsers would take CPU time that they normally have on other machines.

use std::time::Duration;

use futures::future::try_join_all;
use serde_json::json;
use tokio::time::sleep;

use super::load::Load;
use super::sale::{Sale, Setup};
use super::testbed::create_activity;
use super::{Outcome, Row};

const CONSOLES: u32 = 20;
/// The interval in `src/service/console/assets/shell.js`. A slice lasts this long, so each console
/// polls once in it.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// With the running sale, these fill the first page of the overview.
const OTHER_ACTIVITIES: usize = 24;
const WARM_UP: Duration = Duration::from_secs(3);

pub async fn console(rounds: usize) -> Outcome<Vec<Row>> {
    let setup = Setup {
        terms: json!({}),
        ..Setup::default()
    };
    let sale = Sale::open(setup).await?;
    let http = flashlock_platform::http::http_client().no_proxy().build()?;
    for _ in 0..OTHER_ACTIVITIES {
        create_activity(&http, &sale.service, json!({})).await?;
    }
    sale.buy(Load::lasting(WARM_UP)).await?;

    let mut ratios = Vec::new();
    for _ in 0..rounds {
        let mut watched = 0.0;
        let mut alone = 0.0;
        // A random order keeps periodic jobs from always falling into the same kind of slice.
        let consoles_first: bool = rand::random();
        for has_consoles in [consoles_first, !consoles_first] {
            if has_consoles {
                let polls = try_join_all((0..CONSOLES).map(|n| poll(&http, &sale, n)));
                (watched, _) = tokio::try_join!(orders_per_s(&sale), polls)?;
            } else {
                alone = orders_per_s(&sale).await?;
            }
        }
        ratios.push(watched / alone);
    }
    let name = format!("orders/s with {CONSOLES} open consoles / with none");
    Ok(vec![Row::at_least(name, ratios, 0.95)])
}

async fn orders_per_s(sale: &Sale) -> Outcome<f64> {
    let responses = sale.buy(Load::lasting(POLL_INTERVAL)).await?;
    Ok(responses.expect_only(&[201])?.per_s(201))
}

/// Sends the requests of console `n`. Half of the consoles show the list, and half the sale, whose
/// results they read at every second poll.
async fn poll(http: &reqwest::Client, sale: &Sale, n: u32) -> Outcome<()> {
    let activity = &sale.activity;
    let overview = format!("overview?activity={activity}");
    let paths = match n % 4 {
        1 => vec![overview, format!("activities/{activity}/results")],
        3 => vec![overview],
        _ => vec!["overview".to_string()],
    };
    sleep(POLL_INTERVAL * n / CONSOLES).await;
    for path in paths {
        let request = http.get(format!("{}/v1/{path}", sale.service.url()));
        request.send().await?.error_for_status()?.bytes().await?;
    }
    Ok(())
}
