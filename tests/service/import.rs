//! `flashlock migrate` converts the databases of cc06ec7.

use std::process::{Output, Stdio};

use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use flashlock_service::domain::order::OrderId;
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, Row};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;
use uuid::Uuid;

use super::fixture::Fixture;
use super::shop::{DATABASES, Shop, WAIT_MAX, eventually, text};

/// Restores a fixture and keeps its pending orders payable, whatever today's date is.
async fn restore(database: &str) -> Shop {
    let shop = Fixture { release: "cc06ec7" }
        .restore(database, "", &[])
        .await;
    let tomorrow = jiff::Timestamp::now().as_millisecond() + 86_400_000;
    shop.execute(&format!(
        "UPDATE orders SET pay_deadline = {tomorrow} WHERE state = 'PENDING_PAYMENT'"
    ))
    .await;
    shop.execute("UPDATE activity SET opens_at = 0").await;
    shop
}

fn flashlock(shop: &Shop, arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    command
        .args(arguments.split(' '))
        .env_clear()
        .env("FLASHLOCK_DATABASE_URL", shop.database_url());
    command.kill_on_drop(true);
    command
}

async fn run(shop: &Shop, arguments: &str) -> Output {
    timeout(WAIT_MAX, flashlock(shop, arguments).output())
        .await
        .expect("it exits")
        .expect("it starts")
}

/// Runs a successful migration and returns its stdout.
async fn migrate(shop: &Shop) -> String {
    let output = run(shop, "migrate").await;
    assert!(
        output.status.success(),
        "{}: {output:?}",
        shop.database_url()
    );
    String::from_utf8(output.stdout).unwrap()
}

async fn assert_fails(shop: &Shop, arguments: &str, message: &str) {
    let output = run(shop, arguments).await;
    assert!(
        !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(message),
        "{output:?}"
    );
}

async fn assert_serve_refuses(shop: &Shop) {
    assert_fails(shop, "serve --listen 127.0.0.1:0", "`flashlock migrate`").await;
}

/// Returns the first column of each row. MariaDB sends text with a binary collation as bytes.
async fn column(shop: &Shop, select: &str) -> Vec<String> {
    let rows = sqlx::query(AssertSqlSafe(select))
        .fetch_all(&shop.pool)
        .await
        .unwrap();
    rows.iter()
        .map(|row| {
            row.try_get(0)
                .unwrap_or_else(|_| String::from_utf8(row.get(0)).unwrap())
        })
        .collect()
}

/// Returns the id of the user's order as cc06ec7 spelled it.
async fn old_order(shop: &Shop, user: &str) -> String {
    column(
        shop,
        &format!("SELECT activity_id || '.' || id FROM cc06ec7_orders WHERE user_id = '{user}'"),
    )
    .await
    .remove(0)
}

async fn old_activity(shop: &Shop, strategy: &str) -> String {
    column(
        shop,
        &format!("SELECT id FROM cc06ec7_activity WHERE strategy = '{strategy}' ORDER BY id"),
    )
    .await
    .remove(0)
}

async fn converted(database: &str) -> Shop {
    let mut shop = restore(database).await;
    migrate(&shop).await;
    shop.start_service(&[]).await;
    shop
}

