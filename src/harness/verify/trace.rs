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

    let mut acquires: [Vec<String>; TRACED_CYCLES] = Default::default();
    let mut releases: [Vec<String>; TRACED_CYCLES] = Default::default();
    sent_within(Duration::ZERO).await;
    for (acquire, release) in acquires.iter_mut().zip(&mut releases) {
        let hold = testbed.acquire_free(A).await?;
        *acquire = sent_within(SETTLE).await;
        testbed.release(hold).await?;
        *release = sent_within(SETTLE).await;
    }

    let mut renewal = Vec::new();
    if testbed.capabilities().renewal && !testbed.backend().has_sessions() {
        let hold = testbed.acquire_free(A).await?;
        sent_within(SETTLE).await;
        renewal = sent_within(testbed.lease).await;
        renewal.truncate(renewal_length(&renewal));
        testbed.release(hold).await?;
    }

    // An adapter that bypasses the proxy gets one check, which is then inconclusive.
    let mut acquire = median(acquires);
    acquire.resize(acquire.len().max(1), String::new());
    let operations = [
        (LockOperation::Renew, renewal),
        (LockOperation::Release, median(releases)),
        (LockOperation::Acquire, acquire),
    ];
    let positions = operations.into_iter().flat_map(|(operation, commands)| {
        // `WAIT` changes nothing, so its failure is like a lost reply to the command before it.
        let numbered = (1..)
            .zip(commands)
            .filter(|(_, text)| !text.to_uppercase().starts_with("WAIT"));
        numbered.map(move |(command, _)| Position { operation, command })
    });
    Ok(positions.collect())
}

fn median(mut cycles: [Vec<String>; TRACED_CYCLES]) -> Vec<String> {
    cycles.sort_by_key(Vec::len);
    std::mem::take(&mut cycles[TRACED_CYCLES / 2])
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
