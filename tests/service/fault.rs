//! Processes are killed and frozen in the middle of a purchase, and servers fail in the middle of a
//! sale.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use flashlock_lab::proxy::{Point, Proxy};
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::{REDIS, REPLICATED, SENTINEL};
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_lab::{Lab, Node, Variable};
use flashlock_service::gate::shard;
use flashlock_service::strategy::{Renewal, StrategyKind};
use flashlock_trial::journal::{Event, EventKind, Step};
use futures::future::{join_all, try_join_all};
use serde_json::json;

use super::link::{Break, Link};
use super::shop::{Shop, eventually, final_answer, strategies};

/// Orders are being written; and after that, the end of their transaction.
pub const INSERT: &[&str] = &["/* insert_orders */"];
const COMMIT: &[&str] = &["/* insert_orders */", "COMMIT"];

/// One more service of a shop, whose only way to the database leads through a tap. It leaves
/// the jobs to others.
pub async fn start_victim(shop: &mut Shop) -> (usize, Proxy) {
    start_tapped(shop, "--allow-control --without-jobs --lock-journal locks").await
}

pub async fn start_tapped(shop: &mut Shop, options: &str) -> (usize, Proxy) {
    let lab = Lab::of_process();
    let url = shop.database_url();
    let (kind, query) = if url.starts_with("postgres") {
        (&POSTGRES, "")
    } else {
        (&MARIADB, "?ssl-mode=DISABLED")
    };
    let server = lab.shared(kind).await.expect("a database")[0].ip;
    let at = lab.address().expect("an address");
    let tap = Proxy::start(at, server, kind.port).await.expect("a tap");
    let url = url.replace(&server.to_string(), &at.to_string()) + query;
    let options = ("OPTIONS", options.to_string());
    shop.start_service(&[(POSTGRES.option, url), options]).await;
    (shop.services.len() - 1, tap)
}

/// The database's clock decides, and that of Redis: a process that is three minutes ahead sells as
/// the others do.
#[tokio::test(flavor = "multi_thread")]
async fn a_process_may_have_a_wrong_clock() {
    let mut shop = Shop::open("postgres", 1, "").await;
    shop.start_service(&[Lab::of_process().own_clock().unwrap()])
        .await;
    shop.services[1]
        .sh("echo 180 >ahead_s")
        .await
        .expect("it is set on");
    let date = async |service: usize| {
        let healthy = reqwest::get(format!("{}/healthz", shop.services[service].url()))
            .await
            .expect("an answer");
        healthy.headers()["date"]
            .to_str()
            .expect("a text")
            .to_string()
    };
    assert_ne!(
        date(0).await[..22],
        date(1).await[..22],
        "the second is ahead"
    );
    let (soon, now) = (
        jiff::Timestamp::now() + jiff::SignedDuration::from_secs(100),
        jiff::Timestamp::now(),
    );
    let later = soon + jiff::SignedDuration::from_secs(100);
    for (strategy, booking) in [("db-conditional-update", "sync"), ("redis-lua", "async")] {
        let terms =
            json!({"booking": booking, "pay_window_s": 60, "opens_at": now, "closes_at": soon});
        let open = &shop.create(strategy, &[("tea", 5)], terms).await;
        let not_yet = &shop
            .create(
                strategy,
                &[("tea", 5)],
                json!({"opens_at": soon, "closes_at": later}),
            )
            .await;
        for service in [0, 1] {
            let order = shop
                .buy_at(service, open, &format!("u{service}"), "1", "tea")
                .await;
            assert!(order.status < 300, "{strategy}: {order:?}");
            assert_eq!(
                shop.click(service, not_yet, "a", "1", "tea").await,
                "409 activity-not-open",
                "{strategy}"
            );
        }
        // Neither process closes orders early, or books them twice.
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert_eq!(shop.live_orders(open).await, 2, "{strategy}");
        assert_eq!(shop.check_books(open).await, [3], "{strategy}");
    }
}

