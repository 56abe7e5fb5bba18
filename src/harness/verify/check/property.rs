//! The properties behind every check: a lock stays with its owner for exactly its lease, or for as
//! long as that is renewed, and a released or abandoned lock becomes free.

use std::cell::Cell;
use std::collections::HashSet;
use std::pin::pin;
use std::time::Duration;

use futures::try_join;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::lease::{diagnose, lease_too_long, overdue, patience};
use crate::harness::bench::journal::now;
use crate::harness::verify::adapter::protocol::Backend;
use crate::harness::verify::expiry::Key;
use crate::harness::verify::record::Process::{A, B, C};
use crate::harness::verify::record::{Action, Defect, Finding, Limit, Process};
use crate::harness::verify::testbed::{
    AdapterTestbed, Hold, RETRY_DELAY, Reply, SETTLE, Stop, inconclusive,
};

/// How long an interference gets to take effect, if it does not finish sooner.
const EFFECT_NS: u64 = 400_000_000;
/// The time for a grant that is already on its way.
const LAST_CHANCE: Duration = Duration::from_secs(1);
/// A renewed hold lasts two leases. A long lease shortens that to this time, but not below 1.25 leases.
const RENEWED_HOLD_MAX: Duration = Duration::from_secs(8);

/// Watches whether a process could have renewed its lease in time.
pub(crate) struct Responsiveness<'a> {
    testbed: &'a AdapterTestbed<'a>,
    process: Process,
    last_sample: Instant,
    longest_gap: Duration,
}

impl<'a> Responsiveness<'a> {
    pub(crate) fn of(testbed: &'a AdapterTestbed<'a>, process: Process) -> Self {
        Self {
            testbed,
            process,
            last_sample: Instant::now(),
            longest_gap: Duration::ZERO,
        }
    }

    /// Pings the process. Between samples, the caller makes a request that needs the server.
    pub(crate) async fn sample(&mut self) -> Result<(), Stop> {
        self.testbed.ping(self.process).await?;
        self.longest_gap = self.longest_gap.max(self.last_sample.elapsed());
        self.last_sample = Instant::now();
        Ok(())
    }

    /// Samples the process and the server for `duration`.
    pub(crate) async fn watch(&mut self, duration: Duration) -> Result<(), Stop> {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            sleep(SETTLE).await;
            self.testbed.is_working(C).await?;
            self.sample().await?;
        }
        Ok(())
    }

    /// Returns whether the process, the proxy and the server cannot have missed a renewal.
    pub(crate) fn is_sufficient(&self) -> bool {
        // An attempt on a held lock waits, so the gaps of an idle machine are not zero.
        self.longest_gap < self.testbed.lease / 8 + SETTLE
    }

    /// Returns `defect`, unless a renewal may have been missed.
    pub(super) fn blame(&self, defect: Defect) -> Stop {
        if self.is_sufficient() {
            defect.into()
        } else {
            inconclusive("the machine was too busy to rely on renewals")
        }
    }
}

/// Has `process` acquire the lock that A has stopped renewing. If that fails, A is killed, to tell
/// a lock that never expires from one that ends with its connection.
pub(super) async fn take_over(
    testbed: &AdapterTestbed<'_>,
    process: Process,
) -> Result<Hold, Stop> {
    let mut grant = pin!(testbed.acquire(process));
    if let Ok(hold) = timeout(overdue(testbed), &mut grant).await {
        return hold;
    }
    if process == A {
        return Err(Limit::BoundToHolder.into());
    }

    testbed.kill_victim();
    let killed = now();
    let next = becomes_free(testbed, grant, patience(testbed) - overdue(testbed)).await?;
    let stall = Duration::from_nanos(next.granted - killed);
    if testbed.backend().is_sql() && stall < testbed.lease / 2 {
        return Err(Limit::BoundToHolder.into());
    }
    Err(lease_too_long())
}

/// Waits for the `grant` of a lock that nobody claims to hold.
pub(super) async fn becomes_free(
    testbed: &AdapterTestbed<'_>,
    grant: impl Future<Output = Result<Hold, Stop>>,
    patience: Duration,
) -> Result<Hold, Stop> {
    let mut grant = pin!(grant);
    if let Ok(hold) = timeout(patience.max(LAST_CHANCE), &mut grant).await {
        return hold;
    }

    let keys = testbed.new_keys().await?;
    confirm_taken(testbed, grant).await?;
    Err(diagnose(testbed, keys).await?)
}

