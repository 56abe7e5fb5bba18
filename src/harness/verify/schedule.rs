//! Derives the checks from the commands that a library sends, and runs them concurrently.

use std::cell::{Cell, RefCell};

use futures::future::try_join_all;

use super::record::Process::{A, B};
use super::record::{
    Check, Finding, Group, LockOperation, LockState, Position, Record, Replicas, WaiterFault,
};
use super::slot::{self, TESTBEDS_MAX};
use super::testbed::{Setup, Site};
use super::{check, trace};
use crate::harness::bench::progress::Progress;
use crate::harness::verify::adapter::AdapterError;
use crate::harness::verify::adapter::protocol::{Backend, Capabilities};

/// An inconclusive check is repeated with twice the lease, up to this one. A longer lease leaves a
/// busy machine more time.
const LEASE_MAX_MS: u64 = 8000;

/// Runs the checks of `groups` and appends each result to `record` as it arrives. Unless it is to
/// `keep_going`, it starts no check after a defect.
pub(super) async fn run(
    site: Site<'_>,
    groups: &[Group],
    keep_going: bool,
    record: &mut Record,
) -> Result<(), Box<dyn std::error::Error>> {
    let capabilities = record.library.capabilities;
    let backend = record.backend;
    let selected = |positions: &[Position]| {
        let mut checks = all_checks(backend, capabilities, positions);
        checks.retain(|check| groups.contains(&check.group()));
        checks
    };

    let mut first_testbed = None;
    let mut checks = selected(&[]);
    let first_commands = [
        LockOperation::Acquire,
        LockOperation::Renew,
        LockOperation::Release,
    ]
    .map(|operation| Position {
        operation,
        command: 1,
    });
    if let Some(&first) = selected(&first_commands)
        .iter()
        .find(|it| !checks.contains(it))
    {
        let setup = check::setup(Check::Crash, &site.launch.hello);
        let tracing = slot::attempt(site, &mut first_testbed, first, setup, async |testbed| {
            checks = selected(&trace::positions(testbed).await?);
            Ok(())
        });
        let result = tracing.await?;
        record
            .checks
            .extend((result.finding != Finding::Pass).then_some(result));
    }
    if checks.is_empty() {
        return Ok(());
    }

    let progress = Progress::start("Lock checks", checks.len());
    let testbeds = checks.len().min(TESTBEDS_MAX);
    let queue = RefCell::new(checks.into_iter());
    let must_stop = Cell::new(false);
    let next = || queue.borrow_mut().next().filter(|_| !must_stop.get());
    let results = RefCell::new(&mut record.checks);
    let work = async |mut slot| {
        while let Some(current) = next() {
            let setup = check::setup(current, &site.launch.hello);
            let experiment = async |testbed: &_| check::run(testbed, current).await;
            let mut result = slot::attempt(site, &mut slot, current, setup, experiment).await?;
            if matches!(result.finding, Finding::Inconclusive(_)) && !must_stop.get() {
                let lease_ms = (setup.lease_ms * 2).min(LEASE_MAX_MS);
                let setup = Setup { lease_ms, ..setup };
                result = slot::attempt(site, &mut slot, current, setup, experiment).await?;
            }
            must_stop.set(must_stop.get() || (result.finding.is_defect() && !keep_going));
            results.borrow_mut().push(result);
            progress.advance_concurrently();
        }
        Ok::<(), AdapterError>(())
    };
    try_join_all((0..testbeds).map(|_| work(first_testbed.take()))).await?;

    if must_stop.get() {
        progress.abandon("found a defect");
    } else {
        progress.finish();
    }
    Ok(())
}

/// Returns the checks in the order in which they start. Those that find basic defects come first,
/// and those with the same setup are adjacent.
fn all_checks(backend: Backend, capabilities: Capabilities, positions: &[Position]) -> Vec<Check> {
    let waiter = |fault| Check::Waiter { fault };
    let at_each = |check: fn(Position) -> Check| positions.iter().copied().map(check);
    let at_each_of = |check: fn(Position) -> Check, operation| {
        let positions = positions.iter().filter(move |at| at.operation == operation);
        positions.copied().map(check)
    };

    let mut checks = vec![
        Check::StaleHolder,
        Check::StaleRelease { owner: B },
        Check::Contention { owner: B },
        Check::Crash,
        Check::Renewal,
        Check::Contention { owner: A },
    ];
    checks.extend((!capabilities.renewal).then_some(Check::StaleRelease { owner: A }));
    checks.extend(at_each(Check::PauseBefore).chain(at_each(Check::PauseAfter)));
    checks.extend([
        Check::Retake,
        Check::LongWait,
        Check::Reentry,
        Check::TryOnce,
    ]);
    let states = [LockState::Taken, LockState::Released, LockState::Held];
    checks.extend(states.map(|lock| Check::Extend { lock }));

    // Only an owner that renews can outlast the pause of a waiter.
    checks.extend(capabilities.renewal.then(|| waiter(WaiterFault::Pause)));
    checks.extend(capabilities.cancel.then(|| waiter(WaiterFault::Cancel)));
    checks.push(waiter(WaiterFault::Timeout));
    checks.extend(at_each(Check::LostReply).chain(at_each(Check::DroppedRequest)));
    // The proxy cannot make up an error in the binary protocols of ZooKeeper and etcd.
    if !backend.has_sessions() {
        checks.extend(at_each(Check::ErrorReply));
    }
    checks.extend(at_each_of(Check::Deadline, LockOperation::Acquire));
    checks.extend(at_each_of(Check::Cancel, LockOperation::Acquire));
    checks.extend(at_each_of(Check::RepeatRelease, LockOperation::Release));
    checks.extend(at_each_of(Check::Abandon, LockOperation::Renew).take(1));

    checks.extend(at_each_of(Check::LateReply, LockOperation::Acquire));
    checks.extend(at_each_of(Check::LateReply, LockOperation::Release));
    checks
        .extend([Replicas::Current, Replicas::Stale].map(|replicas| Check::Failover { replicas }));
    checks.extend([waiter(WaiterFault::Kill), Check::Clock, Check::Quorum]);
    checks
}
