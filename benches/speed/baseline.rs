//! Compares the throughput of a binary with that of a baseline, such as the last release.
//!
//! Each binary has a database and a Redis of its own. While one is measured, the other is paused,
//! so that each pays for its own background work.

use std::time::Duration;

use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use serde_json::json;

use super::load::Load;
use super::sale::purchases;
use super::testbed::create_activity;
use super::{Outcome, Row};

/// This is longer than the interval of the jobs, so that each round includes them.
const ROUND: Duration = Duration::from_millis(1_100);
const RATIO_MIN: f64 = 0.97;
const AMPLE_STOCK: u64 = 100_000_000;

struct Case {
    name: &'static str,
    strategy: &'static str,
    stock: u64,
    /// The status of the responses that are counted.
    status: u16,
}

const CASES: [Case; 3] = [
    Case {
        name: "orders",
        strategy: "db-conditional-update",
        stock: AMPLE_STOCK,
        status: 201,
    },
    Case {
        name: "orders",
        strategy: "redis-set-nx",
        stock: AMPLE_STOCK,
        status: 201,
    },
    Case {
        name: "refusals",
        strategy: "db-conditional-update",
        stock: 1,
        status: 409,
    },
];

/// A paused service process with one activity.
struct Side {
    service: Node,
    _redis: Vec<Node>,
    activity: String,
}

pub async fn baseline(binary: &str, baseline: &str, rounds: usize) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    for case in &CASES {
        let sides = [
            Side::start(binary, case).await?,
            Side::start(baseline, case).await?,
        ];
        let mut ratios = Vec::new();
        for round in 0..rounds {
            let mut rates = [0.0; 2];
            for side in [round % 2, 1 - round % 2] {
                rates[side] = sides[side].rate(case).await?;
            }
            ratios.push(rates[0] / rates[1]);
        }
        let name = format!("{}/s of {} / the baseline's", case.name, case.strategy);
        rows.push(Row::at_least(name, ratios, RATIO_MIN));
    }
    Ok(rows)
}

impl Side {
    async fn start(binary: &str, case: &Case) -> Outcome<Self> {
        let lab = Lab::of_process();
        let database = format!("baseline{}", rand::random::<u32>());
        let url = lab.shared(&POSTGRES).await?[0]
            .create_database(&database)
            .await?;
        let redis = lab.start(&REDIS, &[]).await?;
        let env = [
            (POSTGRES.option, url),
            flashlock_lab::option(&redis),
            ("FLASHLOCK_BIN", binary.to_string()),
        ];
        let service = lab.start(&FLASHLOCK, &env).await?.remove(0);

        let http = flashlock_platform::http::http_client().no_proxy().build()?;
        let terms =
            json!({"strategy": case.strategy, "skus": [{"sku": "tea0", "stock": case.stock}]});
        let side = Self {
            activity: create_activity(&http, &service, terms).await?,
            service,
            _redis: redis,
        };
        let _warm_up = side.rate(case).await?;
        Ok(side)
    }

    async fn rate(&self, case: &Case) -> Outcome<f64> {
        let address = (self.service.ip, FLASHLOCK.port).into();
        self.service.process.resume();
        let load = Load::lasting(ROUND).send(address, purchases(&self.activity, 1));
        let responses = load.await?;
        self.service.process.pause().await;
        Ok(responses
            .expect_only(&[201, case.status])?
            .per_s(case.status))
    }
}
