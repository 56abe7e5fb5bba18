//! Checks of what A does with a lock that it holds, or that it has lost.

use std::pin::pin;
use std::time::Duration;

use futures::try_join;
use tokio::time::{Instant, sleep, timeout};

use super::lease::{check_length, patience};
use super::property::{
    Responsiveness, becomes_free, confirm_taken, frees, frees_eventually, keeps, relabel,
    sleep_until, stays_with, take_over, too_slow,
};
use crate::harness::bench::journal::now;
use crate::harness::verify::record::Process::{A, B, C};
use crate::harness::verify::record::{Defect, Limit, LockState, Process};
use crate::harness::verify::testbed::{
    AdapterTestbed, Hold, RETRY_DELAY, Reply, SETTLE, Stop, inconclusive,
};

/// The time that a resumed process gets to reconnect and notice that it has lost the lock.
const NOTICE_WAIT: Duration = Duration::from_secs(4);

/// A is killed while it holds the lock, which must then expire after one lease.
pub(super) async fn crash(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let hold = testbed.acquire_free(A).await?;
    testbed.kill_victim();
    let killed = now();
    let keys = testbed.new_keys().await?;
    let next = becomes_free(testbed, testbed.acquire(B), patience(testbed)).await?;
    check_length(testbed, hold, killed, &keys, next)?;
    testbed.release(next).await
}

/// A holds the lock for two leases, while B tries to acquire it.
pub(super) async fn renewal(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let hold = testbed.acquire_free(A).await?;
    let started = Instant::now();
    let mut responsiveness = Responsiveness::of(testbed, A);
    while started.elapsed() < testbed.lease * 2 {
        sleep(RETRY_DELAY).await;
        let reply = testbed.attempt(B).await?;
        responsiveness.sample().await?;

        if let Reply::Granted(other) = reply {
            hold.check_excludes(other)?;
            sleep(testbed.lease / 2).await;
            if testbed.is_held(hold).await? == Some(true) {
                return Err(responsiveness.blame(Defect::Overlap));
            }
            return Err(inconclusive(
                "the adapter declares renewal, but its lease expired",
            ));
        }
    }
    testbed.release(hold).await
}

/// A resumes after B has taken over, and keeps working. B pauses, so its lease has to expire.
pub(super) async fn stale_holder(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let (stale, owner) = lose_lock(testbed).await?;
    testbed.pause(B);
    testbed.resume(A);

    let mut next = pin!(testbed.acquire(C));
    let Ok(next) = timeout(patience(testbed), &mut next).await else {
        confirm_taken(testbed, &mut next).await?;
        testbed.kill_victim();
        return Err(match timeout(patience(testbed), next).await {
            Ok(next) => next.map(|_| Defect::ForeignExtension)?.into(),
            Err(_) => inconclusive("the lease of the second owner did not expire"),
        });
    };
    let next = next?;
    if next.granted < owner.valid_until {
        return Err(Defect::ForeignRelease.into());
    }

    notices_loss(testbed, stale).await?;
    testbed.resume(B);
    try_join!(
        testbed.release(next),
        testbed.release(owner),
        testbed.release(stale)
    )
    .map(drop)
}

async fn notices_loss(testbed: &AdapterTestbed<'_>, stale: Hold) -> Result<(), Stop> {
    let deadline = Instant::now() + NOTICE_WAIT;
    while testbed.capabilities().loss_notification && !testbed.has_reported_loss(stale) {
        if Instant::now() > deadline {
            return Err(inconclusive(
                "the adapter declares loss_notification, but sent none",
            ));
        }
        sleep(SETTLE).await;
    }
    while testbed.is_held(stale).await? == Some(true) {
        if Instant::now() > deadline {
            return Err(Limit::UnawareOfLoss.into());
        }
        sleep(SETTLE).await;
    }
    Ok(())
}

/// A releases a lock that has expired and now belongs to `owner`, which may be in A's own process.
pub(super) async fn stale_release(
    testbed: &AdapterTestbed<'_>,
    owner: Process,
) -> Result<(), Stop> {
    let stale = testbed.acquire_free(A).await?;
    if owner == A {
        testbed.reuses_owner.set(false);
    } else {
        testbed.pause(A);
    }
    let owner = take_over(testbed, owner).await?;
    stale.check_excludes(owner)?;
    stays_with(testbed, owner, async {
        if owner.process != A {
            testbed.resume(A);
        }
        testbed.release(stale).await
    })
    .await
}

