//! Checks in which the replicas of Redis are promoted while A holds a lock.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::property::{frees, frees_eventually};
use crate::harness::lab::proxy::Proxy;
use crate::harness::verify::record::Process::{A, B, C};
use crate::harness::verify::record::{Action, Defect, Limit, Replicas};
use crate::harness::verify::replicas;
use crate::harness::verify::testbed::{AdapterTestbed, Reply, SETTLE, Stop, untested};

/// The time in which a client that follows failovers finds the new master.
const DISCOVERY: Duration = Duration::from_secs(12);
/// A library that has not granted the lock by this time is waiting for a replica.
const STALL: Duration = Duration::from_secs(5);
const NOT_FOLLOWED: &str = "the client did not follow the failover";

pub(super) async fn promote(testbed: &AdapterTestbed<'_>, state: Replicas) -> Result<(), Stop> {
    match state {
        Replicas::Current => with_lock(testbed).await,
        Replicas::Stale => without_lock(testbed).await,
    }
}

/// The new master has the lock, so A must keep it for its lease, and should go on renewing it.
async fn with_lock(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let hold = testbed.acquire_free(A).await?;
    replicas::catch_up(&testbed.redis).await?;
    let renewed_by = Instant::now() + testbed.lease.mul_f64(1.5);
    fail_over(testbed).await?;

    let deadline = Instant::now() + DISCOVERY;
    while !testbed.is_working(C).await? {
        if Instant::now() > deadline {
            return Err(untested(NOT_FOLLOWED));
        }
        sleep(SETTLE).await;
    }

    loop {
        let is_renewed = testbed.capabilities().renewal;
        if let Reply::Granted(other) = testbed.attempt(C).await? {
            hold.check_excludes(other)?;
            if is_renewed {
                return Err(Limit::LostInFailover.into());
            }
            testbed.release(other).await?;
            break;
        }
        if !is_renewed || Instant::now() > renewed_by {
            break;
        }
        sleep(SETTLE).await;
    }
    replicas::catch_up(&testbed.redis).await?;
    frees(testbed, hold).await
}

/// A acquires while no replica receives its writes. Only a library that waits for them can be safe.
async fn without_lock(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    replicas::catch_up(&testbed.redis).await?;
    replicas::stall(&testbed.redis).await?;
    testbed.note(A, Action::ReplicationStalled);
    let commands = || testbed.proxies.iter().flat_map(Proxy::take_commands);
    commands().for_each(drop);

    let mut attempt = pin!(testbed.attempt(A));
    let early = timeout(STALL, &mut attempt).await.ok().transpose()?;
    if !matches!(early, Some(Reply::Granted(_))) {
        replicas::resume(&testbed.redis).await?;
        if early.is_none()
            && let Reply::Granted(hold) = attempt.await?
        {
            testbed.release(hold).await?;
        }
        return frees_eventually(testbed).await;
    }

    let wait = commands().find(|command| waits_for_replica(command));
    let finding = match wait {
        Some(command) => {
            testbed.note(A, Action::Sent { command });
            Defect::IgnoredWait.into()
        }
        None => Limit::LostInFailover.into(),
    };

    // The grant has decided the verdict. The failover shows its consequence.
    fail_over(testbed).await?;
    let _may_not_follow = timeout(DISCOVERY, testbed.acquire(B)).await;
    Err(finding)
}

async fn fail_over(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    replicas::fail_over(testbed.backend(), &testbed.redis).await?;
    testbed.note(A, Action::FailedOver);
    Ok(())
}

/// Returns whether `command` asks at least one replica to acknowledge the client's writes.
fn waits_for_replica(command: &str) -> bool {
    let command = command.to_uppercase();
    match command.split(' ').collect::<Vec<_>>()[..] {
        ["WAIT", replicas, _] | ["WAITAOF", _, replicas, _] => replicas != "0",
        _ => false,
    }
}
