//! Units that an operator adds reach the gate at the response, and exactly once.

use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use futures::future::join_all;
use serde_json::json;

use super::change::patch;
use super::operations::units;
use super::shop::Shop;

#[tokio::test(flavor = "multi_thread")]
async fn stale_reconciliations_and_those_of_the_previous_release_count_no_unit_twice() {
    let redis = &Lab::of_process().shared(&REDIS).await.unwrap()[0];
    let current = "lua/restock.lua";
    let released = "tests/fixtures/2451d25/restock.lua";
    // A correction has the count and version that were read, the new count, and now the added units.
    for (step, script, arguments, left) in [
        ("the first load", current, "1 tea '' '' 10 0", 10),
        (
            "an addition to a count that has moved",
            current,
            "1 tea 12 1 17 5",
            15,
        ),
        ("its retry", current, "1 tea 12 1 17 5", 15),
        ("a stale correction", released, "1 tea 10 1 10", 15),
        ("a cancellation", current, "0 p ann 1 tea 1", 16),
        (
            "an addition that was read before it",
            current,
            "1 tea 15 2 17 7",
            18,
        ),
        (
            "the previous release finds an addition",
            released,
            "1 tea 18 4 21",
            21,
        ),
        (
            "this release had found it too",
            current,
            "1 tea 18 4 21 10",
            21,
        ),
        (
            "and finds it again while the count moves",
            current,
            "1 tea 22 5 22 10",
            21,
        ),
        ("the next addition", current, "1 tea 22 6 26 14", 25),
    ] {
        let root = env!("CARGO_MANIFEST_DIR");
        let replies = redis.sh(&format!(
            "redis-cli -h $IP HSETNX added:buyers ann p; \
             redis-cli -h $IP -e --eval {root}/{script} added:left added:holds added:buyers , {arguments} && \
             redis-cli -h $IP HGET added:left tea"
        )).await.unwrap();
        assert_eq!(replies.lines().last().unwrap(), left.to_string(), "{step}");
    }
}

/// On a busy machine, Redis can really stall.
mod alone {
    use super::*;

    /// Each buyer's unit is added first, so nobody may lose. No job repairs the count.
    #[tokio::test(flavor = "multi_thread")]
    async fn added_units_are_on_sale_at_the_response_while_others_buy() {
        for (database, strategy, booking) in [
            ("postgres", "redis-lua", "sync"),
            ("postgres", "redis-watch", "async"),
            ("mariadb", "redis-lua", "async"),
        ] {
            let shop = &Shop::open(database, 2, "--without-jobs").await;
            let activity = &shop
                .create(strategy, &[("C#", 2)], json!({"booking": booking}))
                .await;
            // While additions keep a new shard from loading its script, purchases bypass the gate.
            assert!(shop.buy(0, activity, "first", "1", "C#").await.status < 300);
            join_all((0..8).map(async |client| {
                for round in 0..10 {
                    let key = &format!("{client}-{round}");
                    let add = json!({"add": [units("C#", 4)]});
                    assert_eq!(patch(shop, activity, key, &add).await.status, 200);
                    for n in 0..4 {
                        let order = shop
                            .buy(n, activity, &format!("{key}-{n}"), "1", "C#")
                            .await;
                        assert!(order.status < 300, "{strategy} {booking}: {order:?}");
                    }
                }
            }))
            .await;
            assert_eq!(
                shop.books(activity).await["gate"],
                json!({"C#": 1}),
                "{strategy} {booking}"
            );
        }
    }
}
