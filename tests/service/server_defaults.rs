//! Results do not depend on the database server's default settings.

use flashlock_lab::Lab;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use futures::future::join_all;
use jiff::Timestamp;
use serde_json::json;

use super::change::patch;
use super::life::pages;
use super::shop::{Shop, text};

const USERS: [&str; 8] = [
    "张三", "李四", "josé", "jose", "JOSE", "😀", "a\\\"'b ", "null",
];

async fn check_round_trips(url: String, context: &str) {
    let shop = &Shop::open_on("", 1, "", &[(POSTGRES.option, url)]).await;
    for strategy in ["redis-lua", "db-unique-insert"] {
        let name = "😀".repeat(100);
        let activity = &shop
            .create(strategy, &[("tea", 10), ("TEA", 10)], json!({"name": name}))
            .await;
        let stored = shop.get(0, &format!("/v1/activities/{activity}")).await;
        assert_eq!(stored.body["name"], name, "{context}");

        for user in USERS {
            let order = shop.buy(0, activity, user, "1", "tea").await;
            assert_eq!(order, "201 PENDING_PAYMENT", "{context}: {user}");
            let created_at: Timestamp = text(&order.body["created_at"]).parse().unwrap();
            assert_eq!(
                created_at.duration_since(Timestamp::now()).as_mins(),
                0,
                "{context}"
            );
            assert_eq!(
                shop.buy(0, activity, user, "2", "tea").await,
                "409 already-purchased",
                "{context}: {user}"
            );

            let paid = shop
                .pay(0, &order.id(), user, &format!("{strategy}{user}"))
                .await;
            assert_eq!(paid.body["order"]["user_id"], user, "{context}: {paid:?}");
            if strategy == "redis-lua" {
                assert_eq!(
                    shop.pay(0, &order.id(), user, user).await,
                    "200 REFUND_DUE",
                    "{context}"
                );
            }
        }
        assert_eq!(shop.rest(activity).await, [10, 2], "{context}");
    }

    super::operations::check_unusual_skus(shop, "redis-lua", "sync").await;

    let refunds = pages(shop, "/v1/refunds").await;
    sqlx::raw_sql("START TRANSACTION; UPDATE outbox SET next_at = NULL; COMMIT")
        .execute(&shop.pool)
        .await
        .unwrap();
    let events = pages(shop, "/v1/outbox/dead").await;
    for user in USERS {
        assert!(
            refunds.iter().any(|refund| refund["provider_txn"] == user),
            "{context}: {user}"
        );
        assert!(
            events
                .iter()
                .any(|event| event["payload"]["data"]["user_id"] == user),
            "{context}: {user}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_round_trip_under_any_mariadb_defaults() {
    let server = Lab::of_process()
        .start(&MARIADB, &[])
        .await
        .unwrap()
        .remove(0);
    // The changes accumulate.
    let changes = [
        "character_set_server = latin1",
        "character_set_server = gbk, time_zone = '+08:00', sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES,ONLY_FULL_GROUP_BY'",
        "collation_server = utf8mb4_unicode_ci, sql_mode = 'ORACLE,EMPTY_STRING_IS_NULL', autocommit = 0, \
         default_storage_engine = MyISAM, completion_type = 'CHAIN', tx_isolation = 'SERIALIZABLE', sql_select_limit = 1",
    ];
    for (n, change) in changes.into_iter().enumerate() {
        server
            .sh(&format!(
                "mariadb --no-defaults --skip-ssl-verify-server-cert -h $IP -u root -e \"SET GLOBAL {change}\""
            ))
            .await
            .unwrap();
        check_round_trips(
            server
                .create_database(&format!("defaults{n}"))
                .await
                .unwrap(),
            change,
        )
        .await;
    }
    let engines = "SELECT GROUP_CONCAT(DISTINCT engine) FROM information_schema.tables WHERE table_schema = 'defaults2'";
    let engines = server
        .sh(&format!(
            "mariadb --no-defaults --skip-ssl-verify-server-cert -h $IP -u root -Ne \"{engines}\""
        ))
        .await
        .unwrap();
    assert_eq!(engines.trim(), "InnoDB");
}

async fn postgres_database(encoding: &str) -> String {
    let server = &Lab::of_process().shared(&POSTGRES).await.unwrap()[0];
    let name = format!("{encoding}_{}", rand::random::<u32>());
    let create = format!(
        "createdb -h $IP -U flashlock -T template0 -E {encoding} {name} && psql -h $IP -U flashlock postgres -Xc \"
         ALTER DATABASE {name} SET timezone = 'Asia/Shanghai';
         ALTER DATABASE {name} SET standard_conforming_strings = off;
         ALTER DATABASE {name} SET default_transaction_isolation = serializable\""
    );
    server.sh(&create).await.unwrap();
    format!("postgres://flashlock@{}/{name}", server.ip)
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_round_trip_under_other_postgres_defaults() {
    check_round_trips(postgres_database("sql_ascii").await, "SQL_ASCII").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_that_postgres_cannot_encode_is_refused_before_it_is_accepted() {
    let shop = &Shop::open_on(
        "",
        1,
        "",
        &[(POSTGRES.option, postgres_database("latin1").await)],
    )
    .await;
    let activity = &shop
        .create("redis-lua", &[("tea", 10)], json!({"booking": "async"}))
        .await;
    shop.rest(activity).await;
    shop.buy(0, activity, "first", "1", "tea").await;

    let responses =
        join_all(["张三", "josé", "zoë"].map(|user| shop.buy(0, activity, user, "1", "tea"))).await;
    assert_eq!(responses[0], "400 invalid-request");
    assert_eq!(
        shop.pay(0, &responses[1].id(), "josé", "1").await,
        "200 APPLIED"
    );
    assert_eq!(shop.rest(activity).await, [7]);
    assert!(shop.services[0].log().contains("ENCODING 'UTF8'"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_postgres_cannot_encode_is_refused_before_the_stock_changes() {
    let url = postgres_database("latin1").await;
    let shop = &Shop::open_on("", 1, "", &[(POSTGRES.option, url)]).await;
    let activity = &shop
        .create("db-version", &[("tea", 5)], json!({"name": "Thé"}))
        .await;

    let skus = json!([{"sku": "tea", "stock": 1}]);
    let settings = json!({"name": "绿茶", "strategy": "db-version", "skus": skus});
    let change = json!({"name": "绿茶", "add": [{"sku": "tea", "units": 1}]});
    for refused in [
        shop.post(0, "/v1/activities", "", &settings).await,
        patch(shop, activity, "1", &change).await,
    ] {
        assert_eq!(refused.body["pointer"], "/name", "{refused:?}");
    }
    assert_eq!(shop.check_books(activity).await, [5]);
}
