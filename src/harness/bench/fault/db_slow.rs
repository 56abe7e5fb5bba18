//! PostgreSQL delays every COMMIT by 100 ms.

use super::*;

pub(super) const DB_SLOW: Fault = Fault {
    name: "db_slow",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, IN_DATABASE, &[Unguarded], PRE_CHECK, Holds,
            "SELECT 0", "Sales continue at a lower rate."),
        cells(Full, ALL_LOCKS, &[Fence], PRE_CHECK, Holds,
            "SELECT 0", "Sales continue at a lower rate."),
        cells(Full, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1", "Sales continue at a lower rate."),
    ],
    witness: |testbed| Box::pin(commit_delay(testbed)),
    strike: |testbed| Box::pin(delay_commits(testbed)),
    heal: |testbed| Box::pin(reset_delay(testbed)),
    ..DEFAULTS
};

async fn commit_delay(testbed: &FaultTestbed) -> Result<String, LabError> {
    testbed
        .database
        .sh("psql -h $IP -U flashlock postgres -XAtc 'SHOW commit_delay'")
        .await
}

async fn delay_commits(testbed: &FaultTestbed) -> Result<(), LabError> {
    let delay = "psql -h $IP -U flashlock postgres -XAt \
        -c 'ALTER SYSTEM SET commit_siblings = 0' \
        -c \"ALTER SYSTEM SET commit_delay = 100000\" -c 'SELECT pg_reload_conf()'";
    testbed.database.sh(delay).await.map(drop)
}

async fn reset_delay(testbed: &FaultTestbed) -> Result<(), LabError> {
    let reset = "psql -h $IP -U flashlock postgres -XAt \
        -c 'ALTER SYSTEM RESET ALL' -c 'SELECT pg_reload_conf()'";
    testbed.database.sh(reset).await.map(drop)
}
