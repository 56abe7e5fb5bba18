//! Redis runs out of memory, and may throw away what it likes: the lock that the victim holds, too.

use super::*;

/// Until nothing of the sale is left; it fails if nothing was there.
const EVICT: &str = r#"cli="redis-cli -h $IP"; is_there() { $cli --scan --pattern "flashlock:*$ACTIVITY*" | grep -q .; }
    is_there && $cli config set maxmemory-policy allkeys-random maxmemory 1 || exit
    while is_there; do sleep 0.01; done
    $cli config set maxmemory-policy noeviction maxmemory 0"#;

#[rustfmt::skip]
pub(super) const EVICTION: Fault = Fault {
    name: "evict",
    cells: &[
        cells(Full,  &["redis-set-nx"], &["none", "lease"], WRITE, Oversells, "UPDATE 1", "its own clock is right, and the server forgot"),
        cells(Quick, &["redis-set-nx"], &["fence"],         WRITE, Holds,     "UPDATE 0", "another has claimed the stock"),
        cells(Full,  &["redlock"],      &["none", "fence"], WRITE, KeepsOut,  "UPDATE 1", "four votes are left"),
        cells(Full,  GATES,             UNGUARDED,          WRITE, Holds,     "UPDATE 1", "the database decides"),
    ],
    witness: |stage| Box::pin(async { stage.lock_servers[0].sh("redis-cli -h $IP info stats | grep evicted_keys").await }),
    strike: |stage| Box::pin(async { stage.on_lock(0, EVICT).await.map(drop) }),
    ..FORGETTING
};
