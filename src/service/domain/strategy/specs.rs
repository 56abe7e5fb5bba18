//! The spec of each strategy. No field has a default, so that a new strategy claims nothing by
//! accident.

use super::{Family, Feature, Fencing, Ordering, Renewal, Server, Spec, StrategyKind};

/// What the critical section under a distributed lock supports.
const LOCK_FEATURES: &[Feature] = &[
    Feature::Sqlite,
    Feature::LockSettings,
    Feature::SkuLocks,
    Feature::Gate,
];

impl StrategyKind {
    /// Returns the strategy's properties.
    pub const fn spec(self) -> Spec {
        match self {
            Self::DbConditionalUpdate => Spec {
                rank: 10,
                family: Family::Database,
                server: None,
                ordering: Ordering::Fifo,
                renewal: Renewal::None,
                fencing: Fencing::NotNeeded,
                features: &[Feature::Sqlite, Feature::DeductOnPayment],
                method: "One UPDATE that subtracts n only if available >= n",
                on_failure: "sales stop while the database is unavailable",
                use_case: "most sales, because it is simple and needs no extra server",
            },
            Self::DbForUpdate => Spec {
                rank: 20,
                family: Family::Database,
                server: None,
                ordering: Ordering::Fifo,
                renewal: Renewal::None,
                fencing: Fencing::NotNeeded,
                features: &[Feature::Sqlite],
                method: "SELECT … FOR UPDATE, then check and write",
                on_failure: "a paused holder blocks sales for 12 seconds",
                use_case: "business rules that a single UPDATE cannot express",
            },
            Self::DbVersion => Spec {
                rank: 30,
                family: Family::Database,
                server: None,
                ordering: Ordering::Optimistic,
                renewal: Renewal::None,
                fencing: Fencing::NotNeeded,
                features: &[Feature::Sqlite, Feature::Gate],
                method: "optimistic locking with a version column",
                on_failure: "sales stop while the database is unavailable",
                use_case: "sales with low contention",
            },
            Self::DbAdvisory => Spec {
                rank: 40,
                family: Family::Database,
                server: None,
                ordering: Ordering::Fifo,
                renewal: Renewal::None,
                fencing: Fencing::NotNeeded,
                features: &[],
                method: "an advisory lock: pg_advisory_xact_lock or GET_LOCK",
                on_failure: "the lock is released when its database connection closes",
                use_case: "locking across several tables without an extra server",
            },
            Self::RedisLua => Spec {
                rank: 50,
                family: Family::Gate,
                server: Some(Server::Redis),
                ordering: Ordering::Fifo,
                renewal: Renewal::None,
                fencing: Fencing::NotNeeded,
                features: &[Feature::Sqlite, Feature::AsyncBooking],
                method: "a Lua script reserves stock in Redis, then the database writes the \
                    order",
                on_failure: "while Redis is unavailable the database sells alone; Redis is \
                    reconciled afterwards",
                use_case: "the largest traffic spikes, and asynchronous booking",
            },
            Self::RedisWatch => Spec {
                rank: 60,
                family: Family::Gate,
                server: Some(Server::Redis),
                ordering: Ordering::Optimistic,
                renewal: Renewal::None,
                fencing: Fencing::NotNeeded,
                features: &[Feature::Sqlite, Feature::AsyncBooking],
                method: "WATCH, MULTI and EXEC reserve stock in Redis, then the database \
                    writes the order",
                on_failure: "while Redis is unavailable the database sells alone; Redis is \
                    reconciled afterwards",
                use_case: "benchmarking against redis-lua",
            },
            Self::RedisSetNx => Spec {
                rank: 70,
                family: Family::Lock,
                server: Some(Server::Redis),
                ordering: Ordering::Fifo,
                renewal: Renewal::Watchdog,
                fencing: Fencing::Lock,
                features: LOCK_FEATURES,
                method: "SET NX with a lease, renewed by a watchdog and released by a Lua \
                    script",
                on_failure: "sales stop while Redis is unavailable; fencing rejects the writes \
                    of a stale holder",
                use_case: "reducing duplicate work in deployments that already run Redis",
            },
            Self::Redlock => Spec {
                rank: 80,
                family: Family::Lock,
                server: Some(Server::Redlock),
                ordering: Ordering::Random,
                renewal: Renewal::Watchdog,
                fencing: Fencing::Database,
                features: LOCK_FEATURES,
                method: "SET NX on a majority of independent Redis servers",
                on_failure: "sales continue while a majority responds; the database issues the \
                    fencing tokens",
                use_case: "locks that must survive the failure of one Redis server",
            },
            Self::Rslock => Spec {
                rank: 90,
                family: Family::Lock,
                server: Some(Server::Redlock),
                ordering: Ordering::Random,
                renewal: Renewal::None,
                fencing: Fencing::Database,
                features: LOCK_FEATURES,
                method: "RedLock as implemented by the rslock crate",
                on_failure: "as for redlock, but every purchase waits for a hung server, and \
                    leases are not renewed",
                use_case: "benchmarking against redlock",
            },
            Self::Zookeeper => Spec {
                rank: 100,
                family: Family::Lock,
                server: Some(Server::Zookeeper),
                ordering: Ordering::Fifo,
                renewal: Renewal::Watchdog,
                fencing: Fencing::Lock,
                features: LOCK_FEATURES,
                method: "ephemeral sequential nodes, of which the lowest holds the lock",
                on_failure: "sales stop without a quorum; a dead holder keeps the lock until \
                    its session expires",
                use_case: "deployments that already run ZooKeeper",
            },
            Self::Etcd => Spec {
                rank: 110,
                family: Family::Lock,
                server: Some(Server::Etcd),
                ordering: Ordering::Fifo,
                renewal: Renewal::Watchdog,
                fencing: Fencing::Lock,
                features: LOCK_FEATURES,
                method: "keys attached to leases, of which the oldest holds the lock",
                on_failure: "sales stop without a quorum; a dead holder keeps the lock until \
                    its lease expires",
                use_case: "deployments that already run etcd",
            },
            Self::DbUniqueInsert => Spec {
                rank: 120,
                family: Family::Lock,
                server: None,
                ordering: Ordering::Random,
                renewal: Renewal::Watchdog,
                fencing: Fencing::Lock,
                features: LOCK_FEATURES,
                method: "a uniquely named row in a lock table, with a lease",
                on_failure: "sales stop while the database is unavailable",
                use_case: "distributed locking without an extra server",
            },
            Self::NoLock => Spec {
                rank: 130,
                family: Family::Control,
                server: None,
                ordering: Ordering::Random,
                renewal: Renewal::None,
                fencing: Fencing::Database,
                features: LOCK_FEATURES,
                method: "no concurrency control",
                on_failure: "without fencing, it oversells even when nothing fails",
                use_case: "demonstrating why concurrency control is needed",
            },
            Self::DbBuckets => Spec {
                rank: 140,
                family: Family::Database,
                server: None,
                ordering: Ordering::Random,
                renewal: Renewal::None,
                fencing: Fencing::NotNeeded,
                features: &[Feature::Buckets],
                method: "several stock rows per SKU, of which SKIP LOCKED picks a free one",
                on_failure: "sales stop while the database is unavailable",
                use_case: "one hot SKU, when orders cannot be batched",
            },
        }
    }
}
