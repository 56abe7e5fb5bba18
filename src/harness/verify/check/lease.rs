//! Tells a lock that expires on time from one with the wrong lease, and from one that never expires.

use std::io;
use std::time::Duration;

use tokio::time::sleep;

use crate::harness::bench::journal::now;
use crate::harness::verify::adapter::protocol::Backend;
use crate::harness::verify::expiry::{self, Key};
use crate::harness::verify::record::Process::A;
use crate::harness::verify::record::{Action, Defect};
use crate::harness::verify::testbed::{AdapterTestbed, Hold, RETRY_DELAY, Stop, inconclusive};

/// A Redis key may expire this many leases after its grant, for example because of rounding.
const KEY_LEASES_MAX: f64 = 1.5;
/// The wait for an expiry on servers whose keys are not inspected. It exceeds the longest session
/// that the lab's ZooKeeper grants.
const BLIND_PATIENCE: Duration = Duration::from_secs(15);

/// Returns the time after which an abandoned lock is overdue.
pub(crate) fn patience(testbed: &AdapterTestbed<'_>) -> Duration {
    if testbed.redis.is_empty() {
        BLIND_PATIENCE.max(overdue(testbed))
    } else {
        overdue(testbed)
    }
}

pub(super) fn overdue(testbed: &AdapterTestbed<'_>) -> Duration {
    testbed.lease.mul_f64(2.5)
}

/// Fails if the lock of `hold` outlasted its lease. Its process was `killed` with `keys` in Redis,
/// and `next` is the following grant.
pub(super) fn check_length(
    testbed: &AdapterTestbed<'_>,
    hold: Hold,
    killed: u64,
    keys: &[Key],
    next: Hold,
) -> Result<(), Stop> {
    let since_kill = |at: u64| Duration::from_nanos(at.saturating_sub(killed));
    let blocked = since_kill(testbed.last_refusal.get());
    let lease = |end: u64| Duration::from_nanos(end - hold.granted);
    let longest = testbed.lease.mul_f64(KEY_LEASES_MAX);
    match first_expiry(keys) {
        Some(expiry) if since_kill(expiry).min(blocked) > longest => {
            Err(wrong_lease(testbed, lease(expiry)))
        }
        // Other servers expire sessions in ticks, so only a large excess counts.
        None if testbed.redis.is_empty() && blocked > overdue(testbed) => {
            Err(wrong_lease(testbed, lease(next.granted)))
        }
        _ => Ok(()),
    }
}

/// Explains a lock that is still taken long after its lease. `keys` are those that it has in Redis.
pub(super) async fn diagnose(testbed: &AdapterTestbed<'_>, keys: Vec<Key>) -> Result<Stop, Stop> {
    if testbed.backend() == Backend::Etcd {
        let url = testbed.site.shared[0].url();
        let longest = expiry::longest_etcd_lease(&url)
            .await
            .map_err(io::Error::other)?;
        if longest >= patience(testbed) {
            return Ok(wrong_lease(testbed, longest));
        }
    }

    let persistent = keys.iter().find(|key| key.expires_by.is_none());
    if let Some(expiry) = first_expiry(&keys) {
        let remaining = Duration::from_nanos(expiry.saturating_sub(now()));
        let lease = Duration::from_nanos(expiry - testbed.started);
        if remaining <= testbed.lease {
            // Keys that are still there afterwards are being renewed.
            sleep(remaining + RETRY_DELAY).await;
            let current = testbed.new_keys().await?;
            if !keys.iter().all(|key| key.is_in(&current)) {
                return Ok(lease_too_long());
            }
        } else if persistent.is_none() {
            return Ok(wrong_lease(testbed, lease));
        }
    }
    if let Some(key) = persistent {
        let key = key.name.clone();
        testbed.note(A, Action::KeyWithoutExpiry { key });
    }
    Ok(Defect::NeverExpires.into())
}

/// Counters and queues may outlast the lock, so the key that expires first is taken for it.
fn first_expiry(keys: &[Key]) -> Option<u64> {
    keys.iter().filter_map(|key| key.expires_by).min()
}

fn wrong_lease(testbed: &AdapterTestbed<'_>, lease: Duration) -> Stop {
    let lease_s = lease.as_secs_f64().round();
    testbed.note(A, Action::LeaseMeasured { lease_s });
    Defect::WrongLease.into()
}

/// The `crash` check measures the lease, so this one need not.
pub(super) fn lease_too_long() -> Stop {
    inconclusive("the lock outlasted lease_ms, but may have a longer lease")
}
