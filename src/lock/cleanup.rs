//! Releases abandoned claims in the background, so that they do not block other clients.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::backend::{Backend, Claim};

/// The initial delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(250);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);
/// The delay grows only after this time, which a failover rarely exceeds. The new master still has the
/// claim, so every client waits for the next attempt.
const BACKOFF_AFTER: Duration = Duration::from_secs(10);

/// Retries the release until the server has confirmed it twice or the lease has expired.
///
/// One confirmation is not enough: a timed-out acquisition can reach the server after the first.
pub(crate) async fn release(backend: Arc<dyn Backend>, claim: Claim) {
    let started_at = Instant::now();
    let mut confirmed = 0;
    let mut delay = RETRY_DELAY;

    while started_at.elapsed() < claim.ttl || backend.keeps_unrenewed() {
        match backend.release(&claim).await {
            Ok(_) if confirmed == 1 => return,
            Ok(_) => confirmed += 1,
            Err(_) if started_at.elapsed() < BACKOFF_AFTER => {}
            Err(_) => delay = (delay * 5 / 4).min(RETRY_DELAY_MAX),
        }
        sleep(delay).await;
    }
}
