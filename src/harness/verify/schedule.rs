//! Derives the checks from the commands that a library sends, and runs them concurrently.

use std::cell::RefCell;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::sleep;

use super::check;
use super::record::Process::{A, B};
use super::record::{Check, CheckResult, Finding, Group, LockOperation, Position, Record};
use super::testbed::{AdapterTestbed, SETTLE, Site, Stop};
use crate::harness::bench::progress::Progress;
use crate::harness::lab::proxy::Proxy;
use crate::harness::verify::adapter::protocol::Backend;
use crate::harness::verify::adapter::{AdapterError, Problem};

/// The number of checks that run concurrently. They spend most of their time waiting for leases.
const TESTBEDS_MAX: usize = 5;
/// The lease of each attempt at a check, as a multiple of the usual one. A longer lease leaves a
/// busy machine more time.
const LEASE_FACTORS: [u64; 2] = [1, 2];
const TRACED_CYCLES: usize = 3;
/// The delay between the starts of two testbeds, so that their adapters do not all start together.
const STAGGER: Duration = Duration::from_millis(200);

/// Runs the checks of `groups` and appends each result to `record` as it arrives.
pub(super) async fn run(
    site: Site<'_>,
    groups: &[Group],
    record: &mut Record,
) -> Result<(), Box<dyn std::error::Error>> {
    let mut checks = vec![
        Check::StaleHolder,
        Check::Renewal,
        Check::StaleRelease { owner: B },
        Check::Contention { owner: B },
        Check::Contention { owner: A },
    ];
    if !record.library.capabilities.renewal {
        checks.push(Check::StaleRelease { owner: A });
    }

    let mut first_testbed = None;
    if groups.contains(&Group::LostReply) || groups.contains(&Group::Interleaving) {
        match trace(site, &mut first_testbed).await {
            Ok(positions) => {
                for kind in [Check::PauseBefore, Check::PauseAfter, Check::LostReply] {
                    checks.extend(positions.iter().copied().map(kind));
                }
            }
            Err(Stop::Adapter(error)) => return Err(error.into()),
            Err(Stop::Found(finding)) => record.checks.push(CheckResult {
                check: Check::LostReply(Position {
                    operation: LockOperation::Acquire,
                    command: 1,
                }),
                finding,
                lease_ms: record.lease_ms,
                timeline: first_testbed
                    .take()
                    .map(|testbed| testbed.take_timeline())
                    .unwrap_or_default(),
            }),
        }
    }
    // This comes last, because it uses up its testbed.
    checks.push(Check::Crash);
    checks.retain(|check| groups.contains(&check.group()));
    if checks.is_empty() {
        return Ok(());
    }

    let progress = Progress::start("Lock checks", checks.len());
    let testbeds = checks.len().min(TESTBEDS_MAX) as u32;
    let queue = RefCell::new(checks.into_iter());
    let next = || queue.borrow_mut().next();
    let results = RefCell::new(&mut record.checks);
    let work = async |number: u32, mut testbed| {
        sleep(STAGGER * number).await;
        while let Some(check) = next() {
            let result = run_with_retries(site, &mut testbed, check).await?;
            results.borrow_mut().push(result);
            progress.advance();
        }
        Ok::<(), AdapterError>(())
    };
    try_join_all((0..testbeds).map(|number| work(number, first_testbed.take()))).await?;
    progress.finish();
    Ok(())
}

/// Observes the library without faults, and returns the position of each command that it sends.
async fn trace<'a>(
    site: Site<'a>,
    slot: &mut Option<AdapterTestbed<'a>>,
) -> Result<Vec<Position>, Stop> {
    let testbed = prepare(site, slot, site.launch.hello.lease_ms).await?;
    let sent_within = async |time| {
        sleep(time).await;
        // A RedLock client may leave out some of the servers.
        let commands = testbed.proxies.iter().map(Proxy::take_commands);
        commands.max_by_key(Vec::len).unwrap_or_default()
    };

    let mut acquires = [0; TRACED_CYCLES];
    let mut releases = [0; TRACED_CYCLES];
    sent_within(Duration::ZERO).await;
    for (acquire, release) in acquires.iter_mut().zip(&mut releases) {
        let hold = testbed.acquire_free(A).await?;
        *acquire = sent_within(SETTLE).await.len();
        testbed.release(hold).await?;
        *release = sent_within(SETTLE).await.len();
    }

    let mut renewal = 0;
    let has_sessions = matches!(testbed.backend(), Backend::Zookeeper | Backend::Etcd);
    if testbed.adapter(A).library.capabilities.renewal && !has_sessions {
        let hold = testbed.acquire_free(A).await?;
        sent_within(SETTLE).await;
        renewal = renewal_length(&sent_within(testbed.lease).await);
        testbed.release(hold).await?;
    }

    // An adapter that bypasses the proxy gets one check, which is then inconclusive.
    let counts = [
        (LockOperation::Renew, renewal),
        (LockOperation::Release, median(releases)),
        (LockOperation::Acquire, median(acquires).max(1)),
    ];
    let positions = counts.into_iter().flat_map(|(operation, count)| {
        (1..=count).map(move |command| Position { operation, command })
    });
    Ok(positions.collect())
}

