//! Activities with `rehearsal: true`.

use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use serde_json::{Value, json};

use super::operations::refund;
use super::periods::{change, results};
use super::shop::{DATABASES, Shop, eventually};

/// Books three orders, of which one is cancelled and one refunded, and returns the first.
async fn sell(shop: &Shop, activity: &str) -> String {
    let mut orders = Vec::new();
    for user in ["ann", "bob", "cy"] {
        orders.push(shop.buy(0, activity, user, "1", "tea").await.id());
    }
    assert_eq!(shop.cancel(0, &orders[1], "bob").await, "200 CLOSED");
    assert_eq!(shop.pay(0, &orders[2], "cy", activity).await, "200 APPLIED");
    assert_eq!(refund(shop, 0, &orders[2], &json!({})).await, "200 CLOSED");
    orders.swap_remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_real_sale_has_events_refunds_and_listed_orders() {
    for database in DATABASES {
        let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
        let shop = &Shop::open_on(
            database,
            1,
            "--event-stream",
            &[flashlock_lab::option(&redis)],
        )
        .await;
        let mut rehearsed = Vec::new();
        for strategy in ["db-conditional-update", "db-version"] {
            let rehearsal = shop
                .create(strategy, &[("tea", 3)], json!({"rehearsal": true}))
                .await;
            rehearsed.push(sell(shop, &rehearsal).await);
        }
        let real = &shop.create("db-version", &[("tea", 3)], json!({})).await;
        sell(shop, real).await;

        eventually("an empty outbox", async || {
            shop.number("SELECT COUNT(*) FROM outbox").await == 0
        })
        .await;
        let events = redis[0]
            .sh("redis-cli -h $IP xrange flashlock:events - +")
            .await
            .unwrap();
        let events = Vec::from_iter(events.lines().filter(|line| line.contains("activity_id")));
        assert!(
            events.len() >= 6 && events.iter().all(|it| it.contains(real)),
            "{events:?}"
        );

        for path in ["/v1/orders?user_id=ann", "/v1/refunds"] {
            let items = shop.get(0, path).await.body["items"].clone();
            assert_eq!(items.as_array().unwrap().len(), 1, "{database} {path}");
            assert!(items.to_string().contains(real));
        }
        let order = &rehearsed[0];
        let found = shop
            .get(0, &format!("/v1/orders/search?short_id={}", &order[37..45]))
            .await;
        assert_eq!(found.body, json!([]));
        assert_eq!(shop.state(order).await, "200 PENDING_PAYMENT");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_operator_lists_a_rehearsal() {
    let [operator, caller] = [
        "an-operator-token-of-sufficient-length",
        "a-caller-token-of-sufficient-length",
    ];
    let mut shop = Shop::open("sqlite", 1, "").await;
    let tokens = [
        ("FLASHLOCK_OPERATOR_TOKEN", operator.into()),
        ("FLASHLOCK_CALLER_TOKEN", caller.into()),
    ];
    shop.start_service(&tokens).await;
    for rehearsal in [false, true] {
        shop.create("db-version", &[("tea", 3)], json!({"rehearsal": rehearsal}))
            .await;
    }

    let http = flashlock_platform::http::http_client().build().unwrap();
    for (token, expected) in [(operator, json!([true, null])), (caller, json!([null]))] {
        let request = http
            .get(shop.services[1].url() + "/v1/activities")
            .bearer_auth(token);
        let page: Value = request.send().await.unwrap().json().await.unwrap();
        let marks = page["items"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| &it["rehearsal"]);
        assert_eq!(json!(Vec::from_iter(marks)), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_without_its_server_raises_no_alarm() {
    let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
    let shop = &Shop::open_on("postgres", 1, "", &[flashlock_lab::option(&redis)]).await;
    let mut sales = Vec::new();
    for rehearsal in [true, false] {
        sales.push(
            shop.create(
                "redis-set-nx+gate",
                &[("tea", 3)],
                json!({"rehearsal": rehearsal}),
            )
            .await,
        );
    }

    redis[0].process.kill();
    eventually("both alarms of the real sale", async || {
        for activity in &sales {
            assert_eq!(shop.click(0, activity, "ann", "1", "tea").await.status, 503);
        }
        let alarms = shop.alarms(0).await;
        alarms.contains("the lock server") && alarms.contains("the gate is not ready")
    })
    .await;
    let alarms = shop.alarms(0).await;
    assert!(
        alarms.contains(&sales[1]) && !alarms.contains(&sales[0]),
        "{alarms}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn its_results_outlive_its_orders() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let mut sales = Vec::new();
        for rehearsal in [true, true, false] {
            let activity = shop
                .create("db-version", &[("tea", 3)], json!({"rehearsal": rehearsal}))
                .await;
            sell(shop, &activity).await;
            change(shop, &activity, json!({"strategy": "db-for-update"})).await;
            shop.buy(0, &activity, "dee", "1", "tea").await;
            shop.set(0, &activity, "close").await;
            sales.push(activity);
        }
        let unsettled = "SELECT COUNT(*) FROM activity WHERE settled_at IS NULL";
        eventually("all are settled", async || {
            shop.number(unsettled).await == 0
        })
        .await;
        let stable_results = async || {
            let mut results = results(shop, &sales[0]).await;
            results["read_at"] = Value::Null;
            results
        };
        let before = stable_results().await;
        assert_eq!(
            json!([before["speed"]["orders"], before["periods"][1]["orders"]]),
            json!([4, 1])
        );

        for (activity, hours) in sales.iter().zip([25, 23, 25]) {
            let age_ms = hours * 3_600_000;
            shop.execute(&format!(
                "UPDATE activity SET settled_at = settled_at - {age_ms} WHERE id = '{activity}'"
            ))
            .await;
        }
        // The job runs at startup.
        shop.services[0].process.stop().await;
        shop.services[0].restart().await.unwrap();
        let rows = async |table: &str, activity: &str| {
            shop.number(&format!(
                "SELECT COUNT(*) FROM {table} WHERE activity_id = '{activity}'"
            ))
            .await
        };
        eventually("the orders are deleted", async || {
            rows("orders", &sales[0]).await == 0
        })
        .await;

        assert_eq!(rows("payment", &sales[0]).await, 0);
        assert_eq!(
            [
                rows("orders", &sales[1]).await,
                rows("orders", &sales[2]).await
            ],
            [4, 4]
        );
        assert_eq!(stable_results().await, before, "{database}");
    }
}
