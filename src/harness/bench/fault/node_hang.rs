//! A Redis server pauses: its connections stay open, but it sends no responses.

use super::*;

pub(crate) const NODE_HANG: Fault = Fault {
    name: "node_hang",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[Redlock]), &[Fence], PRE_CHECK, Holds,
            "SELECT 0", "The other four nodes grant the lock."),
        cells(Full, Only(&[Redlock]), &[Unguarded, Lease], PRE_CHECK, Holds,
            "SELECT 0", "The other four nodes grant the lock."),
        cells(Full, Only(&[RedisSetNx]), &[Fence], PRE_CHECK, KeepsOut,
            "SELECT 0", "No client can acquire the lock."),
        cells(Quick, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1", "Purchases fall back to the database."),
        cells(Full, With(SharedLimits), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "Each process falls back to its own token buckets."),
    ],
    witness: |testbed| Box::pin(server_state(testbed)),
    strike: |testbed| Box::pin(pause_server(testbed)),
    heal: |testbed| Box::pin(testbed.revive_servers()),
    ..DEFAULTS
};

async fn server_state(testbed: &FaultTestbed) -> Result<String, LabError> {
    Ok(if testbed.lock_servers[0].process.is_paused() {
        "paused"
    } else {
        "running"
    }
    .to_string())
}

async fn pause_server(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.lock_servers[0].process.pause().await;
    Ok(())
}
