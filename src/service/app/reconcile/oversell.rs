//! Finds the activities whose orders exceed their stock, for monitoring.
//!
//! A stock count cannot show that, because a lost update leaves it too high. Summing the orders is
//! expensive, so only two kinds of activity are summed: controls, which the stock audit skips, and
//! those whose count the audit has corrected to zero.

use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::future::{BoxFuture, Shared, join_all};
use tokio::time::timeout;
use uuid::Uuid;

use crate::app::{ActivitySnapshot, App, lock};
use crate::domain::error::Refusal;
use crate::store::Store;

/// A sum that takes longer continues in the background, for a later request.
const SUM_WAIT: Duration = Duration::from_secs(1);
/// A sum is reused for this multiple of the time that it took, which bounds the database's load.
const REUSE_FACTOR: u32 = 10;

/// The units by which the orders exceed the stock, for each SKU where they do.
pub(crate) type Oversold = BTreeMap<String, i64>;

/// The sums that are running, or recent enough to be reused.
#[derive(Debug, Default)]
pub(in crate::app) struct Sums(Mutex<HashMap<Uuid, SharedSum>>);

type SharedSum = Shared<BoxFuture<'static, Sum>>;

#[derive(Debug, Clone)]
struct Sum {
    oversold: Oversold,
    expires_at: Instant,
}

impl App {
    /// Returns what each activity is known to have oversold.
    pub async fn oversold(
        &self,
        activities: &[ActivitySnapshot],
    ) -> Result<Vec<Oversold>, Refusal> {
        let ids: Vec<_> = activities.iter().map(|each| each.settings.id).collect();
        let corrected = self.store.corrected_to_zero(&ids).await?;

        let sums = activities.iter().map(|each| {
            let activity = &each.settings;
            let is_suspect = activity.is_control() || corrected.contains(&activity.id);
            wait_for(is_suspect.then(|| self.oversell_sums.join(&self.store, activity.id)))
        });
        Ok(join_all(sums).await)
    }
}

impl Sums {
    /// Returns the current sum of an activity, and starts one if there is none.
    fn join(&self, store: &Store, id: Uuid) -> SharedSum {
        let mut sums = lock(&self.0);
        sums.retain(|_, sum| sum.peek().is_none_or(|sum| sum.expires_at > Instant::now()));
        let start = || {
            let sum = sum_orders(store.clone(), id).boxed().shared();
            tokio::spawn(sum.clone());
            sum
        };
        sums.entry(id).or_insert_with(start).clone()
    }
}

async fn wait_for(sum: Option<SharedSum>) -> Oversold {
    let Some(sum) = sum else {
        return Oversold::new();
    };
    timeout(SUM_WAIT, sum)
        .await
        .map(|sum| sum.oversold)
        .unwrap_or_default()
}

async fn sum_orders(store: Store, id: Uuid) -> Sum {
    let started_at = Instant::now();
    // One unreadable activity must not hide the others from the operator.
    let books = store.books(id).await.unwrap_or_else(|error| {
        tracing::warn!(activity = %id, %error, "cannot sum the orders");
        Vec::new()
    });
    Sum {
        oversold: books
            .into_iter()
            .filter(|book| book.held > book.total)
            .map(|book| (book.sku.to_string(), book.held - book.total))
            .collect(),
        expires_at: Instant::now() + started_at.elapsed() * REUSE_FACTOR,
    }
}