fn median(mut counts: [usize; TRACED_CYCLES]) -> usize {
    counts.sort_unstable();
    counts[TRACED_CYCLES / 2]
}

/// Returns the number of commands in one renewal, given those of several: the distinct ones, apart
/// from an `EVAL` that only loads the script of a failed `EVALSHA`.
fn renewal_length(commands: &[String]) -> usize {
    let name = |n: usize| {
        commands[n]
            .split(' ')
            .next()
            .unwrap_or_default()
            .to_uppercase()
    };
    let is_fallback = |n: usize| n > 0 && name(n - 1) == "EVALSHA" && name(n) == "EVAL";
    (0..commands.len())
        .filter(|&n| !commands[..n].contains(&commands[n]) && !is_fallback(n))
        .count()
}

/// Returns the testbed in `slot` with a new lock. Starts one if the slot is empty.
async fn prepare<'a, 'b>(
    site: Site<'a>,
    slot: &'b mut Option<AdapterTestbed<'a>>,
    lease_ms: u64,
) -> Result<&'b AdapterTestbed<'a>, Stop> {
    let testbed = match slot {
        Some(testbed) => testbed,
        None => slot.insert(AdapterTestbed::start(site, lease_ms).await?),
    };
    testbed.reset().await?;
    Ok(testbed)
}

/// Repeats an inconclusive check. The testbed stays in `slot` only if it is fit for the next check.
async fn run_with_retries<'a>(
    site: Site<'a>,
    slot: &mut Option<AdapterTestbed<'a>>,
    check: Check,
) -> Result<CheckResult, AdapterError> {
    let mut factors = LEASE_FACTORS.into_iter();
    loop {
        let factor = factors.next().expect("the last attempt returns");
        let lease_ms = site.launch.hello.lease_ms * factor;
        let result = async { check::run(prepare(site, slot, lease_ms).await?, check).await }.await;
        let may_retry =
            factors.len() > 0 && matches!(result, Err(Stop::Found(Finding::Inconclusive(_))));
        let finding = match result {
            Ok(()) => Finding::Pass,
            Err(Stop::Found(finding)) => finding,
            Err(Stop::Adapter(error)) => match error.problem {
                Problem::Broken(_) => return Err(error),
                // Under a fault, it may be the library that hangs.
                Problem::Silent { .. } | Problem::Library { .. } => {
                    Finding::Inconclusive(error.to_string())
                }
            },
        };

        slot.as_ref()
            .map(AdapterTestbed::check_adapters)
            .transpose()?;
        let timeline = slot
            .as_ref()
            .map(AdapterTestbed::take_timeline)
            .unwrap_or_default();
        slot.take_if(|testbed| finding != Finding::Pass || factor > 1 || testbed.has_killed.get());
        if !may_retry {
            return Ok(CheckResult {
                check,
                finding,
                lease_ms,
                timeline,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_is_counted_once_and_without_loading_its_script() {
        let length = |commands: &str| {
            renewal_length(&commands.split(',').map(String::from).collect::<Vec<_>>())
        };
        assert_eq!(length("GET a,PEXPIRE a 9,GET a,PEXPIRE a 9,GET a"), 2);
        assert_eq!(length("evalsha 1 a,eval script a,evalsha 1 a"), 1);
        assert_eq!(
            length("EVALSHA 1,EVALSHA 1,EVALSHA 2,EVALSHA 2,EVALSHA 1"),
            2
        );
    }
}
