//! A process that lacks a sale's server refuses nothing for good, and says what it lacks.

use flashlock_lab::server::redis::REDIS;
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use serde_json::json;

use crate::service::shop::Shop;

#[tokio::test(flavor = "multi_thread")]
async fn a_process_without_an_option_responds_with_503_and_raises_an_alarm() {
    let mut shop = Shop::open("postgres", 1, "").await;
    let without = [REDIS.option, ZOOKEEPER.option, "OPTIONS"].map(|it| (it, String::new()));
    shop.start_service(&without).await;
    let shop = &shop;

    for (strategy, option) in [
        ("redis-set-nx", "--redis-url"),
        ("db-version+gate", "--redis-url"),
        ("zookeeper", "--zookeeper-url"),
        ("no-lock", "--allow-control"),
    ] {
        let sale = &shop.create(strategy, &[("tea", 9)], json!({})).await;
        let refused = shop.click(1, sale, "ann", "1", "tea").await;
        assert_eq!(refused, "503 unavailable", "{strategy}");
        let alarms = shop.get(1, "/readyz").await.body["alarms"].take();
        assert!(alarms[sale].to_string().contains(option), "{alarms}");

        let order = shop.buy_at(0, sale, "ann", "1", "tea").await.id();
        let payment = json!({"user_id": "ann", "provider": "bank", "provider_txn": order});
        let paid = shop
            .post(1, &format!("/v1/orders/{order}/payments"), "", &payment)
            .await;
        assert!(paid.status < 300, "a payment moves no stock: {paid:?}");

        let refund = format!("/v1/orders/{order}/refund");
        assert_eq!(
            shop.post(1, &refund, "", &json!({})).await,
            "503 unavailable"
        );
        assert_eq!(shop.set(1, sale, "pause").await.status, 200);
    }
    assert_eq!(shop.metric(1, "flashlock_activities_unservable").await, 4.0);
    assert_eq!(shop.alarms(0).await, "{}");

    // A new activity is still the caller's to correct.
    let activity = json!({"strategy": "redis-set-nx", "skus": [{"sku": "tea", "stock": 1}]});
    assert_eq!(
        shop.post(1, "/v1/activities", "", &activity).await.status,
        400
    );
}
