//! Stock reservation in Redis: loaded before the opening, reconciled after faults, and deleted
//! after the end.

use std::time::Duration;

use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use serde_json::{Value, json};
use sqlx::AssertSqlSafe;

use super::shop::{Shop, eventually, text};

const GATES: [&str; 2] = ["redis-lua", "redis-watch"];

fn after_ms(ms: i64) -> Timestamp {
    Timestamp::now() + SignedDuration::from_millis(ms)
}

/// A shop whose Redis nobody else uses.
async fn with_own_redis(services: usize) -> (Shop, Node) {
    let redis = Lab::of_process().start(&REDIS, &[]).await.expect("Redis");
    let shop = Shop::open_on("postgres", services, "", &[flashlock_lab::option(&redis)]).await;
    (shop, redis.into_iter().next().expect("a node"))
}

/// Buys, and requires a 202. A purchase that bypassed Redis would receive 201 instead.
async fn promise(shop: &Shop, activity: &str, user: &str) -> String {
    let held = shop.buy_at(0, activity, user, "1", "tea").await;
    assert_eq!(held, "202 ACCEPTED", "{user}");
    held.id()
}

async fn wait_for(shop: &Shop, order: &str, brief: &str) {
    eventually(&format!("{order} is {brief}"), async || {
        shop.state(order).await == brief
    })
    .await;
}

