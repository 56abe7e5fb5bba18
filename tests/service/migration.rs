//! Schema migrations and rolling upgrades.

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use tokio::process::Command;

use super::edge::refusal;
use super::shop::{DATABASES, Shop, WAIT_MAX, eventually};

/// Runs `flashlock migrate`, and returns its error message if it fails.
async fn migrate(shop: &Shop) -> Result<(), String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    command
        .args(["migrate", "--database-url", &shop.database_url()])
        .kill_on_drop(true);
    let output = tokio::time::timeout(WAIT_MAX, command.output())
        .await
        .expect("migrate exits")
        .unwrap();
    match output.status.code() {
        Some(0) => Ok(()),
        Some(2) => Err(String::from_utf8_lossy(&output.stderr).into()),
        _ => panic!("{output:?}"),
    }
}

/// Uses every table at least once.
async fn run_a_sale(shop: &Shop, service: usize) {
    let activity = &shop
        .create(
            "db-unique-insert",
            &[("tea", 1)],
            json!({"pay_window_s": 1}),
        )
        .await;
    let path = &format!("/v1/activities/{activity}");
    let more = json!({"add": [{"sku": "tea", "units": 1}]});
    assert_eq!(
        shop.send(Method::PATCH, service, path, "1", &more)
            .await
            .status,
        200
    );
    let order = &shop.buy_at(service, activity, "ann", "1", "tea").await.id();
    eventually("the order expires", async || {
        shop.state(order).await == "200 CLOSED"
    })
    .await;
    assert_eq!(
        shop.pay(service, order, "ann", order).await,
        "200 REFUND_DUE"
    );
    for list in [
        "/v1/activities",
        "/v1/refunds",
        "/v1/outbox/dead",
        "/v1/orders?user_id=ann",
    ] {
        assert_eq!(shop.get(service, list).await.status, 200, "{list}");
    }
    assert_eq!(shop.check_books(activity).await, [2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_processes_apply_every_migration_once() {
    let files = std::fs::read_dir("migrations/sqlite").unwrap().count() as i64;
    for database in DATABASES {
        let shop = Shop::open(database, 0, "").await;
        assert_eq!(
            join_all((0..4).map(|_| migrate(&shop))).await,
            vec![Ok(()); 4],
            "{database}"
        );
        assert_eq!(
            shop.number("SELECT COUNT(*) FROM _sqlx_migrations WHERE success")
                .await,
            files,
            "{database}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_migration_names_its_cause_and_can_be_rerun() {
    join_all(DATABASES.map(async |database| {
        let mut shop = Shop::open(database, 0, "").await;
        if let Some(file) = shop.database_url().strip_prefix("sqlite:") {
            std::fs::write(file, "").unwrap();
        }
        // These belong to the first and to the second migration.
        let clashes = ["orders", "activity_change"];
        for table in clashes {
            shop.execute(&format!("CREATE TABLE {table} (theirs BIGINT)"))
                .await;
        }
        for table in clashes {
            for _ in 0..2 {
                let error = migrate(&shop).await.expect_err(database);
                assert!(
                    error.contains(&format!("`{table}` already exists")),
                    "{database}: {error}"
                );
            }
            shop.execute(&format!("DROP TABLE {table}")).await;
        }

        // An open transaction stops the second migration part of the way through.
        let mut blocker = shop.pool.begin().await.unwrap();
        sqlx::query("DELETE FROM activity")
            .execute(&mut *blocker)
            .await
            .unwrap();
        let error = migrate(&shop).await.expect_err(database);
        let names_cause = ["lock timeout", "Lock wait timeout", "is locked"]
            .iter()
            .any(|cause| error.contains(cause));
        assert!(
            error.contains("migration 2") && names_cause,
            "{database}: {error}"
        );
        blocker.rollback().await.unwrap();

        assert_eq!(migrate(&shop).await, Ok(()), "{database}");
        shop.start_service(&[]).await;
        run_a_sale(&shop, 0).await;
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_current_schema_needs_no_ddl_rights() {
    for (database, tables) in [
        ("postgres", "ALL TABLES IN SCHEMA public"),
        ("mariadb", "*"),
    ] {
        let mut shop = Shop::open(database, 0, "").await;
        assert_eq!(migrate(&shop).await, Ok(()));
        shop.execute("CREATE USER restricted").await;
        shop.execute(&format!(
            "GRANT SELECT, INSERT, UPDATE, DELETE ON {tables} TO restricted"
        ))
        .await;

        let mut url: reqwest::Url = shop.database_url().parse().unwrap();
        url.set_username("restricted").unwrap();
        shop.start_service(&[("FLASHLOCK_DATABASE_URL", url.into())])
            .await;
        run_a_sale(&shop, 0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_runs_and_starts_on_a_newer_compatible_schema() {
    for database in DATABASES {
        // With few connections, the second sale reuses statements that the first one prepared.
        let mut shop = Shop::open(database, 1, "--database-connections-max 1").await;
        run_a_sale(&shop, 0).await;
        for table in [
            "activity",
            "activity_sku",
            "activity_change",
            "orders",
            "outbox",
            "payment",
            "correction",
        ] {
            shop.execute(&format!(
                "ALTER TABLE {table} ADD COLUMN future BIGINT NOT NULL DEFAULT 0"
            ))
            .await;
        }
        shop.execute(
            "INSERT INTO _sqlx_migrations (version, description, success, checksum, execution_time) \
             SELECT 999, 'future', success, checksum, 0 FROM _sqlx_migrations WHERE version = 1",
        )
        .await;
        run_a_sale(&shop, 0).await;
        shop.start_service(&[]).await;
        run_a_sale(&shop, 1).await;

        shop.execute("UPDATE schema_compatibility SET min_reader_version = 999")
            .await;
        let error = refusal("", &["--database-url", &shop.database_url()]).await;
        assert!(
            error.contains("needs a newer flashlock"),
            "{database}: {error}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_activity_for_a_newer_version_is_refused_and_skipped() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let newer = &shop
            .create("db-conditional-update", &[("tea", 5)], json!({}))
            .await;
        let order = &shop.buy(0, newer, "bob", "1", "tea").await.id();
        shop.execute("UPDATE activity SET min_reader_version = 999, strategy = 'future'")
            .await;
        shop.execute("UPDATE orders SET due_at = 1").await;
        shop.execute("UPDATE activity_sku SET available = 5").await;

        let payment = json!({"provider": "bank", "provider_txn": "1"});
        for response in [
            shop.click(0, newer, "cid", "1", "tea").await,
            shop.get(0, &format!("/v1/activities/{newer}")).await,
            shop.post(
                0,
                &format!("/v1/activities/{newer}/close"),
                "",
                &json!(null),
            )
            .await,
            shop.post(0, &format!("/v1/orders/{order}/cancel"), "", &json!({}))
                .await,
            shop.post(0, &format!("/v1/orders/{order}/payments"), "", &payment)
                .await,
        ] {
            assert_eq!(response, "503 unavailable", "{database}");
            assert!(
                response.body["detail"]
                    .to_string()
                    .contains("newer flashlock"),
                "{database}"
            );
        }
        assert_eq!(
            shop.get(0, "/v1/activities").await.body["items"],
            json!([]),
            "{database}"
        );

        run_a_sale(shop, 0).await;
        assert_eq!(
            shop.number("SELECT due_at FROM orders WHERE user_id = 'bob'")
                .await,
            1,
            "{database}"
        );
        assert_eq!(
            shop.number("SELECT MAX(available) FROM activity_sku").await,
            5,
            "{database}"
        );
    }
}
