//! What the database says of purchases before they are tried. All who wait share one look.

use std::collections::{BTreeMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::{SignedDuration, Timestamp};
use uuid::Uuid;

use crate::domain::activity::Sku;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order};
use crate::service::store::{Stock, Store, TRANSACTION_MAX};

/// Orders are stamped before they are committed. Three times as long as that may take.
const OVERLAP: SignedDuration = SignedDuration::from_secs(3 * TRANSACTION_MAX.as_secs() as i64);
/// Orders that one look reads: a few milliseconds of the database.
const PAGE: i64 = 10_000;

/// The order that is there under the same key; `None`: it may be booked; or why not.
pub type Finding = Result<Option<Order>, Refusal>;

/// Looks at one sale, for one caller at a time. The stock is read before the orders: who took the last unit is then
/// seen, and does not hear "sold out" of what is their own.
#[derive(Debug, Default)]
pub struct Looker {
    activity: Uuid,
    /// Of the purchases and users of all orders, closed ones too. Two with the same hash cost one more read, and no
    /// wrong answer.
    hashes: HashSet<u64>,
    /// Up to where the orders are read, in the order of their creation.
    read_to: (Timestamp, Uuid),
    /// When the stock was asked for before the last whole reading, by the clock of this process.
    read_at: Option<Instant>,
    /// The stock just before this reading began, until it has come to the end.
    begun: Option<Stock>,
    /// Of that stock, once the orders are read to their end. No order of a SKU is written without a new one.
    versions: BTreeMap<Sku, i64>,
    is_complete: bool,
}

impl Looker {
    pub fn new(activity: Uuid) -> Self {
        Self {
            activity,
            ..Self::default()
        }
    }

    /// Asks for the orders of those only who may have one, or may get one: a crowd that comes too early or too late
    /// costs the database one read of the stock.
    pub async fn look_up(
        &mut self,
        store: &Store,
        new: &[Arc<NewOrder>],
    ) -> Result<(Stock, Vec<Finding>), Refusal> {
        let stock = store.stock(self.activity).await?;
        let refused: Vec<_> = new.iter().map(|new| refused_by(new, &stock)).collect();
        if refused.iter().any(Option::is_some) {
            let skus: Vec<&Sku> = refused.iter().flatten().copied().collect();
            self.catch_up(store, &stock, &skus).await?;
        }
        let asked = new.iter().zip(&refused);
        let asked = asked.filter(|(new, refused)| refused.is_none() || self.may_include(new));
        let asked: Vec<_> = asked.map(|(new, _)| Arc::clone(new)).collect();
        let found = store.orders_of(self.activity, &asked).await?;
        let findings = new.iter().map(|new| decide(new, &stock, &found)).collect();
        Ok((stock, findings))
    }

    /// Reads a page of the orders that are new, if there may be any of these SKUs.
    async fn catch_up(
        &mut self,
        store: &Store,
        stock: &Stock,
        skus: &[&Sku],
    ) -> Result<(), Refusal> {
        let version = |sku: &Sku| stock.skus.get(sku).map(|units| units.version);
        let is_read = |versions: &BTreeMap<Sku, i64>| {
            skus.iter()
                .all(|sku| versions.get(*sku).copied() == version(sku))
        };
        if self.is_complete && is_read(&self.versions) {
            return Ok(());
        }
        self.is_complete = false;
        if self.begun.is_none() {
            // Where the database's clock was set back since, new orders have earlier times than what was read.
            let elapsed = self
                .read_at
                .map_or(Duration::ZERO, |at| stock.asked_at - at);
            self.read_to = self
                .read_to
                .min((stock.now - OVERLAP - elapsed, Uuid::nil()));
            self.begun = Some(stock.clone());
        }
        let page = store.buyers(self.activity, self.read_to, PAGE).await?;
        for (_, purchase, user) in &page {
            self.hashes.extend([hash(purchase), hash(user)]);
        }
        if let Some((at, purchase, _)) = page.last() {
            self.read_to = (*at, *purchase);
        }
        if (page.len() as i64) < PAGE
            && let Some(begun) = self.begun.take()
        {
            // The next time from a little earlier on: an order may be committed after a younger one.
            self.read_to = (begun.now - OVERLAP, Uuid::nil());
            self.read_at = Some(begun.asked_at);
            self.versions = begun
                .skus
                .into_iter()
                .map(|(sku, units)| (sku, units.version))
                .collect();
            self.is_complete = is_read(&self.versions);
        }
        Ok(())
    }

    /// Always, while not all orders are read.
    fn may_include(&self, new: &NewOrder) -> bool {
        !self.is_complete
            || [hash(&new.id.purchase), hash(&new.user)]
                .iter()
                .any(|hash| self.hashes.contains(hash))
    }
}

/// The same key, another order of the same user, the window, the stock: in this order.
fn decide(new: &NewOrder, stock: &Stock, found: &[Order]) -> Finding {
    if let Some(same) = found.iter().find(|order| order.id == new.id) {
        return match same.lines == new.lines {
            true => Ok(Some(same.clone())),
            false => Err(Refusal::IdempotencyKeyReused),
        };
    }
    let mut live = found.iter().filter(|order| order.is_live());
    if let Some(other) = live.find(|order| order.user_id == new.user) {
        return Err(Refusal::AlreadyPurchased {
            order_id: other.id,
            status: other.status,
        });
    }
    stock.check_open()?;
    match stock.short_of(&new.lines) {
        Some(sku) => Err(Refusal::SoldOut {
            sku: sku.clone(),
            left: stock.left_of(sku),
        }),
        None => Ok(None),
    }
}

/// The SKU by which an order is refused if its buyer has none yet. An order with the same key has it too.
fn refused_by<'a>(new: &'a NewOrder, stock: &Stock) -> Option<&'a Sku> {
    let is_shut = stock.check_open().is_err();
    let first = new.lines.first().map(|line| &line.sku);
    stock.short_of(&new.lines).or(first.filter(|_| is_shut))
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
