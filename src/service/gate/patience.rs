//! A timeout for Redis commands that does not count the time for which this process is behind.
//!
//! In a spike, a reply can wait longer for its task to be scheduled than it took Redis to send it.
//! A plain timeout would blame Redis for that, just when the gate is needed.

use std::future::pending;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

/// The time is counted in this many steps. A step takes at least one pass through the scheduler,
/// and a command and its reply take three.
const STEPS: u32 = 10;

tokio::task_local! {
    static PATIENCE: Duration;
}

/// Runs `work`, in which each Redis command fails once it has had no reply for `patience`. The
/// client's own timeout still applies.
pub(crate) async fn with_patience<F: Future>(patience: Duration, work: F) -> F::Output {
    PATIENCE.scope(patience, work).await
}

/// Completes when the current task's patience has run out, or never if it has set none.
pub(super) async fn exhausted() {
    match PATIENCE.try_get() {
        Ok(patience) => elapse(patience).await,
        Err(_unset) => pending().await,
    }
}

/// Completes when this process has kept up with its work for `time`.
pub(super) async fn elapse(time: Duration) {
    let step = (time / STEPS).max(Duration::from_millis(1));
    let mut clock = interval_at(Instant::now() + step, step);
    clock.set_missed_tick_behavior(MissedTickBehavior::Delay);

    let mut steps = 0;
    while steps < STEPS {
        clock.tick().await;
        // Busy workers move tasks to the global queue, where this task can overtake them.
        if Handle::current().metrics().global_queue_depth() == 0 {
            steps += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_blocked_scheduler_does_not_use_up_the_patience() {
        const PATIENCE: Duration = Duration::from_millis(20);
        let waiting = tokio::spawn(with_patience(PATIENCE, exhausted()));
        for _ in 0..3 {
            tokio::task::yield_now().await;
            std::thread::sleep(2 * PATIENCE);
        }
        assert!(!waiting.is_finished());
        waiting.await.unwrap();
    }
}
