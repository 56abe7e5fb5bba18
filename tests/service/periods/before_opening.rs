//! The settings that can change only before the opening.

use serde_json::json;

use super::{change, refusal};
use crate::service::change::patch;
use crate::service::operations::{balance, units};
use crate::service::shop::{DATABASES, Shop};

/// The second process has cached the old settings, and meets the new ones with its first purchase.
#[tokio::test(flavor = "multi_thread")]
async fn every_setting_can_change_and_products_can_be_added() {
    for database in DATABASES {
        let shop = &Shop::open(database, 2, "").await;
        let first = if database == "sqlite" {
            "redis-lua"
        } else {
            "db-buckets"
        };
        let scheduled = json!({"opens_at": "2999-01-01T00:00:00Z"});
        let activity = &shop
            .create(first, &[("tea", 5), ("cup", 5)], scheduled)
            .await;
        let skus = json!([{"sku": "shoes", "stock": 6, "units_per_user_max": 1}, {"sku": "tea", "stock": 2}]);
        assert_eq!(
            refusal(shop, activity, json!({"add": [units("shoes", 6)]})).await,
            "/add"
        );
        for _replay in 0..2 {
            let changed = patch(shop, activity, "skus", &json!({"skus": skus})).await;
            assert_eq!(
                changed.body["skus"],
                json!([skus[1], {"sku": "cup", "stock": 5}, skus[0]]),
                "{changed:?}"
            );
        }
        assert_eq!(balance(shop, activity).await, [5, 6, 2], "{database}");
        let without_limit = json!({"skus": [{"sku": "shoes", "stock": 6}]});
        assert_eq!(
            change(shop, activity, without_limit).await["skus"][2],
            skus[0]
        );

        assert_eq!(
            shop.buy_at(1, activity, "ann", "0", "tea").await,
            "409 activity-not-open"
        );
        let rate = json!({"per_user": {"rate_per_s": 0.001, "burst": 1}});
        let settings = json!({
            "strategy": "db-conditional-update", "deduct": "on-payment", "pay_window_s": 60, "units_per_user_max": 20,
            "limits": true, "rate_limits": rate, "skus": [{"sku": "hat", "stock": 30}], "opens_at": jiff::Timestamp::now(),
        });
        assert_eq!(change(shop, activity, settings).await["phase"], "OPEN");

        let order = shop.buy_at(1, activity, "ann", "1", "hat=19 shoes").await;
        assert_eq!(order, "201 PENDING_PAYMENT", "{database}");
        let [created_at, deadline] = ["created_at", "pay_deadline"].map(|name| {
            order.body[name]
                .as_str()
                .unwrap()
                .parse::<jiff::Timestamp>()
                .unwrap()
        });
        assert_eq!(deadline.duration_since(created_at).as_secs(), 60);
        assert_eq!(
            shop.click(1, activity, "ann", "2", "tea").await,
            "429 limited"
        );
        assert_eq!(shop.check_books(activity).await, [5, 30, 6, 2]);
        assert_eq!(shop.pay(1, &order.id(), "ann", "txn").await, "200 APPLIED");
        assert_eq!(balance(shop, activity).await, [5, 11, 5, 2], "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sku_has_its_own_limit_per_user() {
    let shop = &Shop::open("sqlite", 1, "").await;
    let create = async |limit: i64| {
        let skus = json!([{"sku": "shoes", "stock": 6, "units_per_user_max": limit}, {"sku": "socks", "stock": 60}]);
        let activity = json!({"strategy": "db-version", "units_per_user_max": 6, "skus": skus});
        shop.post(0, "/v1/activities", "", &activity).await
    };
    assert_eq!(
        create(0).await.body["pointer"],
        "/skus/0/units_per_user_max"
    );
    assert_eq!(create(7).await.body["pointer"], "/units_per_user_max");

    let activity = &create(1).await.id();
    for cart in ["shoes=6", "shoes shoes", "shoes socks=6"] {
        assert_eq!(
            shop.buy(0, activity, "ann", "1", cart).await,
            "400 invalid-request",
            "{cart}"
        );
    }
    assert_eq!(
        shop.buy(0, activity, "ann", "1", "shoes socks=5")
            .await
            .status,
        201
    );
    assert_eq!(
        shop.number("SELECT min_reader_version FROM activity").await,
        5
    );
}