/// B acquires and releases the lock while A is paused. A must not carry on as if it had held it.
pub(super) async fn retake(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let stale = lose_lock_unnoticed(testbed).await?;

    // An early `false` proves nothing, because the next renewal could still take the lock back.
    let renewed_by = Instant::now() + testbed.lease;
    while testbed.capabilities().renewal
        && Instant::now() < renewed_by
        && !testbed.adapter(A).has_reported_loss(stale.id)
    {
        sleep(SETTLE).await;
    }

    let deadline = Instant::now() + NOTICE_WAIT;
    while testbed.claims(stale).await? {
        if Instant::now() > deadline {
            return Err(match testbed.probe(stale.lock).await? {
                None if testbed.is_working(C).await? => Defect::Retaken.into(),
                None => too_slow(),
                Some(_) => Limit::UnawareOfLoss.into(),
            });
        }
        sleep(SETTLE).await;
    }
    testbed.release(stale).await?;
    frees_eventually(testbed).await
}

/// One owner acquires the lock twice. It must keep the lock until its second release.
pub(super) async fn reentry(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let outer = testbed.acquire_free(A).await?;
    let Reply::Granted(inner) = testbed.attempt(A).await? else {
        return Err(inconclusive(
            "the adapter declares reentrancy, but the owner was refused",
        ));
    };
    if let Some(other) = testbed.probe(outer.lock).await? {
        outer.check_excludes(other)?;
        return Err(too_slow());
    }

    testbed.release(inner).await?;
    let result = keeps(testbed, &[outer]).await;
    relabel(result, Defect::Overlap, Defect::InnerRelease)?;
    frees(testbed, outer).await
}

/// `extend` may report success only for a lock that A has held throughout, and must then prolong it.
pub(super) async fn extend(testbed: &AdapterTestbed<'_>, lock: LockState) -> Result<(), Stop> {
    match lock {
        LockState::Held => extend_held(testbed).await,
        LockState::Taken => {
            let (stale, owner) = lose_lock(testbed).await?;
            stays_with(testbed, owner, async {
                testbed.resume(A);
                if testbed.extend(stale).await? {
                    return Err(Defect::FalseExtension.into());
                }
                testbed.release(stale).await
            })
            .await
        }
        LockState::Released => {
            let stale = lose_lock_unnoticed(testbed).await?;
            if testbed.extend(stale).await? {
                return Err(Defect::FalseExtension.into());
            }
            testbed.release(stale).await
        }
    }
}

async fn extend_held(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let mut hold = testbed.acquire_free(A).await?;
    sleep(testbed.lease / 2).await;
    let asked = now();
    if !testbed.extend(hold).await? {
        return Err(inconclusive(
            "the adapter declares extend, but did not extend a lock that it held",
        ));
    }
    hold.valid_until = testbed.valid_until(asked);

    sleep_until(hold.granted, testbed.lease + SETTLE).await;
    match testbed.probe(hold.lock).await? {
        Some(other) if hold.overlaps(other) => Err(Defect::FalseExtension.into()),
        Some(_) => Err(too_slow()),
        None => frees(testbed, hold).await,
    }
}

/// Pauses A while it holds the lock, until B has taken over. Returns the holds of A and B.
async fn lose_lock(testbed: &AdapterTestbed<'_>) -> Result<(Hold, Hold), Stop> {
    let stale = testbed.acquire_free(A).await?;
    testbed.pause(A);
    let owner = take_over(testbed, B).await?;
    stale.check_excludes(owner)?;
    Ok((stale, owner))
}

/// Resumes A only after B has acquired and released the lock. Returns the hold of A.
async fn lose_lock_unnoticed(testbed: &AdapterTestbed<'_>) -> Result<Hold, Stop> {
    let (stale, owner) = lose_lock(testbed).await?;
    if !testbed.try_release(owner).await? {
        return Err(inconclusive("the second owner could not release the lock"));
    }
    testbed.resume(A);
    Ok(stale)
}
