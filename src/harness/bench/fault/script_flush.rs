//! Redis forgets its scripts, and nothing else.

use super::*;

#[rustfmt::skip]
pub(super) const SCRIPT_FLUSH: Fault = Fault {
    name: "script_flush",
    cells: &[
        cells(Quick, &["redis-set-nx", "redlock"], &["none"],           WRITE, KeepsOut, "UPDATE 1", "the lock is there, and its scripts are loaded again"),
        cells(Full,  &["redis-set-nx", "redlock"], &["lease", "fence"], WRITE, KeepsOut, "UPDATE 1", "the lock is there, and its scripts are loaded again"),
        cells(Quick, GATES,                        UNGUARDED,           WRITE, Holds,    "UPDATE 1", "the gate is healed, and its script loaded again"),
    ],
    witness: |stage| Box::pin(async {
        let ask = "redis-cli -h $IP info commandstats | grep -o 'cmdstat_script|flush:calls=[0-9]*' || echo none";
        stage.lock_servers[0].sh(ask).await
    }),
    strike: |stage| Box::pin(async {
        for n in 0..stage.lock_servers.len() {
            stage.on_lock(n, "redis-cli -h $IP script flush").await?;
        }
        Ok(())
    }),
    ..FAULT
};
