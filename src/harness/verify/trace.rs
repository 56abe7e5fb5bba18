//! Learns which commands a library sends, by watching it without faults.

use std::time::Duration;

use tokio::time::sleep;

use super::record::Process::A;
use super::record::{LockOperation, Position};
use super::testbed::{AdapterTestbed, SETTLE, Stop};
use crate::harness::lab::proxy::Proxy;

const TRACED_CYCLES: usize = 3;

/// Returns the position of each command that the library sends.
pub(super) async fn positions(testbed: &AdapterTestbed<'_>) -> Result<Vec<Position>, Stop> {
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
    if testbed.capabilities().renewal && !testbed.backend().has_sessions() {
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
