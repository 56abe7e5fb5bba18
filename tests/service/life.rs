//! The life of an order and of a sale: paid, cancelled, closed by time, paused, ended, changed
//! while it runs.

use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use serde_json::{Value, json};

use super::shop::{DATABASES, Shop, eventually, everywhere, text};

#[tokio::test(flavor = "multi_thread")]
async fn what_is_closed_is_sold_again() {
    everywhere(async |shop, strategy, context| {
        let activity = &shop
            .create(strategy, &[("tea", 3)], json!({"pay_window_s": 5}))
            .await;
        let buy = async |service, user: &str, key: &str| {
            shop.buy(service, activity, user, key, "tea").await
        };
        let ids = join_all(["a", "b", "c"].map(async |user| buy(0, user, "1").await.id())).await;
        assert_eq!(buy(1, "d", "1").await, "409 sold-out", "{context}");
        // One is paid, one is cancelled, one is forgotten. A repeat answers the same.
        for _ in 0..2 {
            assert_eq!(
                shop.pay(0, &ids[0], "a", &ids[0]).await,
                "200 APPLIED",
                "{context}"
            );
            assert_eq!(
                shop.cancel(1, &ids[1], "b").await,
                "200 CLOSED",
                "{context}"
            );
        }
        assert_eq!(
            shop.cancel(1, &ids[0], "a").await,
            "409 not-allowed-in-state",
            "{context}"
        );
        assert_eq!(buy(1, "d", "2").await, "201 PENDING_PAYMENT", "{context}");
        // One of them cancels at that very moment.
        let order = shop.get(0, &format!("/v1/orders/{}", ids[2])).await.body;
        let deadline: Timestamp = text(&order["pay_deadline"]).parse().expect("a time");
        tokio::time::sleep(
            deadline
                .duration_since(Timestamp::now())
                .try_into()
                .unwrap_or_default(),
        )
        .await;
        assert_eq!(
            shop.cancel(0, &ids[2], "c").await,
            "200 CLOSED",
            "{context}"
        );
        eventually("the time of c and d is over", async || {
            shop.live_orders(activity).await == 1
        })
        .await;
        // The same user, with a new key; the old key is answered with the old order.
        assert_eq!(buy(0, "c", "2").await, "201 PENDING_PAYMENT", "{context}");
        assert_eq!(buy(0, "c", "1").await, "200 CLOSED", "{context}");
        assert_eq!(buy(1, "f", "1").await, "201 PENDING_PAYMENT", "{context}");
        assert_eq!(shop.check_books(activity).await, [0], "{context}");
        let corrections = shop.books(activity).await["corrections"].to_string();
        assert!(
            !corrections.contains("\"stock\""),
            "{context}: units came back twice: {corrections}"
        );
    })
    .await;
}

