//! Redis dies, and comes back without the last writes: its log ends before the victim took the lock.

use super::*;

/// Cuts the log where the last command begins that names what the victim holds.
const CUT: &str = r#"log=$(ls data/appendonlydir/*.incr.aof appendonlydir/*.incr.aof 2>/dev/null | tail -n 1)
    at=$(grep -abo "$ACTIVITY\(}:lock\|:holds\)" "$log" | tail -n 1 | cut -d: -f1)
    [ -n "$at" ] && truncate -s "$at" "$log""#;

#[rustfmt::skip]
pub(super) const REDIS_KILL_AOF_TAIL: Fault = Fault {
    name: "redis_kill_aof_tail",
    cells: &[
        cells(Quick, &["redis-set-nx"], &["none"],  WRITE, Oversells, "UPDATE 1", "it writes what it had read"),
        cells(Full,  &["redis-set-nx"], &["lease"], WRITE, Oversells, "UPDATE 1", "its own clock is right, and the server forgot"),
        cells(Quick, &["redis-set-nx"], &["fence"], WRITE, Holds,     "UPDATE 0", "another has claimed the stock"),
        cells(Full,  &["redlock"], &["none", "fence"], WRITE, KeepsOut, "UPDATE 1", "four votes are left"),
        cells(Quick, &["redis-lua"],    UNGUARDED,  WRITE, Holds,     "UPDATE 1", "the database decides, and the gate is healed"),
        cells(Full,  &["redis-watch"],  UNGUARDED,  WRITE, Holds,     "UPDATE 1", "the database decides, and the gate is healed"),
    ],
    witness: |stage| Box::pin(async { stage.lock_servers[0].sh("redis-cli -h $IP info server | grep run_id").await }),
    strike: |stage| Box::pin(async {
        stage.lock_servers[0].process.kill();
        stage.beside_lock(0, CUT).await?;
        stage.lock_servers[0].restart().await
    }),
    ..FORGETTING
};