#[tokio::test(flavor = "multi_thread")]
async fn old_orders_can_be_read_replayed_paid_and_cancelled() {
    for database in DATABASES {
        let shop = &converted(database).await;
        for (user, status, reason) in [
            ("pending", "PENDING_PAYMENT", None),
            ("paid", "PAID", None),
            ("cancelled", "CLOSED", Some("user")),
            ("expired", "CLOSED", Some("timeout")),
            ("rejected", "REJECTED", Some("sold-out")),
            ("abandoned", "REJECTED", Some("abandoned")),
        ] {
            let order = shop
                .get(0, &format!("/v1/orders/{}", old_order(shop, user).await))
                .await
                .body;
            assert_eq!(order["status"], status, "{database}: {order}");
            assert_eq!(order["reason"].as_str(), reason, "{database}: {order}");
        }

        let activity = &old_activity(shop, "db-conditional-update").await;
        assert_eq!(
            shop.buy(0, activity, "pending", "old-key", "tea=2 Zen")
                .await,
            "200 PENDING_PAYMENT"
        );
        assert_eq!(
            shop.buy(0, activity, "cancelled", "old-key", "tea=3").await,
            "200 CLOSED"
        );
        assert_eq!(
            shop.buy(0, activity, "cancelled", "old-key", "tea").await,
            "422 idempotency-key-reused"
        );
        assert_eq!(
            shop.buy(0, activity, "paid", "new-key", "tea").await,
            "409 already-purchased"
        );
        assert_eq!(shop.check_books(activity).await, [4, 5], "{database}");

        assert_eq!(
            shop.pay(0, &old_order(shop, "paid").await, "paid", "支付-1")
                .await,
            "200 APPLIED"
        );
        assert_eq!(
            shop.pay(
                0,
                &old_order(shop, "cancelled").await,
                "cancelled",
                "too-late"
            )
            .await,
            "200 REFUND_DUE"
        );
        assert_eq!(
            shop.number("SELECT COUNT(*) FROM payment").await,
            3,
            "{database}"
        );
        assert_eq!(
            shop.get(0, "/v1/refunds").await.body["items"][0]["provider_txn"],
            "too-late"
        );

        assert_eq!(
            shop.pay(0, &old_order(shop, "locked").await, "locked", "new")
                .await,
            "200 APPLIED"
        );
        assert_eq!(
            shop.cancel(0, &old_order(shop, "pending").await, "pending")
                .await,
            "200 CLOSED"
        );

        // A second migration must not bring the old state back.
        migrate(shop).await;
        assert_eq!(shop.check_books(activity).await, [5, 7], "{database}");
        assert_eq!(
            shop.books(activity).await["corrections"],
            json!([]),
            "{database}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn converted_activities_sell_exactly_their_remaining_stock() {
    for database in DATABASES {
        // The fixtures' ids are fixed, so other tests would share the gate of a shared Redis.
        let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
        let mut shop = restore(database).await;
        shop.execute("UPDATE orders SET pay_deadline = 1 WHERE user_id = 'pending'")
            .await;
        migrate(&shop).await;
        shop.start_service(&[flashlock_lab::option(&redis)]).await;
        let shop = &shop;

        let overdue = &old_order(shop, "pending").await;
        eventually("the overdue order closes", async || {
            shop.state(overdue).await == "200 CLOSED"
        })
        .await;

        for (strategy, remaining) in [
            ("db-conditional-update", 7),
            ("redis-set-nx", 2),
            ("redis-lua", 3),
        ] {
            let activity = &old_activity(shop, strategy).await;
            let response = shop
                .buy(0, activity, "new", "1", &format!("tea={remaining}"))
                .await;
            assert!(response.status < 300, "{database} {strategy}: {response:?}");
            assert_eq!(
                shop.rest(activity).await.last(),
                Some(&0),
                "{database} {strategy}"
            );
            assert_eq!(
                shop.buy(0, activity, "late", "1", "tea").await,
                "409 sold-out",
                "{database} {strategy}"
            );
        }

        let sealed = &old_activity(shop, "db-version").await;
        assert_eq!(
            shop.click(0, sealed, "new", "1", "tea").await,
            "410 activity-ended",
            "{database}"
        );

        // One was a draft and the other was paused.
        for strategy in ["db-for-update", "db-unique-insert"] {
            let activity = &old_activity(shop, strategy).await;
            assert_eq!(
                shop.get(0, &format!("/v1/activities/{activity}"))
                    .await
                    .body["state"],
                "PAUSED",
                "{database}"
            );
            assert_eq!(
                shop.click(0, activity, "new", "1", "tea").await,
                "503 activity-paused",
                "{database}"
            );
            assert_eq!(
                shop.set(0, activity, "resume").await.body["state"],
                "OPEN",
                "{database}"
            );
            assert_eq!(
                shop.buy(0, activity, "new", "1", "tea").await,
                "201 PENDING_PAYMENT",
                "{database}"
            );
        }

        let locked = shop
            .get(
                0,
                &format!(
                    "/v1/activities/{}",
                    old_activity(shop, "redis-set-nx").await
                ),
            )
            .await
            .body;
        assert_eq!(
            locked["lock"],
            json!({"ttl_ms": 10_000, "wait_ms": 30_000, "watchdog": false})
        );
        assert_eq!(locked["limits"], true);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unsent_events_and_dead_letters_are_delivered_in_the_current_format() {
    for database in DATABASES {
        let mut shop = converted(database).await;
        let mut events = Vec::new();
        for row in column(
            &shop,
            "SELECT id || ' ' || payload FROM outbox WHERE next_at IS NOT NULL",
        )
        .await
        {
            let (id, payload) = row.split_once(' ').unwrap();
            let event: Value = serde_json::from_str(payload).unwrap();
            let kind = text(&event["type"]);
            let order = OrderId::try_from(text(&event["data"]["id"])).unwrap();
            assert_eq!(
                id,
                Uuid::new_v5(&order.purchase, kind.as_bytes()).to_string()
            );
            events.push(format!(
                "{} {kind} {}",
                text(&event["data"]["user_id"]),
                text(&event["data"]["status"])
            ));
        }
        events.sort();
        let expected = [
            "abandoned order.rejected REJECTED",
            "rejected order.rejected REJECTED",
            "unsent-closed order.closed CLOSED",
            "unsent-closed order.created PENDING_PAYMENT",
            "unsent-paid order.created PENDING_PAYMENT",
            "unsent-paid order.paid PAID",
        ];
        assert_eq!(events, expected, "{database}");

        let letter = &shop.get(0, "/v1/outbox/dead").await.body["items"][0];
        assert_eq!(
            letter["payload"]["data"]["user_id"], "dead-letter",
            "{database}"
        );
        assert!(letter["last_error"].is_string(), "{letter}");
        let id = text(&letter["id"]);
        assert_eq!(
            shop.get(0, &format!("/v1/outbox/dead?cursor={id}"))
                .await
                .body["items"],
            json!([])
        );
        assert_eq!(
            shop.post(0, &format!("/v1/outbox/dead/{id}/replay"), "", &Value::Null)
                .await,
            "204"
        );

        shop.start_service(&[("FLASHLOCK_EVENT_STREAM", "true".to_string())])
            .await;
        eventually("the outbox drains", async || {
            shop.number("SELECT COUNT(*) FROM outbox").await == 0
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_row_is_named_before_anything_changes() {
    for database in DATABASES {
        let shop = &restore(database).await;
        let id = column(shop, "SELECT id FROM orders WHERE user_id = 'paid'")
            .await
            .remove(0);
        shop.execute(&format!("UPDATE orders SET user_id = '' WHERE id = '{id}'"))
            .await;

        assert_fails(shop, "migrate", &format!("order {id}: user_id")).await;
        assert_serve_refuses(shop).await;
        assert_eq!(
            shop.number("SELECT MAX(version) FROM _sqlx_migrations")
                .await,
            12,
            "{database}"
        );

        shop.execute(&format!(
            "UPDATE orders SET user_id = 'paid' WHERE id = '{id}'"
        ))
        .await;
        migrate(shop).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn whatever_is_changed_or_left_out_is_reported_by_id() {
    for database in DATABASES {
        let shop = &restore(database).await;
        let event = column(
            shop,
            "SELECT event_id FROM outbox WHERE dead_at IS NOT NULL",
        )
        .await
        .remove(0);
        let draft = column(shop, "SELECT id FROM activity WHERE state = 'DRAFT'")
            .await
            .remove(0);
        let reservation = Uuid::new_v4();
        shop.execute("UPDATE outbox SET kind = 'unreadable' WHERE dead_at IS NOT NULL")
            .await;
        shop.execute("UPDATE activity_sku SET available = 5 WHERE sku = 'Zen'")
            .await;
        shop.execute("UPDATE activity SET strategy = 'redis-lua' WHERE state = 'DRAFT'")
            .await;
        shop.execute("UPDATE refund SET state = 'DONE'").await;
        shop.execute(&format!(
            "INSERT INTO compensation (rid, kind, activity_id, state, next_at, created_at) \
             VALUES ('{reservation}', 'resolve', '{draft}', 'DUE', 0, 0)"
        ))
        .await;

        let report = migrate(shop).await;
        for notice in [
            format!("event {event}: not converted"),
            format!("reservation {draft}.{reservation}: not converted"),
            format!("{draft}: its stock is too large for a Redis gate"),
            format!(
                "{}: live orders hold 1 of 5 units of Zen",
                old_activity(shop, "db-conditional-update").await
            ),
            format!(
                "{}: lock_wait_ms is lowered",
                old_activity(shop, "redis-set-nx").await
            ),
            format!(
                "{}: it was not paused",
                old_activity(shop, "redis-lua").await
            ),
        ] {
            assert!(
                report.contains(&notice),
                "{database}: {notice} is missing from {report}"
            );
        }
        assert_eq!(
            shop.number("SELECT available FROM activity_sku WHERE sku = 'Zen'")
                .await,
            4
        );
        assert_eq!(
            shop.number("SELECT COUNT(*) FROM payment WHERE outcome = 'REFUNDED'")
                .await,
            1
        );
    }
}

/// Adds paid orders to the activity with the largest stock, each with a payment and an unsent
/// event.
async fn add_old_orders(shop: &Shop, count: i64) {
    let activity = column(shop, "SELECT id FROM activity WHERE state = 'DRAFT'")
        .await
        .remove(0);
    let row = |n| {
        format!(
            "('{}', '{activity}', 'u{n}', 'u{n}', 'PAID', 'added', 1, 2)",
            Uuid::new_v4()
        )
    };
    let rows: Vec<String> = (0..count).map(row).collect();
    let columns =
        "id, activity_id, user_id, live_key, state, fingerprint, created_at, pay_deadline";
    shop.execute(&format!(
        "INSERT INTO orders ({columns}) VALUES {}",
        rows.join(", ")
    ))
    .await;

    for insert in [
        "order_line SELECT id, 'tea', 1",
        "payment SELECT id, id, 'bank', user_id, 'APPLIED', 1",
        "outbox (event_id, activity_id, aggregate_id, kind, payload, created_at, next_at) \
         SELECT id, activity_id, id, 'order.paid', '{}', 1, 1",
    ] {
        shop.execute(&format!(
            "INSERT INTO {insert} FROM orders WHERE fingerprint = 'added'"
        ))
        .await;
    }
    shop.execute(&format!(
        "UPDATE activity_sku SET available = total - {count} WHERE activity_id = '{activity}'"
    ))
    .await;
}

/// Kills a migration as soon as it logs a change to the database. Returns false if it had nothing
/// left to change.
async fn kill_after_next_change(shop: &Shop) -> bool {
    let mut process = flashlock(shop, "migrate")
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut log = BufReader::new(process.stderr.take().unwrap()).lines();
    while let Some(line) = timeout(WAIT_MAX, log.next_line())
        .await
        .expect("it makes progress")
        .unwrap()
    {
        assert!(!line.starts_with("flashlock:"), "{line}");
        if ["renamed", "applied", "converted"]
            .iter()
            .any(|change| line.contains(change))
        {
            process.kill().await.unwrap();
            return true;
        }
    }
    assert!(process.wait().await.unwrap().success());
    false
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conversion_that_is_killed_repeatedly_copies_every_row_once() {
    const ADDED: i64 = 1200;
    for database in DATABASES {
        let mut restored = restore(database).await;
        let shop = &restored;
        add_old_orders(shop, ADDED).await;

        let mut kills = 0;
        while kill_after_next_change(shop).await {
            kills += 1;
            assert!(kills < 100, "{database}: the conversion does not resume");

            // With more than one batch of events missing, a commit that is still in flight cannot
            // finish the work.
            let events = sqlx::query_scalar("SELECT COUNT(*) FROM outbox")
                .fetch_one(&shop.pool)
                .await;
            if events.unwrap_or(0_i64) == 0 {
                assert_serve_refuses(shop).await;
            }
        }
        assert!(kills > 1, "{database}");

        for (table, rows) in [
            ("activity", 7),
            ("orders", ADDED + 11),
            ("payment", ADDED + 3),
            ("outbox", ADDED + 7),
        ] {
            assert_eq!(
                shop.number(&format!("SELECT COUNT(*) FROM {table}")).await,
                rows,
                "{database} {table}"
            );
        }
        assert_eq!(
            shop.number("SELECT COUNT(*) FROM cc06ec7_orders").await,
            ADDED + 11,
            "{database}"
        );

        let activity = old_activity(shop, "db-for-update").await;
        // No job may correct the stock before it is read.
        let without_jobs = [("FLASHLOCK_WITHOUT_JOBS", "true".to_string())];
        restored.start_service(&without_jobs).await;
        let books = restored.books(&activity).await;
        for stock in books["stock"].as_array().unwrap() {
            let units = |name: &str| stock[name].as_i64().unwrap();
            assert_eq!(
                units("available") + units("held"),
                units("total"),
                "{database}: {books}"
            );
        }
    }
}
