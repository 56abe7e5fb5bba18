//! Checks that unpaid orders expire, and that their units are sold again.

use super::record::Record;
use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::plan::Trial;
use crate::harness::bench::services::Services;
use crate::harness::lab::LabError;

/// This stock sells out before the first order expires, even on a busy machine.
const STOCK: u32 = 12;
const PAY_WINDOW_S: u32 = 5;

/// Sells a small stock, waits for the unpaid orders to expire, and sells the returned units.
pub(super) async fn run(shop: &Services, base: Trial) -> Result<Record, LabError> {
    let trial = Trial {
        stock: STOCK,
        crowd: 2,
        rate: None,
        pay_window_s: Some(PAY_WINDOW_S),
        ..base
    };
    let record = Record::new(shop.open(&trial).await?, trial);
    let sale = record.sale();
    let buyers = Buyers::new(shop, &sale, &record.trial);
    buyers.sell_out(&[]).await;
    shop.settle(record.activity, record.payments()).await;
    buyers.buy_rest().await;
    Ok(record)
}
