//! Segmented stock.

use futures::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;

use crate::service::operations::balance;
use crate::service::shop::{Shop, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn orders_span_buckets_down_to_the_last_unit() {
    for database in ["postgres", "mariadb"] {
        let shop = &Shop::open(database, 2, "").await;
        let terms = json!({"buckets": 8, "batch_max": 1, "units_per_user_max": 1000});
        let activity = &shop
            .create("db-buckets", &[("cup", 300), ("tea", 100)], terms)
            .await;

        let mut random = StdRng::seed_from_u64(29);
        let quantities: Vec<i64> = (0..40).map(|_| random.random_range(1..15)).collect();
        let purchases = quantities.iter().enumerate().map(async |(n, quantity)| {
            let cart = format!("tea={quantity} {}", ["", "cup", ""][n % 3]);
            shop.buy(n, activity, &format!("u{n}"), "1", &cart).await
        });
        let responses = join_all(purchases).await;

        let left = balance(shop, activity).await;
        let mut sold = 0;
        for (response, &quantity) in responses.iter().zip(&quantities) {
            if response.status < 300 {
                sold += quantity;
            } else {
                assert_eq!(*response, "409 sold-out");
                assert!(quantity > left[1], "{database}: {quantity} of {left:?}");
            }
        }
        assert_eq!(sold + left[1], 100);

        let rest = format!("cup={} tea={}", left[0], left[1]).replace(" tea=0", "");
        assert_eq!(shop.buy(0, activity, "last", "1", &rest).await.status, 201);
        assert_eq!(balance(shop, activity).await, [0, 0]);
        assert_eq!(shop.books(activity).await["corrections"], json!([]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_locked_bucket_is_skipped_but_never_counts_as_sold() {
    for (database, waiting) in [
        (
            "postgres",
            "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'",
        ),
        (
            "mariadb",
            "information_schema.processlist WHERE db = DATABASE() AND info LIKE '/* lock_stock%UPDATE'",
        ),
    ] {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop
            .create("db-buckets", &[("tea", 2)], json!({"buckets": 2}))
            .await;
        let mut rival = shop.pool.begin().await.unwrap();
        let take = format!(
            "UPDATE stock_bucket SET available = 0 \
             WHERE activity_id = '{activity}' AND sku = 'tea' AND bucket = 0"
        );
        sqlx::query(sqlx::AssertSqlSafe(take))
            .execute(&mut *rival)
            .await
            .unwrap();
        assert_eq!(shop.buy(0, activity, "ann", "1", "tea").await.status, 201);

        let roll_back = async {
            let waiting = format!("SELECT COUNT(*) FROM {waiting}");
            eventually("the purchase waits", async || {
                shop.number(&waiting).await > 0
            })
            .await;
            rival.rollback().await.unwrap();
        };
        let (last, ()) = futures::join!(shop.buy(0, activity, "bob", "1", "tea"), roll_back);
        assert_eq!(last, "201 PENDING_PAYMENT", "{database}");
        assert_eq!(
            shop.buy(0, activity, "eve", "1", "tea").await,
            "409 sold-out"
        );
    }
}
