//! Checks that unpaid orders expire, and that their units are sold again.

use flashlock_lab::LabError;
use flashlock_trial::buyers::Buyers;
use flashlock_trial::definition::{Conditions, Load, Trial, Workload};
use flashlock_trial::record::Record;
use flashlock_trial::testbed::Testbed;

/// This stock sells out before the first order expires, even on a busy machine.
const STOCK: u32 = 12;
const PAY_WINDOW_S: u32 = 5;

/// Sells a small stock, waits for the unpaid orders to expire, and sells the returned units.
pub(super) async fn run(testbed: &Testbed, base: Trial) -> Result<Record, LabError> {
    let trial = Trial {
        workload: Workload::Expiry {
            pay_window_s: PAY_WINDOW_S,
        },
        load: Load {
            stock: STOCK,
            crowd: 2,
            rate: None,
            // With more SKUs or slower writes, the first orders would expire before the stock is sold.
            skus: 1,
            ..base.load
        },
        conditions: Conditions {
            hold_ms: 0.0,
            ..base.conditions
        },
        ..base
    };
    let record = Record::new(trial);
    testbed.open(&record).await?;

    let services = &testbed.services;
    let sale = record.sale();
    let buyers = Buyers::new(services, &sale, &record.trial);
    buyers.sell_out(&[]).await;
    services.settle(record.activity, record.payments()).await;
    buyers.buy_rest().await;
    Ok(record)
}