/// As after a failover to a server that is behind: an order that seems old is found all the same.
#[tokio::test(flavor = "multi_thread")]
async fn the_database_clock_may_step_back() {
    let lab = Lab::of_process();
    let postgres = lab
        .start(&POSTGRES, &[lab.own_clock().unwrap()])
        .await
        .expect("PostgreSQL");
    postgres[0]
        .sh("echo 120 >ahead_s")
        .await
        .expect("it is set on");
    let shop = Shop::open_on("postgres", 2, "", &[flashlock_lab::option(&postgres)]).await;
    let opens_at = json!({"opens_at": jiff::Timestamp::now()});
    let activity = &shop
        .create("db-conditional-update", &[("tea", 1)], opens_at)
        .await;
    let first = shop.buy(0, activity, "first", "1", "tea").await;
    assert_eq!(first, "201 PENDING_PAYMENT");
    assert_eq!(
        shop.click(1, activity, "late", "1", "tea").await,
        "409 sold-out"
    );
    assert_eq!(shop.cancel(0, &first.id(), "first").await.status, 200);
    postgres[0]
        .sh("echo 0 >ahead_s")
        .await
        .expect("it is set back");
    assert_eq!(
        shop.buy(0, activity, "second", "1", "tea").await,
        "201 PENDING_PAYMENT"
    );
    assert_eq!(
        shop.click(1, activity, "second", "1", "tea").await,
        "200 PENDING_PAYMENT"
    );
    assert_eq!(
        shop.click(1, activity, "late", "2", "tea").await,
        "409 sold-out"
    );
}

/// The last that happened to a lock of this service, as its journal says.
fn last_step(service: &Node) -> Option<Step> {
    let journal = std::fs::read_to_string(service.dir.join("locks")).expect("a journal");
    let mut steps =
        journal.lines().map(
            |line| match serde_json::from_str(line).expect("a whole line") {
                Event(_, _, EventKind::Lock(lock)) => lock.step,
                event => panic!("{event:?}"),
            },
        );
    steps.rfind(|step| !matches!(step, Step::Called { .. } | Step::Returned))
}

/// The service dies before it writes, before its COMMIT arrives, and before it hears of it.
#[tokio::test(flavor = "multi_thread")]
async fn a_purchase_survives_kill_9_at_every_point() {
    let mut shop = Shop::open("postgres", 1, "").await;
    let mut victims = Vec::new();
    for strategy in strategies("postgres") {
        let (victim, tap) = start_victim(&mut shop).await;
        victims.push((strategy, victim, tap));
    }
    let shop = &shop;
    // The strategies wait for their leases concurrently, but take turns to kill and restart. Those
    // calls block this task, and a victim that stays at its breakpoint meanwhile would time out.
    let turns = &tokio::sync::Mutex::new(());
    join_all(victims.iter().map(async |(strategy, victim, tap)| {
        // Only the lock library renews leases, and only its locks write to the journal.
        let is_in_journal =
            strategy.parse::<StrategyKind>().unwrap().spec().renewal == Renewal::Watchdog;
        let has_no_lease = matches!(*strategy, "redis-lua" | "redis-watch")
            || strategy.starts_with("db-") && *strategy != "db-unique-insert";
        // This is as long as ZooKeeper's shortest session, which the test waits for anyway.
        let terms = if has_no_lease {
            json!({})
        } else {
            json!({"lock": {"ttl_ms": 4000}})
        };
        let activity = &shop.create(strategy, &[("tea", 9)], terms).await;
        for (n, (point, is_carried_out)) in [(INSERT, false), (COMMIT, false), (COMMIT, true)]
            .into_iter()
            .enumerate()
        {
            let context = format!("{strategy} at {} {is_carried_out}", point[point.len() - 1]);
            let (user, process) = (&format!("u{n}"), &shop.services[*victim].process);
            let strike = async {
                tap.keep(Point::Request(point)).await;
                process.pause().await;
                if is_carried_out {
                    let committed = match *strategy {
                        "db-for-update" | "db-version" | "db-advisory" => "COMMIT",
                        // With fewer units than buckets, it locks them all in a transaction.
                        "db-buckets" => "COMMIT",
                        _autocommit => "UPDATE 1",
                    };
                    assert_eq!(tap.release().await, committed, "{context}");
                } else {
                    tap.cut();
                }
                process.kill();
            };
            let turn = turns.lock().await;
            let (lost, ()) =
                futures::join!(shop.click(*victim, activity, user, "1", "tea"), strike);
            drop(turn);
            // On a busy machine it may have said before that it does not know.
            assert!(lost.status >= 500, "{context}: {lost:?}");
            let is_held = matches!(
                last_step(&shop.services[*victim]),
                Some(Step::Granted { .. } | Step::Renewed { .. })
            );
            assert_eq!(is_held, is_in_journal, "{context}");
            let order = shop.buy_at(0, activity, user, "1", "tea").await;
            assert!(order.status < 300, "{context}: {order:?}");
            eventually(&format!("{context}: it is booked"), async || {
                shop.state(&order.id()).await == "200 PENDING_PAYMENT"
            })
            .await;
            let _turn = turns.lock().await;
            shop.services[*victim].restart().await.expect("the victim");
        }
        assert_eq!(shop.rest(activity).await, [6], "{strategy}");
    }))
    .await;
}

