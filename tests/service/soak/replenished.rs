//! Impatient buyers of a SKU to which an operator adds a unit before each purchase. It can never sell
//! out, so each `sold-out` needs an exception in docs/guarantees.md.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::service::change::patch;
use crate::service::operations::units;
use crate::service::shop::Shop;

/// It sorts after the other SKUs of the soak.
pub const SKU: &str = "补货";
/// This many consecutive buyers also choose the same sale.
const CLIENTS: usize = 4;
const TIMEOUTS_MS: [u64; 3] = [5, 50, 500];

pub struct Buyers<'a> {
    shop: &'a Shop,
    /// The designs and their activities.
    sales: &'a [(&'a str, String)],
    started: Cell<usize>,
    have_faults_begun: Cell<bool>,
}

impl<'a> Buyers<'a> {
    pub fn new(shop: &'a Shop, sales: &'a [(&'a str, String)]) -> Self {
        Self {
            shop,
            sales,
            started: Cell::new(0),
            have_faults_begun: Cell::new(false),
        }
    }

    /// Waits until each sale has had buyers while the servers were healthy.
    pub async fn begin_faults(&self) {
        while self.started.get() < CLIENTS * (self.sales.len() + 1) {
            sleep(Duration::from_millis(50)).await;
        }
        self.have_faults_begun.set(true);
    }

    pub async fn run(&self, is_over: &AtomicBool) {
        join_all((0..CLIENTS).map(async |_| {
            while !is_over.load(Ordering::Relaxed) {
                self.add_and_buy(self.started.replace(self.started.get() + 1))
                    .await;
            }
        }))
        .await;
    }

    async fn add_and_buy(&self, n: usize) {
        let shop = self.shop;
        let (design, activity) = &self.sales[n / CLIENTS % self.sales.len()];
        let user = &format!("impatient{n}");
        let closes_at = Timestamp::now() + Duration::from_hours(1 + n as u64 % 3);
        let change = json!({"add": [units(SKU, 1)], "closes_at": closes_at});
        let changed = patch(shop, activity, user, &change).await;
        assert_eq!(changed.status, 200, "{design}: {changed:?}");

        let mut responses = Vec::new();
        for (attempt, ms) in TIMEOUTS_MS.into_iter().enumerate() {
            let purchase = shop.click(n + attempt, activity, user, "1", SKU);
            responses.extend(timeout(Duration::from_millis(ms), purchase).await);
        }
        responses.push(shop.buy(n, activity, user, "1", SKU).await);

        for refusal in responses
            .iter()
            .filter(|it| (400..500).contains(&it.status))
        {
            assert!(
                *refusal == "409 sold-out" && self.may_count_be_low(design),
                "{design}: {refusal:?}"
            );
        }
    }

    /// A fault can leave the count of a gate too low. So can a busy machine, which the logs show.
    fn may_count_be_low(&self, design: &str) -> bool {
        let has_gate = ["redis-lua", "redis-watch", "+gate"]
            .iter()
            .any(|name| design.contains(name));
        let has_failed = |log: String| {
            log.contains("Redis is unavailable") || log.contains("the gate will be updated later")
        };
        has_gate
            && (self.have_faults_begun.get()
                || self
                    .shop
                    .services
                    .iter()
                    .any(|service| has_failed(service.log())))
    }
}