/// An id is no permission, and names are compared byte by byte.
#[tokio::test(flavor = "multi_thread")]
async fn an_order_is_that_of_its_user() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let skus = [("a", 9), ("B", 9), ("tea", 9), ("TEA", 9)];
        let activity = &shop.create("db-conditional-update", &skus, json!({})).await;
        let names = [
            "ann",
            "Ann",
            "ann ",
            "änn",
            "ａnn",
            "ann 1",
            "1' OR '1'='1",
            "%",
            "😀",
        ];
        let mut ids = Vec::new();
        for name in names {
            let order = shop.buy(0, activity, name, "1", "tea TEA").await;
            assert_eq!(order, "201 PENDING_PAYMENT", "{database} {name:?}");
            ids.push(order.id());
        }
        // User and key are kept apart: `ann` with the key `1 1` is not `ann 1` with the key `1`.
        assert_eq!(
            shop.buy(0, activity, "ann", "1 1", "a").await,
            "409 already-purchased",
            "{database}"
        );
        for (id, name) in ids.iter().zip(names) {
            for stranger in names.iter().filter(|stranger| **stranger != name) {
                assert_eq!(
                    shop.cancel(0, id, stranger).await,
                    "404 order-not-found",
                    "{database} {name} {stranger}"
                );
            }
            let stranger = if name == "ann" { "Ann" } else { "ann" };
            assert_eq!(
                shop.pay(0, id, stranger, "1").await,
                "404 order-not-found",
                "{database}"
            );
            assert_eq!(
                shop.get(0, &format!("/v1/orders/{id}?user_id={stranger}"))
                    .await
                    .status,
                404,
                "{database}"
            );
        }
        let mine = shop.get(0, "/v1/orders?user_id=ann").await.body;
        assert_eq!(
            mine["items"].as_array().map(Vec::len),
            Some(1),
            "{database}: {mine}"
        );
        assert_eq!(
            shop.pay(0, &ids[0], "ann", "t").await,
            "200 APPLIED",
            "{database}"
        );
        assert_eq!(
            shop.pay(0, &ids[1], "Ann", "T").await,
            "200 APPLIED",
            "{database}"
        );
        // The books keep them apart, too.
        let path = format!("/v1/activities/{activity}/reconciliation");
        assert_eq!(
            shop.post(0, &path, "", &Value::Null).await.body["corrections"],
            json!([]),
            "{database}"
        );
        assert_eq!(shop.check_books(activity).await, [9, 0, 9, 0], "{database}");
        // Everybody locks the SKUs in the same order.
        let stock = shop.books(activity).await["stock"].clone();
        let order: Vec<_> = stock
            .as_array()
            .expect("a list")
            .iter()
            .map(|book| text(&book["sku"]))
            .collect();
        assert_eq!(order, ["B", "TEA", "a", "tea"], "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_stops_purchases_and_nothing_else() {
    everywhere(async |shop, strategy, context| {
        let activity = &shop.create(strategy, &[("tea", 3)], json!({})).await;
        let set = async |to: &str| shop.set(1, activity, to).await;
        let paid = shop.buy(0, activity, "a", "1", "tea").await.id();
        let cancelled = shop.buy(1, activity, "b", "1", "tea").await.id();
        assert_eq!(set("pause").await.body["state"], "PAUSED", "{context}");
        for service in [0, 1] {
            let refused = shop.click(service, activity, "c", "1", "tea").await;
            assert_eq!(refused, "503 activity-paused", "{context}");
            assert_eq!(refused.header("retry-after"), "5", "{context}");
        }
        assert_eq!(
            shop.pay(0, &paid, "a", &paid).await,
            "200 APPLIED",
            "{context}"
        );
        assert_eq!(
            shop.cancel(1, &cancelled, "b").await,
            "200 CLOSED",
            "{context}"
        );
        assert_eq!(set("resume").await.body["state"], "OPEN", "{context}");
        assert_eq!(
            shop.buy(0, activity, "c", "1", "tea").await,
            "201 PENDING_PAYMENT",
            "{context}"
        );
        assert_eq!(set("close").await.body["state"], "CLOSED", "{context}");
        for service in [0, 1] {
            assert_eq!(
                shop.click(service, activity, "d", "1", "tea").await,
                "410 activity-ended",
                "{context}"
            );
            assert_eq!(
                shop.click(service, activity, "c", "1", "tea").await,
                "200 PENDING_PAYMENT",
                "{context}"
            );
        }
        assert_eq!(set("resume").await, "410 activity-ended", "{context}");
        assert_eq!(shop.check_books(activity).await, [1], "{context}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_sale_gets_more_stock_once_and_another_end() {
    everywhere(async |shop, strategy, context| {
        let activity = &shop
            .create(
                strategy,
                &[("cup", 1), ("tea", 1)],
                json!({"units_per_user_max": 50}),
            )
            .await;
        assert_eq!(
            shop.buy(0, activity, "a", "1", "tea").await.status,
            201,
            "{context}"
        );
        let path = &format!("/v1/activities/{activity}");
        let more = json!({"add": [{"sku": "tea", "units": 30}]});
        let add = async |service| loop {
            let added = shop.send(Method::PATCH, service, path, "more", &more).await;
            if added.status != 503 {
                break added;
            }
        };
        // The same request twice at once, and buyers meanwhile.
        let buyers = (0..20).map(async |n| {
            shop.buy(n, activity, &format!("u{n}"), "1", "tea")
                .await
                .status
        });
        let (first, second, bought) = futures::join!(add(0), add(1), join_all(buyers));
        assert_eq!(
            (first.status, second.status),
            (200, 200),
            "{context}: {first:?} {second:?}"
        );
        let bought = bought.iter().filter(|status| **status < 300).count() as i64;
        assert_eq!(
            shop.check_books(activity).await,
            [1, 30 - bought],
            "{context}"
        );
        let rest = format!("tea={}", 30 - bought);
        eventually("the gate has the new units", async || {
            shop.click(1, activity, "rest", "1", &rest).await.status < 300
        })
        .await;
        let too_many = json!({"add": [{"sku": "tea", "units": 100_000_000}]});
        let refused = shop
            .send(Method::PATCH, 0, path, "too many", &too_many)
            .await;
        assert_eq!(refused, "400 invalid-request", "{context}");
        let ends = async |at: Timestamp| {
            shop.send(
                Method::PATCH,
                0,
                path,
                &at.to_string(),
                &json!({"closes_at": at}),
            )
            .await
            .status
        };
        assert_eq!(
            ends(Timestamp::now() + SignedDuration::from_hours(99)).await,
            200,
            "{context}"
        );
        assert_eq!(
            shop.buy(1, activity, "b", "1", "cup=2").await,
            "409 sold-out",
            "{context}"
        );
        assert_eq!(
            ends(Timestamp::now() - SignedDuration::from_millis(1)).await,
            400,
            "{context}"
        );
        eventually("the end moves", async || {
            ends(Timestamp::now() + SignedDuration::from_secs(2)).await == 200
        })
        .await;
        eventually("it ends", async || {
            shop.get(1, path).await.body["phase"] == "ENDED"
        })
        .await;
        assert_eq!(
            shop.click(1, activity, "b", "2", "cup").await,
            "410 activity-ended",
            "{context}"
        );
        assert_eq!(
            ends(Timestamp::now() + SignedDuration::from_hours(99)).await,
            410,
            "{context}"
        );
    })
    .await;
}

/// Money that an order cannot take is listed until it went back.
#[tokio::test(flavor = "multi_thread")]
async fn late_money_goes_back() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop
            .create("db-conditional-update", &[("tea", 9)], json!({}))
            .await;
        let mut due = Vec::new();
        for user in ["a", "b", "c"] {
            let order = shop.buy(0, activity, user, "1", "tea").await.id();
            shop.cancel(0, &order, user).await;
            // As long as a provider's ids are.
            let txn = format!("{user:x<255}");
            for _ in 0..2 {
                assert_eq!(
                    shop.pay(0, &order, user, &txn).await,
                    "200 REFUND_DUE",
                    "{database}"
                );
            }
            assert_eq!(
                shop.pay(0, &order, user, &(txn + "x")).await,
                "400 invalid-request",
                "{database}"
            );
            due.push(order);
        }
        let paid = shop.buy(0, activity, "d", "1", "tea").await.id();
        let money = [
            shop.pay(0, &paid, "d", "once").await,
            shop.pay(0, &paid, "d", "twice").await,
        ];
        assert_eq!(
            money.map(|answer| answer.brief()),
            ["200 APPLIED", "200 REFUND_DUE"],
            "{database}"
        );
        assert_eq!(
            shop.pay(0, &due[0], "a", "once").await,
            "400 invalid-request",
            "{database}"
        );
        due.push(paid);
        let mut listed = Vec::new();
        for refund in pages(shop, "/v1/refunds").await {
            listed.push(text(&refund["order_id"]));
            let done = format!("/v1/refunds/{}/done", text(&refund["id"]));
            for _ in 0..2 {
                assert_eq!(
                    shop.post(0, &done, "", &Value::Null).await.status,
                    204,
                    "{database}"
                );
            }
        }
        due.sort();
        listed.sort();
        assert_eq!(listed, due, "{database}");
        assert!(pages(shop, "/v1/refunds").await.is_empty(), "{database}");
    }
}

/// Each entry once, though others come meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn lists_have_pages() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let mut activities = Vec::new();
        for n in 0..5 {
            activities.push(
                shop.create("db-conditional-update", &[("tea", 99)], json!({}))
                    .await,
            );
            assert_eq!(
                shop.buy(0, &activities[n], "ann", "1", "tea").await.status,
                201
            );
        }
        // At once, so that some are of the same millisecond.
        join_all((0..20).map(async |n| {
            shop.buy(0, &activities[0], &format!("u{n}"), "1", "tea")
                .await
        }))
        .await;
        activities.reverse();
        let ids = |items: Vec<Value>, name: &str| {
            items
                .iter()
                .map(|item| text(&item[name]))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            ids(pages(shop, "/v1/activities").await, "id"),
            activities,
            "{database}"
        );
        assert_eq!(
            ids(pages(shop, "/v1/orders?user_id=ann").await, "activity_id"),
            activities,
            "{database}"
        );
        let orders = pages(shop, &format!("/v1/activities/{}/orders", activities[4])).await;
        let mut users = ids(orders, "user_id");
        users.sort();
        users.dedup();
        assert_eq!(users.len(), 21, "{database}: {users:?}");
    }
}

