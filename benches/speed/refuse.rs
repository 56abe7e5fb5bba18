//! Compares the throughput of rejected purchases with a no-op route, and checks that their database
//! load does not grow with concurrency.

use axum::Router;
use axum::routing::post;
use flashlock_service::domain::busy::BusyCause;
use flashlock_service::domain::error::Refusal;
use serde_json::{Value, json};

use super::{Outcome, Row, Testbed};

/// Runs the service with an extra route that reads the body and returns a typical error response.
pub async fn serve() -> Outcome<()> {
    #[derive(clap::Parser)]
    enum Command {
        Serve(flashlock_service::config::Config),
    }
    let Command::Serve(config) = flashlock_service::config::parse();
    let refusal = async |_body: axum::body::Bytes| Refusal::from(BusyCause::QueueFull);
    let role = flashlock_service::serve::Role::Api(Router::new().route("/no-op", post(refusal)));
    let instruments = config.instruments()?;
    flashlock_service::serve::run(config, role, instruments).await
}

/// An activity that rejects purchases for one particular reason.
struct Case {
    name: &'static str,
    terms: Value,
    users: u32,
    is_closed: bool,
}

impl Case {
    fn new(name: &'static str, terms: Value) -> Self {
        Self {
            name,
            terms,
            users: 1000,
            is_closed: false,
        }
    }
}

pub async fn refuse(testbed: &Testbed) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    let tomorrow = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(24);
    let next_day = tomorrow + jiff::SignedDuration::from_hours(24);
    let cases = [
        Case::new("sold out, db-conditional-update", json!({})),
        Case::new(
            "sold out, redis-set-nx",
            json!({"strategy": "redis-set-nx"}),
        ),
        Case::new("sold out, redis-lua", json!({"strategy": "redis-lua"})),
        Case::new(
            "not open",
            json!({"opens_at": tomorrow, "closes_at": next_day}),
        ),
        Case {
            is_closed: true,
            ..Case::new("ended", json!({}))
        },
        Case {
            users: 1,
            ..Case::new("limited", json!({"limits": true}))
        },
    ];

    for Case {
        name,
        terms,
        users,
        is_closed,
    } in cases
    {
        let activity = testbed.create(terms).await?;
        if is_closed {
            let url = format!("{}/v1/activities/{activity}/close", testbed.service.url());
            testbed.http.post(url).send().await?.error_for_status()?;
        }

        let path = format!("/v1/activities/{activity}/orders");
        let mut transactions = Vec::new();
        for connections in [64, 256] {
            // The warm-up round buys the only unit, if the activity is open.
            testbed.requests_per_s(&path, connections, users).await?;

            let mut ratios = Vec::new();
            let mut per_s = Vec::new();
            for _ in 0..testbed.rounds {
                let before = testbed.transactions().await?;
                let ours = testbed.requests_per_s(&path, connections, users).await?;
                per_s.push((testbed.transactions().await? - before) as f64);
                ratios.push(ours / testbed.requests_per_s("/no-op", connections, users).await?);
            }
            transactions.push(per_s);
            rows.push(Row::at_least(
                format!("{name}, {connections} connections / no-op"),
                ratios,
                0.7,
            ));
        }

        let growth = transactions[1]
            .iter()
            .zip(&transactions[0])
            .map(|(large, small)| large / small);
        rows.push(Row::at_most(
            format!("{name}: looks at the database, 256 / 64"),
            growth.collect(),
            1.1,
        ));
    }
    Ok(rows)
}
