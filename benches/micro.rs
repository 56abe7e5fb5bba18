//! Microbenchmarks of pure functions and single server operations: `cargo bench --bench micro`.
//!
//! Comparisons with a baseline need interleaved rounds, and are in the `speed` benchmark.

use std::time::Duration;

use criterion::{Criterion, criterion_group, criterion_main};
use flashlock::lock::{LockClient, redis::Redis};
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use flashlock_service::domain::activity::UserId;
use flashlock_service::domain::order::OrderId;
use flashlock_service::store::{Connector, Store};
use flashlock_trial::check::CHECKS;
use flashlock_trial::definition::Trial;
use flashlock_trial::history::History;
use flashlock_trial::journal::{Answer, Call, Event, EventKind};
use tokio::runtime::Runtime;
use uuid::Uuid;

/// The size of the synthetic journal: 990,000 purchase attempts and 10,000 orders.
const EVENTS: u64 = 1_000_000;
const UNITS: u64 = EVENTS / 100;

fn journal() -> Vec<Event> {
    let call = |n: u64| {
        let (answer, order) = match n < UNITS {
            true => (Answer::Booked, Some(format!("activity.{n}"))),
            false => (Answer::SoldOut, None),
        };
        let call = Call {
            due: n,
            sent: n,
            user: format!("u{n}"),
            key: 0,
            answer,
            order,
        };
        Event(n + 1, "buyer".into(), EventKind::Call(call))
    };

    let order = |n: u64| {
        let id = n.to_string();
        let user = format!("u{n}");
        let state = "PENDING_PAYMENT".to_string();
        Event(
            EVENTS,
            "postgres".into(),
            EventKind::Order {
                id,
                user,
                state,
                is_live: true,
                units: 1,
                events: 1,
            },
        )
    };

    let stock = EventKind::Stock {
        total: UNITS as i64,
        available: 0,
    };
    let mut events: Vec<_> = (0..EVENTS - UNITS)
        .map(call)
        .chain((0..UNITS).map(order))
        .collect();
    events.extend([stock, EventKind::End].map(|what| Event(EVENTS, "postgres".into(), what)));
    events
}

fn pure(criterion: &mut Criterion) {
    let trial = Trial::default();
    let events = journal();

    let mut group = criterion.benchmark_group("pure");
    group
        .sample_size(10)
        .measurement_time(Duration::from_secs(10));
    group.bench_function("check a million events", |bench| {
        bench.iter(|| {
            let history = History::new(&trial, &events);
            CHECKS
                .iter()
                .map(|check| check.judge(&history).count)
                .sum::<i64>()
        });
    });

    let activity = Uuid::new_v4();
    let user = UserId::try_from("ann".to_string()).expect("a name");
    group.bench_function("id of an order", |bench| {
        bench.iter(|| OrderId::new(activity, &user, "key"))
    });
    group.finish();
}

fn round_trips(criterion: &mut Criterion) {
    let runtime = Runtime::new().expect("a runtime");
    let start = |kind: &'static ServerKind| {
        let started: Vec<Node> = runtime
            .block_on(Lab::of_process().start(kind, &[]))
            .expect("a server");
        started
    };
    let postgres = start(&POSTGRES);
    let redis = start(&REDIS);
    let store = runtime
        .block_on(Store::open(Connector::new(&postgres[0].url()).unwrap(), 1))
        .expect("a database");
    let locks =
        Redis::new(redis[0].url().as_str(), "micro:", Duration::from_secs(1)).expect("a URL");
    let locks = runtime.block_on(async { LockClient::new(locks) });
    let name = "name".parse().expect("a name");

    let mut group = criterion.benchmark_group("round trips");
    group.bench_function("the database's clock", |bench| {
        bench
            .to_async(&runtime)
            .iter(async || store.now().await.expect("the database responds"));
    });
    group.bench_function("a lock in Redis, acquired and released", |bench| {
        bench.to_async(&runtime).iter(async || {
            let held = locks.acquire(&name).await.expect("a lock");
            held.release().await.expect("released");
        });
    });
    group.finish();
}

criterion_group!(micro, pure, round_trips);
criterion_main!(micro);
