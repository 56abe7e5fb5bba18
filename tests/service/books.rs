//! Stock is reconciled from the orders, and sales survive data loss in a lock server.

use std::sync::atomic::{AtomicBool, Ordering};

use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_trial::definition::{Deduction, Design, Front};
use futures::future::join_all;
use serde_json::json;

use super::shop::{DATABASES, Shop, eventually, everywhere, final_answer};

/// Two processes find the same difference, and it is corrected and recorded once.
#[tokio::test(flavor = "multi_thread")]
async fn stock_edited_by_hand_is_reconciled_from_the_orders() {
    everywhere(async |shop, strategy, context| {
        // In the order of their bytes everywhere: transactions that lock rows in two orders wait
        // for each other.
        let activity = &shop.create(strategy, &[("tea", 10), ("Zen", 10)], json!({})).await;
        for user in ["a", "b"] {
            assert_eq!(shop.buy(0, activity, user, "1", "tea=3").await.status, 201, "{context}");
        }
        for wrong in [9, 0] {
            let edit = match strategy {
                "db-buckets" => format!("stock_bucket SET available = CASE bucket WHEN 0 THEN {wrong} ELSE 0 END"),
                _ => format!("activity_sku SET available = {wrong}"),
            };
            let set = format!("UPDATE {edit} WHERE sku = 'tea' AND activity_id =");
            shop.execute(&format!("{set} '{activity}'")).await;
            eventually(&format!("{context}: it is 4 again"), async || {
                shop.books(activity).await["stock"][1]["available"] == 4
            })
            .await;
        }
        let books = shop.books(activity).await;
        let corrections = books["corrections"].as_array().expect("a list").iter();
        let stock: Vec<_> = corrections.filter(|made| made["kind"] == "stock").collect();
        let made = |made: &serde_json::Value| ["was", "became", "live_orders"].map(|name| made[name].as_i64());
        let found: Vec<_> = stock.into_iter().map(made).collect();
        assert_eq!(found, [[Some(0), Some(4), Some(2)], [Some(9), Some(4), Some(2)]], "{context}: {books}");
        assert_eq!(shop.check_books(activity).await, [10, 4], "{context}");
        // A gate follows within a second.
        eventually("it sells", async || shop.buy(1, activity, "c", "1", "tea=4").await.status < 300).await;
        assert_eq!(shop.buy(1, activity, "d", "1", "tea").await, "409 sold-out", "{context}");
        // What was sold before it is found is recorded, too, though the figure cannot be lower.
        let less = "UPDATE activity_sku SET total = 9, version = version + 1 WHERE sku = 'tea' AND activity_id =";
        shop.execute(&format!("{less} '{activity}'")).await;
        eventually(&format!("{context}: more is sold than there is"), async || {
            let books = shop.books(activity).await;
            let mut corrections = books["corrections"].as_array().into_iter().flatten();
            corrections.any(|correction| made(correction) == [Some(0), Some(0), Some(3)])
        })
        .await;
    })
    .await;
}

async fn insert_order_without_deduction(shop: &Shop, activity: &str) {
    shop.execute(&format!(
        r#"INSERT INTO orders (id, activity_id, user_id, live_key, state, cart, created_at)
           VALUES ('{}', '{activity}', 'ann', 'ann', 'PAID', '[{{"sku":"tea","quantity":1}}]', 0)"#,
        uuid::Uuid::new_v4()
    ))
    .await;
}

/// No count changes, so the audit has to notice by itself: in a running sale within the minute that
/// `eventually` allows, and in one that ends before it is settled.
#[tokio::test(flavor = "multi_thread")]
async fn orders_without_a_deduction_raise_the_alarm_of_the_audit() {
    let check = async |(database, strategy, ends)| {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop.create(strategy, &[("tea", 2)], json!({})).await;
        let corrections = async || shop.metric(0, "flashlock_stock_corrections_total").await;
        // The correction of a later activity shows that this one has had its first audit.
        let later = shop.create("db-version", &[("cup", 2)], json!({})).await;
        shop.execute("UPDATE activity_sku SET available = 1 WHERE sku = 'cup'")
            .await;
        eventually("an audit", async || corrections().await == 1.0).await;
        assert_eq!(shop.check_books(&later).await, [2]);

        insert_order_without_deduction(shop, activity).await;
        if ends {
            shop.set(0, activity, "close").await;
        }
        eventually("the alarm", async || corrections().await == 2.0).await;
        assert_eq!(shop.check_books(activity).await, [1]);
    };
    let cases = [
        ("mariadb", "db-conditional-update", false),
        ("postgres", "redis-lua", true),
    ];
    join_all(cases.map(check)).await;
}

