//! Checks that interrupt one of the commands that A sends for an operation.

use std::pin::pin;
use std::time::Duration;

use futures::future::maybe_done;
use futures::try_join;
use tokio::time::{Instant, sleep, timeout};

use super::property::{Responsiveness, frees, frees_eventually, keeps, stays_with, take_over};
use crate::harness::lab::proxy::{self, Proxy, Side};
use crate::harness::verify::adapter::Pending;
use crate::harness::verify::adapter::protocol::Done;
use crate::harness::verify::record::Process::{A, B};
use crate::harness::verify::record::{Action, Defect, Limit, LockOperation, Position};
use crate::harness::verify::testbed::{
    AdapterTestbed, Attempt, Hold, RETRY_DELAY, Reply, SETTLE, Stop, inconclusive, untested,
};

/// The wait of an interrupted `acquire`. It leaves the library time to retry.
const INTERRUPTED_WAIT_MS: u64 = 1000;
/// The wait of an `acquire` that must not end by its own deadline.
const PATIENT_WAIT_MS: u64 = 5000;
/// The wait of an `acquire` that must reach each of its commands, and then end soon.
const BRIEF_WAIT_MS: u64 = 400;
/// The time that a process gets to react to the end of a renewal, or to a cancellation.
const REACTION: Duration = Duration::from_millis(300);
/// An attempt that takes longer than this is waiting for a transaction that A has open.
const BLOCKED_AFTER: Duration = Duration::from_millis(500);
/// The delay of a late reply, as a share of the lease.
const LATENESS: f64 = 0.7;

/// How a request fails without being executed.
#[derive(Clone, Copy)]
pub(super) enum Failure {
    Drop,
    Error,
}

/// An operation of A that has not completed.
enum Unfinished {
    Acquire(Attempt),
    Renew(Hold),
    Release(Hold, Pending),
}

/// The server executes a command of A, but the connection closes before the reply. A keeps running.
pub(super) async fn lost_reply(testbed: &AdapterTestbed<'_>, at: Position) -> Result<(), Stop> {
    let operation = interrupt(testbed, at, Side::Reply, INTERRUPTED_WAIT_MS).await?;
    testbed.disconnect_victim();
    leaves_lock_free(testbed, operation.complete(testbed).await?).await
}

/// The reply to a command of A arrives after the client's timeout, on a connection that stays open.
pub(super) async fn late_reply(testbed: &AdapterTestbed<'_>, at: Position) -> Result<(), Stop> {
    let operation = interrupt(testbed, at, Side::Reply, PATIENT_WAIT_MS).await?;
    deliver_reply_after(testbed, testbed.lease.mul_f64(LATENESS), operation).await
}

/// The wait of an `acquire` ends while the reply to one of its commands is on its way.
pub(super) async fn deadline(testbed: &AdapterTestbed<'_>, at: Position) -> Result<(), Stop> {
    let operation = interrupt(testbed, at, Side::Reply, BRIEF_WAIT_MS).await?;
    let delay = Duration::from_millis(BRIEF_WAIT_MS) + SETTLE;
    deliver_reply_after(testbed, delay, operation).await
}

/// A's caller cancels an `acquire` while the reply to one of its commands is on its way.
pub(super) async fn cancel(testbed: &AdapterTestbed<'_>, at: Position) -> Result<(), Stop> {
    let operation = interrupt(testbed, at, Side::Reply, PATIENT_WAIT_MS).await?;
    if let Unfinished::Acquire(attempt) = &operation {
        testbed.cancel(attempt).await?;
    }
    deliver_reply_after(testbed, REACTION, operation).await
}

/// Holds the reply until the operation has completed without it, or for `delay`.
async fn deliver_reply_after(
    testbed: &AdapterTestbed<'_>,
    delay: Duration,
    operation: Unfinished,
) -> Result<(), Stop> {
    let mut completion = pin!(maybe_done(operation.complete(testbed)));
    let _still_waiting = timeout(delay, &mut completion).await;
    testbed.proxies.iter().for_each(Proxy::open);
    testbed.note(A, Action::ReplyDelivered);

    completion.as_mut().await;
    let hold = completion.take_output().expect("the future is done")?;
    leaves_lock_free(testbed, hold).await
}