/// Explains why `lock` is refused long after its lease, although nobody claims to hold it.
pub(crate) async fn explain_taken(testbed: &AdapterTestbed<'_>, lock: Uuid) -> Result<Stop, Stop> {
    let keys = testbed.new_keys().await?;
    if testbed.is_working(C).await? && testbed.probe(lock).await?.is_none() {
        return diagnose(testbed, keys).await;
    }
    Ok(inconclusive(
        "the next owner did not acquire the lock in time",
    ))
}

/// Has B acquire and release a lock that nobody claims to hold.
pub(super) async fn frees_eventually(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let next = becomes_free(testbed, testbed.acquire(B), patience(testbed)).await?;
    testbed.release(next).await
}

/// Releases `hold`. If the library reports success, the lock must be free long before it expires.
pub(super) async fn frees(testbed: &AdapterTestbed<'_>, hold: Hold) -> Result<(), Stop> {
    if !testbed.try_release(hold).await? {
        return frees_eventually(testbed).await;
    }
    let grace = Instant::now() + testbed.lease / 4;
    let mut refusals = 0;
    while refusals < 2 {
        let is_overdue = Instant::now() > grace;
        if is_overdue {
            testbed.ping(hold.process).await?;
        }
        match testbed.attempt(B).await? {
            Reply::Granted(next) => return testbed.release(next).await,
            _ if !is_overdue => sleep(RETRY_DELAY).await,
            Reply::Refused if testbed.is_working(B).await? => refusals += 1,
            _ => return frees_eventually(testbed).await,
        }
    }
    Err(Defect::NotReleased.into())
}

/// Fails unless A keeps `holds`: for several leases if the library renews them, and otherwise for
/// half of the first.
pub(super) async fn keeps(testbed: &AdapterTestbed<'_>, holds: &[Hold]) -> Result<(), Stop> {
    let is_renewed = testbed.capabilities().renewal;
    if !is_renewed {
        sleep_until(holds[0].granted, testbed.lease / 2).await;
    }
    for hold in holds {
        if let Some(other) = testbed.probe(hold.lock).await? {
            hold.check_excludes(other)?;
            return Err(too_slow());
        }
    }
    if !is_renewed {
        return Ok(());
    }

    // B has met no fault, so its lock shows whether renewal works on this machine at all.
    let control = testbed.acquire_other(B).await?;
    let longest = RENEWED_HOLD_MAX.max(testbed.lease.mul_f64(1.25));
    let mut responsiveness = Responsiveness::of(testbed, A);
    responsiveness.watch(longest.min(testbed.lease * 2)).await?;
    for hold in holds {
        if testbed.probe(hold.lock).await?.is_some() {
            return Err(match testbed.probe(control.lock).await? {
                None => responsiveness.blame(Defect::RenewalStopped),
                Some(_) => inconclusive("the adapter declares renewal, but its lease expired"),
            });
        }
    }
    testbed.release(control).await
}

/// Replaces a general defect with the one that explains it in this check.
pub(super) fn relabel(result: Result<(), Stop>, from: Defect, to: Defect) -> Result<(), Stop> {
    match result {
        Err(Stop::Found(Finding::Defect(defect))) if defect == from => Err(to.into()),
        result => result,
    }
}

/// Sleeps until `delay` after `start`, which is on the clock of [`now`].
pub(super) async fn sleep_until(start: u64, delay: Duration) {
    sleep(delay.saturating_sub(Duration::from_nanos(now() - start))).await;
}

/// Fails unless the lock itself is the reason why `grant` is overdue, and not a slow machine.
pub(super) async fn confirm_taken(
    testbed: &AdapterTestbed<'_>,
    grant: impl Future<Output = Result<Hold, Stop>>,
) -> Result<(), Stop> {
    if testbed.is_working(C).await?
        && matches!(testbed.attempt(C).await?, Reply::Refused)
        && timeout(LAST_CHANCE, grant).await.is_err()
    {
        return Ok(());
    }
    Err(inconclusive(
        "the next owner did not acquire the lock in time",
    ))
}