/// A purchase that has begun is not booked after `close` was answered.
#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_sold_once_a_sale_is_closed() {
    let mut shop = Shop::open("postgres", 1, "").await;
    let (victim, tap) = start_victim(&mut shop).await;
    let set = async |activity: &str, to: &str| shop.set(0, activity, to).await.status;
    // The others have locked the stock by then, and `close` waits for them.
    for strategy in [
        "db-conditional-update",
        "db-buckets",
        "db-version",
        "redis-set-nx",
        "db-unique-insert",
        "redis-lua",
    ] {
        let activity = &shop.create(strategy, &[("tea", 9)], json!({})).await;
        let close = async {
            tap.keep(Point::Request(INSERT)).await;
            assert_eq!(set(activity, "close").await, 200, "{strategy}");
            tap.release().await;
        };
        let (late, ()) = futures::join!(shop.click(victim, activity, "a", "1", "tea"), close);
        assert_eq!(late, "410 activity-ended", "{strategy}");
        assert_eq!(shop.check_books(activity).await, [9], "{strategy}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_or_close_stops_a_consumer_that_has_begun_to_book() {
    let mut shop = Shop::open("postgres", 1, "--without-jobs").await;
    let (_, tap) = start_tapped(&mut shop, "").await;
    let set = async |activity: &str, to: &str| shop.set(0, activity, to).await.status;
    for (then, end) in [("resume", "200 PENDING_PAYMENT"), ("close", "200 REJECTED")] {
        let activity = &shop
            .create("redis-lua", &[("tea", 9)], json!({"booking": "async"}))
            .await;
        let click = async |user| shop.click(0, activity, user, "1", "tea").await;
        let ((), accepted) = futures::join!(tap.keep(Point::Request(INSERT)), click("a"));
        assert_eq!(accepted, "202 ACCEPTED");
        assert_eq!(set(activity, "pause").await, 200);
        tap.release().await;

        // The consumer reads the stock once per attempt.
        tap.keep(Point::Request(&["/* read_stock */"; 4])).await;
        tap.release().await;
        assert_eq!(click("b").await, "503 activity-paused");
        assert_eq!(shop.state(&accepted.id()).await, "200 ACCEPTED", "{then}");

        assert_eq!(set(activity, then).await, 200);
        eventually(then, async || click("a").await == end).await;
    }
}

/// An order whose COMMIT took its time is older than what another process has read since.
#[tokio::test(flavor = "multi_thread")]
async fn an_order_that_came_late_into_the_database_is_found_by_all() {
    let mut shop = Shop::open("postgres", 1, "").await;
    let (victim, tap) = start_victim(&mut shop).await;
    let activity = &shop
        .create("db-conditional-update", &[("tea", 2)], json!({}))
        .await;
    let others = async {
        tap.keep(Point::Request(COMMIT)).await;
        // Its service gives up after 6 s.
        let begun = std::time::Instant::now();
        for n in (0..20).take_while(|_| begun.elapsed() < Duration::from_secs(3)) {
            let refused = shop
                .click(0, activity, &format!("u{n}"), "1", "tea=3")
                .await;
            assert_eq!(refused, "409 sold-out");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        tap.release().await;
    };
    let (order, ()) = futures::join!(shop.click(victim, activity, "a", "1", "tea=2"), others);
    assert_eq!(order, "201 PENDING_PAYMENT");
    assert_eq!(
        shop.click(0, activity, "a", "1", "tea=2").await,
        "200 PENDING_PAYMENT"
    );
    assert_eq!(
        shop.click(0, activity, "a", "2", "tea").await,
        "409 already-purchased"
    );
    assert_eq!(
        shop.click(0, activity, "b", "1", "tea").await,
        "409 sold-out"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_process_does_not_block_the_others() {
    join_all(["postgres", "mariadb"].map(async |database| {
        assert_sells_despite_frozen_process(&Shop::open(database, 2, "").await).await;
    }))
    .await;
}

/// Freezes the first process while it has locked the stock row, and buys through the second.
pub async fn assert_sells_despite_frozen_process(shop: &Shop) {
    let activity = &shop
        .create(
            "db-for-update",
            &[("tea", 100_000)],
            json!({"batch_max": 1}),
        )
        .await;
    let row = format!(
        "SELECT 1 FROM activity_sku WHERE activity_id = '{activity}' FOR UPDATE SKIP LOCKED"
    );
    let (frozen, next, is_caught) = (
        &shop.services[0].process,
        AtomicUsize::new(0),
        AtomicBool::new(false),
    );
    let clients = join_all((0..16).map(async |_| {
        while !is_caught.load(Ordering::Relaxed) {
            let user = next.fetch_add(1, Ordering::Relaxed);
            shop.click(0, activity, &format!("u{user}"), "1", "tea")
                .await;
        }
    }));
    let freeze = async {
        loop {
            frozen.pause().await;
            if shop.number(&row).await == 0 {
                is_caught.store(true, Ordering::Relaxed);
                break;
            }
            frozen.resume();
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let order = shop.buy_at(1, activity, "a", "1", "tea").await;
        assert_eq!(order, "201 PENDING_PAYMENT", "{}", shop.database_url());
        frozen.resume();
    };
    futures::join!(clients, freeze);
    shop.check_books(activity).await;
}

/// The lock of three sales is held by a process that is gone, and its lease is long.
#[tokio::test(flavor = "multi_thread")]
async fn orders_that_cannot_be_closed_hold_up_no_others() {
    let shop = &Shop::open("postgres", 1, "").await;
    let mut last = String::new();
    for strategy in [
        "db-unique-insert",
        "db-unique-insert",
        "db-unique-insert",
        "db-conditional-update",
    ] {
        let has_lock = strategy == "db-unique-insert";
        let terms = if has_lock {
            json!({"lock": {"wait_ms": 30_000}})
        } else {
            json!({})
        };
        last = shop.create(strategy, &[("tea", 1)], terms).await;
        assert_eq!(
            shop.buy(0, &last, "a", "1", "tea").await,
            "201 PENDING_PAYMENT"
        );
    }
    shop.execute("UPDATE lock_lease SET expires_at = expires_at + 600000")
        .await;
    shop.execute("UPDATE orders SET due_at = 1").await;
    eventually("the last one is closed", async || {
        shop.live_orders(&last).await == 0
    })
    .await;
    assert_eq!(
        shop.number("SELECT COUNT(*) FROM orders WHERE live_key IS NOT NULL")
            .await,
        3
    );
}

/// The connections that a service has fall silent, one server after the other. New ones work, so it
/// sells on.
#[tokio::test(flavor = "multi_thread")]
async fn silent_connections_are_given_up() {
    let lab = Lab::of_process();
    join_all([&POSTGRES, &MARIADB].map(async |database| {
        let mut shop = Shop::open(database.name, 0, "").await;
        let mut links = Vec::new();
        let mut env: Vec<Variable> = Vec::new();
        for kind in [database, &REDIS, &ZOOKEEPER] {
            let nodes = lab.shared(kind).await.expect("a server");
            let link = Link::to(&nodes[0]).await;
            let direct = if kind.name == database.name {
                (kind.option, shop.database_url())
            } else {
                flashlock_lab::option(&nodes)
            };
            env.push(link.option(&nodes[0], direct));
            links.push((kind.name, link));
        }
        shop.start_service(&env).await;
        let shop = &shop;
        let sales = join_all(strategies(database.name).map(async |strategy| {
            (
                strategy,
                shop.create(strategy, &[("tea", 1000)], json!({})).await,
            )
        }))
        .await;
        for (name, link) in &links {
            for how in [Break::Silence, Break::Cut] {
                let buy = async |(strategy, activity): &(&str, String), at: &str| {
                    let user = format!("{name} {how:?} {at}");
                    let order = shop.buy_at(0, activity, &user, "1", "tea").await;
                    assert!(order.status < 300, "{strategy}, {user}: {order:?}");
                };
                join_all(sales.iter().map(|sale| buy(sale, "before"))).await;
                link.fail(how);
                join_all(sales.iter().map(|sale| buy(sale, "after"))).await;
            }
        }
        for (_, activity) in &sales {
            assert_eq!(shop.rest(activity).await, [1000 - 12]);
        }
    }))
    .await;
}

const STOCK: usize = 120;

/// Eight buyers at a time buy all of it, whatever fails meanwhile. Answers their orders.
async fn sell_out(
    shop: &Shop,
    activity: &str,
    answered: &AtomicUsize,
    context: &str,
) -> Vec<String> {
    let next = &AtomicUsize::new(0);
    let bought = join_all((0..8).map(async |_| {
        let mut bought = Vec::new();
        // A gate that was lost may have let in others before: they get an answer, and others buy.
        loop {
            let n = next.fetch_add(1, Ordering::Relaxed);
            let order = shop.buy(n, activity, &format!("u{n}"), "1", "tea").await;
            answered.fetch_add(1, Ordering::Relaxed);
            match order.status {
                200..300 => bought.push(order.id()),
                _ if shop.live_orders(activity).await == STOCK as i64 => break bought,
                _ => assert_eq!(order, "409 sold-out", "{context}"),
            }
        }
    }));
    bought.await.concat()
}

/// Each server is killed in the middle of a sale, and comes back: Redis and ZooKeeper without what
/// they knew. MariaDB begins with snapshots that last (REPEATABLE READ), and allows few prepared
/// statements.
#[tokio::test(flavor = "multi_thread")]
async fn a_sale_goes_on_when_servers_come_back() {
    let lab = Lab::of_process();
    let kinds = [
        (&REDIS, "--appendonly no"),
        (&ZOOKEEPER, ""),
        (&POSTGRES, ""),
        (
            &MARIADB,
            "--transaction-isolation=REPEATABLE-READ --max-prepared-stmt-count=1500",
        ),
    ];
    let start = async |(kind, options): (_, &str)| {
        lab.start(kind, &[("OPTIONS", options.to_string())]).await
    };
    let servers = &try_join_all(kinds.map(start)).await.expect("servers");
    join_all(servers[2..].iter().map(async |database| {
        let own: Vec<_> = [&servers[0], &servers[1], database]
            .map(|nodes| flashlock_lab::option(nodes))
            .into();
        let shop = &Shop::open_on(database[0].kind.name, 2, "--accept-data-loss", &own).await;
        let sales = strategies(database[0].kind.name).map(|strategy| (strategy, json!({})));
        let sales = sales.chain([("redis-lua", json!({"booking": "async"}))]);
        let answered = &AtomicUsize::new(0);
        let fail = async {
            for (n, nodes) in [database, &servers[0], &servers[1]].into_iter().enumerate() {
                eventually("the sale is on", async || {
                    answered.load(Ordering::Relaxed) > (n + 1) * STOCK
                })
                .await;
                nodes[0].process.kill();
                if nodes[0].kind.name == ZOOKEEPER.name {
                    let _gone = std::fs::remove_dir_all(nodes[0].dir.join("data"));
                }
                nodes[0].restart().await.expect("it comes back");
            }
        };
        let sell = join_all(sales.map(async |(strategy, terms)| {
            let context = format!("{} {strategy} {terms}", database[0].kind.name);
            let activity = &shop.create(strategy, &[("tea", STOCK as i64)], terms).await;
            let bought = sell_out(shop, activity, answered, &context).await;
            assert_eq!(shop.rest(activity).await, [0], "{context}");
            for order in &bought {
                // A server may still be restarting for the slower sales.
                let path = format!("/v1/orders/{order}");
                let state = final_answer(async |_| shop.get(0, &path).await)
                    .await
                    .brief();
                // What was accepted when Redis lost its memory may be gone: the answer says to send
                // it again.
                let is_kept = state == "200 PENDING_PAYMENT"
                    || context.contains("async")
                        && ["200 REJECTED", "404 order-not-found"].contains(&state.as_str());
                assert!(is_kept, "{context}: {order} is {state}");
            }
        }));
        futures::join!(fail, sell);
    }))
    .await;
}

/// Sells out with each strategy on Redis, which changes meanwhile. `change` gets the id of the
/// first sale.
async fn sell_out_while(shop: &Shop, change: impl AsyncFnOnce(&str)) {
    let strategies = ["redis-lua", "redis-watch", "redis-set-nx"];
    let create = async |strategy| {
        shop.create(strategy, &[("tea", STOCK as i64)], json!({}))
            .await
    };
    let sales = &join_all(strategies.map(create)).await;
    let answered = &AtomicUsize::new(0);
    let change = async {
        eventually("the sale is on", async || {
            answered.load(Ordering::Relaxed) > STOCK / 2
        })
        .await;
        change(&sales[0]).await;
    };
    let sell = join_all(
        sales
            .iter()
            .zip(strategies)
            .map(async |(activity, strategy)| {
                sell_out(shop, activity, answered, strategy).await;
                assert_eq!(shop.rest(activity).await, [0], "{strategy}");
            }),
    );
    futures::join!(change, sell);
}

/// Its sentinel dies with it, and the two others promote a replica.
#[tokio::test(flavor = "multi_thread")]
async fn a_sale_goes_on_when_sentinel_names_another_master() {
    let nodes = &Lab::of_process()
        .start(&SENTINEL, &[])
        .await
        .expect("Sentinel");
    let shop = &Shop::open_on("postgres", 2, "", &[flashlock_lab::option(nodes)]).await;
    sell_out_while(shop, async |_| nodes[0].process.kill()).await;
}

/// Three masters and three replicas: the slot of a gate moves to another master, which is killed
/// then.
#[tokio::test(flavor = "multi_thread")]
async fn a_sale_goes_on_while_a_redis_cluster_changes() {
    let nodes = &Lab::of_process()
        .start(&REPLICATED, &[])
        .await
        .expect("a cluster");
    let urls: Vec<String> = nodes[..3].iter().map(Node::url).collect();
    let shop = &Shop::open_on("postgres", 2, "", &[(REDIS.option, urls.join(","))]).await;
    sell_out_while(shop, async |sale| {
        let tag = shard(sale.parse().expect("an id"));
        let slot = nodes[0].sh(&format!("redis-cli -h $IP cluster keyslot '{{{tag}}}'")).await.expect("a slot");
        let slot: usize = slot.trim().parse().expect("a number");
        let from = slot * 3 / 16_384; // The masters are the first three, and have a third each.
        let to = (from + 1) % 3;
        let go = format!(
            "id() {{ redis-cli -h $1 cluster myid; }}; from={} to={}
             redis-cli -h $to cluster setslot {slot} importing $(id $from)
             redis-cli -h $from cluster setslot {slot} migrating $(id $to)
             while keys=$(redis-cli -h $from cluster getkeysinslot {slot} 9); [ \"$keys\" ]; do
                 redis-cli -h $from migrate $to 6379 '' 0 5000 keys $keys
             done
             for ip in $to $from $ALL; do redis-cli -h $ip cluster setslot {slot} node $(id $to); done",
            nodes[from].ip, nodes[to].ip
        );
        nodes[0].sh(&go).await.expect("moved");
        nodes[to].process.kill();
    })
    .await;
}
