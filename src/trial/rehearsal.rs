//! Rehearses a sale on a running deployment: a copy of it meets seeded buyers, who each want one unit.

use std::cell::RefCell;
use std::ops::ControlFlow;

use flashlock_lab::LabError;
use flashlock_service::domain::activity::{Activity, SkuStock};
use flashlock_service::domain::strategy::StrategyKind;
use futures::future::{LocalBoxFuture, join_all};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use tokio::sync::Semaphore;
use tokio::time::timeout_at;
use uuid::Uuid;

use crate::definition::Arrivals;
use crate::driver::{Buyer, Driver, GiveUp, Retry, Schedule, deadline};
use crate::journal::{Answer, now};
use crate::open_files;
use crate::remote::{Speed, State};
use crate::services::{Attempt, Services};
use crate::spike::{BACKOFF, PATIENCE, SALE_LIMIT};

const BUYERS_PER_UNIT: i64 = 5;
pub const BUYERS_MAX: u32 = 1_000_000;
/// By default, the buyers arrive within a second, unless that would exceed this rate.
const DEFAULT_RATE_MAX: f64 = 2_000.0;
/// The manual advises a backend to open no more to each process.
const CONNECTIONS_PER_URL: usize = 256;
const NAME_CHARS_MAX: usize = 100;

/// The buyers of a rehearsal. They are the same under every strategy.
#[derive(Debug, Clone, Copy)]
pub struct Audience {
    pub buyers: u32,
    pub per_s: f64,
    pub seed: u64,
}

/// What the buyers of one rehearsal have received. A wait includes the retries and the wait for a connection.
#[derive(Debug, Default)]
pub struct Responses {
    pub winner_waits_ms: Vec<f64>,
    pub loser_waits_ms: Vec<f64>,
    /// The buyers who have given up, or received a response that the API does not promise.
    pub undecided: usize,
    /// The buyers who had to send their purchase again.
    pub retried: usize,
}

pub struct Rehearsal {
    pub activity: Activity,
    pub responses: Responses,
    pub speed: Speed,
    pub state: State,
}

impl Audience {
    /// Fills in the defaults for `sale`. Fails if the buyers would arrive for too long.
    pub fn new(
        sale: &Activity,
        buyers: Option<u32>,
        per_s: Option<f64>,
        seed: u64,
    ) -> Result<Self, String> {
        let wanted = buyers.map_or((units(sale) * BUYERS_PER_UNIT) as f64, f64::from);
        let per_s = per_s.unwrap_or(wanted.clamp(1.0, DEFAULT_RATE_MAX));
        let most = (per_s * SALE_LIMIT.as_secs_f64()).min(BUYERS_MAX.into());
        if buyers.is_some() && wanted > most {
            return Err(format!(
                "the buyers would arrive over {:.0} s, but a rehearsal lasts at most {} s; raise --rate, \
                 or lower --buyers",
                wanted / per_s,
                SALE_LIMIT.as_secs()
            ));
        }
        Ok(Self {
            buyers: wanted.min(most).max(1.0) as u32,
            per_s,
            seed,
        })
    }

    /// Returns the SKU of each buyer. The demand for a SKU is proportional to its stock.
    fn choices<'a>(&self, sale: &'a Activity) -> Vec<&'a SkuStock> {
        let mut choices = Vec::new();
        let mut covered = 0;
        for line in &sale.skus {
            covered += line.stock;
            let buyers = covered * i64::from(self.buyers) / units(sale);
            choices.resize(buyers as usize, line);
        }
        choices.shuffle(&mut StdRng::seed_from_u64(self.seed));
        choices
    }
}

/// Returns the total stock of all SKUs.
pub fn units(sale: &Activity) -> i64 {
    sale.skus.iter().map(|line| line.stock).sum()
}

/// Sells a copy of `sale`, which must have stock, with `strategy`, and closes it.
pub fn run<'a>(
    services: &'a Services,
    sale: &'a Activity,
    strategy: StrategyKind,
    audience: Audience,
) -> LocalBoxFuture<'a, Result<Rehearsal, LabError>> {
    Box::pin(async move {
        let remote = (services.remote()).ok_or(LabError::other("a rehearsal needs a target"))?;
        let activity = copy(sale, strategy);
        let id = activity.id;
        remote.create_rehearsal(&activity).await?;
        // This loads a gate, as a job would before the real sale.
        let _left_to_the_job = services.operate(id, "reconciliation").await;

        let responses = sell(services, &activity, audience).await;
        services.settle(id, usize::MAX).await;
        let rehearsal = Rehearsal {
            responses,
            speed: remote.speed(id).await?,
            state: remote.read(id).await?,
            activity,
        };
        remote.close(id).await;
        Ok(rehearsal)
    })
}