/// Runs `interference` while `owner` holds the lock, and fails if the lease ends early or late.
pub(super) async fn stays_with(
    testbed: &AdapterTestbed<'_>,
    owner: Hold,
    interference: impl Future<Output = Result<(), Stop>>,
) -> Result<(), Stop> {
    // A paused owner cannot renew, so any extension of its keys is the work of another process.
    let is_paused = owner.process == B && !testbed.redis.is_empty();
    let mut keys = Vec::new();
    if is_paused {
        testbed.pause(B);
        sleep(SETTLE).await;
        keys = testbed.new_keys().await?;
    }
    // An extension moves the expiry by the time that has passed, so some has to pass.
    sleep(testbed.lease / 8).await;
    if let Reply::Granted(other) = testbed.attempt(C).await? {
        owner.check_excludes(other)?;
        return Err(too_slow());
    }

    let effective_at = Cell::new(now() + EFFECT_NS);
    let interference = async {
        interference.await?;
        effective_at.set(effective_at.get().min(now()));
        Ok(())
    };
    let observation = async {
        check_not_released(testbed, owner, &effective_at).await?;
        check_not_extended(testbed, keys).await
    };
    try_join!(interference, observation)?;

    if is_paused {
        testbed.resume(B);
    } else if testbed.capabilities().renewal
        && let Reply::Granted(_) = testbed.attempt(C).await?
    {
        return Err(inconclusive(
            "the owner lost its lock after its first lease",
        ));
    }
    // The next check uses another lock, so it need not wait for this reply.
    testbed.send_release(owner);
    Ok(())
}

/// Has C try the lock until the owner's lease ends. One refusal must follow `effective_at`.
async fn check_not_released(
    testbed: &AdapterTestbed<'_>,
    owner: Hold,
    effective_at: &Cell<u64>,
) -> Result<(), Stop> {
    let mut is_tested = false;
    while now() < owner.valid_until {
        let asked = now();
        match testbed.attempt(C).await? {
            Reply::Granted(hold) if hold.granted < owner.valid_until => {
                return Err(Defect::ForeignRelease.into());
            }
            Reply::Granted(hold) => testbed.release(hold).await?,
            Reply::Refused => is_tested |= asked > effective_at.get(),
            Reply::Failed => {}
        }
        sleep(RETRY_DELAY).await;
    }
    if is_tested { Ok(()) } else { Err(too_slow()) }
}

/// Fails if the paused owner's `keys` outlive their expiry on a majority and still exclude C.
async fn check_not_extended(testbed: &AdapterTestbed<'_>, mut keys: Vec<Key>) -> Result<(), Stop> {
    // Counters and queues last longer than a lease, and any process may extend them.
    let horizon = now() + testbed.lease.as_nanos() as u64 / 2;
    keys.retain(|key| key.expires_by.is_some_and(|at| at < horizon));
    let Some(expiry) = keys.iter().filter_map(|key| key.expires_by).max() else {
        return Ok(());
    };
    sleep(Duration::from_nanos(expiry.saturating_sub(now())) + RETRY_DELAY).await;

    let current = testbed.new_keys().await?;
    keys.retain(|key| key.is_in(&current));
    let servers: HashSet<usize> = keys.iter().map(|key| key.server).collect();
    let quorum = match testbed.backend() {
        Backend::Redlock => testbed.redis.len() / 2 + 1,
        _ => 1,
    };
    if servers.len() < quorum {
        return Ok(());
    }

    testbed.note(
        B,
        Action::KeyOutlivedLease {
            key: keys[0].name.clone(),
        },
    );
    match testbed.attempt(C).await? {
        Reply::Refused => Err(Defect::ForeignExtension.into()),
        Reply::Granted(hold) => {
            // A key that is still there was not the lock.
            let current = testbed.new_keys().await?;
            testbed.release(hold).await?;
            if keys[0].is_in(&current) {
                Ok(())
            } else {
                Err(too_slow())
            }
        }
        Reply::Failed => Err(too_slow()),
    }
}

pub(super) fn too_slow() -> Stop {
    inconclusive("the owner's lease ended before it could be tested")
}
