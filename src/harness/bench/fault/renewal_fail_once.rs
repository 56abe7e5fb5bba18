//! The first renewal of the victim's lease is lost with its connection, while the victim works for three leases.

use futures::future::join_all;

use super::*;

const QUICK: &[&str] = &["redis-set-nx", "redlock", "zookeeper", "db-unique-insert"];

/// Keeps the lock's row until a renewal waits for it, and ends that session.
const END_RENEWAL: &str = "psql -h $IP -U flashlock flashlock -c 'DO $$ BEGIN
        PERFORM FROM lock_lease FOR UPDATE;
        WHILE (SELECT COUNT(pg_terminate_backend(pid)) FROM pg_locks WHERE NOT granted) = 0 LOOP
            PERFORM pg_sleep(0.01);
        END LOOP;
    END $$'";

#[rustfmt::skip]
pub(super) const RENEWAL_FAIL_ONCE: Fault = Fault {
    name: "renewal_fail_once",
    cells: &[
        cells(Quick, QUICK,     &["none"],           WRITE, KeepsOut, "UPDATE 1", "the next renewal is in time"),
        cells(Full,  &["etcd"], &["none"],           WRITE, KeepsOut, "UPDATE 1", "the next renewal is in time"),
        cells(Full,  RENEWED,   &["lease", "fence"], WRITE, KeepsOut, "UPDATE 1", "the next renewal is in time"),
    ],
    leases: 3,
    witness: |stage| Box::pin(async {
        let lost = stage.lock_taps.iter().filter(|tap| tap.is_cut()).count();
        let ended = stage.database.sh("grep -c 'terminating connection' log || true").await?;
        Ok(format!("{lost} connections lost, {} ended", ended.trim()))
    }),
    // While the victim stands at its write, what names its lock renews it. On a majority, if there are several.
    strike: |stage| Box::pin(async {
        if stage.lock_taps.is_empty() {
            return stage.database.sh(END_RENEWAL).await.map(drop);
        }
        let most = stage.lock_taps.len() / 2 + 1;
        join_all(stage.lock_taps.iter().take(most).map(async |tap| {
            tap.keep(Point::Request(&["flashlock"])).await;
            tap.cut();
        })).await;
        Ok(())
    }),
    ..FAULT
};
