//! Redis loses its script cache but keeps its data.

use super::*;

pub(crate) const SCRIPT_FLUSH: Fault = Fault {
    name: "script_flush",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx, Redlock]), &[Unguarded], WRITE, KeepsOut,
            "UPDATE 1", "The lock survives, and the scripts are reloaded."),
        cells(Full, Only(&[RedisSetNx, Redlock]), &[Lease, Fence], WRITE, KeepsOut,
            "UPDATE 1", "The lock survives, and the scripts are reloaded."),
        cells(Quick, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The script is reloaded, and Redis is reconciled."),
    ],
    witness: |testbed| Box::pin(flush_count(testbed)),
    strike: |testbed| Box::pin(flush_scripts(testbed)),
    ..DEFAULTS
};

async fn flush_count(testbed: &FaultTestbed) -> Result<String, LabError> {
    let command = "redis-cli -h $IP info commandstats | \
        grep -o 'cmdstat_script|flush:calls=[0-9]*' || echo none";
    testbed.lock_servers[0].sh(command).await
}

async fn flush_scripts(testbed: &FaultTestbed) -> Result<(), LabError> {
    for n in 0..testbed.lock_servers.len() {
        testbed.on_lock(n, "redis-cli -h $IP script flush").await?;
    }
    Ok(())
}
