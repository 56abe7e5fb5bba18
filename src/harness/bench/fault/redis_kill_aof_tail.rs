//! Redis crashes and restarts without the tail of its append-only file, which held the victim's
//! lock.

use super::*;
use crate::harness::lab::proxy::ABORTED;

/// Truncates the append-only file at the last mention of the activity's lock or reservations.
const TRUNCATE_LOG: &str = r#"
    log=$(ls data/appendonlydir/*.incr.aof appendonlydir/*.incr.aof 2>/dev/null | tail -n 1)
    at=$(grep -abo "$ACTIVITY\(}:lock\|:holds\)" "$log" | tail -n 1 | cut -d: -f1)
    [ -n "$at" ] && truncate -s "$at" "$log""#;

pub(crate) const REDIS_KILL_AOF_TAIL: Fault = Fault {
    name: "redis_kill_aof_tail",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx]), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, Only(&[RedisSetNx]), &[Lease], WRITE, Oversells,
            "UPDATE 1", "The server loses the lock while the lease still looks valid."),
        cells(Quick, Only(&[RedisSetNx]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Full, Only(&[Redlock]), &[Unguarded, Fence], WRITE, KeepsOut,
            "UPDATE 1", "Four of five nodes still hold the lock."),
        cells(Quick, Only(&[RedisLua]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The database protects the stock, and Redis is reconciled."),
        cells(Full, Only(&[RedisWatch]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The database protects the stock, and Redis is reconciled."),
    ],
    witness: |testbed| {
        Box::pin(testbed.lock_servers[0].sh("redis-cli -h $IP info server | grep run_id"))
    },
    strike: |testbed| Box::pin(restart_with_truncated_log(testbed)),
    ..STATE_LOSS
};

async fn restart_with_truncated_log(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.lock_servers[0].process.kill();
    testbed.beside_lock(0, TRUNCATE_LOG).await?;
    testbed.lock_servers[0].restart().await
}
