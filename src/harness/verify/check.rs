//! The lock checks. Each interrupts process A, and then tests a property of [`property`].

mod property;

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use self::property::{becomes_free, patience, stays_with, take_over};
use super::record::Process::{A, B, C};
use super::record::{Action, Check, Defect, Finding, Limit, LockOperation, Position, Process};
use super::rig::{
    ATTEMPT_WAIT_MS, Attempt, Hold, RETRY_DELAY, Reply, Rig, SETTLE, Stop, inconclusive,
};
use crate::harness::lab::tap::{self, Side, Tap};
use crate::service::strategy::adapter::Pending;
use crate::service::strategy::adapter::protocol::{Done, Operation};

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
pub(super) async fn run(rig: &Rig<'_>, check: Check) -> Result<(), Stop> {
    match check {
        Check::Load => unreachable!("the load does not use a rig"),
        Check::Contention { owner } => contention(rig, owner).await,
        Check::Crash => crash(rig).await,
        Check::Renewal => renewal(rig).await,
        Check::StaleHolder => stale_holder(rig).await,
        Check::StaleRelease { owner } => stale_release(rig, owner).await,
        Check::LostReply(position) => lost_reply(rig, position).await,
        Check::PauseBefore(position) => interleave(rig, position, Side::Request).await,
        Check::PauseAfter(position) => interleave(rig, position, Side::Reply).await,
    }
}

/// A tries to acquire a lock that another owner holds.
async fn contention(rig: &Rig<'_>, owner: Process) -> Result<(), Stop> {
    let owner = rig.acquire_free(owner).await?;
    stays_with(rig, owner, async {
        let attempt = rig.send_acquire(A, ATTEMPT_WAIT_MS);
        Unfinished::Acquire(attempt)
            .complete(rig, Some(owner))
            .await
    })
    .await
}

async fn crash(rig: &Rig<'_>) -> Result<(), Stop> {
    rig.acquire_free(A).await?;
    rig.kill_victim();
    rig.release(becomes_free(rig, rig.acquire(B), patience(rig)).await?)
        .await
}

/// A holds the lock for two leases, while B tries to acquire it.
async fn renewal(rig: &Rig<'_>) -> Result<(), Stop> {
    let hold = rig.acquire_free(A).await?;
    let started = Instant::now();
    let mut slowest_round = Duration::ZERO;
    while started.elapsed() < rig.lease * 2 {
        let round = Instant::now();
        sleep(RETRY_DELAY).await;
        let reply = rig.attempt(B).await?;
        rig.reply::<Done>(A, rig.adapter(A).send(Operation::Ping))
            .await?;
        slowest_round = slowest_round.max(round.elapsed());

        if let Reply::Granted(other) = reply {
            hold.check_excludes(other)?;
            sleep(rig.lease / 2).await;
            // A slow round means that A, the proxy or the server may have missed a renewal.
            if slowest_round < rig.lease / 8 && rig.is_held(hold).await? {
                return Err(Defect::Overlap.into());
            }
            return Err(inconclusive(
                "the adapter declares renewal, but its lease expired",
            ));
        }
    }
    rig.release(hold).await
}

/// A resumes after B has taken over, and keeps working. B pauses, so its lease has to expire.
async fn stale_holder(rig: &Rig<'_>) -> Result<(), Stop> {
    let stale = rig.acquire_free(A).await?;
    rig.pause(A);
    let owner = take_over(rig, B).await?;
    stale.check_excludes(owner)?;
    rig.pause(B);
    rig.resume(A);

    let mut next = pin!(rig.acquire(C));
    let Ok(next) = timeout(patience(rig), &mut next).await else {
        property::confirm_taken(rig, &mut next).await?;
        rig.kill_victim();
        return Err(match timeout(patience(rig), next).await {
            Ok(next) => next.map(|_| Defect::ForeignExtension)?.into(),
            Err(_) => inconclusive("the lease of the second owner did not expire"),
        });
    };
    let next = next?;
    if next.granted < owner.valid_until {
        return Err(Defect::ForeignRelease.into());
    }

    notices_loss(rig, stale).await?;
    rig.resume(B);
    futures::try_join!(rig.release(next), rig.release(owner), rig.release(stale)).map(drop)
}

