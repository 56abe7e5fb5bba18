//! Clients that buy continuously, and retry with the same key.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures::future::join_all;

use crate::service::shop::{Shop, eventually};

#[derive(Default)]
pub struct Load {
    confirmed: AtomicUsize,
    pub retried: AtomicUsize,
    is_over: AtomicBool,
}

impl Load {
    /// Runs `clients` until `operator` has finished, and returns the number of their orders.
    pub async fn run_during(
        &self,
        shop: &Shop,
        activity: &str,
        clients: usize,
        operator: impl Future<Output = ()>,
    ) -> i64 {
        let operator = async {
            operator.await;
            self.is_over.store(true, Ordering::Relaxed);
        };
        let clients = (0..clients).map(|_| self.run_client(shop, activity));
        tokio::join!(operator, join_all(clients));
        self.confirmed.load(Ordering::Relaxed) as i64
    }

    async fn run_client(&self, shop: &Shop, activity: &str) {
        while !self.is_over.load(Ordering::Relaxed) {
            let user = uuid::Uuid::new_v4().to_string();
            let mut response = shop.click(0, activity, &user, "1", "tea").await;
            if response.status >= 500 {
                self.retried.fetch_add(1, Ordering::Relaxed);
                response = shop.buy(0, activity, &user, "1", "tea").await;
            }
            assert!(response.status < 300, "{response:?}");
            self.confirmed.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub async fn wait_for_progress(&self) {
        let confirmed = || self.confirmed.load(Ordering::Relaxed);
        let target = confirmed() + 100;
        eventually("purchases continue", async || confirmed() >= target).await;
    }
}
