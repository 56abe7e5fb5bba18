//! The speed of a sale is exact, because it comes from its orders.

use flashlock_lab::Lab;
use flashlock_lab::server::postgres::POSTGRES;
use reqwest::Method;
use serde_json::{Value, json};

use super::{results, rush, timeline_sum};
use crate::service::shop::{DATABASES, Shop, eventually, text};

fn time_ms(time: &Value) -> i64 {
    let time: jiff::Timestamp = text(time).parse().unwrap();
    time.as_millisecond()
}

async fn time_to_sell_out_ms(shop: &Shop, activity: &str, orders: u64) -> Option<i64> {
    eventually("the results have all orders", async || {
        results(shop, 0, activity).await["speed"]["orders"] == orders
    })
    .await;
    let seconds = results(shop, 0, activity).await["speed"]["time_to_sell_out_s"].as_f64()?;
    Some((seconds * 1_000.0).round() as i64)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_sells_out_when_no_sku_has_stock_for_the_first_time() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let stock = [("tea", 3), ("cup", 1)];
        let activity = &shop.create("db-for-update", &stock, json!({})).await;
        let buy = async |user, cart| shop.buy(0, activity, user, "1", cart).await;

        let first = buy("ann", "tea=2").await;
        shop.cancel(0, &first.id(), "ann").await;
        let addition = json!({"add": [{"sku": "cup", "units": 1}]});
        let path = format!("/v1/activities/{activity}");
        shop.send(Method::PATCH, 0, &path, "1", &addition).await;
        buy("bob", "tea=3 cup").await;
        assert_eq!(
            time_to_sell_out_ms(shop, activity, 2).await,
            None,
            "{database}"
        );

        let last = buy("cat", "cup").await;
        let expected = time_ms(&last.body["created_at"]) - time_ms(&first.body["created_at"]);
        assert_eq!(time_to_sell_out_ms(shop, activity, 3).await, Some(expected));

        shop.cancel(0, &last.id(), "cat").await;
        assert_eq!(buy("dan", "cup").await.status, 201);
        assert_eq!(time_to_sell_out_ms(shop, activity, 4).await, Some(expected));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_that_deducts_on_payment_sells_out_with_its_last_payment() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let strategy = "db-conditional-update+on-payment";
        let activity = &shop.create(strategy, &[("tea", 1)], json!({})).await;
        let first = shop.buy(0, activity, "ann", "1", "tea").await;
        let second = shop.buy(0, activity, "bob", "1", "tea").await;
        assert_eq!(
            time_to_sell_out_ms(shop, activity, 2).await,
            None,
            "{database}"
        );

        shop.pay(0, &second.id(), "bob", "1").await;
        let paid_ms = shop.number("SELECT deducted_at FROM deduction").await;
        let expected = paid_ms - time_ms(&first.body["created_at"]);
        eventually("it has sold out", async || {
            time_to_sell_out_ms(shop, activity, 2).await == Some(expected)
        })
        .await;
    }
}

/// The orders need several statements. The first 30,000 share a millisecond, and the others come every 10 ms.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_sale_is_counted_exactly_in_a_bounded_timeline() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "--without-jobs").await;
        let activity = &shop
            .create("db-version", &[("tea", 60_000)], json!({}))
            .await;
        let digits =
            Vec::from_iter((0..10).map(|digit| format!("SELECT {digit} AS d"))).join(" UNION ");
        let numbers = format!(
            "SELECT a.d + 10 * b.d + 100 * c.d + 1000 * e.d + 10000 * f.d AS n FROM ({digits}) a, \
             ({digits}) b, ({digits}) c, ({digits}) e, ({digits}) f WHERE f.d < 6"
        );
        shop.execute(&format!(
            r#"INSERT INTO orders (id, activity_id, user_id, state, cart, created_at)
               SELECT n, '{activity}', n, 'PAID', '[{{"sku":"tea","quantity":1}}]',
               CASE WHEN n < 30000 THEN 5000 ELSE 5000 + 10 * (n - 29999) END FROM ({numbers}) numbers"#
        ))
        .await;

        for _from_the_start_and_then_continued in 0..2 {
            let results = results(shop, 0, activity).await;
            let speed = &results["speed"];
            assert_eq!(speed["orders"], 60_000, "{database}");
            assert_eq!(speed["peak_orders_per_s"], 30_099, "{database}");
            assert_eq!(speed["time_to_sell_out_s"], 300.0, "{database}");
            assert_eq!(speed["step_s"], 2, "{database}");
            assert_eq!(timeline_sum(&results, "orders"), 60_000, "{database}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_are_counted_after_the_clock_of_the_database_has_stepped_back() {
    let lab = Lab::of_process();
    let postgres = lab
        .start(&POSTGRES, &[lab.own_clock().unwrap()])
        .await
        .unwrap();
    let shop = &Shop::open_on("", 1, "", &[flashlock_lab::option(&postgres)]).await;
    let opens_at = json!({"opens_at": jiff::Timestamp::now()});
    let activity = &shop.create("db-version", &[("tea", 20)], opens_at).await;

    for (step, ahead_s) in [600, 540, 480, 0].into_iter().enumerate() {
        postgres[0]
            .sh(&format!("echo {ahead_s} >ahead_s"))
            .await
            .unwrap();
        let orders = 5 * (step + 1);
        rush(shop, activity, orders - 5..orders).await;
        assert_eq!(results(shop, 0, activity).await["speed"]["orders"], orders);
    }
}