/// All entries of a list, two at a time.
pub async fn pages(shop: &Shop, path: &str) -> Vec<Value> {
    let (mut items, mut cursor) = (Vec::new(), String::new());
    let mark = if path.contains('?') { '&' } else { '?' };
    loop {
        let page = shop.get(0, &format!("{path}{mark}limit=2{cursor}")).await;
        assert_eq!(page.status, 200, "{page:?}");
        items.extend(
            page.body["items"]
                .as_array()
                .expect("a list")
                .iter()
                .cloned(),
        );
        match page.body["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return items,
        }
    }
}

/// What ended long ago is deleted; money and events that are open keep their activity.
#[tokio::test(flavor = "multi_thread")]
async fn old_activities_go_when_nothing_of_them_is_open() {
    for database in DATABASES {
        let mut shop = Shop::open(database, 1, "").await;
        let create = async || {
            shop.create("db-conditional-update", &[("tea", 9)], json!({}))
                .await
        };
        let [running, refund, letter, done] = [
            create().await,
            create().await,
            create().await,
            create().await,
        ];
        for activity in [&running, &done, &refund, &letter] {
            let order = shop.buy(0, activity, "a", "1", "tea").await.id();
            shop.cancel(0, &order, "a").await;
            if *activity == refund {
                shop.pay(0, &order, "a", "late").await;
            }
            if *activity != running {
                shop.set(0, activity, "close").await;
            }
        }
        shop.execute(&format!(
            "UPDATE outbox SET next_at = NULL WHERE order_id LIKE '{letter}%'"
        ))
        .await;
        eventually("the jobs are through with them", async || {
            shop.number("SELECT COUNT(*) FROM activity WHERE settled_at IS NOT NULL")
                .await
                == 3
        })
        .await;
        let env = ("OPTIONS", "--retention-days 0".to_string());
        shop.start_service(&[env]).await;
        eventually("one is deleted", async || {
            shop.get(0, &format!("/v1/activities/{done}")).await.status == 404
        })
        .await;
        let events = "SELECT COUNT(*) FROM outbox";
        eventually("only dead letters are left", async || {
            shop.number(events).await == 2
        })
        .await;
        for table in ["orders", "correction", "activity_sku"] {
            let left = format!("SELECT COUNT(*) FROM {table} WHERE activity_id = '{done}'");
            assert_eq!(shop.number(&left).await, 0, "{database} {table}");
        }
        let left = pages(&shop, "/v1/activities").await;
        let left: Vec<_> = left.iter().map(|activity| text(&activity["id"])).collect();
        assert_eq!(left, [letter, refund, running], "{database}");
    }
}
