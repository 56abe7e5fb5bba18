//! Redis reaches its memory limit and evicts arbitrary keys, including the victim's lock.

use super::*;
use crate::harness::lab::proxy::ABORTED;

/// Evicts keys until the activity has none left. Fails if it had none to begin with.
const EVICT: &str = r#"cli="redis-cli -h $IP"
    has_keys() { $cli --scan --pattern "flashlock:*$ACTIVITY*" | grep -q .; }
    has_keys && $cli config set maxmemory-policy allkeys-random maxmemory 1 || exit
    while has_keys; do sleep 0.01; done
    $cli config set maxmemory-policy noeviction maxmemory 0"#;

pub(crate) const EVICTION: Fault = Fault {
    name: "evict",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Full, Only(&[RedisSetNx]), &[Unguarded, Lease], WRITE, Oversells,
            "UPDATE 1", "The server loses the lock while the lease still looks valid."),
        cells(Quick, Only(&[RedisSetNx]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Full, Only(&[Redlock]), &[Unguarded, Fence], WRITE, KeepsOut,
            "UPDATE 1", "Four of five nodes still hold the lock."),
        cells(Full, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The database's conditional update protects the stock."),
    ],
    witness: |testbed| {
        Box::pin(testbed.lock_servers[0].sh("redis-cli -h $IP info stats | grep evicted_keys"))
    },
    strike: |testbed| Box::pin(async { testbed.on_lock(0, EVICT).await.map(drop) }),
    ..STATE_LOSS
};
