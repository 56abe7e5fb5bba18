//! Checks in which A and B disagree about the time, or about which servers exist.

use tokio::time::timeout;
use uuid::Uuid;

use super::property::{stays_with, too_slow};
use crate::harness::lab::proxy::Proxy;
use crate::harness::verify::clock::Clock;
use crate::harness::verify::record::Process::{A, B};
use crate::harness::verify::record::{Action, Defect, Finding, Limit, Process};
use crate::harness::verify::testbed::{
    ATTEMPT_WAIT_MS, AdapterTestbed, Hold, Reply, Stop, inconclusive, untested,
};

const CLOCK_ERROR_S: i64 = 60;

/// A contends with a clock that is ahead, and then holds a lock with one that is behind.
pub(super) async fn clock(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let clock = testbed.clock.as_ref().expect("the setup has a clock");
    if !clock.is_read_by(testbed.adapter(A)) {
        return Err(untested(
            "the adapter does not read the time through the C library",
        ));
    }
    match wrong_clocks(testbed, clock).await {
        Err(Stop::Found(Finding::Defect(_)))
            if testbed.capabilities().needs_synchronized_clocks =>
        {
            Err(Limit::NeedsSynchronizedClocks.into())
        }
        result => result,
    }
}

async fn wrong_clocks(testbed: &AdapterTestbed<'_>, clock: &Clock) -> Result<(), Stop> {
    let set_offset = |offset_s| {
        testbed.note(A, Action::ClockSet { offset_s });
        clock.set_offset(offset_s)
    };

    let owner = testbed.acquire_free(B).await?;
    stays_with(testbed, owner, async {
        set_offset(CLOCK_ERROR_S)?;
        if let Reply::Granted(hold) = testbed.attempt(A).await? {
            owner.check_excludes(hold)?;
            return Err(too_slow());
        }
        Ok(())
    })
    .await?;

    set_offset(-CLOCK_ERROR_S)?;
    if let Reply::Granted(hold) = testbed.attempt_on(Uuid::new_v4(), A).await? {
        if let Some(other) = testbed.probe(hold.lock).await? {
            hold.check_excludes(other)?;
            return Err(too_slow());
        }
        testbed.release(hold).await?;
    }
    Ok(clock.set_offset(0)?)
}

/// A and B can each reach only a minority of the servers, and not the same one.
pub(super) async fn quorum(testbed: &AdapterTestbed<'_>) -> Result<(), Stop> {
    let count = testbed.proxies.len();
    let minority = (count - 1) / 2;
    partition(testbed, A, &testbed.proxies, 0..minority);
    partition(testbed, B, &testbed.rival_proxies, count - minority..count);

    match futures::try_join!(grant(testbed, A), grant(testbed, B))? {
        (Some(first), Some(second)) if first.overlaps(second) => Err(Defect::SmallQuorum.into()),
        (Some(_), Some(_)) => Err(too_slow()),
        _ if testbed.proxies[0].take_commands().is_empty()
            && testbed.rival_proxies[count - 1].take_commands().is_empty() =>
        {
            Err(inconclusive("no command reached either minority"))
        }
        _ => Ok(()),
    }
}

fn partition(
    testbed: &AdapterTestbed<'_>,
    process: Process,
    proxies: &[Proxy],
    reachable: std::ops::Range<usize>,
) {
    for (index, proxy) in proxies.iter().enumerate() {
        proxy.take_commands();
        if !reachable.contains(&index) {
            proxy.make_unreachable();
        }
    }
    let servers = reachable.map(|index| index + 1).collect();
    testbed.note(process, Action::Partitioned { servers });
}

/// A correct library may wait for the other servers indefinitely, which counts as a refusal.
async fn grant(testbed: &AdapterTestbed<'_>, process: Process) -> Result<Option<Hold>, Stop> {
    let reply = testbed.finish(testbed.send_acquire(process, ATTEMPT_WAIT_MS));
    Ok(
        match timeout(testbed.lease * 2, reply).await.ok().transpose()? {
            Some(Reply::Granted(hold)) => Some(hold),
            _ => None,
        },
    )
}
