//! Redis crashes and restarts without the tail of its append-only file, which held the victim's
//! lock.

use super::*;

/// Truncates the append-only file at the last mention of the activity's lock or reservations.
const TRUNCATE_LOG: &str = r#"
    log=$(ls data/appendonlydir/*.incr.aof appendonlydir/*.incr.aof 2>/dev/null | tail -n 1)
    at=$(grep -abo "$ACTIVITY\(}:lock\|:holds\)" "$log" | tail -n 1 | cut -d: -f1)
    [ -n "$at" ] && truncate -s "$at" "$log""#;

pub(super) const REDIS_KILL_AOF_TAIL: Fault = Fault {
    name: "redis_kill_aof_tail",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx]), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "it writes what it had read"),
        cells(Full, Only(&[RedisSetNx]), &[Lease], WRITE, Oversells,
            "UPDATE 1", "its own clock is right, and the server forgot"),
        cells(Quick, Only(&[RedisSetNx]), &[Fence], WRITE, Holds,
            "UPDATE 0", "another has claimed the stock"),
        cells(Full, Only(&[Redlock]), &[Unguarded, Fence], WRITE, KeepsOut,
            "UPDATE 1", "four votes are left"),
        cells(Quick, Only(&[RedisLua]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "the database decides, and the gate is healed"),
        cells(Full, Only(&[RedisWatch]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "the database decides, and the gate is healed"),
    ],
    witness: |testbed| {
        Box::pin(testbed.lock_servers[0].sh("redis-cli -h $IP info server | grep run_id"))
    },
    strike: |testbed| Box::pin(restart_with_truncated_log(testbed)),
    ..STATE_LOSS
};

async fn restart_with_truncated_log(testbed: &Stage) -> Result<(), LabError> {
    testbed.lock_servers[0].process.kill();
    testbed.beside_lock(0, TRUNCATE_LOG).await?;
    testbed.lock_servers[0].restart().await
}