/// A pauses in the middle of an operation, and continues once B owns the lock. A held request is
/// then delivered late. A held reply is lost, so that the library's error handling runs.
pub(super) async fn interleave(
    testbed: &AdapterTestbed<'_>,
    at: Position,
    side: Side,
) -> Result<(), Stop> {
    let operation = interrupt(testbed, at, side, INTERRUPTED_WAIT_MS).await?;
    testbed.pause(A);
    let owner = take_over(testbed, B).await?;
    stays_with(testbed, owner, async {
        match side {
            Side::Request => testbed.proxies.iter().for_each(Proxy::open),
            Side::Reply => testbed.disconnect_victim(),
        }
        testbed.resume(A);
        operation.complete_against(testbed, owner).await
    })
    .await
}

/// A command of A fails without being executed. If the lock is still free, B takes it first.
pub(super) async fn failed_request(
    testbed: &AdapterTestbed<'_>,
    at: Position,
    failure: Failure,
) -> Result<(), Stop> {
    let operation = interrupt(testbed, at, Side::Request, INTERRUPTED_WAIT_MS).await?;
    if at.operation == LockOperation::Acquire {
        return failed_acquire(testbed, operation, failure).await;
    }

    failure.inject(testbed);
    match operation {
        Unfinished::Renew(hold) => survives_failed_renewal(testbed, hold).await,
        _ => leaves_lock_free(testbed, operation.complete(testbed).await?).await,
    }
}

async fn failed_acquire(
    testbed: &AdapterTestbed<'_>,
    operation: Unfinished,
    failure: Failure,
) -> Result<(), Stop> {
    let mut rival = pin!(testbed.attempt(B));
    let (grant, rival) = match timeout(BLOCKED_AFTER, &mut rival).await.ok().transpose()? {
        Some(Reply::Granted(owner)) => {
            return stays_with(testbed, owner, async {
                failure.inject(testbed);
                operation.complete_against(testbed, owner).await
            })
            .await;
        }
        Some(refusal) => {
            failure.inject(testbed);
            (operation.complete(testbed).await?, refusal)
        }
        None => {
            failure.inject(testbed);
            try_join!(operation.complete(testbed), rival)?
        }
    };
    if let Reply::Granted(other) = rival {
        grant.map_or(Ok(()), |hold| hold.check_excludes(other))?;
        testbed.release(other).await?;
    }
    leaves_lock_free(testbed, grant).await
}

/// After one failed renewal, a library must renew again or tell its caller.
async fn survives_failed_renewal(testbed: &AdapterTestbed<'_>, hold: Hold) -> Result<(), Stop> {
    sleep(REACTION).await;
    let has_given_up = !testbed.claims(hold).await?;
    let has_sent_commands = || {
        let commands = testbed.proxies.iter().flat_map(Proxy::take_commands);
        commands.count() > 0
    };
    has_sent_commands();

    let end = Instant::now() + testbed.lease.mul_f64(1.5);
    let mut responsiveness = Responsiveness::of(testbed, A);
    let mut next = None;
    while Instant::now() < end {
        sleep(RETRY_DELAY).await;
        if next.is_none() {
            next = testbed.probe(hold.lock).await?;
        }
        responsiveness.sample().await?;
    }
    let Some(next) = next else {
        return frees(testbed, hold).await;
    };

    if has_given_up || testbed.has_reported_loss(hold) || has_sent_commands() {
        testbed.release(hold).await?;
        testbed.release(next).await?;
        return Err(Limit::LostAfterOneFailure.into());
    }
    Err(responsiveness.blame(Defect::RenewalStopped))
}

