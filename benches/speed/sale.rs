//! One activity with a service process, a database and a Redis of its own, so that a measurement
//! inherits no data or background work from an earlier one.

use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::distance::Distance;
use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};

use super::Outcome;
use super::load::{self, Load, Requests, Tally};
use super::testbed::create_activity;

/// The binary that is built from this checkout.
pub const CURRENT: &str = env!("CARGO_BIN_EXE_flashlock");
const DATABASE: &str = "sale";
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Booking counts as finished after this many polls without a new order.
const IDLE_POLLS_MAX: u32 = 30;

#[derive(Default)]
pub struct Setup {
    /// The activity's settings that differ from the defaults.
    pub terms: Value,
    /// The number of SKUs, if there is more than one.
    pub skus: Option<u64>,
    /// The options of `flashlock serve`.
    pub options: &'static str,
    /// The latency that is added to each round trip to the database.
    pub database_round_trip_ms: Option<f64>,
}

pub struct Sale {
    pub service: Node,
    pub redis: Node,
    pub activity: String,
    pub database: PgConnection,
    skus: u64,
}

impl Sale {
    /// Starts the service and opens an activity that does not sell out. Only one sale can exist at a
    /// time.
    pub async fn open(mut setup: Setup) -> Outcome<Self> {
        let lab = Lab::of_process();
        let postgres = &lab.shared(&POSTGRES).await?[0];
        postgres
            .sh(&format!(
                "dropdb -h $IP -U flashlock --if-exists --force {DATABASE}"
            ))
            .await?;
        let mut url = postgres.create_database(DATABASE).await?;
        let database = PgConnection::connect(&url).await?;

        if let Some(round_trip_ms) = setup.database_round_trip_ms {
            let proxy = lab.address()?;
            let distance = Distance::default();
            distance.set_round_trip(round_trip_ms);
            distance.lead(proxy, postgres.ip, POSTGRES.port)?;
            url = url.replace(&postgres.ip.to_string(), &proxy.to_string());
        }

        let mut redis = lab.start(&REDIS, &[]).await?;
        let env = [
            (POSTGRES.option, url),
            flashlock_lab::option(&redis),
            ("FLASHLOCK_BIN", CURRENT.to_string()),
            ("OPTIONS", setup.options.to_string()),
        ];
        let service = lab.start(&FLASHLOCK, &env).await?.remove(0);

        let skus = setup.skus.unwrap_or(1);
        setup.terms["skus"] = (0..skus)
            .map(|n| json!({"sku": format!("tea{n}"), "stock": 100_000_000}))
            .collect();
        let http = flashlock_platform::http::http_client().no_proxy().build()?;
        let activity = create_activity(&http, &service, setup.terms).await?;
        // Resuming loads the stock into Redis now, instead of within a second.
        let resume = format!("{}/v1/activities/{activity}/resume", service.url());
        http.post(resume).send().await?.error_for_status()?;

        Ok(Self {
            service,
            redis: redis.remove(0),
            activity,
            database,
            skus,
        })
    }

    pub async fn send(&self, load: Load, requests: Requests) -> Outcome<Tally> {
        load.send((self.service.ip, FLASHLOCK.port).into(), requests)
            .await
    }

    /// Sends [`purchases`].
    pub async fn buy(&self, load: Load) -> Outcome<Tally> {
        self.send(load, purchases(&self.activity, self.skus)).await
    }

    /// Books `count` orders, and returns their paths in random order.
    pub async fn order_paths(&mut self, count: u64) -> Outcome<Vec<String>> {
        self.buy(Load::of(count)).await?.expect_only(&[201])?;
        let select =
            "SELECT '/v1/orders/' || activity_id || '.' || id FROM orders ORDER BY random()";
        Ok(sqlx::query_scalar(select)
            .fetch_all(&mut self.database)
            .await?)
    }

    pub async fn orders_in_state(&mut self, state: &str) -> Outcome<u64> {
        let count = sqlx::query_scalar("SELECT COUNT(*) FROM orders WHERE state = $1").bind(state);
        let count: i64 = count.fetch_one(&mut self.database).await?;
        Ok(count.try_into()?)
    }

    /// Waits until `expected` orders are booked or booking has stopped, and returns their number.
    pub async fn wait_until_booked(&mut self, expected: u64) -> Outcome<u64> {
        let mut sold = 0;
        let mut idle_polls = 0;
        while sold < expected.cast_signed() && idle_polls < IDLE_POLLS_MAX {
            tokio::time::sleep(POLL_INTERVAL).await;
            let select = sqlx::query_scalar("SELECT total - available FROM activity_sku");
            let before = std::mem::replace(&mut sold, select.fetch_one(&mut self.database).await?);
            idle_polls = if sold == before { idle_polls + 1 } else { 0 };
        }

        let booked = self.orders_in_state("PENDING_PAYMENT").await?;
        if booked.cast_signed() != sold {
            return Err(format!("{booked} orders have deducted {sold} units").into());
        }
        Ok(booked)
    }

    pub async fn query_redis<T: redis::FromRedisValue>(&self, command: &redis::Cmd) -> Outcome<T> {
        let client = redis::Client::open(self.redis.url())?;
        let mut connection = client.get_multiplexed_async_connection().await?;
        Ok(command.query_async(&mut connection).await?)
    }
}

/// Returns purchases of one unit, each by a new user with a random id. The SKUs take turns.
pub fn purchases(activity: &str, skus: u64) -> Requests {
    let path = format!("/v1/activities/{activity}/orders");
    let purchase = move |n| {
        let user: u64 = rand::random();
        let lines = format!(r#"[{{"sku":"tea{}","quantity":1}}]"#, n % skus);
        load::post(
            &path,
            &format!(r#"{{"user_id":"{user:016x}","lines":{lines}}}"#),
        )
    };
    Arc::new(purchase)
}
