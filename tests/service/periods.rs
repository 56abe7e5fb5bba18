//! Changes of an activity's strategy and its other settings.

mod backlog;
mod before_opening;
mod under_load;

use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::change::patch;
use super::operations::{balance, refund, units};
use super::shop::{Answer, DATABASES, Shop, eventually, final_answer, strategies};

/// Changes the settings under a new key, and asserts that it worked.
pub async fn change(shop: &Shop, activity: &str, settings: Value) -> Value {
    let key = uuid::Uuid::new_v4().to_string();
    let changed = patch(shop, activity, &key, &settings).await;
    assert_eq!(changed.status, 200, "{settings}: {changed:?}");
    changed.body
}

pub async fn results(shop: &Shop, activity: &str) -> Value {
    let path = &format!("/v1/activities/{activity}/results");
    final_answer(async |_| shop.get(0, path).await).await.body
}

/// Returns the pointer of the problem with which a change is refused.
async fn refusal(shop: &Shop, activity: &str, settings: Value) -> Value {
    let refused = patch(shop, activity, "refused", &settings).await;
    assert_eq!(refused, "400 invalid-request", "{settings}");
    refused.body["pointer"].clone()
}

/// Asserts that reconciliation has not had to correct the database's stock.
async fn assert_uncorrected(shop: &Shop, activity: &str) {
    let corrections = "SELECT COUNT(*) FROM correction WHERE kind = 'stock' AND activity_id";
    assert_eq!(
        shop.number(&format!("{corrections} = '{activity}'")).await,
        0
    );
}