/// The gate is filled before the opening; it lets nobody in before, and nobody after the end.
#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_accepted_outside_the_sale_window() {
    let shop = &Shop::open("postgres", 2, "").await;
    join_all(GATES.map(async |strategy| {
        let (opens_at, closes_at) = (after_ms(6000), after_ms(11_000));
        let terms = json!({"booking": "async", "opens_at": opens_at, "closes_at": closes_at});
        let activity = &shop.create(strategy, &[("tea", 100_000)], terms).await;
        eventually("the gate is filled", async || {
            shop.books(activity).await["gate"]["tea"] == 100_000
        })
        .await;
        let early = shop.click(0, activity, "early", "1", "tea").await;
        assert!(
            early == "409 activity-not-open" || Timestamp::now() > opens_at,
            "{strategy}: {early:?}"
        );
        eventually("it opens", async || {
            shop.click(1, activity, "early", "1", "tea").await.status < 300
        })
        .await;
        let mut promised = Vec::new();
        for n in 0.. {
            let is_over = Timestamp::now() > closes_at;
            let answer = shop.click(n, activity, &format!("u{n}"), "1", "tea").await;
            match answer.status {
                202 if !is_over => promised.push(answer.id()),
                _ if is_over => {
                    assert_eq!(answer, "410 activity-ended", "{strategy}");
                    break;
                }
                _ => {}
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        assert!(!promised.is_empty(), "{strategy}");
        for order in promised {
            wait_for(shop, &order, "200 PENDING_PAYMENT").await;
        }
    }))
    .await;
}

/// An order that the gate holds and the database has not written is neither nothing nor lost.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_held_is_booked_in_the_end() {
    let shop = &Shop::open("postgres", 2, "").await;
    join_all(GATES.map(async |strategy| {
        let soon = &shop
            .create(strategy, &[("tea", 5)], json!({"booking": "async"}))
            .await;
        let now = &shop.create(strategy, &[("tea", 5)], json!({})).await;
        for activity in [soon, now] {
            eventually("the gate is filled", async || {
                shop.books(activity).await["gate"]["tea"] == 5
            })
            .await;
        }
        let locks = [shop.lock_stock(soon).await, shop.lock_stock(now).await];
        let order = &promise(shop, soon, "a").await;
        for service in [0, 1] {
            assert_eq!(
                shop.buy_at(service, soon, "a", "1", "tea").await,
                "202 ACCEPTED",
                "{strategy}"
            );
            assert_eq!(
                shop.buy_at(service, soon, "a", "2", "tea").await,
                "409 already-purchased",
                "{strategy}"
            );
            assert_eq!(shop.state(order).await, "200 ACCEPTED", "{strategy}");
            let payment = json!({"user_id": "a", "provider": "bank", "provider_txn": order});
            let paid = shop
                .post(
                    service,
                    &format!("/v1/orders/{order}/payments"),
                    "",
                    &payment,
                )
                .await;
            assert_eq!(paid, "503 busy", "{strategy}");
            assert!(paid.body["detail"].to_string().contains("not booked yet"));
            let (path, of) = (
                &format!("/v1/orders/{order}/cancel"),
                &json!({"user_id": "a"}),
            );
            assert_eq!(
                shop.post(service, path, "", of).await,
                "503 busy",
                "{strategy}"
            );
        }
        eventually("one has left, and is held", async || {
            let click = shop.click(0, now, "gone", "1", "tea");
            let has_left = tokio::time::timeout(Duration::from_millis(300), click)
                .await
                .is_err();
            has_left && shop.books(now).await["holds"] != json!([])
        })
        .await;
        // "Nothing was done" would be a lie: it is booked when the row is free.
        assert_eq!(
            shop.click(0, now, "a", "1", "tea").await,
            "503 outcome-unknown",
            "{strategy}"
        );
        drop(locks);
        wait_for(shop, order, "200 PENDING_PAYMENT").await;
        assert_eq!(
            shop.pay(1, order, "a", order).await,
            "200 APPLIED",
            "{strategy}"
        );
        eventually("the others are booked too", async || {
            shop.live_orders(now).await == 2
        })
        .await;
        assert_eq!(
            shop.buy(1, now, "a", "1", "tea").await,
            "200 PENDING_PAYMENT",
            "{strategy}"
        );
        assert_eq!(
            (shop.check_books(soon).await, shop.check_books(now).await),
            (vec![4], vec![3]),
            "{strategy}"
        );
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_accepted_order_is_booked_after_an_outage_at_closing_time() {
    let shop = Shop::open("postgres", 1, "").await;
    let create = async || {
        shop.create("redis-lua", &[("tea", 5)], json!({"booking": "async"}))
            .await
    };
    let (ended, running) = (create().await, create().await);
    for activity in [&ended, &running] {
        eventually("the gate is filled", async || {
            shop.books(activity).await["gate"]["tea"] == 5
        })
        .await;
    }
    let closes_at = after_ms(6000);
    let (path, end) = (
        &format!("/v1/activities/{ended}"),
        &json!({"closes_at": closes_at}),
    );
    assert_eq!(
        shop.send(Method::PATCH, 0, path, "1", end).await.status,
        200
    );
    let locks = [
        shop.lock_stock(&ended).await,
        shop.lock_stock(&running).await,
    ];
    let orders = [
        promise(&shop, &ended, "a").await,
        promise(&shop, &running, "a").await,
    ];
    shop.services[0].process.kill();
    // A statement that has reached the database would otherwise commit without its process.
    shop.execute(
        "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity \
         WHERE datname = current_database() AND wait_event_type = 'Lock'",
    )
    .await;
    drop(locks);
    eventually("the end", async || Timestamp::now() > closes_at).await;
    shop.services[0].restart().await.expect("the service");
    for order in &orders {
        wait_for(&shop, order, "200 PENDING_PAYMENT").await;
    }
    assert_eq!(shop.check_books(&ended).await, [4]);
}

/// A fault in one activity does not keep another from being reconciled.
#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_count_is_reconciled_while_another_sale_is_blocked() {
    let (shop, redis) = &with_own_redis(2).await;
    // Ids with the same last byte are in the same shard.
    let id = |n: u32| json!({"id": format!("00000000-0000-4000-8000-0000000{n}0042")});
    let stuck = &shop.create("redis-lua", &[("tea", 5)], id(1)).await;
    let wrong = &shop.create("redis-lua", &[("tea", 5)], id(2)).await;
    let broken = &shop.create("redis-lua", &[("tea", 5)], id(3)).await;
    let figure = async || shop.books(wrong).await["gate"]["tea"].clone();
    eventually("the gate is filled", async || figure().await == 5).await;
    let _locked = shop.lock_stock(stuck).await;
    let run = async |command: &str| {
        redis
            .sh(&format!("redis-cli -h $IP {command}"))
            .await
            .expect("an answer")
    };

    // Another process has the turn: these two leave it alone.
    let number = async |command: &str| run(command).await.trim().parse::<i64>().expect("a number");
    let prefix = async |activity| format!("flashlock:{{2}}:{}", shop.key_name(activity).await);
    let lease = &format!("{}:healer", prefix(stuck).await);
    let counts = &format!("{}:left", prefix(wrong).await);
    let holds = &format!("{}:holds", prefix(broken).await);
    let is_past = async || (1..600).contains(&number(&format!("PTTL {lease}")).await);
    eventually("the last healing is over", is_past).await;
    run(&format!("SET {lease} other")).await;
    run(&format!("HSET {counts} tea 0")).await;
    let claims = async || {
        number("info commandstats | sed -n 's/^cmdstat_set:calls=\\([0-9]*\\).*/\\1/p'").await
    };
    let before = claims().await;
    eventually("both have asked", async || claims().await >= before + 4).await;
    assert_eq!(figure().await, 0);
    run(&format!("DEL {lease}")).await;
    eventually("it is healed", async || figure().await == 5).await;

    let alarms = async |service| shop.get(service, "/readyz").await.body["alarms"].clone();
    run(&format!("SET {holds} 'of another type'")).await;
    eventually("one names it", async || {
        !alarms(0).await[broken].is_null() || !alarms(1).await[broken].is_null()
    })
    .await;
    run(&format!("HSET {counts} tea 1000")).await;
    eventually("it is healed", async || figure().await == 5).await;
    run(&format!("DEL {holds}")).await;
    eventually("no alarm", async || {
        [alarms(0).await, alarms(1).await] == [json!({}), json!({})]
    })
    .await;
    let corrections = shop.books(wrong).await["corrections"].clone();
    let was: Vec<_> = corrections
        .as_array()
        .unwrap()
        .iter()
        .map(|made| (&made["kind"], &made["was"]))
        .collect();
    assert_eq!(
        was,
        [(&json!("gate"), &json!(1000)), (&json!("gate"), &json!(0))]
    );
    assert_eq!(
        shop.click(0, wrong, "a", "1", "tea=5").await,
        "201 PENDING_PAYMENT"
    );
}

/// The keys of cancelled orders, again and again, cost nobody else anything.
#[tokio::test(flavor = "multi_thread")]
async fn an_old_key_is_in_nobodys_way() {
    let shop = &Shop::open("postgres", 2, "").await;
    join_all(GATES.map(async |strategy| {
        let activity = &shop.create(strategy, &[("tea", 1000)], json!({})).await;
        for n in 0..10 {
            let order = shop
                .buy(n, activity, &format!("old{n}"), "1", "tea")
                .await
                .id();
            assert_eq!(
                shop.cancel(n, &order, &format!("old{n}")).await,
                "200 CLOSED",
                "{strategy}"
            );
        }
        let again = (0..100).map(async |n| {
            shop.click(n, activity, &format!("old{}", n % 10), "1", "tea")
                .await
        });
        let new = (0..100).map(async |n| {
            shop.click(n, activity, &format!("new{n}"), "1", "tea")
                .await
        });
        let (again, new) = futures::join!(join_all(again), join_all(new));
        for (again, new) in again.iter().zip(new) {
            assert_eq!(*again, "200 CLOSED", "{strategy}");
            assert_eq!(new, "201 PENDING_PAYMENT", "{strategy}");
        }
        let order = shop.buy(0, activity, "old1", "2", "tea").await;
        assert_eq!(order, "201 PENDING_PAYMENT", "{strategy}");
        assert_eq!(
            shop.buy(1, activity, "old1", "1", "tea").await,
            "200 CLOSED",
            "{strategy}"
        );
        assert_eq!(shop.check_books(activity).await, [899], "{strategy}");
    }))
    .await;
}

/// Of a user's two concurrent purchases, one is accepted and booked. If the other bypassed a slow
/// Redis and was booked first, the accepted one is rejected.
#[tokio::test(flavor = "multi_thread")]
async fn an_accepted_order_survives_the_same_users_second_purchase() {
    let shop = &Shop::open("postgres", 2, "").await;
    join_all(GATES.map(async |strategy| {
        let activity = &shop
            .create(strategy, &[("tea", 1000)], json!({"booking": "async"}))
            .await;
        eventually("the gate is filled", async || {
            shop.books(activity).await["gate"]["tea"] == 1000
        })
        .await;
        join_all((0..60).map(async |n| {
            let user = &format!("u{n}");
            let click = async |key: usize| {
                shop.click(n + key, activity, user, &key.to_string(), "tea")
                    .await
            };
            let (one, other) = futures::join!(click(0), click(1));
            let (booked, promised): (Vec<_>, Vec<_>) = [one, other]
                .into_iter()
                .filter(|answer| answer.status < 300)
                .partition(|answer| answer.status == 201);
            match (&booked[..], &promised[..]) {
                ([_], [promised]) => {
                    wait_for(shop, &promised.id(), "200 REJECTED").await;
                    let order = shop.get(0, &format!("/v1/orders/{}", promised.id())).await;
                    assert_eq!(order.body["reason"], "already-purchased", "{strategy}");
                }
                ([order], []) | ([], [order]) => {
                    wait_for(shop, &order.id(), "200 PENDING_PAYMENT").await
                }
                _ => panic!("{strategy}: {booked:?} {promised:?}"),
            }
        }))
        .await;
        assert_eq!(shop.live_orders(activity).await, 60, "{strategy}");
    }))
    .await;
}

/// Without Redis the database sells alone; a gate that cannot be filled is named from a minute
/// before the opening on.
#[tokio::test(flavor = "multi_thread")]
async fn a_sale_continues_without_redis_and_raises_an_alarm() {
    let (mut shop, redis) = with_own_redis(1).await;
    let running = shop.create("redis-lua", &[("tea", 100)], json!({})).await;
    assert_eq!(shop.buy(0, &running, "a", "1", "tea").await.status, 201);
    redis.process.kill();
    // A process that starts meanwhile sells as well.
    shop.start_service(&[]).await;
    let later = |s: i64| json!({"opens_at": after_ms(s * 1000), "closes_at": after_ms(s * 2000)});
    let soon = shop.create("redis-watch", &[("tea", 5)], later(50)).await;
    let later = shop.create("redis-lua", &[("tea", 5)], later(900)).await;
    for n in 0..10 {
        assert_eq!(
            shop.click(n, &running, &format!("u{n}"), "1", "tea").await,
            "201 PENDING_PAYMENT"
        );
    }
    let alarms = async || shop.get(0, "/readyz").await.body["alarms"].clone();
    eventually("the alarm", async || {
        alarms().await[&soon]
            .as_str()
            .is_some_and(|text| text.contains("gate"))
    })
    .await;
    assert_eq!(
        (
            alarms().await[&running].is_null(),
            alarms().await[&later].is_null()
        ),
        (false, true)
    );
    assert_eq!(
        shop.get(0, "/readyz").await.status,
        200,
        "the service sells"
    );
    let metric = async |name: &str| {
        let read = format!("curl -fs http://$IP:8080/metrics | sed -n 's/^{name} //p'");
        shop.services[0]
            .sh(&read)
            .await
            .expect("metrics")
            .trim()
            .parse::<i64>()
            .expect("a number")
    };
    eventually("the metric", async || {
        metric("flashlock_gates_not_ready").await == 2
    })
    .await;
    // This process received five of the purchases without Redis.
    assert!(metric("flashlock_gate_fallbacks_total").await >= 5);
    let log = shop.services[0].log();
    assert!(
        log.lines()
            .any(|line| line.contains("the gate is not ready") && line.contains(&soon)),
        "{log}"
    );
    // The database's books are there all the same.
    let books = shop.books(&running).await;
    assert_eq!(books["stock"][0]["held"], 11, "{books}");
    assert!(
        books["gate_error"].is_string() && books["holds"].is_null(),
        "{books}"
    );
    for state in ["pause", "resume"] {
        let path = format!("/v1/activities/{running}/{state}");
        assert_eq!(
            shop.post(1, &path, "", &Value::Null).await.status,
            200,
            "{state}"
        );
    }
    redis.restart().await.expect("Redis");
    eventually("no alarm", async || alarms().await == json!({})).await;
    assert_eq!(shop.books(&soon).await["gate"]["tea"], 5);

    // Redis hangs. The circuit breaker keeps most purchases from waiting for it.
    redis.process.pause().await;
    let asked = "flashlock_batch_orders_count.*admission.*";
    let before = metric(asked).await;
    for n in 10..40 {
        assert_eq!(
            shop.click(0, &running, &format!("u{n}"), "1", "tea").await,
            "201 PENDING_PAYMENT"
        );
    }
    let waited = metric(asked).await - before;
    assert!(waited < 15, "{waited} of 30 purchases waited for Redis");
    // Redis may have admitted a call that timed out, so the outcome is unknown.
    let locked = shop.lock_stock(&running).await;
    assert_eq!(
        shop.click(0, &running, "late", "1", "tea").await,
        "503 outcome-unknown"
    );
    drop(locked);
    redis.process.resume();
    // When it wakes up, it may let in the last buyer.
    let left = shop.rest(&running).await;
    assert!(left == [59] || left == [58], "{left:?}");
}

/// The last key is of another type: nothing of what comes before it is written.
#[tokio::test(flavor = "multi_thread")]
async fn a_script_does_all_or_nothing() {
    let redis = &Lab::of_process().shared(&REDIS).await.expect("Redis")[0];
    let run = async |command: &str| {
        redis
            .sh(&format!("redis-cli -h $IP {command} 2>&1 || true"))
            .await
            .expect("an answer")
    };
    run("HSET half:left tea 5").await;
    run("HSET half:holds old x").await;
    run("SET half:buyers x").await;
    for (script, call) in [
        ("admit", "9 new ann x 1 tea 1"),
        ("restock", "1 tea 5 '' 9 0 old ann 1 tea 1"),
    ] {
        let file = format!("{}/lua/{script}.lua", env!("CARGO_MANIFEST_DIR"));
        let answer = run(&format!(
            "--eval {file} half:left half:holds half:buyers , {call}"
        ))
        .await;
        assert!(answer.contains("WRONGTYPE"), "{script}: {answer}");
        let left = [
            run("HGETALL half:left").await,
            run("HGETALL half:holds").await,
        ];
        assert_eq!(left, ["tea\n5\n", "old\nx\n"], "{script}");
    }
}

/// Reconciliation lowers a count even if units were reserved since it was read, but not if units
/// were returned.
#[tokio::test(flavor = "multi_thread")]
async fn a_gate_is_lowered_while_it_sells() {
    let redis = &Lab::of_process().shared(&REDIS).await.expect("Redis")[0];
    let run = async |command: &str| {
        redis
            .sh(&format!("redis-cli -h $IP {command}"))
            .await
            .expect("an answer")
    };
    let file = format!("{}/lua/restock.lua", env!("CARGO_MANIFEST_DIR"));
    // It had 9 when it was read, and has 7 now.
    for (changes, wanted, left) in [
        ("3", 5, 5),
        ("3", 8, 7),
        ("2", 5, 7),
        ("3", -1, 6),
        ("3", -8, 0),
        ("2", -1, 7),
    ] {
        run("HSET sells:left tea 7 tea# 3").await;
        let keys = "sells:left sells:holds sells:buyers";
        run(&format!(
            "--eval {file} {keys} , 1 tea 9 {changes} {wanted} 0"
        ))
        .await;
        assert_eq!(
            run("HGET sells:left tea").await.trim(),
            left.to_string(),
            "{changes} {wanted}"
        );
    }
}

/// SALES=10000 tries it with more.
#[tokio::test(flavor = "multi_thread")]
async fn ended_sales_leave_nothing_in_redis() {
    let (shop, redis) = &with_own_redis(1).await;
    let sales = std::env::var("SALES").map_or(300, |sales| sales.parse().expect("a number"));
    let beside = &shop.create("redis-lua", &[("tea", 5)], json!({})).await;
    assert_eq!(shop.buy(0, beside, "a", "1", "tea").await.status, 201);
    eventually("the gate is filled", async || {
        shop.books(beside).await["gate"]["tea"] == 4
    })
    .await;
    let keys = async || {
        redis
            .sh("redis-cli -h $IP KEYS '*' | grep -v :healer | sort")
            .await
            .expect("keys")
    };
    let before = keys().await;
    let left = async || {
        redis
            .sh(&format!(
                "redis-cli -h $IP HGETALL $(redis-cli -h $IP KEYS '*{beside}:left')"
            ))
            .await
    };
    let untouched = left().await.expect("a hash");
    for from in (0..sales).step_by(50) {
        join_all((from..sales.min(from + 50)).map(async |n| {
            let activity = &shop.create(GATES[n % 2], &[("tea", 5)], json!({})).await;
            let order = shop.buy(0, activity, "a", "1", "tea").await.id();
            // 410: a first request that was not answered in time has closed it.
            assert!([200, 410].contains(&shop.set(0, activity, "close").await.status));
            // A late cancellation or purchase leaves nothing either.
            if n % 3 == 0 {
                eventually("settled", async || {
                    let settled =
                        "SELECT COUNT(*) FROM activity WHERE settled_at IS NOT NULL AND id";
                    shop.number(&format!("{settled} = '{activity}'")).await == 1
                })
                .await;
            }
            assert_eq!(shop.cancel(0, &order, "a").await, "200 CLOSED");
            assert_eq!(
                shop.click(0, activity, "b", "1", "tea").await,
                "410 activity-ended"
            );
        }))
        .await;
    }
    eventually("Redis holds what it held", async || keys().await == before).await;
    assert_eq!(
        left().await.expect("a hash"),
        untouched,
        "the sale beside them"
    );
    // Of scripts and connections it has no more for many sales.
    let facts = redis.facts().await;
    for name in ["number_of_cached_scripts", "connected_clients"] {
        assert!(
            facts[name].parse::<usize>().expect("a number") < 70,
            "{name}: {}",
            facts[name]
        );
    }
    assert_eq!(text(&shop.books(beside).await["stock"][0]["sku"]), "tea");
}

/// Every buyer in a spike receives a response, and rejecting many accepted orders does not deadlock
/// the pool.
#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_buyers_share_five_connections() {
    let shop = &Shop::open("postgres", 1, "--database-connections-max 5").await;
    let activity = &shop
        .create("redis-lua", &[("tea", 100)], json!({"booking": "async"}))
        .await;
    let other = &shop
        .create("db-conditional-update", &[("tea", 10)], json!({}))
        .await;
    eventually("the gate is filled", async || {
        shop.books(activity).await["gate"]["tea"] == 100
    })
    .await;
    let mut stock = shop.lock_stock(activity).await;
    let promised =
        join_all((0..100).map(async |n| promise(shop, activity, &format!("u{n}")).await)).await;
    let click = async |n| shop.click(0, other, &format!("u{n}"), "1", "tea").await;
    for response in join_all((0..1000).map(click)).await {
        assert!([201, 409, 503].contains(&response.status), "{response:?}");
    }
    assert_eq!(shop.check_books(other).await, [0]);
    // The sale is closed before anything is booked.
    for close in [
        "activity SET state = 'CLOSED' WHERE id",
        "activity_sku SET sells_until = 0 WHERE activity_id",
    ] {
        let close = AssertSqlSafe(format!("UPDATE {close} = '{activity}'"));
        sqlx::query(close)
            .execute(&mut *stock)
            .await
            .expect("is written");
    }
    stock.commit().await.expect("is committed");
    eventually("all have ended", async || {
        assert_ne!(
            shop.state(&promised[0]).await,
            "503 busy",
            "connections wait for each other"
        );
        shop.number("SELECT COUNT(*) FROM orders WHERE state = 'REJECTED'")
            .await
            == 100
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replaying_any_earlier_async_purchase_returns_its_order() {
    let (shop, redis) = &with_own_redis(1).await;
    for strategy in GATES {
        let activity = &shop
            .create(strategy, &[("tea", 5)], json!({"booking": "async"}))
            .await;
        let mut orders = Vec::new();
        for key in ["1", "2", "3"] {
            shop.rest(activity).await;
            let order = shop.buy(0, activity, "ann", key, "tea").await.id();
            assert_eq!(shop.cancel(0, &order, "ann").await, "200 CLOSED");
            orders.push((key, order));
        }
        let check_replays = async || {
            for (key, order) in &orders {
                let replay = shop.buy(0, activity, "ann", key, "tea").await;
                assert_eq!(
                    (replay.brief().as_str(), &replay.id()),
                    ("200 CLOSED", order),
                    "{strategy}"
                );
            }
            assert_eq!(
                shop.buy(0, activity, "ann", "1", "tea=2").await,
                "422 idempotency-key-reused",
                "{strategy}"
            );
        };
        check_replays().await;

        // The same holds while the user's next purchase is accepted but not yet booked.
        let locked = shop.lock_stock(activity).await;
        let accepted = shop.click(0, activity, "ann", "4", "tea").await;
        check_replays().await;
        drop(locked);
        assert_eq!(shop.cancel(0, &accepted.id(), "ann").await, "200 CLOSED");

        // After a data loss the replay may be accepted, but it books nothing.
        redis.sh("redis-cli -h $IP FLUSHALL").await.unwrap();
        shop.rest(activity).await;
        for (key, order) in &orders {
            assert_eq!(
                &shop.buy(0, activity, "ann", key, "tea").await.id(),
                order,
                "{strategy}"
            );
            assert_eq!(shop.state(order).await, "200 CLOSED", "{strategy}");
        }
        assert_eq!(shop.rest(activity).await, [5], "{strategy}");
    }
}