/// The ordinary transaction `lua` deducts only in Redis, and a comparison writes its stock back.
#[tokio::test(flavor = "multi_thread")]
async fn the_audit_leaves_the_stock_of_an_ordinary_transaction_alone() {
    let lua = Design::new(Front::Lua, Deduction::InsertOnly);
    let id = format!("00000000-0000-4000-8000-f1a5410c{:02x}00", lua.id_byte());

    let mut shop = Shop::open("postgres", 1, "--without-jobs").await;
    let activity = &shop
        .create("db-conditional-update", &[("tea", 2)], json!({"id": id}))
        .await;
    insert_order_without_deduction(&shop, activity).await;
    let other = &shop.create("db-version", &[("cup", 2)], json!({})).await;
    let options = "--allow-control --ordinary-statements 0".to_string();
    shop.start_service(&[("OPTIONS", options)]).await;

    // The second correction of another activity shows that a whole round of audits has ended.
    let available = async |id| shop.books(id).await["stock"][0]["available"].clone();
    for wrong in [1, 0] {
        shop.execute(&format!(
            "UPDATE activity_sku SET available = {wrong} WHERE sku = 'cup'"
        ))
        .await;
        eventually("an audit", async || available(other).await == 2).await;
    }
    assert_eq!(available(activity).await, 2);
}

/// Creates a sale with paid orders for all units but one. None of them has been deducted.
async fn large_sale(shop: &Shop, database: &str, thousands: i64) -> String {
    let stock = [("tea", 1000 * thousands + 1)];
    let activity = shop
        .create("db-conditional-update", &stock, json!({}))
        .await;
    let (id, user) = match database {
        "sqlite" => ("lower(hex(randomblob(16)))", "a.n || '-' || b.n"),
        _ => ("MD5(CONCAT(a.n, '-', b.n))", "CONCAT(a.n, '-', b.n)"),
    };
    shop.execute(&format!(
        r#"INSERT INTO orders (id, activity_id, user_id, live_key, state, cart, created_at)
           WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 1000)
           SELECT {id}, '{activity}', {user}, {user}, 'PAID', '[{{"sku":"tea","quantity":1}}]', 0
           FROM numbers a, numbers b WHERE a.n <= {thousands} ORDER BY 1"#
    ))
    .await;
    activity
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_sale_is_audited_and_an_order_without_a_deduction_is_found_by_the_count() {
    join_all(DATABASES.map(async |database| {
        let mut shop = Shop::open(database, 1, "--without-jobs").await;
        // At this size, the next sum is due later than `eventually` waits.
        let activity = &large_sale(&shop, database, 25).await;
        shop.start_service(&[("OPTIONS", String::new())]).await;
        let corrections = async || shop.metric(1, "flashlock_stock_corrections_total").await;
        eventually("the first audit", async || corrections().await == 1.0).await;
        assert_eq!(shop.check_books(activity).await, [1], "{database}");

        // A new process sums once. The correction of a small sale shows that it has started to.
        shop.services[1].process.stop().await;
        shop.create("db-version", &[("cup", 2)], json!({})).await;
        shop.execute("UPDATE activity_sku SET available = 1 WHERE sku = 'cup'")
            .await;
        shop.services[1].restart().await.unwrap();
        eventually("a new audit", async || corrections().await == 1.0).await;
        assert_eq!(shop.check_books(activity).await, [1], "{database}");

        insert_order_without_deduction(&shop, activity).await;
        eventually("the alarm", async || corrections().await == 2.0).await;
        assert_eq!(shop.check_books(activity).await, [0], "{database}");
    }))
    .await;
}

mod alone {
    use std::time::Duration;

