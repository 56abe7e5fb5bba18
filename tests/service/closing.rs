//! What closing the books of a sale needs: each order's payment, and its orders by status.

use serde_json::{Value, json};

use super::operations::refund;
use super::periods::results;
use super::shop::{DATABASES, Shop, eventually, text};

fn payment(order: &Value) -> Value {
    json!([order["paid_at"], order["provider"], order["provider_txn"]])
}

async fn event(shop: &Shop, order: &str, kind: &str) -> Value {
    let select = format!(
        "SELECT payload FROM outbox WHERE order_id = '{order}' AND payload LIKE '%{kind}%'"
    );
    let row = sqlx::query(sqlx::AssertSqlSafe(select))
        .fetch_one(&shop.pool)
        .await;
    let payload = flashlock_service::store::text(&row.unwrap(), "payload").unwrap();
    serde_json::from_str(&payload).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paid_order_names_its_payment_wherever_it_appears() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        for design in ["db-version", "db-conditional-update+on-payment"] {
            let activity = &shop.create(design, &[("tea", 5)], json!({})).await;
            let unpaid = shop.buy(0, activity, design, "1", "tea").await;
            assert_eq!(payment(&unpaid.body), json!([null, null, null]));
            let order = &unpaid.id();
            let txn = format!("{design} '\"?");
            assert_eq!(shop.pay(0, order, design, &txn).await, "200 APPLIED");
            let surplus = shop.pay(0, order, design, activity).await;
            assert_eq!(surplus, "200 REFUND_DUE");

            let paid = event(shop, order, "order.paid").await;
            let expected = json!([paid["timestamp"], "bank", txn]);
            let short_id = &order[37..45];
            for order in [
                &paid["data"],
                &surplus.body["order"],
                &shop.get(0, &format!("/v1/orders/{order}")).await.body,
                &shop.buy(0, activity, design, "1", "tea").await.body,
                &shop
                    .get(0, &format!("/v1/activities/{activity}/orders"))
                    .await
                    .body["items"][0],
                &shop
                    .get(0, &format!("/v1/orders/search?short_id={short_id}"))
                    .await
                    .body[0],
                &refund(shop, 0, order, &json!({})).await.body,
                &event(shop, order, "order.closed").await["data"],
                &shop.get(0, &format!("/v1/orders/{order}")).await.body,
            ] {
                assert_eq!(payment(order), expected, "{database} {design}: {order}");
            }
        }
    }
}

/// The stored payment is dated an hour ahead, so that the clock cannot tell the later ones from it.
#[tokio::test(flavor = "multi_thread")]
async fn a_refunded_order_names_the_payment_that_paid_it_whatever_the_clock_says() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop.create("db-version", &[("tea", 1)], json!({})).await;
        let order = &shop.buy(0, activity, "ann", "1", "tea").await.id();
        assert_eq!(shop.pay(0, order, "ann", "first").await, "200 APPLIED");
        shop.execute("UPDATE payment SET created_at = created_at + 3600000")
            .await;
        assert_eq!(shop.pay(0, order, "ann", "second").await, "200 REFUND_DUE");
        refund(shop, 0, order, &json!({})).await;
        assert_eq!(shop.pay(0, order, "ann", "third").await, "200 REFUND_DUE");

        let refunded = shop.get(0, &format!("/v1/orders/{order}")).await;
        assert_eq!(refunded.body["provider_txn"], "first", "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistyped_id_is_not_a_sale_without_orders() {
    let shop = &Shop::open("sqlite", 1, "").await;
    let list = async |id: &str| shop.get(0, &format!("/v1/activities/{id}/orders")).await;
    let activity = &shop.create("db-version", &[("tea", 1)], json!({})).await;
    assert_eq!(list(activity).await.body["items"], json!([]));
    assert_eq!(list(&uuid::Uuid::nil().to_string()).await, "404 not-found");
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_are_listed_and_counted_by_what_has_become_of_them() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop
            .create("db-conditional-update", &[("tea", 15)], json!({}))
            .await;
        let fates = ["pending", "paid", "expired", "cancelled", "refunded"];
        for (count, fate) in (1..).zip(fates) {
            for n in 0..count {
                let user = &format!("{fate}{n}");
                let order = &shop.buy(0, activity, user, "1", "tea").await.id();
                if ["paid", "refunded"].contains(&fate) {
                    shop.pay(0, order, user, user).await;
                }
                match fate {
                    "cancelled" => drop(shop.cancel(0, order, user).await),
                    "refunded" => drop(refund(shop, 0, order, &json!({})).await),
                    _ => {}
                }
            }
        }
        shop.execute("UPDATE orders SET due_at = 1 WHERE user_id LIKE 'expired%'")
            .await;
        let expected =
            json!({"pending_payment": 1, "paid": 2, "expired": 3, "cancelled": 4, "refunded": 5});
        eventually("the counts", async || {
            results(shop, activity).await["orders"] == expected
        })
        .await;

        let list = async |query: String| {
            shop.get(0, &format!("/v1/activities/{activity}/orders?{query}"))
                .await
        };
        let all = list(String::new()).await.body["items"].clone();
        for (status, count) in [
            ("PENDING_PAYMENT", 1),
            ("PAID", 2),
            ("CLOSED", 12),
            ("REJECTED", 0),
        ] {
            let mut listed = Vec::new();
            let mut cursor = String::new();
            loop {
                let page = list(format!("status={status}&limit=2{cursor}")).await.body;
                listed.extend_from_slice(page["items"].as_array().unwrap());
                if page["next"].is_null() {
                    break;
                }
                cursor = format!("&cursor={}", text(&page["next"]));
            }
            let expected = all
                .as_array()
                .unwrap()
                .iter()
                .filter(|order| order["status"] == status);
            assert_eq!(
                listed,
                Vec::from_iter(expected.cloned()),
                "{database} {status}"
            );
            assert_eq!(listed.len(), count);
        }
        for status in ["ACCEPTED", "paid", "PAID'"] {
            assert_eq!(
                list(format!("status={status}")).await,
                "400 invalid-request"
            );
        }
    }
}
