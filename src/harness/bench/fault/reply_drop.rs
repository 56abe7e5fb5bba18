//! A server executes the victim's request, but the connection fails before the response arrives.

use super::*;

/// The first Redis command that names the lock acquires it, and the second releases it.
const TAKE: &[&str] = &["}:lock"];
const GRANT: Place = Place {
    name: "grant",
    on: Way::Locks(1),
    point: Point::Answer(TAKE),
};
/// A majority of the RedLock nodes has granted the lock.
const GRANT_OF_THREE: Place = Place {
    name: "grant_of_three",
    on: Way::Locks(3),
    point: Point::Answer(TAKE),
};
/// ZooKeeper has created the victim's node.
const GRANT_NODE: Place = Place {
    name: "grant",
    on: Way::Locks(1),
    point: Point::Answer(&["/lk-"]),
};
/// The victim's key has been created in etcd.
const GRANT_KEY: Place = Place {
    name: "grant",
    on: Way::Locks(1),
    point: Point::Answer(&["flashlock:lock:"]),
};
/// The database has written the victim's lease row.
const GRANT_ROW: Place = in_database(
    "grant",
    Point::Answer(&[crate::lock::database::TAKE_LEASE_TAG]),
);
const RELEASE: Place = Place {
    name: "release",
    on: Way::Locks(1),
    point: Point::Answer(&["}:lock", "}:lock"]),
};
/// The gate's script has reserved stock for the victim.
const ADMIT: Place = Place {
    name: "admit",
    on: Way::Locks(1),
    point: Point::Answer(&["EVALSHA"]),
};

pub(crate) const REPLY_DROP: Fault = Fault {
    name: "reply_drop",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx, Redlock]), &[Fence], GRANT, Survives,
            NOTHING, "The client releases the uncertain grant and retries."),
        cells(Full, Only(&[RedisSetNx, Redlock]), &[Unguarded], GRANT, Survives,
            NOTHING, "The client releases the uncertain grant and retries."),
        cells(Full, Only(&[Redlock]), &[Unguarded, Fence], GRANT_OF_THREE, Survives,
            NOTHING, "The client releases the uncertain grant and retries."),
        cells(Quick, Only(&[Zookeeper]), &[Fence], GRANT_NODE, Survives,
            NOTHING, "The client finds its znode again by name."),
        cells(Quick, Only(&[StrategyKind::Etcd]), &[Fence], GRANT_KEY, Survives,
            NOTHING, "The client releases the uncertain grant and retries."),
        cells(Quick, Only(&[DbUniqueInsert]), &[Fence], GRANT_ROW, Survives,
            NOTHING, "The client releases the uncertain grant and retries."),
        cells(Full, Only(&[RedisSetNx]), &[Unguarded, Fence], RELEASE, Survives,
            NOTHING, "The release is retried, or the lease expires."),
        cells(Quick, Only(&[RedisLua]), &[Unguarded], ADMIT, Survives,
            NOTHING, "The database fallback or reconciliation writes the order."),
        cells(Full, ALL_LOCKS, &[Unguarded, Fence], COMMITTED, Survives,
            NOTHING, "A retry with the same key returns the committed order."),
        cells(Quick, IN_DATABASE, &[Unguarded], COMMITTED, Survives,
            NOTHING, "A retry with the same key returns the committed order."),
        cells(Full, ALL_GATES, &[Unguarded], COMMITTED, Survives,
            NOTHING, "A retry with the same key returns the committed order."),
        cells(Full, With(DeductOnPayment), &[Unguarded], PAID, Survives,
            NOTHING, "A retry of the payment deducts nothing more."),
    ],
    keeps_units: Duration::from_secs(4),
    witness: |testbed| Box::pin(response_state(testbed)),
    strike: |testbed| Box::pin(drop_response(testbed)),
    ..DEFAULTS
};

async fn response_state(testbed: &FaultTestbed) -> Result<String, LabError> {
    let state = if testbed.is_cut() { "dropped" } else { "held" };
    Ok(format!("response {state}"))
}

async fn drop_response(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.check_done().await?;
    testbed.cut();
    Ok(())
}