async fn notices_loss(rig: &Rig<'_>, stale: Hold) -> Result<(), Stop> {
    let adapter = rig.adapter(A);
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
        rig.note(A, Action::LossReported);
    }
    while rig.is_held(stale).await? {
        if Instant::now() > deadline {
            return Err(Stop::Found(Finding::Limit(Limit::UnawareOfLoss)));
        }
        sleep(SETTLE).await;
    }
    Ok(())
}

/// A releases a lock that has expired and now belongs to `owner`, which may be in A's own process.
async fn stale_release(rig: &Rig<'_>, owner: Process) -> Result<(), Stop> {
    let stale = rig.acquire_free(A).await?;
    if owner != A {
        rig.pause(A);
    }
    let owner = take_over(rig, owner).await?;
    stale.check_excludes(owner)?;
    stays_with(rig, owner, async {
        if owner.process != A {
            rig.resume(A);
        }
        rig.release(stale).await
    })
    .await
}

/// The server executes a command of A, but the connection closes before the reply. A keeps running.
async fn lost_reply(rig: &Rig<'_>, position: Position) -> Result<(), Stop> {
    let operation = interrupt(rig, position, Side::Reply).await?;
    rig.disconnect_victim();
    operation.complete(rig, None).await?;
    rig.release(becomes_free(rig, rig.acquire(B), patience(rig)).await?)
        .await
}

/// A pauses in the middle of an operation, and continues once B owns the lock. A held request is
/// then delivered late. A held reply is lost, so that the library's error handling runs.
async fn interleave(rig: &Rig<'_>, position: Position, side: Side) -> Result<(), Stop> {
    let operation = interrupt(rig, position, side).await?;
    rig.pause(A);
    let owner = take_over(rig, B).await?;
    stays_with(rig, owner, async {
        match side {
            Side::Request => rig.taps.iter().for_each(Tap::open),
            Side::Reply => rig.disconnect_victim(),
        }
        rig.resume(A);
        operation.complete(rig, Some(owner)).await
    })
    .await
}

/// Starts an operation of A, and waits until the proxies hold it at `position`.
async fn interrupt(rig: &Rig<'_>, position: Position, side: Side) -> Result<Unfinished, Stop> {
    let mut hold = None;
    if position.operation != LockOperation::Acquire {
        hold = Some(rig.acquire_free(A).await?);
        sleep(SETTLE).await;
    }

    let held = tap::hold_command(&rig.taps, position.command - 1, side);
    let operation = match (hold, position.operation) {
        (None, _) => Unfinished::Acquire(rig.send_acquire(A, INTERRUPTED_WAIT_MS)),
        (Some(hold), LockOperation::Renew) => Unfinished::Renew(hold),
        (Some(hold), _) => Unfinished::Release(rig.send_release(hold)),
    };
    let Ok(commands) = timeout(rig.lease * 2, held).await else {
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
        rig.note(A, action);
    }
    Ok(operation)
}

impl Unfinished {
    /// Lets the operation finish, and releases whatever A then believes that it holds.
    async fn complete(self, rig: &Rig<'_>, owner: Option<Hold>) -> Result<(), Stop> {
        match self {
            Self::Acquire(attempt) => {
                let Reply::Granted(hold) = rig.finish(attempt).await? else {
                    return Ok(());
                };
                if let Some(owner) = owner {
                    owner.check_excludes(hold)?;
                }
                rig.release(hold).await
            }
            Self::Renew(hold) => {
                sleep(RENEWAL_WAIT).await;
                rig.release(hold).await
            }
            Self::Release(pending) => rig.reply::<Done>(A, pending).await.map(drop),
        }
    }
}
