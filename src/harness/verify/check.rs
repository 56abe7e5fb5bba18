//! The lock checks. Each interrupts process A, and then tests a property of [`property`].

mod property;

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use self::property::{becomes_free, patience, stays_with, take_over};
use super::record::Process::{A, B, C};
use super::record::{Action, Check, Defect, Finding, Limit, LockOperation, Position, Process};
use super::testbed::{
    ATTEMPT_WAIT_MS, AdapterTestbed, Attempt, Hold, RETRY_DELAY, Reply, SETTLE, Stop, inconclusive,
};
use crate::harness::lab::proxy::{self, Proxy, Side};
use crate::harness::verify::adapter::Pending;
use crate::harness::verify::adapter::protocol::{Done, Operation};

/// The wait of an interrupted `acquire`. It leaves the library time to retry.
const INTERRUPTED_WAIT_MS: u64 = 1000;
/// The time that a resumed process gets to finish its renewal.
const RENEWAL_WAIT: Duration = Duration::from_millis(300);
/// The time that a resumed process gets to reconnect and notice that it has lost the lock.
const NOTICE_WAIT: Duration = Duration::from_secs(4);
const COMMAND_CHARS_MAX: usize = 80;

/// An operation of A that has not completed.
enum Unfinished {
    Acquire(Attempt),
    Renew(Hold),
    Release(Pending),
}

/// Runs a check. If it passes, the lock is free and no process is paused.
pub(super) async fn run(testbed: &AdapterTestbed<'_>, check: Check) -> Result<(), Stop> {
    match check {
        Check::Load => unreachable!("the load does not use a testbed"),
        Check::Contention { owner } => contention(testbed, owner).await,
        Check::Crash => crash(testbed).await,
        Check::Renewal => renewal(testbed).await,
        Check::StaleHolder => stale_holder(testbed).await,
        Check::StaleRelease { owner } => stale_release(testbed, owner).await,
        Check::LostReply(position) => lost_reply(testbed, position).await,
        Check::PauseBefore(position) => interleave(testbed, position, Side::Request).await,
        Check::PauseAfter(position) => interleave(testbed, position, Side::Reply).await,
    }
}

/// A tries to acquire a lock that another owner holds.
async fn contention(testbed: &AdapterTestbed<'_>, owner: Process) -> Result<(), Stop> {
    let owner = testbed.acquire_free(owner).await?;
    stays_with(testbed, owner, async {
        let attempt = testbed.send_acquire(A, ATTEMPT_WAIT_MS);
        Unfinished::Acquire(attempt)
            .complete(testbed, Some(owner))
            .await
    })
    .await
}

async fn crash(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    testbed.acquire_free(A).await?;
    testbed.kill_victim();
    testbed
        .release(becomes_free(testbed, testbed.acquire(B), patience(testbed)).await?)
        .await
}

/// A holds the lock for two leases, while B tries to acquire it.
async fn renewal(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let hold = testbed.acquire_free(A).await?;
    let started = Instant::now();
    let mut slowest_round = Duration::ZERO;
    while started.elapsed() < testbed.lease * 2 {
        let round = Instant::now();
        sleep(RETRY_DELAY).await;
        let reply = testbed.attempt(B).await?;
        testbed
            .reply::<Done>(A, testbed.adapter(A).send(Operation::Ping))
            .await?;
        slowest_round = slowest_round.max(round.elapsed());

        if let Reply::Granted(other) = reply {
            hold.check_excludes(other)?;
            sleep(testbed.lease / 2).await;
            // A slow round means that A, the proxy or the server may have missed a renewal.
            if slowest_round < testbed.lease / 8 && testbed.is_held(hold).await? {
                return Err(Defect::Overlap.into());
            }
            return Err(inconclusive(
                "the adapter declares renewal, but its lease expired",
            ));
        }
    }
    testbed.release(hold).await
}