/// Each strategy takes over the orders of all earlier ones, at a process that has cached the last one.
#[tokio::test(flavor = "multi_thread")]
async fn one_sale_passes_through_every_strategy() {
    for database in DATABASES {
        let shop = &Shop::open(database, 2, "").await;
        let mut settings = Vec::from_iter(strategies(database).map(|it| json!({"strategy": it})));
        settings.extend([
            json!({"strategy": "redis-set-nx", "lock": {"scope": "sku"}, "gate": "redis-lua"}),
            json!({"strategy": "db-unique-insert", "gate": "none"}),
        ]);
        if database != "sqlite" {
            let buckets = |count: i64| json!({"strategy": "db-buckets", "buckets": count});
            settings.extend([
                buckets(7),
                buckets(2),
                buckets(64),
                json!({"strategy": "db-version"}),
            ]);
        }
        let stock = 2 + settings.len() as i64;
        let periods = settings.len() + 1;
        let id = json!({"id": uuid::Uuid::new_v4()});
        let activity = &shop
            .create("db-version", &[("cup", 1), ("tea", stock)], id)
            .await;

        let first = shop.buy(1, activity, "ann", "1", "tea cup").await;
        assert_eq!(shop.pay(1, &first.id(), "ann", "txn").await, "200 APPLIED");
        let mut unpaid = shop.buy(1, activity, "bob", "first", "tea").await;
        for (n, settings) in settings.into_iter().enumerate() {
            let what = format!("{database} {settings}");
            change(shop, activity, settings).await;

            let key = &n.to_string();
            assert_eq!(
                shop.buy_at(1, activity, "ann", "1", "tea cup").await,
                "200 PAID",
                "{what}"
            );
            assert_eq!(
                shop.buy_at(1, activity, "ann", "2", "tea").await,
                "409 already-purchased",
                "{what}"
            );
            assert_eq!(
                shop.buy_at(1, activity, "cy", key, "cup").await,
                "409 sold-out",
                "{what}"
            );
            assert_eq!(
                shop.cancel(n, &unpaid.id(), "bob").await,
                "200 CLOSED",
                "{what}"
            );
            unpaid = shop.buy_at(1, activity, "bob", key, "tea").await;
            assert!(unpaid.status < 300, "{what}: {unpaid:?}");
            let other = shop.buy_at(n, activity, &format!("u{n}"), "1", "tea").await;
            assert!(other.status < 300, "{what}: {other:?}");
            assert_eq!(
                shop.rest(activity).await,
                [0, stock - 3 - n as i64],
                "{what}"
            );
        }

        assert_eq!(
            shop.buy(0, activity, "late", "1", "tea").await,
            "409 sold-out"
        );
        assert_eq!(balance(shop, activity).await, [0, 0]);
        assert_uncorrected(shop, activity).await;
        let suffixes = "SELECT COUNT(*) - COUNT(DISTINCT key_suffix) FROM activity_period";
        assert_eq!(
            shop.number(suffixes).await,
            0,
            "two periods have shared their keys"
        );
        let generations = "SELECT COUNT(DISTINCT fence_generation) FROM activity_sku";
        assert_eq!(shop.number(generations).await, 1);
        for service in &shop.services {
            assert!(
                !service.log().contains("lost its token counter"),
                "{database}"
            );
        }
        assert_eq!(
            results(shop, activity).await["periods"]
                .as_array()
                .unwrap()
                .len(),
            periods.min(10)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_continues_without_its_lock_server() {
    let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
    let shop = &Shop::open_on("postgres", 2, "", &[flashlock_lab::option(&redis)]).await;
    let running = &shop.create("redis-set-nx", &[("tea", 3)], json!({})).await;
    let closed = &shop.create("redis-set-nx", &[("tea", 3)], json!({})).await;
    let mut paid = Vec::new();
    for activity in [running, closed] {
        let order = shop.buy(1, activity, "ann", "1", "tea").await.id();
        assert_eq!(shop.pay(0, &order, "ann", activity).await, "200 APPLIED");
        paid.push(order);
    }
    shop.set(0, closed, "close").await;

    redis[0].process.kill();
    eventually("an alarm with the remedy", async || {
        assert_eq!(shop.click(1, running, "bob", "1", "tea").await.status, 503);
        shop.alarms(1)
            .await
            .contains("have stopped, because the lock server")
    })
    .await;
    assert!(shop.alarms(1).await.contains("PATCH /v1/activities"));
    let listed = shop.get(1, "/v1/strategies").await.body;
    let is_available = |name: &str| {
        let mut listed = listed.as_array().unwrap().iter();
        listed.find(|it| it["name"] == name).unwrap()["available"] == true
    };
    assert_eq!(
        ["redis-set-nx", "redis-lua", "db-version"].map(is_available),
        [false, false, true]
    );

    let path = &format!("/v1/activities/{running}");
    let same_server = json!({"strategy": "redis-lua"});
    let refused = shop
        .send(Method::PATCH, 0, path, "same", &same_server)
        .await;
    assert_eq!(refused, "503 unavailable");
    assert!(refused.body["detail"].to_string().contains("Redis"));

    for activity in [running, closed] {
        let changed = change(shop, activity, json!({"strategy": "zookeeper"})).await;
        assert_eq!(changed["strategy"], "zookeeper");
    }
    let back = json!({"strategy": "redis-set-nx"});
    assert_eq!(
        shop.send(Method::PATCH, 0, path, "back", &back).await,
        "503 unavailable"
    );

    assert_eq!(
        shop.buy_at(1, running, "ann", "2", "tea").await,
        "409 already-purchased"
    );
    let buyers = ["bob", "cy", "dee"].map(|user| shop.buy_at(1, running, user, "1", "tea"));
    let responses = join_all(buyers).await;
    assert_eq!(responses.iter().filter(|it| it.status < 300).count(), 2);
    assert_eq!(refund(shop, 1, &paid[1], &json!({})).await, "200 CLOSED");
    assert_eq!(shop.check_books(running).await, [0]);
    assert_eq!(shop.check_books(closed).await, [3]);
    eventually("no alarm", async || shop.alarms(1).await == "{}").await;
}

/// A Redis that has restarted without its data responds, but grants no lock until earlier leases have expired.
#[tokio::test(flavor = "multi_thread")]
async fn a_sale_does_not_move_to_a_lock_that_is_not_granted() {
    let options = [("OPTIONS", "--appendonly no".to_string())];
    let redis = Lab::of_process().start(&REDIS, &options).await.unwrap();
    let shop = &Shop::open_on("postgres", 1, "", &[flashlock_lab::option(&redis)]).await;
    let activity = &shop.create("db-version", &[("tea", 1)], json!({})).await;
    redis[0].restart().await.unwrap();

    let path = &format!("/v1/activities/{activity}");
    let lock = json!({"strategy": "redis-set-nx", "lock": {"ttl_ms": 600_000}});
    assert_eq!(
        shop.send(Method::PATCH, 0, path, "1", &lock).await,
        "503 unavailable"
    );
    assert_eq!(shop.click(0, activity, "ann", "1", "tea").await.status, 201);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_without_the_old_strategys_option_can_change_it() {
    let mut shop = Shop::open("postgres", 1, "").await;
    let activity = &shop.create("zookeeper", &[("tea", 1)], json!({})).await;
    shop.start_service(&[("FLASHLOCK_ZOOKEEPER_URL", String::new())])
        .await;
    shop.services.remove(0).process.kill();

    assert_eq!(
        shop.click(0, activity, "ann", "1", "tea").await,
        "503 unavailable"
    );
    let both = json!({"strategy": "db-for-update", "add": [units("tea", 1)]});
    assert_eq!(
        change(&shop, activity, both).await["available"][0]["units"],
        2
    );
    assert_eq!(shop.buy(0, activity, "ann", "1", "tea").await.status, 201);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_is_checked_like_a_new_activity_and_applies_once() {
    let shop = &Shop::open("postgres", 1, "").await;
    let lock = json!({"lock": {"ttl_ms": 700}, "guard": "lease"});
    let activity = &shop.create("redis-set-nx+gate", &[("tea", 9)], lock).await;
    for (settings, pointer) in [
        (
            json!({"strategy": "db-version", "guard": "fence"}),
            "/guard",
        ),
        (json!({"buckets": 4}), "/buckets"),
        (json!({"booking": "async"}), "/booking"),
        (json!({"lock": {"ttl_ms": 1}}), "/lock/ttl_ms"),
        (json!({"batch_max": 501}), "/batch_max"),
        (
            json!({"strategy": "db-conditional-update", "deduct": "on-payment"}),
            "/deduct",
        ),
        (json!({"pay_window_s": 5}), "/pay_window_s"),
        (json!({"limits": true}), "/limits"),
        (json!({"skus": [{"sku": "cup", "stock": 1}]}), "/skus"),
        (
            json!({"skus": [{"sku": "tea", "stock": 1}]}),
            "/skus/0/stock",
        ),
        (
            json!({"strategy": "etcd", "remove": [units("tea", 10)]}),
            "/remove",
        ),
    ] {
        assert_eq!(refusal(shop, activity, settings).await, pointer);
    }
    let on_payment = &shop
        .create("db-conditional-update+on-payment", &[("tea", 1)], json!({}))
        .await;
    assert_eq!(
        refusal(shop, on_payment, json!({"strategy": "etcd"})).await,
        "/deduct"
    );

    // A form resends the values that it has not changed.
    let unchanged = json!({"strategy": "redis-set-nx", "pay_window_s": 900, "skus": [{"sku": "tea", "stock": 9}]});
    change(shop, activity, unchanged).await;
    let periods = async || shop.number("SELECT COUNT(*) FROM activity_period").await;
    assert_eq!(periods().await, 0);

    let to_etcd = json!({"strategy": "etcd", "lock": {"wait_ms": 900}});
    let replays = (0..8).map(|_| patch(shop, activity, "once", &to_etcd));
    for Answer { body, .. } in join_all(replays).await {
        let kept = [
            &body["guard"],
            &body["gate"],
            &body["lock"]["ttl_ms"],
            &body["lock"]["wait_ms"],
        ];
        assert_eq!(
            json!(kept),
            json!(["lease", "redis-lua", 700, 900]),
            "{body}"
        );
    }
    let changed = change(shop, activity, json!({"strategy": "db-buckets"})).await;
    assert_eq!(
        json!([changed["lock"], changed["gate"], changed["buckets"]]),
        json!([null, null, 16])
    );
    assert_eq!(
        patch(shop, activity, "once", &to_etcd).await.body["strategy"],
        "db-buckets"
    );
    let other = json!({"strategy": "etcd"});
    assert_eq!(
        patch(shop, activity, "once", &other).await,
        "422 idempotency-key-reused"
    );
    assert_eq!(periods().await, 2);
    let reader = format!("SELECT min_reader_version FROM activity WHERE id = '{activity}'");
    assert_eq!(shop.number(&reader).await, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_results_have_a_part_for_each_period() {
    let shop = &Shop::open("postgres", 2, "").await;
    let scheduled = json!({"opens_at": "2999-01-01T00:00:00Z"});
    let activity = &shop.create("etcd", &[("tea", 8)], scheduled).await;
    let open = json!({"strategy": "redis-set-nx", "opens_at": jiff::Timestamp::now()});
    change(shop, activity, open).await;
    let buy = async |users: std::ops::Range<usize>| {
        for n in users {
            shop.buy(n, activity, &format!("u{n}"), "1", "tea").await;
        }
    };
    buy(0..3).await;
    assert_eq!(results(shop, activity).await["periods"], Value::Null);
    change(shop, activity, json!({"strategy": "db-conditional-update"})).await;
    buy(3..10).await;

    let count = |period: &Value, outcome: &str| {
        let mut counts = period["purchases"].as_array().unwrap().iter();
        counts.find(|it| it["outcome"] == outcome).unwrap()["count"].clone()
    };
    let describe = |period: &Value| {
        let has_lock = period["contention"]["lock_wait_ms"].is_object();
        json!([
            period["strategy"],
            period["orders"],
            count(period, "booked"),
            count(period, "sold-out"),
            has_lock
        ])
    };
    let expected = json!([
        ["redis-set-nx", 3, 3, 0, true],
        ["db-conditional-update", 5, 5, 2, false]
    ]);
    eventually("both processes have stored their counts", async || {
        let results = results(shop, activity).await;
        json!(Vec::from_iter(
            results["periods"].as_array().unwrap().iter().map(describe)
        )) == expected
    })
    .await;

    let results = results(shop, activity).await;
    let periods = &results["periods"];
    assert_eq!(periods[0]["began_at"], results["activity"]["opens_at"]);
    assert_eq!(periods[0]["ended_at"], periods[1]["began_at"]);
    assert_eq!(
        json!([periods[1]["ended_at"], count(&results, "booked")]),
        json!([null, 8])
    );
}

/// The count in Redis must be right immediately, without a correction.
#[tokio::test(flavor = "multi_thread")]
async fn a_gate_that_returns_is_rebuilt_and_its_old_keys_are_deleted() {
    let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
    let shop = &Shop::open_on("postgres", 1, "", &[flashlock_lab::option(&redis)]).await;
    let activity = &shop.create("redis-lua", &[("tea", 3)], json!({})).await;
    let early = shop.buy(0, activity, "ann", "1", "tea").await;
    change(shop, activity, json!({"strategy": "db-version"})).await;
    shop.buy(0, activity, "bob", "1", "tea").await;
    change(shop, activity, json!({"strategy": "redis-lua"})).await;

    let gate = async || shop.books(activity).await["gate"]["tea"].clone();
    assert_eq!(gate().await, 1);
    assert_eq!(shop.buy(0, activity, "cy", "1", "tea").await.status, 201);
    assert_eq!(shop.cancel(0, &early.id(), "ann").await, "200 CLOSED");
    assert_eq!(gate().await, 1);
    assert_eq!(shop.buy(0, activity, "bob", "1", "tea").await.status, 200);
    assert_eq!(gate().await, 1);

    shop.execute("UPDATE activity_period SET gate_expires_at = 1 WHERE gate_expires_at > 0")
        .await;
    let current = shop.key_name(activity).await;
    eventually("only the current gate has keys", async || {
        let keys = redis[0]
            .sh("redis-cli -h $IP keys 'flashlock:{*'")
            .await
            .unwrap();
        keys.lines().all(|key| key.contains(&current))
    })
    .await;
}
