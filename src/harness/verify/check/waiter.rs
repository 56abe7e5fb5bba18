//! Checks in which A asks for a lock that another owner holds.

use std::pin::pin;
use std::time::Duration;

use futures::future::maybe_done;
use futures::try_join;
use tokio::time::{sleep, timeout};

use super::lease::patience;
use super::property::{
    Responsiveness, becomes_free, frees, frees_eventually, keeps, relabel, stays_with,
};
use crate::harness::bench::journal::now;
use crate::harness::verify::record::Process::{A, B, C};
use crate::harness::verify::record::{Action, Defect, Process, WaiterFault};
use crate::harness::verify::testbed::{
    ATTEMPT_WAIT_MS, AdapterTestbed, Attempt, Hold, RETRY_DELAY, Reply, SETTLE, Stop, inconclusive,
    untested,
};

/// The time in which a waiter is refused once, and joins any queue.
const ENQUEUE: Duration = Duration::from_millis(400);
/// The time for a resumed waiter to reconnect and act on what it has missed.
const CATCH_UP: Duration = Duration::from_secs(1);
/// The part of a wait that is left when the lock becomes free.
const SPARE_WAIT: Duration = Duration::from_secs(3);
/// A library fails on a healthy server if this many attempts fail, although free locks are granted.
const FAILURES_MIN: usize = 5;

/// A tries to acquire a lock that `owner` holds, which may be in A's own process.
pub(super) async fn contention(testbed: &AdapterTestbed<'_>, owner: Process) -> Result<(), Stop> {
    if owner == A {
        testbed.reuses_owner.set(false);
    } else {
        refuses_without_error(testbed).await?;
    }
    let owner = testbed.acquire_free(owner).await?;
    let attempt = async { give_up(testbed, testbed.send_acquire(A, ATTEMPT_WAIT_MS), owner).await };
    stays_with(testbed, owner, attempt).await
}

/// Without any wait, A is refused a held lock, and is granted a free one that it then keeps.
pub(super) async fn try_once(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let owner = testbed.acquire_free(B).await?;
    stays_with(testbed, owner, async {
        let attempt = give_up(testbed, testbed.send_acquire(A, 0), owner);
        timeout(testbed.lease / 2, attempt)
            .await
            .unwrap_or_else(|_elapsed| {
                Err(inconclusive(
                    "the adapter declares try_once, but waited for a held lock",
                ))
            })
    })
    .await?;
    frees_eventually(testbed).await?;
    sleep(SETTLE).await;
    let Reply::Granted(hold) = testbed.finish(testbed.send_acquire(A, 0)).await? else {
        return Err(inconclusive(
            "the adapter declares try_once, but a free lock was not granted",
        ));
    };
    keeps(testbed, &[hold]).await?;
    frees(testbed, hold).await
}

async fn refuses_without_error(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let owner = testbed.acquire_other(B).await?;
    for _ in 0..FAILURES_MIN {
        match testbed.attempt_on(owner.lock, C).await? {
            Reply::Failed if testbed.is_working(C).await? => sleep(RETRY_DELAY).await,
            Reply::Granted(other) => {
                owner.check_excludes(other)?;
                testbed.release(other).await?;
                return testbed.release(owner).await;
            }
            Reply::Failed | Reply::Refused => return testbed.release(owner).await,
        }
    }
    Err(Defect::FailsOnHealthyServer.into())
}

/// Awaits an attempt that must not succeed while the lease of `owner` is valid.
async fn give_up(testbed: &AdapterTestbed<'_>, attempt: Attempt, owner: Hold) -> Result<(), Stop> {
    let Reply::Granted(hold) = testbed.finish(attempt).await? else {
        return Ok(());
    };
    owner.check_excludes(hold)?;
    testbed.release(hold).await
}

fn start_waiting(testbed: &AdapterTestbed<'_>, process: Process, wait: Duration) -> Attempt {
    testbed.note(process, Action::Waiting);
    testbed.send_acquire(process, wait.as_millis() as u64)
}

/// A waits for longer than a lease. Its grant must be as good as any other.
pub(super) async fn long_wait(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let first = testbed.acquire_free(B).await?;
    let attempt = start_waiting(testbed, A, testbed.lease + SPARE_WAIT);
    let mut reply = pin!(maybe_done(testbed.finish(attempt)));

    let blocking = async {
        if testbed.capabilities().renewal {
            let mut responsiveness = Responsiveness::of(testbed, B);
            responsiveness.watch(testbed.lease + ENQUEUE).await?;
            Ok((first, Some(responsiveness)))
        } else {
            relay(testbed, first).await.map(|owner| (owner, None))
        }
    };
    let (owner, responsiveness) = blocking.await?;
    if timeout(SETTLE, &mut reply).await.is_ok() {
        let reply = reply.take_output().expect("the future is done")?;
        return Err(match (reply, responsiveness) {
            (Reply::Granted(_), Some(responsiveness)) if testbed.claims(owner).await? => {
                responsiveness.blame(Defect::Overlap)
            }
            (Reply::Granted(_), Some(_)) => inconclusive("the owner lost its lock too early"),
            _ => untested("the library did not wait for longer than a lease"),
        });
    }

    let valid_until = testbed.valid_until(now());
    let is_owner_valid = now() < owner.valid_until || testbed.capabilities().renewal;
    testbed.release(owner).await?;
    reply.as_mut().await;
    let Reply::Granted(hold) = reply.take_output().expect("the future is done")? else {
        return Err(untested("the library gave up after a long wait"));
    };
    if !is_owner_valid {
        return Err(inconclusive("the owner lost its lock too early"));
    }
    is_sound(
        testbed,
        Hold {
            valid_until,
            ..hold
        },
    )
    .await
}