/// A resumes after B has taken over, and keeps working. B pauses, so its lease has to expire.
async fn stale_holder(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let stale = testbed.acquire_free(A).await?;
    testbed.pause(A);
    let owner = take_over(testbed, B).await?;
    stale.check_excludes(owner)?;
    testbed.pause(B);
    testbed.resume(A);

    let mut next = pin!(testbed.acquire(C));
    let Ok(next) = timeout(patience(testbed), &mut next).await else {
        property::confirm_taken(testbed, &mut next).await?;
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
    futures::try_join!(
        testbed.release(next),
        testbed.release(owner),
        testbed.release(stale)
    )
    .map(drop)
}

async fn notices_loss(testbed: &AdapterTestbed<'_>, stale: Hold) -> Result<(), Stop> {
    let adapter = testbed.adapter(A);
    let deadline = Instant::now() + NOTICE_WAIT;
    if adapter.library.capabilities.loss_notification {
        while !adapter.has_reported_loss(stale.id) {
            if Instant::now() > deadline {
                return Err(inconclusive(
                    "the adapter declares loss_notification, but sent none",
                ));
            }
            sleep(SETTLE).await;
        }
        testbed.note(A, Action::LossReported);
    }
    while testbed.is_held(stale).await? {
        if Instant::now() > deadline {
            return Err(Stop::Found(Finding::Limit(Limit::UnawareOfLoss)));
        }
        sleep(SETTLE).await;
    }
    Ok(())
}

/// A releases a lock that has expired and now belongs to `owner`, which may be in A's own process.
async fn stale_release(testbed: &AdapterTestbed<'_>, owner: Process) -> Result<(), Stop> {
    let stale = testbed.acquire_free(A).await?;
    if owner != A {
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

/// The server executes a command of A, but the connection closes before the reply. A keeps running.
async fn lost_reply(testbed: &AdapterTestbed<'_>, position: Position) -> Result<(), Stop> {
    let operation = interrupt(testbed, position, Side::Reply).await?;
    testbed.disconnect_victim();
    operation.complete(testbed, None).await?;
    testbed
        .release(becomes_free(testbed, testbed.acquire(B), patience(testbed)).await?)
        .await
}

/// A pauses in the middle of an operation, and continues once B owns the lock. A held request is
/// then delivered late. A held reply is lost, so that the library's error handling runs.
async fn interleave(
    testbed: &AdapterTestbed<'_>,
    position: Position,
    side: Side,
) -> Result<(), Stop> {
    let operation = interrupt(testbed, position, side).await?;
    testbed.pause(A);
    let owner = take_over(testbed, B).await?;
    stays_with(testbed, owner, async {
        match side {
            Side::Request => testbed.proxies.iter().for_each(Proxy::open),
            Side::Reply => testbed.disconnect_victim(),
        }
        testbed.resume(A);
        operation.complete(testbed, Some(owner)).await
    })
    .await
}

/// Starts an operation of A, and waits until the proxies hold it at `position`.
async fn interrupt(
    testbed: &AdapterTestbed<'_>,
    position: Position,
    side: Side,
) -> Result<Unfinished, Stop> {
    let mut hold = None;
    if position.operation != LockOperation::Acquire {
        hold = Some(testbed.acquire_free(A).await?);
        sleep(SETTLE).await;
    }

    let held = proxy::hold_command(&testbed.proxies, position.command - 1, side);
    let operation = match (hold, position.operation) {
        (None, _) => Unfinished::Acquire(testbed.send_acquire(A, INTERRUPTED_WAIT_MS)),
        (Some(hold), LockOperation::Renew) => Unfinished::Renew(hold),
        (Some(hold), _) => Unfinished::Release(testbed.send_release(hold)),
    };
    let Ok(commands) = timeout(testbed.lease * 2, held).await else {
        return Err(inconclusive(
            "the command did not reach the servers given in hello",
        ));
    };

    for (command, number) in commands.iter().zip(1..) {
        let command = command.chars().take(COMMAND_CHARS_MAX).collect();
        let action = match side {
            _ if number < commands.len() => Action::Sent { command },
            Side::Request => Action::RequestHeld { command },
            Side::Reply => Action::ReplyHeld { command },
        };
        testbed.note(A, action);
    }
    Ok(operation)
}

impl Unfinished {
    /// Lets the operation finish, and releases whatever A then believes that it holds.
    async fn complete(self, testbed: &AdapterTestbed<'_>, owner: Option<Hold>) -> Result<(), Stop> {
        match self {
            Self::Acquire(attempt) => {
                let Reply::Granted(hold) = testbed.finish(attempt).await? else {
                    return Ok(());
                };
                if let Some(owner) = owner {
                    owner.check_excludes(hold)?;
                }
                testbed.release(hold).await
            }
            Self::Renew(hold) => {
                sleep(RENEWAL_WAIT).await;
                testbed.release(hold).await
            }
            Self::Release(pending) => testbed.reply::<Done>(A, pending).await.map(drop),
        }
    }
}