/// A loses its lock after a failed renewal, and skips the release, as callers that first ask whether
/// they hold the lock do. The next owner in its process must still be renewed.
pub(super) async fn abandon(testbed: &AdapterTestbed<'_>, at: Position) -> Result<(), Stop> {
    let Unfinished::Renew(lost) = interrupt(testbed, at, Side::Request, 0).await? else {
        unreachable!("the position belongs to a renewal");
    };
    Failure::Error.inject(testbed);
    sleep(REACTION).await;
    testbed.pause(A);
    testbed.release(take_over(testbed, B).await?).await?;
    testbed.proxies.iter().for_each(Proxy::open);
    testbed.resume(A);
    sleep(REACTION).await;
    if testbed.claims(lost).await? {
        return Err(untested("the library still claimed the lost lock"));
    }

    testbed.reuses_owner.set(false);
    let attempt = testbed.send_acquire(A, INTERRUPTED_WAIT_MS);
    let Reply::Granted(next) = testbed.finish(attempt).await? else {
        return Err(untested("the library needs the release of a lost lock"));
    };
    keeps(testbed, &[next]).await?;
    frees(testbed, next).await?;
    testbed.release(lost).await
}

/// A release takes effect, but reports an error. Its caller repeats it after acquiring the lock anew.
pub(super) async fn repeat_release(testbed: &AdapterTestbed<'_>, at: Position) -> Result<(), Stop> {
    let Unfinished::Release(old, pending) = interrupt(testbed, at, Side::Reply, 0).await? else {
        unreachable!("the position belongs to a release");
    };
    testbed.disconnect_victim();
    if testbed.reply::<Done>(A, pending).await?.is_some() {
        return frees_eventually(testbed).await;
    }
    let new = testbed.acquire_free(A).await?;
    stays_with(testbed, new, testbed.release(old)).await
}

/// If A was granted the lock, that must exclude others, and one release must free it.
async fn leaves_lock_free(testbed: &AdapterTestbed<'_>, grant: Option<Hold>) -> Result<(), Stop> {
    let Some(hold) = grant else {
        return frees_eventually(testbed).await;
    };
    if let Some(other) = testbed.probe(hold.lock).await? {
        hold.check_excludes(other)?;
        testbed.release(other).await?;
    }
    frees(testbed, hold).await
}

/// Starts an operation of A, and waits until the proxies hold it at a position.
async fn interrupt(
    testbed: &AdapterTestbed<'_>,
    at: Position,
    side: Side,
    wait_ms: u64,
) -> Result<Unfinished, Stop> {
    let mut hold = None;
    if at.operation != LockOperation::Acquire {
        hold = Some(testbed.acquire_free(A).await?);
        sleep(SETTLE).await;
    }

    let held = proxy::hold_command(&testbed.proxies, at.command - 1, side);
    let operation = match (hold, at.operation) {
        (None, _) => Unfinished::Acquire(testbed.send_acquire(A, wait_ms)),
        (Some(hold), LockOperation::Renew) => Unfinished::Renew(hold),
        (Some(hold), _) => Unfinished::Release(hold, testbed.send_release(hold)),
    };
    let Ok(commands) = timeout(testbed.lease * 2, held).await else {
        return Err(inconclusive(
            "the command did not reach the servers given in hello",
        ));
    };

    testbed.note_held(&commands, side);
    Ok(operation)
}

impl Failure {
    fn inject(self, testbed: &AdapterTestbed<'_>) {
        match self {
            Self::Drop => testbed.drop_request(),
            Self::Error => testbed.reject_request(),
        }
    }
}

impl Unfinished {
    /// Lets the operation finish, and returns the grant of an `acquire`. A renewed hold is released.
    async fn complete(self, testbed: &AdapterTestbed<'_>) -> Result<Option<Hold>, Stop> {
        match self {
            Self::Acquire(attempt) => {
                if let Reply::Granted(hold) = testbed.finish(attempt).await? {
                    return Ok(Some(hold));
                }
            }
            Self::Renew(hold) => {
                sleep(REACTION).await;
                testbed.release(hold).await?;
            }
            Self::Release(hold, pending) => {
                testbed.finish_release(hold, pending).await?;
            }
        }
        Ok(None)
    }

    /// Lets the operation finish while `owner` holds the lock, and releases any grant.
    async fn complete_against(self, testbed: &AdapterTestbed<'_>, owner: Hold) -> Result<(), Stop> {
        let Some(hold) = self.complete(testbed).await? else {
            return Ok(());
        };
        owner.check_excludes(hold)?;
        testbed.release(hold).await
    }
}
