//! `no-lock`: the locked critical section without a lock. It is the control that shows that a load
//! exposes races. With the guard `fence`, it shows what fencing achieves on its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;

use super::locked::{Held, Lock};
use crate::domain::activity::{Activity, Guard};
use crate::store::StoreError;

/// Caps the measured duration, so that a disk stall of seconds does not cause a backoff of minutes.
const SECTION_MAX_MS: u128 = 100;
/// With this many time slots per contender, about one attempt in three commits, even with two
/// processes.
const SLOTS_PER_CONTENDER: u32 = 4;

/// A lock that every caller acquires.
#[derive(Debug, Default)]
pub struct NoLock(Arc<Contention>);

#[derive(Debug, Default)]
struct Contention {
    contenders: AtomicU32,
    /// The duration of the last critical section.
    section_ms: AtomicU32,
}

struct Contender {
    contention: Arc<Contention>,
    entered_at: Instant,
}

#[async_trait]
impl Lock for NoLock {
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, StoreError> {
        let contenders = self.0.contenders.fetch_add(1, Ordering::Relaxed) + 1;
        let mut contender = Contender {
            contention: Arc::clone(&self.0),
            entered_at: Instant::now(),
        };

        if activity.guard == Some(Guard::Fence) {
            // Random backoff prevents a livelock in which each contender fences off the one before
            // it.
            let slot =
                Duration::from_millis(self.0.section_ms.load(Ordering::Relaxed).max(1).into());
            let backoff_max = slot * SLOTS_PER_CONTENDER * contenders;
            tokio::time::sleep(backoff_max.mul_f64(rand::random())).await;
            contender.entered_at = Instant::now();
        }
        Ok(Box::new(contender))
    }
}

impl Held for Contender {}

impl Drop for Contender {
    fn drop(&mut self) {
        let section_ms = self.entered_at.elapsed().as_millis().min(SECTION_MAX_MS) as u32;
        self.contention
            .section_ms
            .store(section_ms, Ordering::Relaxed);
        self.contention.contenders.fetch_sub(1, Ordering::Relaxed);
    }
}