/// Without renewal, no single owner can block A for a lease. So A pauses while the lock passes from
/// B to C, whose hold is returned.
async fn relay(testbed: &AdapterTestbed<'_>, first: Hold) -> Result<Hold, Stop> {
    sleep(ENQUEUE).await;
    testbed.pause(A);
    sleep(SETTLE).await;
    testbed.release(first).await?;
    sleep(testbed.lease - ENQUEUE).await;
    let Ok(second) = timeout(testbed.lease, testbed.acquire(C)).await else {
        return Err(untested(
            "the server keeps the lock for a waiter that is paused",
        ));
    };
    let second = second?;
    testbed.resume(A);
    sleep(ENQUEUE).await;
    Ok(second)
}

async fn is_sound(testbed: &AdapterTestbed<'_>, hold: Hold) -> Result<(), Stop> {
    sleep(SETTLE).await;
    // A library that asks its servers can be wrong once, if they are slow.
    let is_denied = testbed.has_reported_loss(hold)
        || (testbed.is_held(hold).await? == Some(false)
            && testbed.is_held(hold).await? == Some(false));
    if is_denied && now() < hold.valid_until {
        return Err(Defect::ExpiredGrant.into());
    }

    let result = keeps(testbed, &[hold]).await;
    relabel(result, Defect::Overlap, Defect::ExpiredGrant)?;
    frees(testbed, hold).await
}

/// A waits for B's lock, and fails. It must get no held lock, and leave nothing that blocks others.
pub(super) async fn fails(testbed: &AdapterTestbed<'_>, fault: WaiterFault) -> Result<(), Stop> {
    let owner = testbed.acquire_free(B).await?;
    match fault {
        WaiterFault::Pause => return pause(testbed, owner).await,
        WaiterFault::Timeout => give_up(testbed, start_waiting(testbed, A, ENQUEUE), owner).await?,
        WaiterFault::Cancel => {
            let attempt = start_waiting(testbed, A, testbed.lease + SPARE_WAIT);
            sleep(ENQUEUE).await;
            testbed.cancel(&attempt).await?;
            let reply = timeout(SPARE_WAIT, give_up(testbed, attempt, owner)).await;
            reply.map_err(|_elapsed| {
                inconclusive("the adapter declares cancel, but kept waiting")
            })??;
        }
        WaiterFault::Kill => {
            let _never_answered = start_waiting(testbed, A, testbed.lease);
            sleep(ENQUEUE).await;
            testbed.kill_victim();
        }
    }
    testbed.release(owner).await?;
    // A queue may keep a dead waiter until its wait would have ended.
    let patience = patience(testbed) + testbed.lease;
    testbed
        .release(becomes_free(testbed, testbed.acquire(C), patience).await?)
        .await
}

/// A pauses until its own lease or session has expired, and C starts to wait behind it. Once `owner`
/// has released the lock, A and C must not both get it.
async fn pause(testbed: &AdapterTestbed<'_>, owner: Hold) -> Result<(), Stop> {
    let pause = testbed.lease.mul_f64(1.5);
    let rest = ENQUEUE + CATCH_UP + SPARE_WAIT;
    let attempt = start_waiting(testbed, A, ENQUEUE + pause + rest);
    let mut responsiveness = Responsiveness::of(testbed, B);
    responsiveness.watch(ENQUEUE).await?;
    testbed.pause(A);
    responsiveness.watch(pause).await?;
    let rival = start_waiting(testbed, C, rest);
    responsiveness.watch(ENQUEUE).await?;
    testbed.resume(A);

    let release = async {
        responsiveness.watch(CATCH_UP).await?;
        if !testbed.claims(owner).await? {
            return Err(inconclusive("the owner lost its lock too early"));
        }
        let released = now();
        testbed.release(owner).await?;
        Ok(released)
    };
    let (released, first, second) = try_join!(
        release,
        hold_briefly(testbed, attempt),
        hold_briefly(testbed, rival)
    )?;

    let mut holds: Vec<Hold> = first.into_iter().chain(second).collect();
    for hold in &mut holds {
        hold.valid_until = hold.valid_until.min(testbed.valid_until(released));
    }
    let is_early = holds.iter().any(|hold| hold.granted < released);
    if is_early || matches!(holds[..], [first, second] if first.overlaps(second)) {
        return Err(responsiveness.blame(Defect::Overlap));
    }
    frees_eventually(testbed).await
}

/// Returns the grant of `attempt`, if any, as valid until the start of its release.
async fn hold_briefly(
    testbed: &AdapterTestbed<'_>,
    attempt: Attempt,
) -> Result<Option<Hold>, Stop> {
    let Reply::Granted(hold) = testbed.finish(attempt).await? else {
        return Ok(None);
    };
    sleep(ENQUEUE).await;
    let valid_until = now();
    testbed.release(hold).await?;
    Ok(Some(Hold {
        valid_until,
        ..hold
    }))
}
