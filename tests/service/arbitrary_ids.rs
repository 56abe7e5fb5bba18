//! Seeded ids, made of what SQL, templates and lock servers treat specially, pass every write path unchanged.

use flashlock_lab::Lab;
use flashlock_lab::server::redis::CLUSTER;
use futures::future::join_all;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;

use super::change::patch;
use super::operations::{balance, refund, units};
use super::shop::{DATABASES, Shop, designs, final_answer};

/// MariaDB and MySQL receive these between quotes, and any other text in hexadecimal.
const PLAIN: [&str; 12] = [
    "{now}", "{bigint}", "{in_ids}", "{}", "}", "{", "@SHARD@", "..", "\"", "[,]", "--", "NULL",
];
const SPECIAL: [&str; 12] = [
    "?", "$1", "'", "\\", "%", "/*", ";", "`", "#", "/", "茶", "🍵",
];

fn arbitrary(rng: &mut StdRng) -> String {
    let parts = if rng.random() {
        PLAIN.to_vec()
    } else {
        [PLAIN, SPECIAL].concat()
    };
    (0..rng.random_range(1..6))
        .map(|_| *parts.choose(rng).unwrap())
        .collect()
}

async fn sell(shop: &Shop, design: &str, booking: &str, seed: u64) {
    let rng = &mut StdRng::seed_from_u64(seed);
    let mut skus = vec![
        "{now}".to_string(),
        "}".to_string(),
        arbitrary(rng),
        arbitrary(rng),
    ];
    skus.sort();
    skus.dedup();
    let context = format!("{design} {booking} with seed {seed}: {skus:?}");

    let stock = Vec::from_iter(skus.iter().map(|sku| (sku.as_str(), 1)));
    let activity = &shop
        .create(
            design,
            &stock,
            json!({"booking": booking, "units_per_user_max": 9}),
        )
        .await;
    let add = json!({"add": Vec::from_iter(skus.iter().map(|sku| units(sku, 1)))});
    assert_eq!(
        patch(shop, activity, "{now}?", &add).await.status,
        200,
        "{context}"
    );

    let lines = json!(Vec::from_iter(
        skus.iter().map(|sku| json!({"sku": sku, "quantity": 1}))
    ));
    for ending in ["cancel", "refund", "write off"] {
        let user = &arbitrary(rng);
        let path = &format!("/v1/activities/{activity}/orders");
        let cart = &json!({"user_id": user, "lines": lines});
        let bought = final_answer(async |_| shop.post(0, path, &ending[..5], cart).await).await;
        assert!(bought.status < 300, "{context}: {bought:?}");
        let order = &bought.id();

        let closed = if ending == "cancel" {
            shop.cancel(0, order, user).await
        } else {
            let transaction = format!("{}{seed}{ending}", arbitrary(rng));
            assert_eq!(
                shop.pay(0, order, user, &transaction).await,
                "200 APPLIED",
                "{context}"
            );
            refund(shop, 0, order, &json!({"restock": ending == "refund"})).await
        };
        assert_eq!(closed, "200 CLOSED", "{context}");
        assert_eq!(
            [&closed.body["user_id"], &closed.body["lines"]],
            [&json!(user), &lines],
            "{context}"
        );
    }
    assert_eq!(
        balance(shop, activity).await,
        vec![1; skus.len()],
        "{context}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn users_text_stays_text_in_every_database() {
    let further = [
        "zookeeper+sku",
        "etcd+sku",
        "db-unique-insert+sku",
        "db-conditional-update+on-payment",
    ];
    for (database, seed) in DATABASES.into_iter().zip([0, 100, 200]) {
        let shop = &Shop::open(database, 1, "").await;
        let all = designs(database).chain(further).zip(seed + 1..);
        join_all(all.map(|(design, seed)| sell(shop, design, "sync", seed))).await;
        sell(shop, "redis-lua", "async", seed).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn braces_do_not_split_a_script_over_the_slots_of_a_cluster() {
    let nodes = Lab::of_process().shared(&CLUSTER).await.unwrap();
    let shop = &Shop::open_on("postgres", 1, "", &[flashlock_lab::option(&nodes)]).await;
    join_all((0..4).map(|seed| sell(shop, "redis-set-nx+sku+gate+shared", "sync", seed))).await;
}
