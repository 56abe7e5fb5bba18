//! A service process pauses, is slow, or is killed.

use super::*;

pub(super) const FAULTS: &[Fault] = &[
    HOLDER_PAUSE,
    LONG_PAUSE,
    STRATEGY_CHANGE,
    LONG_WORK,
    LONG_WORK_UNRENEWED,
    HOLDER_KILL,
];

/// The database has read the stock, but the victim has not received the result. Matching
/// `FIND_ORDERS` first skips the stock read of the pre-check, which runs before the lock is
/// acquired.
pub(super) const READ: Place =
    in_database("read", Point::Answer(&[tag::FIND_ORDERS, tag::READ_STOCK]));
/// The equivalent of [`READ`] with fencing, where the read is part of claiming the fence.
const CLAIM: Place = in_database("read", Point::Answer(&[tag::CLAIM_FENCE, tag::COMMIT]));
const READ_LOCKED: Place = in_database("read", Point::Answer(&[tag::LOCK_STOCK]));
/// A gate has reserved stock for the victim, whose order is not inserted yet.
const BOOK: Place = in_database("book", Point::Request(&[tag::INSERT_ORDERS]));
const READ_VERSION: Place = in_database("read", Point::Answer(&[tag::READ_VERSION]));

/// The victim's process pauses until its lease has expired, then resumes.
pub const HOLDER_PAUSE: Fault = Fault {
    name: "holder_pause",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, ALL_LOCKS, &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, ALL_LOCKS, &[Lease], WRITE, Holds,
            "UPDATE 1", "The holder checks its lease before COMMIT and rolls back."),
        cells(Quick, ALL_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Quick, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The conditional update decrements the current stock."),
        cells(Quick, Only(&[DbConditionalUpdate]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The conditional update decrements the current stock."),
        cells(Quick, Only(&[DbVersion]), &[Unguarded], WRITE, Holds,
            "UPDATE 0", "The version check rejects the stale write."),
        cells(Quick, Only(&[DbForUpdate]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The row lock blocks other buyers until the transaction ends."),
        cells(Quick, Only(&[DbAdvisory]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The advisory lock blocks other buyers during the pause."),
        cells(Full, ALL_LOCKS, &[Unguarded], READ, Oversells,
            "SELECT 1", "The holder overwrites the stock from a stale read."),
        cells(Full, ALL_LOCKS, &[Lease], READ, Holds,
            "SELECT 1", "The holder checks its lease and does not write."),
        cells(Full, ALL_LOCKS, &[Fence], CLAIM, Holds,
            "UPDATE 1", "Fencing rejects the write, because a newer holder exists."),
        cells(Full, Only(&[DbForUpdate]), &[Unguarded], READ_LOCKED, Holds,
            "SELECT 1", "The row lock blocks other buyers until the transaction ends."),
        cells(Full, Only(&[DbVersion]), &[Unguarded], READ_VERSION, Holds,
            "SELECT 1", "The version check rejects the stale write."),
        cells(Full, ALL_LOCKS, &[Unguarded], COMMIT, Oversells,
            "UPDATE 1", "The next holder reads the stock before the late COMMIT."),
        // Locks without renewal are excluded, because the rival's own lease could expire while it
        // waits for the row.
        cells(Full, RENEWED_LOCKS, &[Lease], COMMIT, Oversells,
            "COMMIT", "The next holder reads the stock before the late COMMIT."),
        cells(Full, ALL_LOCKS, &[Fence], COMMIT, Holds,
            ABORTED, "The late COMMIT precedes the next holder's read, or fencing rejects it."),
        cells(Full, Only(&[DbConditionalUpdate]), &[Unguarded], COMMIT, Holds,
            "UPDATE 1", "The conditional update decrements the current stock."),
        cells(Full, ALL_GATES, &[Unguarded], COMMIT, Holds,
            "UPDATE 1", "The conditional update decrements the current stock."),
        cells(Full, Only(&[DbVersion]), &[Unguarded], COMMIT, Holds,
            "COMMIT", "The blocked writer fails its version check and retries."),
        cells(Full, Only(&[DbForUpdate]), &[Unguarded], COMMIT, Holds,
            "COMMIT", "The row lock blocks other buyers until the transaction ends.")
            .on_mysql("UPDATE 1"),
        cells(Full, Only(&[DbAdvisory]), &[Unguarded], COMMIT, Holds,
            "COMMIT", "The advisory lock blocks other buyers during the pause.")
            .on_mysql("UPDATE 1"),
        cells(Quick, ALL_LOCKS, &[Unguarded], CLOSE, Oversells,
            "UPDATE 1", "The cancellation overwrites the stock from a stale read."),
        cells(Full, ALL_LOCKS, &[Lease], CLOSE, Holds,
            "UPDATE 1", "The holder checks its lease before COMMIT and rolls back."),
        cells(Full, ALL_LOCKS, &[Fence], CLOSE, Holds,
            "UPDATE 0", "Fencing rejects the write, because a newer holder exists."),
        cells(Quick, Only(&[DbBuckets]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The conditional update decrements the current stock.")
            // The victim's random bucket may be empty, and it then tries all of them.
            .on_mysql("UPDATE 1 or UPDATE 0"),
        cells(Full, With(SkuLocks), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, With(SkuLocks), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Full, With(Gate), &[Unguarded], WRITE, Holds,
            "UPDATE 0", "The version check rejects the stale write."),
        cells(Full, With(DeductOnPayment), &[Unguarded], PAY, Holds,
            "UPDATE 0", "Others pay for the last units, so the late payment is due a refund."),
    ],
    leases: 1,
    witness: |testbed| Box::pin(async { Ok(testbed.victim.describe_state()) }),
    strike: |testbed| Box::pin(pause_victim(testbed)),
    heal: |testbed| Box::pin(resume_victim(testbed)),
    ..DEFAULTS
};

/// Pauses the victim until another process books its reservation. That takes a grace period of 3 s,
/// plus up to 1 s until the next reconciliation.
pub(crate) const LONG_PAUSE: Fault = Fault {
    name: "long_pause",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisLua]), &[Unguarded], BOOK, Holds,
            "UPDATE 0", "Another process writes the order, and it is not duplicated.")
            // The insert meets a duplicate key.
            .on_mysql("ERROR 1062"),
    ],
    leases: 5,
    witness: |testbed| Box::pin(victim_orders(testbed)),
    ..HOLDER_PAUSE
};

/// The activity moves to another strategy while the victim is paused. The rivals then buy without the victim's
/// lock, so only the period keeps it from writing.
const STRATEGY_CHANGE: Fault = Fault {
    name: "strategy_change",
    #[rustfmt::skip]
    cells: &[
        cells(Full, ALL_LOCKS, &[Unguarded, Fence], WRITE, Holds,
            ABORTED, "The write is rejected, because its period has ended."),
        cells(Full, Only(&[RedisSetNx]), &[Unguarded], CLOSE, Holds,
            "UPDATE 0", "The write is rejected, because its period has ended."),
        cells(Full, Only(&[DbConditionalUpdate, DbAdvisory, RedisLua, RedisWatch]), &[Unguarded], WRITE, Holds,
            ABORTED, "The write is rejected, because its period has ended."),
        cells(Full, Only(&[DbVersion]), &[Unguarded], WRITE, Holds,
            "UPDATE 0", "The write is rejected, because its period has ended."),
    ],
    leases: 0,
    witness: |testbed| Box::pin(testbed.ask(STRATEGY)),
    strike: |testbed| Box::pin(pause_and_change_strategy(testbed)),
    ..HOLDER_PAUSE
};

const STRATEGY: &str = "SELECT CONCAT(strategy, '') FROM activity WHERE id = $1";

/// A gate follows a gate, so that the checks can read one at the end.
async fn pause_and_change_strategy(testbed: &FaultTestbed) -> Result<(), LabError> {
    pause_victim(testbed).await?;
    let current = testbed.ask(STRATEGY).await?;
    let next = match current.parse().map_err(LabError::other)? {
        RedisLua => RedisWatch,
        RedisWatch => RedisLua,
        DbConditionalUpdate => DbForUpdate,
        _ => DbConditionalUpdate,
    };
    let rival = (testbed.all.services).through(std::slice::from_ref(&testbed.rival));
    Ok(rival
        .change_strategy(testbed.current.activity, next)
        .await?)
}

pub(super) async fn pause_victim(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.victim.process.pause().await;
    Ok(())
}

async fn resume_victim(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.victim.process.resume();
    Ok(())
}

async fn victim_orders(testbed: &FaultTestbed) -> Result<String, LabError> {
    let count = "SELECT CONCAT(COUNT(*), ' orders of the victim') FROM orders \
        WHERE activity_id = $1 AND user_id = 'victim'";
    testbed.ask(count).await
}

const UNRENEWED_LOCKS: Strategies =
    Matching(|spec| spec.family == Family::Lock && spec.renewal == Renewal::None);

/// The victim's critical section lasts three times as long as its lease. Nothing else fails.
/// Runs with the watchdog enabled, so locks that support renewal keep their lease.
pub const LONG_WORK: Fault = Fault {
    name: "long_work",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, RENEWED_LOCKS, &[Unguarded], WRITE, KeepsOut,
            "UPDATE 1", "The watchdog renews the lease."),
        cells(Full, RENEWED_LOCKS, &[Lease, Fence], WRITE, KeepsOut,
            "UPDATE 1", "The watchdog renews the lease."),
        cells(Quick, UNRENEWED_LOCKS, &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The lease expires, because rslock does not renew it."),
        cells(Full, UNRENEWED_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "The lease expires, and fencing rejects the stale write."),
        cells(Full, With(SkuLocks), &[Fence], OTHER_SKU, Holds,
            "UPDATE 1", "The other SKU has its own lock and fence, and keeps selling."),
    ],
    is_renewed: true,
    ..LONG_WORK_UNRENEWED
};

/// Runs with the watchdog disabled, so every lease expires.
pub(crate) const LONG_WORK_UNRENEWED: Fault = Fault {
    name: "long_work_unrenewed",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, ALL_LOCKS, &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, ALL_LOCKS, &[Lease], WRITE, Holds,
            "UPDATE 1", "The holder checks its lease before COMMIT and rolls back."),
        cells(Full, ALL_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ],
    is_renewed: false,
    leases: 3,
    // The harness measures how long the proxy has held the request.
    witness: |testbed| Box::pin(async { Ok(format!("held for {} leases", testbed.leases_kept())) }),
    ..DEFAULTS
};

/// The victim's process is killed, which closes its connections. Its client retries on another
/// process with the same idempotency key.
pub const HOLDER_KILL: Fault = Fault {
    name: "holder_kill",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, ALL_LOCKS, &[Fence], WRITE, Holds,
            NOTHING, "Other buyers wait until the lease expires."),
        cells(Full, ALL_LOCKS, &[Unguarded, Lease], WRITE, Holds,
            NOTHING, "Other buyers wait until the lease expires."),
        cells(Quick, ALL_GATES, &[Unguarded], WRITE, Holds,
            NOTHING, "Another process turns the reservation into an order."),
        cells(Quick, IN_DATABASE, &[Unguarded], WRITE, Holds,
            NOTHING, "The database releases the locks of a closed connection."),
        cells(Full, ALL_LOCKS, &[Unguarded, Fence], COMMITTED, Holds,
            NOTHING, "A retry with the same key returns the committed order."),
        cells(Full, ALL_GATES, &[Unguarded], COMMITTED, Holds,
            NOTHING, "A retry with the same key returns the committed order."),
        cells(Full, IN_DATABASE, &[Unguarded], COMMITTED, Holds,
            NOTHING, "A retry with the same key returns the committed order."),
        cells(Full, With(Gate), &[Unguarded], WRITE, Holds,
            NOTHING, "Another process turns the reservation into an order."),
        cells(Full, With(DeductOnPayment), &[Unguarded], PAID, Holds,
            NOTHING, "A retry of the payment deducts nothing more."),
    ],
    keeps_units: Duration::from_secs(4),
    witness: |testbed| Box::pin(async { Ok(testbed.victim.describe_state()) }),
    strike: |testbed| Box::pin(kill_victim(testbed)),
    ..DEFAULTS
};

pub(super) async fn kill_victim(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.victim.process.kill();
    testbed.tap.cut();
    Ok(())
}
