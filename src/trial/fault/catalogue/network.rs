//! A connection of the victim fails, or its traffic stops.

use flashlock_lab::proxy::Proxy;
use futures::future::join_all;

use super::*;

pub(super) const FAULTS: &[Fault] = &[REPLY_DROP, RENEWAL_FAIL_ONCE, LOCK_BLACKHOLE];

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
    Point::Answer(&[flashlock_lock::database::TAKE_LEASE_TAG]),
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

/// A server executes the victim's request, but the connection fails before the response arrives.
pub const REPLY_DROP: Fault = Fault {
    name: "reply_drop",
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

/// The quick profile covers these locks without a guard. The full profile adds the others.
const QUICK_LOCKS: &[StrategyKind] = &[RedisSetNx, Redlock, Zookeeper, DbUniqueInsert];

/// The connection fails during the victim's first lease renewal, in a critical section that lasts
/// three leases.
pub const RENEWAL_FAIL_ONCE: Fault = Fault {
    name: "renewal_fail_once",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(QUICK_LOCKS), &[Unguarded], WRITE, KeepsOut,
            "UPDATE 1", "The next renewal succeeds before the lease expires."),
        cells(Full, Except(&RENEWED_LOCKS, QUICK_LOCKS), &[Unguarded], WRITE, KeepsOut,
            "UPDATE 1", "The next renewal succeeds before the lease expires."),
        cells(Full, RENEWED_LOCKS, &[Lease, Fence], WRITE, KeepsOut,
            "UPDATE 1", "The next renewal succeeds before the lease expires."),
    ],
    leases: 3,
    witness: |testbed| Box::pin(failed_connections(testbed)),
    strike: |testbed| Box::pin(drop_renewal(testbed)),
    ..DEFAULTS
};

async fn failed_connections(testbed: &FaultTestbed) -> Result<String, LabError> {
    let lost = testbed
        .lock_taps
        .iter()
        .filter(|proxy| proxy.is_cut())
        .count();
    let ended = testbed.terminated_sessions().await?;
    Ok(format!("{lost} connections lost, {} ended", ended.trim()))
}

async fn drop_renewal(testbed: &FaultTestbed) -> Result<(), LabError> {
    if testbed.lock_taps.is_empty() {
        return testbed.terminate_next_renewal().await;
    }

    // While the victim is held at its write, any request that names its lock is a renewal. With
    // several servers, the renewal has to fail on a majority.
    let majority = testbed.lock_taps.len() / 2 + 1;
    let lock_name: &[&str] = match testbed.zookeeper {
        Some(_) => &["/lk-"],
        None => &["flashlock:lock:"],
    };
    join_all(testbed.lock_taps.iter().take(majority).map(async |proxy| {
        proxy.keep(Point::Request(lock_name)).await;
        proxy.cut();
    }))
    .await;
    Ok(())
}

/// Locks outside the database. Only these can be unreachable while the stock is reachable.
const REMOTE_LOCKS: Strategies =
    Matching(|spec| spec.family == Family::Lock && spec.server.is_some());

/// A network partition separates the victim from its lock servers until its lease has expired. The
/// database stays reachable.
pub const LOCK_BLACKHOLE: Fault = Fault {
    name: "lock_blackhole",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, REMOTE_LOCKS, &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, REMOTE_LOCKS, &[Lease], WRITE, Holds,
            "UPDATE 1", "The holder checks its lease before COMMIT and rolls back."),
        cells(Quick, REMOTE_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ],
    leases: 1,
    strike: |testbed| Box::pin(partition(testbed)),
    heal: |testbed| Box::pin(reconnect(testbed)),
    ..DEFAULTS
};

async fn partition(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.lock_taps.iter().for_each(Proxy::silence);
    Ok(())
}

async fn reconnect(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.lock_taps.iter().for_each(Proxy::open);
    Ok(())
}
