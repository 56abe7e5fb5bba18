//! What distinguishes the optional designs. They also run every test that uses `everywhere`.

mod buckets;
mod on_payment;
mod rate_limits;
mod sku_locks;

use serde_json::json;

use super::shop::{Shop, eventually, text};

#[tokio::test(flavor = "multi_thread")]
async fn an_unsupported_combination_names_a_supported_one() {
    let shop = Shop::open("sqlite", 1, "").await;
    let per_sku = |rate: f64, burst: i64| json!({"per_sku": {"rate_per_s": rate, "burst": burst}});
    for (strategy, field, value, hint) in [
        (
            "db-version",
            "lock",
            json!({"scope": "sku"}),
            "redis-set-nx",
        ),
        ("etcd", "lock", json!({"scope": "user"}), "sku"),
        ("redis-lua", "gate", json!("redis-lua"), "db-version"),
        ("etcd", "gate", json!("redis-watch"), "redis-lua"),
        ("etcd", "buckets", json!(4), "db-buckets"),
        ("db-buckets", "buckets", json!(65), "2 to 64"),
        ("db-buckets", "buckets", json!(4), "db-conditional-update"),
        ("redis-lua", "deduct", json!("on-payment"), "db-conditional"),
        ("etcd", "rate_limits", per_sku(0.0, 1), "per_sku.rate_per_s"),
        ("etcd", "rate_limits", per_sku(1.0, 0), "per_sku.burst"),
        ("etcd", "rate_limits", json!({"shared": true}), "per_user"),
    ] {
        let skus = json!([{"sku": "tea", "stock": 1}]);
        let body = json!({"strategy": strategy, "skus": skus, "limits": false, field: value});
        let response = shop.post(0, "/v1/activities", "", &body).await;
        assert_eq!(response, "400 invalid-request", "{body}");
        assert!(
            text(&response.body["detail"]).contains(hint),
            "{response:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_design_in_use_keeps_older_processes_away() {
    let shop = Shop::open("postgres", 1, "").await;
    let defaults = json!({"deduct": "on-order", "lock": {"scope": "activity"}});
    for (design, terms, version) in [
        ("etcd", defaults, 1),
        ("etcd+sku", json!({}), 3),
        ("etcd+gate", json!({}), 3),
        ("etcd+shared", json!({}), 3),
        ("db-buckets", json!({}), 3),
        ("db-conditional-update+on-payment", json!({}), 3),
    ] {
        let activity = shop.create(design, &[("tea", 1)], terms).await;
        let select = format!("SELECT min_reader_version FROM activity WHERE id = '{activity}'");
        assert_eq!(shop.number(&select).await, version, "{design}");
    }
    let unreadable = "SELECT COUNT(*) FROM activity WHERE min_reader_version = 1 \
                      AND terms SIMILAR TO '%(scope|deduct|gate|buckets|rate_limits)%'";
    assert_eq!(shop.number(unreadable).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gate_refuses_losers_while_the_winner_is_still_being_booked() {
    let shop = &Shop::open("postgres", 2, "").await;
    for design in ["db-version+gate", "zookeeper+gate"] {
        let activity = &shop.create(design, &[("tea", 1)], json!({})).await;
        let gate_has = async |units: i64| shop.books(activity).await["gate"]["tea"] == units;
        eventually("the gate is loaded", async || gate_has(1).await).await;

        let locked = shop.lock_stock(activity).await;
        let loser = async {
            eventually("the unit is reserved", async || gate_has(0).await).await;
            assert_eq!(
                shop.buy(1, activity, "bob", "1", "tea").await,
                "409 sold-out"
            );
            drop(locked);
        };
        let (winner, ()) = futures::join!(shop.buy(0, activity, "ann", "1", "tea"), loser);
        assert!(winner.status < 300, "{design}: {winner:?}");
        assert_eq!(shop.rest(activity).await, [0]);

        shop.set(0, activity, "close").await;
        let settled = format!("SELECT COUNT(settled_at) FROM activity WHERE id = '{activity}'");
        eventually("it is settled", async || shop.number(&settled).await == 1).await;
        assert_eq!(shop.books(activity).await["gate"], json!({}));
    }
}
