//! A bad row or a blocked activity affects nothing else.

use std::cell::Cell;

use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::life::pages;
use super::shop::{DATABASES, Shop, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn a_locked_activity_leaves_connections_for_the_others() {
    join_all([("postgres", "db-conditional-update"), ("mariadb", "db-for-update")].map(
        async |(database, strategy)| {
            let shop = &Shop::open(database, 1, "").await;
            let blocked = &shop.create(strategy, &[("tea", 1000)], json!({"batch_max": 1})).await;
            let healthy = &shop.create(strategy, &[("tea", 100_000)], json!({})).await;
            let orders =
                join_all((0..60).map(async |n| shop.buy(0, blocked, &format!("u{n}"), "1", "tea").await.id())).await;

            let locked = shop.lock_stock(blocked).await;
            let path = &format!("/v1/activities/{blocked}");
            let finished = Cell::new(0);
            let blocked_requests = join_all(orders.iter().map(async |order| {
                let cancel = async { shop.post(0, &format!("/v1/orders/{order}/cancel"), "", &json!({})).await };
                let pause = async { shop.post(0, &format!("{path}/pause"), "", &Value::Null).await };
                let change = json!({"closes_at": "2999-01-01T00:00:00Z"});
                let change = shop.send(Method::PATCH, 0, path, order, &change);
                let (cancel, pause, change, buy) =
                    futures::join!(cancel, pause, change, shop.click(0, blocked, order, "1", "tea"));
                assert_eq!([cancel.status, pause.status, change.status, buy.status], [503; 4], "{database}");
                finished.set(finished.get() + 1);
            }));
            let healthy_requests = async {
                for n in (0..).take_while(|n| *n < 20 || finished.get() < 20) {
                    let order = shop.click(0, healthy, &format!("u{n}"), "1", "tea").await;
                    assert_eq!(order, "201 PENDING_PAYMENT", "{database}");
                    let cancelled = shop.post(0, &format!("/v1/orders/{}/cancel", order.id()), "", &json!({})).await;
                    assert_eq!(cancelled, "200 CLOSED", "{database}");
                    if database == "postgres" {
                        let waiting = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() \
                                   AND wait_event_type = 'Lock'";
                        assert!(shop.number(waiting).await <= 8, "half of the pool stays free");
                    }
                }
            };
            futures::join!(blocked_requests, healthy_requests);
            drop(locked);
            shop.check_books(blocked).await;
        },
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_order_is_reported_and_skipped() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop.create("redis-lua", &[("tea", 5)], json!({})).await;
        let mut orders = Vec::new();
        for user in ["a", "b", "josé", "c", "d"] {
            orders.push(shop.buy(0, activity, user, "1", "tea").await.id());
        }
        let (_, row_id) = orders[2].split_once('.').unwrap();
        // On MariaDB, this is what 222d87d wrote to a latin1 database.
        let damage = if database == "mariadb" {
            "user_id = x'6A6F73E9', live_key = x'6A6F73E9'"
        } else {
            "user_id = ''"
        };
        shop.execute(&format!("UPDATE orders SET {damage} WHERE id = '{row_id}'"))
            .await;

        let late = join_all(
            (0..20).map(async |n| shop.click(0, activity, &format!("u{n}"), "1", "tea").await),
        );
        let (late, _) = futures::join!(late, shop.click(0, activity, "josé", "1", "tea"));
        assert!(
            late.iter().all(|response| *response == "409 sold-out"),
            "{database}: {late:?}"
        );
        assert_eq!(shop.state(&orders[2]).await, "500 internal", "{database}");
        assert_eq!(
            pages(shop, &format!("/v1/activities/{activity}/orders"))
                .await
                .len(),
            4,
            "{database}"
        );

        shop.execute("UPDATE orders SET due_at = 0").await;
        eventually("the other orders expire", async || {
            shop.live_orders(activity).await == 1
        })
        .await;
        assert_eq!(shop.rest(activity).await, [4], "{database}");
        let alarm = shop.get(0, "/readyz").await.body["alarms"][activity].to_string();
        assert!(
            alarm.contains(row_id) && alarm.contains("user_id"),
            "{database}: {alarm}"
        );
        let metrics = shop.services[0]
            .sh("curl -fs http://$IP:8080/metrics")
            .await
            .unwrap();
        assert!(
            metrics.contains("\nflashlock_unreadable_rows 1\n"),
            "{database}"
        );

        if database == "mariadb" {
            let page = crate::docs::read("docs/upgrading.md");
            let documented = crate::docs::code_block_with(&page, "sql", "REPORTED_ID");
            shop.execute(
                &documented
                    .split(';')
                    .next()
                    .unwrap()
                    .replace("REPORTED_ID", row_id),
            )
            .await;
            assert_eq!(shop.cancel(0, &orders[2], "josé").await, "200 CLOSED");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_and_jobs_continue_past_unreadable_rows_of_any_table() {
    let shop = &Shop::open("postgres", 1, "").await;
    let mut activities = Vec::new();
    for _ in 0..5 {
        let activity = shop
            .create("db-conditional-update", &[("tea", 5)], json!({}))
            .await;
        let order = shop.buy(0, &activity, "ann", "1", "tea").await.id();
        shop.cancel(0, &order, "ann").await;
        shop.pay(0, &order, "ann", &order).await;
        activities.push(activity);
    }
    shop.execute("UPDATE outbox SET next_at = NULL").await;

    for (table, damage, list, readable) in [
        (
            "activity",
            "strategy = 'x', terms = '{\"unknown\": 1,' || substr(terms, 2)",
            "/v1/activities",
            3,
        ),
        ("payment", "order_id = 'x'", "/v1/refunds", 3),
        ("outbox", "payload = 'x'", "/v1/outbox/dead", 8),
    ] {
        let rows = format!("SELECT id FROM {table} ORDER BY id LIMIT 2 OFFSET 1");
        shop.execute(&format!("UPDATE {table} SET {damage} WHERE id IN ({rows})"))
            .await;
        assert_eq!(pages(shop, list).await.len(), readable, "{table}");
    }

    shop.execute("UPDATE activity_sku SET available = 0").await;
    eventually("the stock is reconciled", async || {
        shop.books(&activities[4]).await["stock"][0]["available"] == 5
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_units_of_an_unreadable_cart_are_not_sold_again() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop.create("db-version", &[("tea", 1)], json!({})).await;
        shop.buy(0, activity, "ann", "1", "tea").await;
        shop.execute(r#"UPDATE orders SET cart = '[{"sku": "tea"}]'"#)
            .await;

        let path = format!("/v1/activities/{activity}/reconciliation");
        assert_eq!(shop.post(0, &path, "", &Value::Null).await, "500 internal");
        assert_eq!(
            shop.buy(0, activity, "bob", "1", "tea").await,
            "409 sold-out"
        );
        let alarm = shop.get(0, "/readyz").await.body["alarms"][activity].to_string();
        assert!(alarm.contains("cart"), "{database}: {alarm}");
    }
}
