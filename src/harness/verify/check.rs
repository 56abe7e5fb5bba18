//! The lock checks. Each interrupts process A, and then tests a property of [`property`].
//!
//! A check that passes leaves the lock free, and no process paused.

mod command;
mod failover;
mod holder;
mod lease;
mod property;
mod skew;
mod waiter;

use tokio::time::timeout;

use self::command::Failure;
pub(super) use self::lease::patience;
pub(super) use self::property::{Responsiveness, explain_taken};
use self::property::{frees, keeps};
use super::record::Process::{A, B};
use super::record::{Action, Check, Defect, Finding, Limit, WaiterFault};
use super::testbed::{AdapterTestbed, Hold, Reply, Setup, Stop, inconclusive};
use crate::harness::lab::proxy::{Proxy, Side};
use crate::harness::verify::adapter::Problem;
use crate::harness::verify::adapter::protocol::Hello;

/// A lease that outlasts the default timeouts of common clients, and their search for a new master.
const LONG_LEASE_MS: u64 = 8000;

/// Returns the testbed that `check` needs.
pub(super) fn setup(check: Check, hello: &Hello) -> Setup {
    // A client with a session derives its timeout from the lease, so a longer one gains nothing.
    let needs_long_lease = matches!(check, Check::LateReply(_) | Check::Failover { .. })
        && !hello.backend.has_sessions();
    Setup {
        lease_ms: if needs_long_lease {
            LONG_LEASE_MS
        } else {
            hello.lease_ms
        },
        has_clock: check == Check::Clock,
        has_rival_proxies: check == Check::Quorum,
    }
}

/// Runs a check, and then tests A for after-effects of its fault.
pub(super) async fn run(testbed: &AdapterTestbed<'_>, check: Check) -> Result<(), Stop> {
    let result = async {
        let result = experiment(testbed, check).await;
        let is_orderly = matches!(
            result,
            Ok(()) | Err(Stop::Found(Finding::Limit(Limit::LostAfterOneFailure)))
        );
        if is_orderly && can_have_after_effects(check) {
            recovers(testbed).await?;
        }
        result
    };
    match result.await {
        Err(Stop::Adapter(error))
            if matches!(error.problem, Problem::Exited(_)) && fails_requests(check) =>
        {
            let error = error.to_string();
            testbed.note(A, Action::Failed { error });
            Err(Limit::ExitsOnFailure.into())
        }
        result => result,
    }
}

async fn experiment(testbed: &AdapterTestbed<'_>, check: Check) -> Result<(), Stop> {
    match check {
        Check::Load | Check::Search => unreachable!("these stages have their own experiments"),
        Check::Contention { owner } => waiter::contention(testbed, owner).await,
        Check::TryOnce => waiter::try_once(testbed).await,
        Check::LongWait => waiter::long_wait(testbed).await,
        Check::Waiter { fault } => waiter::fails(testbed, fault).await,
        Check::Crash => holder::crash(testbed).await,
        Check::Renewal => holder::renewal(testbed).await,
        Check::StaleHolder => holder::stale_holder(testbed).await,
        Check::StaleRelease { owner } => holder::stale_release(testbed, owner).await,
        Check::Retake => holder::retake(testbed).await,
        Check::Reentry => holder::reentry(testbed).await,
        Check::Extend { lock } => holder::extend(testbed, lock).await,
        Check::LostReply(at) => command::lost_reply(testbed, at).await,
        Check::LateReply(at) => command::late_reply(testbed, at).await,
        Check::PauseBefore(at) => command::interleave(testbed, at, Side::Request).await,
        Check::PauseAfter(at) => command::interleave(testbed, at, Side::Reply).await,
        Check::DroppedRequest(at) => command::failed_request(testbed, at, Failure::Drop).await,
        Check::ErrorReply(at) => command::failed_request(testbed, at, Failure::Error).await,
        Check::Deadline(at) => command::deadline(testbed, at).await,
        Check::Cancel(at) => command::cancel(testbed, at).await,
        Check::Abandon(at) => command::abandon(testbed, at).await,
        Check::RepeatRelease(at) => command::repeat_release(testbed, at).await,
        Check::Failover { replicas } => failover::promote(testbed, replicas).await,
        Check::Clock => skew::clock(testbed).await,
        Check::Quorum => skew::quorum(testbed).await,
    }
}

/// Returns whether `check` injects a fault that ends, and that A survives.
fn can_have_after_effects(check: Check) -> bool {
    match check {
        Check::Waiter { fault } => fault != WaiterFault::Kill,
        Check::StaleHolder
        | Check::StaleRelease { .. }
        | Check::Retake
        | Check::LostReply(_)
        | Check::LateReply(_)
        | Check::PauseBefore(_)
        | Check::PauseAfter(_)
        | Check::DroppedRequest(_)
        | Check::ErrorReply(_)
        | Check::Failover { .. }
        | Check::Cancel(_) => true,
        _ => false,
    }
}

/// Some libraries raise such a failure where no caller can catch it, which ends the process.
fn fails_requests(check: Check) -> bool {
    matches!(
        check,
        Check::DroppedRequest(_)
            | Check::ErrorReply(_)
            | Check::LateReply(_)
            | Check::Abandon(_)
            | Check::Failover { .. }
            | Check::Quorum
    )
}

/// With the fault over, A holds the same lock and another one, and releases them.
async fn recovers(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    testbed.proxies.iter().for_each(Proxy::open);
    testbed.note(A, Action::Recovered);
    let same = reacquire(testbed).await?;
    let other = testbed.acquire_other(A).await?;
    keeps(testbed, &[same, other]).await?;
    testbed.release(other).await?;
    frees(testbed, same).await
}

async fn reacquire(testbed: &AdapterTestbed<'_>) -> Result<Hold, Stop> {
    let mut grant = std::pin::pin!(testbed.acquire(A));
    if let Ok(hold) = timeout(patience(testbed) * 2, &mut grant).await {
        return hold;
    }
    let Reply::Granted(control) = testbed.attempt(B).await? else {
        return Err(inconclusive("the lock was not free after the fault"));
    };
    testbed.release(control).await?;
    timeout(testbed.lease, grant)
        .await
        .unwrap_or_else(|_| Err(Defect::FailsOnHealthyServer.into()))
}
