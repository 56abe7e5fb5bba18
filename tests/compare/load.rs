//! The buyers: what they do not wait for, they feel.

use std::time::Duration;

use flashlock::bench::buyers::Buyers;
use flashlock::bench::journal::Journal;
use flashlock::bench::plan::Trial;
use flashlock::bench::seen::Seen;
use flashlock::bench::shop::{Sale, Shop};
use flashlock::lab::{self, Lab};
use flashlock::server::postgres::POSTGRES;
use futures::join;
use tokio::time::sleep;

use super::binary;

/// Buyers at a rate feel a second in which nothing is answered, and the report says so. A crowd that waits for answers
/// hides it.
#[tokio::test]
async fn a_stall_shows() {
    let lab = Lab::of_process();
    let postgres = lab.shared(&POSTGRES).await.unwrap();
    let shop = Shop::start(lab, 1, &[lab::option(&postgres), binary()])
        .await
        .unwrap();
    let stall = async || {
        sleep(Duration::from_millis(500)).await;
        shop.services[0].process.pause().await;
        sleep(Duration::from_secs(1)).await;
        shop.services[0].process.resume();
    };
    let out = tempfile::tempdir().unwrap();
    let slow = async |rate, stock| {
        let strategy = "db-conditional-update".to_string();
        let trial = Trial {
            strategy,
            stock,
            crowd: 4,
            rate,
            batch_max: 64,
            ..Trial::default()
        };
        let journal = Journal::default();
        let sale = Sale {
            activity: shop.open(&trial).await.unwrap(),
            journal: &journal,
        };
        let buyers = Buyers::new(&shop, &sale, &trial);
        join!(buyers.sell_out(&[]), stall());
        let events = journal.events();
        if rate.is_some() {
            journal
                .write(&out.path().join("sale.jsonl"), &trial)
                .unwrap();
        }
        Seen::new(&trial, &events)
            .waits()
            .iter()
            .filter(|wait_ms| **wait_ms > 500.0)
            .count()
    };
    let (at_a_rate, in_a_crowd) = (slow(Some(400.0), 1100).await, slow(None, 400).await);
    for file in ["plan.json", "environment.json"] {
        std::fs::write(out.path().join(file), "{}").unwrap();
    }
    let run = flashlock::report::load(out.path()).unwrap();
    let p90_ms = run
        .results
        .iter()
        .find_map(|row| row.figure("booked_p90_ms"));
    assert!(p90_ms > Some(500.0), "{p90_ms:?}");
    assert!(
        at_a_rate > 40 && at_a_rate > 4 * in_a_crowd,
        "{at_a_rate} at a rate, {in_a_crowd} in a crowd"
    );
}
