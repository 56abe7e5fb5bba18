//! Deduction on payment.

use futures::future::join_all;
use serde_json::{Value, json};

use crate::service::operations::{balance, ledger, reconcile, refund};
use crate::service::shop::{DATABASES, Shop, eventually, text};

const DESIGN: &str = "db-conditional-update+on-payment";

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_payers_at_two_processes_get_exactly_the_stock() {
    for database in DATABASES {
        let shop = &Shop::open(database, 2, "").await;
        for batch_max in [1, 64] {
            let terms = json!({"batch_max": batch_max});
            let activity = &shop.create(DESIGN, &[("cup", 5), ("tea", 12)], terms).await;
            let buy = async |n: usize| {
                shop.buy(n, activity, &format!("u{n}"), "1", "cup tea=2")
                    .await
            };
            let orders = &join_all((0..14).map(async |n| buy(n).await.id())).await;
            assert_eq!(reconcile(shop, activity).await["corrections"], json!([]));
            assert_eq!(balance(shop, activity).await, [5, 12]);

            // The provider notifies both processes of each payment.
            let pay = async |n: usize| {
                let order = &orders[n / 2];
                shop.pay(n, order, &format!("u{}", n / 2), order)
                    .await
                    .brief()
            };
            let outcomes = join_all((0..28).map(pay)).await;
            for (n, pair) in outcomes.chunks(2).enumerate() {
                assert_eq!(pair[0], pair[1], "{database}");
                let replay = buy(n).await;
                if pair[0] == "200 APPLIED" {
                    assert_eq!(replay, "200 PAID");
                } else {
                    assert_eq!(pair[0], "200 REFUND_DUE");
                    assert_eq!(replay, "200 CLOSED");
                    assert_eq!(replay.body["reason"], "sold-out");
                }
            }
            assert_eq!(shop.live_orders(activity).await, 5, "{database}");
            assert_eq!(reconcile(shop, activity).await["corrections"], json!([]));
            assert_eq!(balance(shop, activity).await, [0, 2], "{database}");
            assert_eq!(buy(14).await, "409 sold-out");
        }
        let due = "SELECT COUNT(*) FROM payment WHERE outcome = 'REFUND_DUE'";
        assert_eq!(shop.number(due).await, 18);
        assert_eq!(shop.number("SELECT COUNT(*) FROM outbox").await, 56);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_payments_and_refunds_move_stock_also_after_the_end() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop.create(DESIGN, &[("tea", 3)], json!({})).await;
        let buy = async |user| shop.buy(0, activity, user, "1", "tea=3").await.id();
        let (ann, bob, cancelled, expired) =
            futures::join!(buy("ann"), buy("bob"), buy("cy"), buy("di"));

        assert_eq!(shop.cancel(0, &cancelled, "cy").await, "200 CLOSED");
        assert_eq!(shop.pay(0, &cancelled, "cy", "1").await, "200 REFUND_DUE");
        shop.execute("UPDATE orders SET due_at = 0 WHERE user_id = 'di'")
            .await;
        eventually("it expires", async || {
            shop.state(&expired).await == "200 CLOSED"
        })
        .await;
        assert_eq!(shop.pay(0, &ann, "ann", "1").await, "400 invalid-request");
        assert_eq!(balance(shop, activity).await, [3], "{database}");

        shop.execute("UPDATE activity SET closes_at = opens_at + 1")
            .await;
        shop.set(0, activity, "resume").await;
        assert_eq!(shop.buy(0, activity, "late", "1", "tea").await.status, 410);
        assert_eq!(shop.pay(0, &ann, "ann", "2").await, "200 APPLIED");
        assert_eq!(shop.pay(0, &ann, "ann", "3").await, "200 REFUND_DUE");
        assert_eq!(refund(shop, 0, &ann, &Value::Null).await, "200 CLOSED");
        shop.set(0, activity, "close").await;
        assert_eq!(shop.pay(0, &bob, "bob", "4").await, "200 APPLIED");

        let entries = ledger(shop, activity, 1).await;
        let kinds: Vec<_> = entries.iter().map(|entry| text(&entry["kind"])).collect();
        assert_eq!(kinds, ["initial", "deduction", "release", "deduction"]);
        assert_eq!(balance(shop, activity).await, [0], "{database}");
        assert_eq!(shop.number("SELECT COUNT(*) FROM stock_ledger").await, 3);
    }
}
