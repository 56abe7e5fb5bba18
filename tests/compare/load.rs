//! Tests that the load generator avoids coordinated omission.

use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::Lab;
use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::buyers::Buyers;
use flashlock_trial::definition::{Configuration, Load, Subject, Trial};
use flashlock_trial::history::History;
use flashlock_trial::journal::Journal;
use flashlock_trial::services::{Sale, Services};
use futures::join;
use tokio::time::sleep;
use uuid::Uuid;

use super::binary;

/// A one-second pause of the service appears in the reported open-loop latency. In a closed loop,
/// it delays only the few requests that are in flight.
#[tokio::test]
async fn open_loop_latency_reveals_a_stall() {
    let lab = Lab::of_process();
    let postgres = lab.shared(&POSTGRES).await.unwrap();
    let env = [flashlock_lab::option(&postgres), binary()];
    let nodes = lab.start(&FLASHLOCK, &env).await.unwrap();
    let shop = Services::of(nodes.into_iter().map(Arc::new).collect()).unwrap();
    let stall = async || {
        sleep(Duration::from_millis(500)).await;
        shop.services[0].process.pause().await;
        sleep(Duration::from_secs(1)).await;
        shop.services[0].process.resume();
    };

    let out = tempfile::tempdir().unwrap();
    let count_slow = async |rate, stock| {
        let strategy = StrategyKind::DbConditionalUpdate;
        let trial = Trial {
            subject: Subject::Strategy(Configuration {
                batch_max: 64,
                ..Configuration::plain(strategy)
            }),
            load: Load {
                stock,
                crowd: 4,
                rate,
                ..Load::default()
            },
            ..Trial::default()
        };
        let journal = Journal::default();
        let sale = Sale {
            activity: Uuid::new_v4(),
            journal: &journal,
        };
        shop.open(sale.activity, &trial).await.unwrap();
        let buyers = Buyers::new(&shop, &sale, &trial);
        join!(buyers.sell_out(&[]), stall());

        let events = journal.events();
        if rate.is_some() {
            journal
                .write(&out.path().join("sale.jsonl"), &trial)
                .unwrap();
        }
        History::new(&trial, &events)
            .waits()
            .iter()
            .filter(|wait_ms| **wait_ms > 500.0)
            .count()
    };

    let open_loop = count_slow(Some(400.0), 1100).await;
    let closed_loop = count_slow(None, 400).await;

    for file in ["plan.json", "environment.json"] {
        std::fs::write(out.path().join(file), "{}").unwrap();
    }
    let run = flashlock_analysis::run::load(out.path()).unwrap();
    let p90_ms = run
        .results()
        .iter()
        .find_map(|row| row.figure("booked_p90_ms"));
    assert!(p90_ms > Some(500.0), "{p90_ms:?}");
    assert!(
        open_loop > 40 && open_loop > 4 * closed_loop,
        "{open_loop} slow purchases in the open loop, {closed_loop} in the closed loop"
    );
}
