//! An in-memory filter of the users and purchases that have an order in one activity.
//!
//! A false positive costs one query. The filter is loaded a page at a time, and reports every buyer
//! as a possible match until it is up to date.

use std::collections::{BTreeMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;
use uuid::Uuid;

use super::database::Database;
use crate::domain::activity::Sku;
use crate::domain::order::NewOrder;
use crate::store::{Lane, Stock, StoreError, TRANSACTION_MAX};

/// Consecutive scans overlap by this much, because an order gets its timestamp before it is
/// committed.
const OVERLAP: SignedDuration = SignedDuration::from_secs(3 * TRANSACTION_MAX.as_secs() as i64);
/// The database returns a page of this size in a few milliseconds.
const PAGE_SIZE: i64 = 10_000;

#[derive(Debug, Default)]
pub(super) struct BuyerIndex {
    activity: Uuid,
    /// Hashes of the user id and the purchase id of every order, including closed ones.
    hashes: HashSet<u64>,
    cursor: Cursor,
    /// The stock as it was when the unfinished scan started.
    scan_start: Option<Stock>,
    /// When the last complete scan started, by this process's clock.
    scanned_at: Option<Instant>,
    /// The stock versions that the last complete scan covers. Every new order increments those of
    /// its SKUs.
    versions: BTreeMap<Sku, i64>,
    is_current: bool,
}

/// A position among the orders, which are scanned in order of creation.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Cursor {
    created_at: Timestamp,
    purchase: Uuid,
}

impl Cursor {
    fn before(time: Timestamp) -> Self {
        Self {
            created_at: time - OVERLAP,
            purchase: Uuid::nil(),
        }
    }
}

impl BuyerIndex {
    pub(crate) fn new(activity: Uuid) -> Self {
        Self {
            activity,
            ..Self::default()
        }
    }

    /// Returns whether the purchase or its user may have an order for the SKUs of the last refresh.
    pub(crate) fn may_contain(&self, purchase: &NewOrder) -> bool {
        !self.is_current
            || self.hashes.contains(&hash(&purchase.id.purchase))
            || self.hashes.contains(&hash(&purchase.user))
    }

    /// Loads one page of new orders, unless the stock versions show that `skus` have none.
    pub(crate) async fn refresh(
        &mut self,
        database: &dyn Database,
        lane: Lane<'_>,
        stock: &Stock,
        skus: &[&Sku],
    ) -> Result<(), StoreError> {
        if self.is_current && self.covers(stock, skus) {
            return Ok(());
        }
        self.is_current = false;

        if self.scan_start.is_none() {
            // If the database's clock has stepped back, new orders lie before the cursor.
            let elapsed = self
                .scanned_at
                .map_or(Duration::ZERO, |at| stock.asked_at - at);
            self.cursor = self.cursor.min(Cursor::before(stock.now - elapsed));
            self.scan_start = Some(stock.clone());
        }

        let after = (self.cursor.created_at, self.cursor.purchase);
        let page = database
            .buyers(lane, self.activity, after, PAGE_SIZE)
            .await?;
        let is_last_page = (page.len() as i64) < PAGE_SIZE;
        for (created_at, purchase, user) in page {
            self.hashes.extend([hash(&purchase), hash(&user)]);
            self.cursor = Cursor {
                created_at,
                purchase,
            };
        }

        if is_last_page && let Some(start) = self.scan_start.take() {
            self.cursor = Cursor::before(start.now);
            self.scanned_at = Some(start.asked_at);
            self.versions = start
                .skus
                .into_iter()
                .map(|(sku, units)| (sku, units.version))
                .collect();
            self.is_current = self.covers(stock, skus);
        }
        Ok(())
    }

    fn covers(&self, stock: &Stock, skus: &[&Sku]) -> bool {
        skus.iter()
            .all(|&sku| self.versions.get(sku) == stock.skus.get(sku).map(|units| &units.version))
    }
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
