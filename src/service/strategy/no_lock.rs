//! `no-lock`: the critical section of the locks, and no lock. It oversells: the control that shows what the others are
//! for. With the guard `fence` it shows what the fence alone is worth.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;

use super::locked::{Held, Lock};
use crate::domain::activity::{Activity, Guard};
use crate::domain::error::Refusal;

/// A disk that stands still for seconds must not keep buyers apart for minutes.
const TOOK_MAX_MS: u128 = 100;

#[derive(Debug, Default)]
pub struct NoLock(Arc<Pace>);

/// How many buyers there are, and how long the last of them took for the critical section.
#[derive(Debug, Default)]
struct Pace {
    buyers: AtomicU32,
    took_ms: AtomicU32,
}

struct Turn(Arc<Pace>, Instant);

#[async_trait]
impl Lock for NoLock {
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, Refusal> {
        let Self(pace) = self;
        let buyers = pace.buyers.fetch_add(1, Ordering::Relaxed) + 1;
        let mut turn = Turn(Arc::clone(pace), Instant::now());
        if activity.guard == Some(Guard::Fence) {
            // All at once, each would claim the stock before another has written, and nobody would ever buy. Spread
            // over this time one in three does, also beside another process.
            let apart_ms = 4 * buyers * pace.took_ms.load(Ordering::Relaxed).max(1);
            tokio::time::sleep(Duration::from_millis(apart_ms.into()).mul_f64(rand::random()))
                .await;
            turn.1 = Instant::now();
        }
        Ok(Box::new(turn))
    }
}

impl Held for Turn {}

impl Drop for Turn {
    fn drop(&mut self) {
        let Self(pace, begun) = self;
        pace.took_ms.store(
            begun.elapsed().as_millis().min(TOOK_MAX_MS) as u32,
            Ordering::Relaxed,
        );
        pace.buyers.fetch_sub(1, Ordering::Relaxed);
    }
}