    use flashlock_lab::server::mysql::MYSQL;
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs MySQL"]
    async fn a_million_orders_are_audited_with_the_default_buffer_pool_of_mysql() {
        let nodes = Lab::of_process().start(&MYSQL, &[]).await.unwrap();
        let mut shop =
            Shop::open_on("", 1, "--without-jobs", &[flashlock_lab::option(&nodes)]).await;
        // A larger pool only speeds up the inserts. The restart restores the default.
        shop.execute(
            "SET GLOBAL innodb_buffer_pool_size = 2 << 30, innodb_redo_log_capacity = 2 << 30",
        )
        .await;
        let activity = &large_sale(&shop, "mysql", 1000).await;
        shop.execute("UPDATE activity_sku SET available = 1").await;
        shop.execute("FLUSH TABLES orders FOR EXPORT").await;
        nodes[0].restart().await.unwrap();

        shop.start_service(&[("OPTIONS", String::new())]).await;
        let url = format!(
            "{}/v1/activities/{activity}/reconciliation",
            shop.services[1].url()
        );
        let client = flashlock_platform::http::http_client().build().unwrap();
        let report: serde_json::Value = client.get(url).send().await.unwrap().json().await.unwrap();
        assert_eq!(report["stock"][0]["held"], 1_000_000, "{report}");

        // The orders are counted every four minutes.
        insert_order_without_deduction(&shop, activity).await;
        let alarm = async {
            while shop.metric(1, "flashlock_stock_corrections_total").await != 1.0 {
                sleep(Duration::from_secs(1)).await;
            }
        };
        timeout(Duration::from_mins(10), alarm).await.unwrap();
        assert_eq!(shop.alarms(1).await, "{}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_activity_is_settled_only_after_its_last_stock_check_has_succeeded() {
    join_all(
        ["db-conditional-update", "redis-lua"].map(async |strategy| {
            let mut shop = Shop::open("postgres", 1, "--without-jobs").await;
            let activity = &shop.create(strategy, &[("tea", 2)], json!({})).await;
            insert_order_without_deduction(&shop, activity).await;
            shop.set(0, activity, "close").await;

            let mut blocker = shop.pool.begin().await.unwrap();
            sqlx::query("LOCK TABLE correction")
                .execute(&mut *blocker)
                .await
                .unwrap();
            shop.start_service(&[("OPTIONS", String::new())]).await;
            let has_failed = async || shop.services[1].log().contains("cannot check the stock");
            eventually("the stock check fails", has_failed).await;
            blocker.rollback().await.unwrap();

            let settled = "SELECT COUNT(settled_at) FROM activity";
            eventually("it is settled", async || shop.number(settled).await == 1).await;
            assert_eq!(shop.check_books(activity).await, [1], "{strategy}");
        }),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_query_in_the_manual_finds_only_the_sale_without_its_deduction() {
    let page = crate::docs::read("docs/upgrading.md");
    let block = crate::docs::code_block_with(&page, "sql", "AS books");
    let (query, _) = block.split_once(';').unwrap();
    let found = format!("SELECT COUNT(*) FROM ({query}) AS found");

    for database in ["postgres", "mariadb"] {
        let shop = Shop::open(database, 1, "--without-jobs").await;
        for (strategy, sku) in [("db-buckets", "cup"), ("db-version", "tea")] {
            let activity = shop.create(strategy, &[(sku, 2)], json!({})).await;
            assert_eq!(shop.buy(0, &activity, "ann", "1", sku).await.status, 201);
        }
        assert_eq!(shop.number(&found).await, 0, "{database}");

        shop.execute("UPDATE activity_sku SET available = 2 WHERE sku = 'tea'")
            .await;
        assert_eq!(shop.number(&found).await, 1, "{database}");
    }
}

/// Its tokens begin anew, below those that the database knows.
#[tokio::test(flavor = "multi_thread")]
async fn a_lock_server_that_lost_its_data_blocks_nothing() {
    let lab = Lab::of_process();
    let (redis, zookeeper) = futures::join!(lab.start(&REDIS, &[]), lab.start(&ZOOKEEPER, &[]));
    let (redis, zookeeper) = (redis.expect("Redis"), zookeeper.expect("ZooKeeper"));
    let shop = &Shop::open_on(
        "postgres",
        2,
        "",
        &[
            flashlock_lab::option(&redis),
            flashlock_lab::option(&zookeeper),
        ],
    )
    .await;
    let sales = join_all(
        ["redis-set-nx", "zookeeper", "db-unique-insert"].map(async |strategy| {
            let forgetful = shop
                .create(strategy, &[("tea", 50)], json!({"pay_window_s": 12}))
                .await;
            join_all((0..10).map(async |n| {
                let (activity, user) = (&forgetful, &format!("u{n}"));
                for key in ["1", "2", "3"] {
                    let order = shop.buy(n, activity, user, key, "tea").await;
                    assert_eq!(order, "201 PENDING_PAYMENT", "{strategy}");
                    if key != "3" {
                        assert_eq!(
                            shop.cancel(n, &order.id(), user).await,
                            "200 CLOSED",
                            "{strategy}"
                        );
                    }
                }
            }))
            .await;
            let order = shop.buy(0, &forgetful, "before", "1", "tea").await.id();
            (strategy, forgetful, order)
        }),
    )
    .await;
    redis[0]
        .sh("redis-cli -h $IP FLUSHALL")
        .await
        .expect("Redis forgets");
    shop.execute("DELETE FROM lock_lease").await;
    zookeeper[0].process.kill();
    std::fs::remove_dir_all(zookeeper[0].dir.join("data")).expect("its data");
    zookeeper[0].restart().await.expect("a new ensemble");
    join_all(sales.iter().map(async |(strategy, activity, order)| {
        // The server is back, and grants its lock.
        let other = &shop.create(strategy, &[("tea", 1)], json!({})).await;
        assert_eq!(
            shop.buy(0, other, "a", "1", "tea").await,
            "201 PENDING_PAYMENT",
            "{strategy}"
        );
        for n in 0..4 {
            let (user, is_blocked) = (&format!("after{n}"), AtomicBool::new(false));
            let click = async |attempt| {
                let answer = shop.click(n + attempt, activity, user, "1", "tea").await;
                is_blocked.fetch_or(answer == "503 conflict", Ordering::Relaxed);
                answer
            };
            let order = final_answer(click).await;
            assert!(
                !is_blocked.into_inner() && order.status < 300,
                "{strategy}: {order:?}"
            );
            assert_eq!(
                shop.pay(0, &order.id(), user, &order.id()).await,
                "200 APPLIED",
                "{strategy}"
            );
        }
        assert_eq!(
            shop.cancel(0, order, "before").await,
            "200 CLOSED",
            "{strategy}"
        );
        eventually(
            &format!("{strategy}: the others are closed by time"),
            async || shop.live_orders(activity).await == 4,
        )
        .await;
        assert_eq!(shop.check_books(activity).await, [46], "{strategy}");
    }))
    .await;
}