fn copy(sale: &Activity, strategy: StrategyKind) -> Activity {
    let mut copy = sale.with_strategy(strategy);
    copy.id = Uuid::now_v7();
    let name = sale.name.clone().unwrap_or_else(|| sale.id.to_string());
    let name = format!("{name}: {strategy}");
    let excess = name.chars().count().saturating_sub(NAME_CHARS_MAX);
    copy.name = Some(name.chars().skip(excess).collect());
    copy.skus.retain(|line| line.stock > 0);
    copy
}

async fn sell(services: &Services, activity: &Activity, audience: Audience) -> Responses {
    let size = (CONNECTIONS_PER_URL * services.endpoints()).min(open_files::connections_max());
    // Otherwise, the first strategy alone would wait for new connections.
    join_all((0..size).map(|via| services.load_page(activity.id, via))).await;
    let connections = &Semaphore::new(size);
    let choices = &audience.choices(activity);
    let responses = RefCell::new(Responses::default());

    let visit = async |Buyer { number, due, .. }| {
        let user = &format!("u{number}");
        let give_up_at = deadline(due, PATIENCE);
        let retried = &responses;
        let send = |retries| async move {
            retried.borrow_mut().retried += usize::from(retries == 1);
            let Ok(_connection) = timeout_at(give_up_at, connections.acquire()).await else {
                return Attempt::OPEN;
            };
            let sku = choices[number].sku.as_ref();
            let purchase = services.send_purchase(activity.id, number + retries, user, 0, sku);
            purchase.await
        };
        let retry = Retry {
            backoff: BACKOFF,
            give_up: GiveUp::BeforePause(give_up_at),
        };
        let answer = retry.run(send).await.answer;

        let wait_ms = now().saturating_sub(due) as f64 / 1e6;
        let mut responses = responses.borrow_mut();
        match answer {
            Answer::Booked | Answer::Accepted | Answer::Replayed => {
                responses.winner_waits_ms.push(wait_ms);
            }
            Answer::SoldOut => responses.loser_waits_ms.push(wait_ms),
            _ => responses.undecided += 1,
        }
        ControlFlow::Continue(())
    };
    let schedule = Schedule::Open {
        arrivals: Arrivals::Poisson,
        rate: audience.per_s,
        seed: audience.seed,
        buyers: choices.len(),
        in_flight_max: None,
    };
    Driver::new(schedule).run(|| true, &visit).await;
    responses.take()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn sale(stocks: &[i64]) -> Activity {
        let sku = |(n, stock)| json!({"sku": format!("sku{n}"), "stock": stock});
        serde_json::from_value(json!({
            "strategy": "etcd",
            "name": "茶".repeat(100),
            "skus": Vec::from_iter(stocks.iter().enumerate().map(sku)),
            "opens_at": "2030-01-01T00:00:00Z",
            "closes_at": "2030-01-02T00:00:00Z",
        }))
        .unwrap()
    }

    #[test]
    fn the_same_seed_gives_each_sku_the_same_five_buyers_per_unit() {
        let sale = sale(&[1, 0, 200, 6]);
        let choices = |seed| {
            Audience::new(&sale, None, None, seed)
                .unwrap()
                .choices(&sale)
        };
        let demand = |line| choices(1).iter().filter(|it| **it == line).count();
        assert_eq!(
            Vec::from_iter(sale.skus.iter().map(demand)),
            [5, 0, 1000, 30]
        );
        assert_eq!(choices(1), choices(1));
        assert_ne!(choices(1), choices(2));
    }

    #[test]
    fn a_large_sale_gets_the_buyers_that_arrive_in_time() {
        let sale = sale(&[100_000_000; 100]);
        let audience = Audience::new(&sale, None, None, 0).unwrap();
        assert_eq!(audience.choices(&sale).len(), 90_000);
        assert!(Audience::new(&sale, Some(4_501), Some(100.0), 0).is_err());
    }

    #[test]
    fn a_copy_is_a_valid_activity() {
        let copy = copy(&sale(&[3, 0]), StrategyKind::DbBuckets);
        let copy = copy.complete().unwrap();
        assert!(copy.name.unwrap().ends_with("茶: db-buckets"));
    }
}
