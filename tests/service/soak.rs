//! Sells with every strategy while processes are killed, paused and partitioned, and one sale keeps changing its
//! strategy. Then checks the invariants.

mod replenished;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::{CLUSTER, REDIS};
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_lab::{Lab, Node};
use futures::future::{join_all, try_join_all};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use tokio::time::sleep;

use super::change::patch;
use super::link::{Break, Link};
use super::operations::{balance, refund, units};
use super::shop::{Answer, Shop, designs, eventually};

const BUYERS: usize = 24;
const STOCK: i64 = 6;
/// The first design of the last sale, which changes it. Like some of the later ones, it has a gate.
const CHANGING: &str = "db-unique-insert+gate";
/// The jobs that run at least once a second.
const JOBS: [&str; 5] = [
    "booking",
    "order expiry",
    "stock audit",
    "gate reconciliation",
    "event delivery",
];
/// A job that has not succeeded for this long must have an alarm.
const SILENCE_MAX_S: f64 = 50.0;

#[tokio::test(flavor = "multi_thread")]
async fn every_invariant_holds_through_kills_cuts_and_pauses() {
    soak(
        &REDIS,
        designs("postgres").chain(["db-conditional-update+on-payment"]),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_invariant_holds_with_the_queue_on_redis_cluster() {
    soak(
        &CLUSTER,
        ["redis-lua", "redis-set-nx+sku+gate+shared"].into_iter(),
    )
    .await;
}

/// Runs a sync sale for each of `strategies`, and an async sale for each gate.
async fn soak(redis: &'static ServerKind, strategies: impl Iterator<Item = &'static str>) {
    let number =
        |name, or: u64| std::env::var(name).map_or(or, |text| text.parse().expect("a number"));
    let (length, seed) = (
        Duration::from_secs(number("SOAK_S", 30)),
        number("SOAK_SEED", rand::random_range(0..10_000)),
    );
    println!("SOAK_SEED={seed}");
    let lab = Lab::of_process();
    let servers =
        try_join_all([&POSTGRES, redis, &ZOOKEEPER].map(|kind| lab.start(kind, &[]))).await;
    let servers = &servers.expect("servers");
    let direct: Vec<_> = servers
        .iter()
        .map(|nodes| flashlock_lab::option(nodes))
        .collect();
    let mut shop = Shop::open_on("postgres", 1, "", &direct).await;
    // The first service is left alone: the test reads through it.
    let mut links = Vec::new();
    for _ in 0..2 {
        let own = join_all(servers.iter().map(|nodes| Link::to(&nodes[0]))).await;
        let env = own.iter().zip(servers).zip(&direct);
        let env: Vec<_> = env
            .map(|((link, nodes), direct)| link.option(&nodes[0], direct.clone()))
            .collect();
        shop.start_service(&env).await;
        links.extend(own);
    }
    let shop = &shop;
    let sales = strategies.map(|strategy| {
        (
            strategy,
            json!({"pay_window_s": 3, "units_per_user_max": 1000}),
        )
    });
    let sales = sales.chain(["redis-lua", "redis-watch"].map(|strategy| {
        (
            strategy,
            json!({"pay_window_s": 3, "units_per_user_max": 1000, "booking": "async"}),
        )
    }));
    let sales = sales.chain([(
        CHANGING,
        json!({"pay_window_s": 3, "units_per_user_max": 1000}),
    )]);
    let sales = &join_all(sales.map(async |(strategy, mut terms)| {
        terms["opens_at"] = json!("2999-01-01T00:00:00Z");
        let activity = shop
            .create(strategy, &[("C#", STOCK), ("绿茶", STOCK + 1), (replenished::SKU, 1)], terms)
            .await;
        let open = json!({"opens_at": jiff::Timestamp::now(), "remove": [units("绿茶", 1), units(replenished::SKU, 1)]});
        assert_eq!(patch(shop, &activity, "open", &open).await.status, 200);
        (strategy, activity)
    }))
    .await;

    let (is_over, users) = (&AtomicBool::new(false), &AtomicUsize::new(0));
    let buyers = join_all((0..BUYERS).map(async |buyer| {
        let mut confirmed = BTreeMap::new();
        while !is_over.load(Ordering::Relaxed) {
            let n = users.fetch_add(1, Ordering::Relaxed);
            let ((_, activity), user) = (&sales[n % sales.len()], &format!("u{n}"));
            let order = shop
                .buy(
                    buyer,
                    activity,
                    user,
                    "1",
                    ["C# 绿茶=2", "绿茶=2 C#", "绿茶", "C#"][n / 7 % 4],
                )
                .await;
            if order.status >= 300 {
                assert_eq!(order, "409 sold-out", "{user}");
                continue;
            }
            // A third pays, a third cancels, a third forgets it.
            let id = order.id();
            let then = match n / sales.len() % 3 {
                0 => pay_and_maybe_refund(shop, n / sales.len(), activity, user, &id).await,
                1 => shop.cancel(buyer, &id, user).await,
                _ => Answer::default(),
            };
            let state = match then.brief().as_str() {
                "200 APPLIED" => "PAID",
                "200 CLOSED" => "CLOSED",
                // It was accepted when it was sent first, and may have been refused since.
                _ if order.status == 202 || order == "200 REJECTED" => "ACCEPTED",
                // Its time was over before it was paid.
                _ => "CLOSED",
            };
            confirmed.insert(id, state);
        }
        confirmed
    }));
    let replenished = &replenished::Buyers::new(shop, sales);
    let faults = async {
        replenished.begin_faults().await;
        let (mut random, begun) = (StdRng::seed_from_u64(seed), Instant::now());
        while begun.elapsed() < length {
            let pause = Duration::from_millis(random.random_range(100..4000));
            let nodes = &servers[random.random_range(0..3)];
            let server = &nodes[random.random_range(0..nodes.len())];
            let victim = &shop.services[random.random_range(1..3)];
            match random.random_range(0..6) {
                0 => victim.restart().await.expect("a service"),
                1 => {
                    victim.process.pause().await;
                    sleep(pause).await;
                    victim.process.resume();
                }
                2 => server.restart().await.expect("a server"),
                3 => {
                    server.process.pause().await;
                    sleep(pause).await;
                    server.process.resume();
                }
                4 => links[random.random_range(0..links.len())].fail(Break::Silence),
                _ if server.kind.name == redis.name => {
                    server
                        .sh("redis-cli -h $IP FLUSHALL; redis-cli -h $IP SCRIPT FLUSH")
                        .await
                        .expect("Redis");
                }
                _ => links[random.random_range(0..links.len())].fail(Break::Cut),
            }
            sleep(pause / 2).await;
        }
        is_over.store(true, Ordering::Relaxed);
    };
    let watch = async {
        while !is_over.load(Ordering::Relaxed) {
            join_all(shop.services.iter().map(|it| assert_no_silent_stall(it))).await;
            sleep(Duration::from_secs(1)).await;
        }
    };
    let changes = async {
        let (_, activity) = sales.last().expect("a sale");
        let mut random = StdRng::seed_from_u64(seed);
        let strategies = Vec::from_iter(super::shop::strategies("postgres"));
        for key in (0..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            let strategy = strategies[random.random_range(0..strategies.len())];
            let changed = patch(
                shop,
                activity,
                &format!("change{key}"),
                &json!({"strategy": strategy}),
            )
            .await;
            assert_eq!(changed.body["strategy"], strategy, "{changed:?}");
            sleep(Duration::from_millis(random.random_range(100..1000))).await;
        }
    };
    let (confirmed, ..) = futures::join!(buyers, faults, watch, changes, replenished.run(is_over));

    let confirmed: BTreeMap<_, _> = confirmed.into_iter().flatten().collect();
    println!(
        "{} users, {} orders",
        users.load(Ordering::Relaxed),
        confirmed.len()
    );
    assert!(confirmed.len() > BUYERS, "hardly anything was sold");
    let pending = "SELECT COUNT(*) FROM orders WHERE state = 'PENDING_PAYMENT'";
    eventually("what nobody has paid is closed", async || {
        shop.number(pending).await == 0
    })
    .await;
    for (strategy, activity) in sales {
        let left = balance(shop, activity).await;
        let units = "SELECT CAST(COALESCE(SUM(CASE kind WHEN 'DEDUCT' THEN quantity ELSE -quantity END), 0) AS BIGINT) \
                     FROM stock_ledger JOIN orders ON id = order_id WHERE activity_id";
        let total = "SELECT CAST(SUM(total) AS BIGINT) FROM activity_sku WHERE activity_id";
        let total = shop.number(&format!("{total} = '{activity}'")).await;
        let sold = shop.number(&format!("{units} = '{activity}'")).await;
        assert_eq!(
            total - sold,
            left.iter().sum::<i64>(),
            "{strategy}: what was taken and what came back"
        );
        // What is left can be sold, to the last unit.
        let rest = format!("C#={} 绿茶={}", left[0], left[1])
            .replace("C#=0 ", "")
            .replace(" 绿茶=0", "");
        if left[0] + left[1] > 0 {
            let last = shop.buy(0, activity, "last", "1", &rest).await;
            assert!(last.status < 300, "{strategy}: {last:?}");
        }
    }
    for (order, state) in confirmed {
        let is = shop.state(&order).await;
        // What was accepted, and no more, when Redis was emptied may be refused, or has to be sent
        // again.
        let may_be: &[&str] = match state {
            "PAID" => &["200 PAID"],
            "CLOSED" => &["200 CLOSED"],
            _ => &["200 CLOSED", "200 REJECTED", "404 order-not-found"],
        };
        assert!(
            may_be.contains(&is.as_str()),
            "{order} was {state}, and is {is}"
        );
    }
    assert_jobs_run(shop).await;
    let twice = "SELECT COUNT(*) FROM (SELECT 1 FROM orders WHERE live_key IS NOT NULL GROUP BY activity_id, user_id \
                 HAVING COUNT(*) > 1) AS twice";
    assert_eq!(shop.number(twice).await, 0, "users with two orders");
    let silent = "SELECT COUNT(*) FROM orders WHERE NOT EXISTS (SELECT 1 FROM outbox WHERE order_id LIKE '%' || orders.id \
                  AND payload LIKE '%\"status\":\"' || state || '\"%')";
    assert_eq!(
        shop.number(silent).await,
        0,
        "orders whose last change was not announced"
    );
}

/// Checks one scrape of a process, unless it is paused or restarting.
async fn assert_no_silent_stall(service: &Node) {
    let Ok(metrics) = service.sh("curl -fsm 1 http://$IP:8080/metrics").await else {
        return;
    };
    let value = |series: &str| {
        let mut values = metrics.lines().filter_map(|line| line.strip_prefix(series));
        values.find_map(|value| value.trim().parse::<f64>().ok())
    };
    let now = jiff::Timestamp::now().as_second() as f64;
    for job in JOBS {
        let of_job = |name| value(&format!("flashlock_job_{name}{{name=\"{job}\"}}"));
        let since = of_job("last_success_timestamp_seconds")
            .or(value("process_start_time_seconds"))
            .expect("a start time");
        assert!(
            now - since < SILENCE_MAX_S || of_job("stalled") == Some(1.0),
            "{job} has stalled without an alarm:\n{metrics}"
        );
    }
}

/// With the faults over, each frequent job of each process must succeed again, and no alarm may stay.
async fn assert_jobs_run(shop: &Shop) {
    let since = jiff::Timestamp::now().as_second() as f64;
    for service in 0..shop.services.len() {
        for job in JOBS {
            let series = format!("flashlock_job_last_success_timestamp_seconds{{name=\"{job}\"}}");
            eventually(&series, async || {
                shop.metric(service, &series).await >= since
            })
            .await;
        }
        eventually("no alarm", async || shop.alarms(service).await == "{}").await;
    }
}

/// Refunds half of the paid orders. Half of those are written off, and the stock is then changed.
async fn pay_and_maybe_refund(
    shop: &Shop,
    n: usize,
    activity: &str,
    user: &str,
    order: &str,
) -> Answer {
    let paid = shop.pay(n, order, user, order).await;
    if paid != "200 APPLIED" || n % 4 >= 2 {
        return paid;
    }

    let restocks = n % 4 == 1;
    let refunded = refund(shop, n / 4, order, &json!({"restock": restocks})).await;
    assert_eq!(refunded, "200 CLOSED");
    if !restocks {
        let add = json!({"add": [units("C#", 1), units("绿茶", 2)]});
        assert_eq!(patch(shop, activity, order, &add).await.status, 200);
        let removal = patch(shop, activity, user, &json!({"remove": [units("绿茶", 1)]})).await;
        assert!([200, 400].contains(&removal.status), "{removal:?}");
    }
    refunded
}
