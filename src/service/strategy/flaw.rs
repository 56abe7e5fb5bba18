//! The mistakes that the harness can seed in a service, to show that it detects them.

/// A deliberate bug. The first three are in the critical section of the lock strategies
/// (`locked/seeded_bug.rs`). The others replace the handler of every purchase (`control.rs`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub enum Flaw {
    /// The lock is released before the transaction commits.
    ReleaseBeforeCommit,
    /// The stock is read before the lock is acquired.
    ReadBeforeLock,
    /// Every holder uses the same fencing token.
    ConstantToken,
    /// Redis is the only stock check, with `GET` and then `DECRBY`.
    CheckThenDecrement,
    /// Redis is the only stock check, with one Lua script.
    TrustRedis,
    /// Every request takes a connection from the common pool to wait for `FOR UPDATE`.
    UnboundedWaiters,
    /// Every request makes one version check, and leaves the retry to its client.
    ClientRetries,
    /// Every request reserves in the gate under a new id, which its order then never confirms.
    LeakReservation,
}
