//! Random changes of the strategy while buyers buy and cancel.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{assert_uncorrected, change};
use crate::service::shop::{DATABASES, Shop, strategies};

const STOCK: i64 = 100_000;
const CLIENTS: usize = 8;

fn sync_settings(database: &str) -> Vec<Value> {
    let mut settings =
        Vec::from_iter(strategies(database).map(|it| json!({"strategy": it, "booking": "sync"})));
    settings
        .push(json!({"strategy": "redis-set-nx", "lock": {"scope": "sku"}, "gate": "redis-lua"}));
    if database != "sqlite" {
        settings.push(json!({"strategy": "db-buckets", "buckets": 3}));
    }
    settings
}

/// Returns once `counter` has grown by the number of clients.
async fn progress(counter: &Cell<usize>) {
    let target = counter.get() + CLIENTS;
    while counter.get() < target {
        sleep(Duration::from_millis(5)).await;
    }
}

async fn survives_changes_and_faults(database: &str, seed: u64) {
    let shop = &Shop::open(database, 3, "").await;
    let activity = &shop
        .create("db-version", &[("cup", STOCK), ("tea", STOCK)], json!({}))
        .await;
    let mut settings = sync_settings(database);
    settings.push(json!({"strategy": "redis-lua", "booking": "async"}));
    let users = &Cell::new(0);
    let is_over = &Cell::new(false);
    let live = &RefCell::new(BTreeSet::new());

    let buyers = join_all((0..CLIENTS).map(async |_| {
        while !is_over.get() {
            let n = users.replace(users.get() + 1);
            let user = &format!("u{n}");
            let order = shop
                .buy(n, activity, user, "1", ["tea", "cup tea"][n % 2])
                .await;
            assert!(order.status < 300, "{database}: {order:?}");
            if n.is_multiple_of(5) {
                assert_eq!(shop.cancel(n + 1, &order.id(), user).await, "200 CLOSED");
            } else {
                live.borrow_mut().insert(n);
            }
        }
    }));
    let operator = async {
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..24 {
            let victim = &shop.services[random.random_range(1..3)];
            let changing = change(
                shop,
                activity,
                settings.choose(&mut random).unwrap().clone(),
            );
            match random.random_range(0..6) {
                0 => drop(tokio::join!(changing, async {
                    victim.restart().await.unwrap()
                })),
                1..=3 => {
                    victim.process.pause().await;
                    // The change waits if the victim has a row lock.
                    let resume = async {
                        sleep(Duration::from_millis(random.random_range(50..300))).await;
                        victim.process.resume();
                    };
                    tokio::join!(changing, resume);
                }
                _ => drop(changing.await),
            }
            progress(users).await;
        }
        is_over.set(true);
    };
    tokio::join!(buyers, operator);

    let live = live.take();
    let cups = live.iter().filter(|n| *n % 2 == 1).count();
    let expected = [cups, live.len()].map(|sold| STOCK - sold as i64);
    assert_eq!(shop.rest(activity).await, expected, "{database}");
    assert_eq!(
        shop.number("SELECT COUNT(*) FROM orders WHERE state = 'REJECTED'")
            .await,
        0
    );
    assert_uncorrected(shop, activity).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn random_changes_with_paused_and_killed_processes_sell_exactly() {
    let seed = std::env::var("SOAK_SEED").map_or(1, |seed| seed.parse().unwrap());
    for database in DATABASES {
        survives_changes_and_faults(database, seed).await;
    }
}

/// On a busy machine, a purchase can miss its deadline without any change.
mod alone {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn no_buyer_receives_an_error_because_of_a_change() {
        for database in DATABASES {
            let shop = &Shop::open(database, 2, "").await;
            let activity = &shop
                .create("db-version", &[("tea", STOCK)], json!({}))
                .await;
            let users = &Cell::new(0);
            let is_over = &Cell::new(false);

            let buyers = join_all((0..CLIENTS).map(async |_| {
                while !is_over.get() {
                    let n = users.replace(users.get() + 1);
                    let order = shop.click(n, activity, &format!("u{n}"), "1", "tea").await;
                    assert_eq!(order, "201 PENDING_PAYMENT", "{database}");
                }
            }));
            let operator = async {
                for settings in sync_settings(database) {
                    progress(users).await;
                    change(shop, activity, settings).await;
                }
                progress(users).await;
                is_over.set(true);
            };
            tokio::join!(buyers, operator);

            assert_eq!(shop.rest(activity).await, [STOCK - users.get() as i64]);
            assert_eq!(
                shop.books(activity).await["corrections"],
                json!([]),
                "{database}"
            );
        }
    }
}
