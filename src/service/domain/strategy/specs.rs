//! The spec of each strategy.

use super::{Family, Feature, Fencing, Ordering, Renewal, Server, Spec, StrategyKind};

const DATABASE: Spec = Spec {
    family: Family::Database,
    server: None,
    ordering: Ordering::Fifo,
    renewal: Renewal::None,
    fencing: Fencing::NotNeeded,
    features: &[Feature::Sqlite],
    method: "",
    on_failure: "",
    use_case: "",
};

const GATE: Spec = Spec {
    family: Family::Gate,
    server: Some(Server::Redis),
    features: &[Feature::Sqlite, Feature::AsyncBooking],
    ..DATABASE
};

const LOCK: Spec = Spec {
    family: Family::Lock,
    renewal: Renewal::Watchdog,
    fencing: Fencing::Lock,
    features: &[
        Feature::Sqlite,
        Feature::LockSettings,
        Feature::SkuLocks,
        Feature::Gate,
    ],
    ..DATABASE
};

impl StrategyKind {
    /// Returns the strategy's properties.
    pub const fn spec(self) -> Spec {
        match self {
            Self::DbConditionalUpdate => Spec {
                features: &[Feature::Sqlite, Feature::DeductOnPayment],
                method: "One UPDATE that subtracts n only if available >= n",
                on_failure: "sales stop while the database is unavailable",
                use_case: "most sales, because it is simple and needs no extra server",
                ..DATABASE
            },
            Self::DbForUpdate => Spec {
                method: "SELECT … FOR UPDATE, then check and write",
                on_failure: "a paused holder blocks sales for 12 seconds",
                use_case: "business rules that a single UPDATE cannot express",
                ..DATABASE
            },
            Self::DbVersion => Spec {
                features: &[Feature::Sqlite, Feature::Gate],
                ordering: Ordering::Optimistic,
                method: "optimistic locking with a version column",
                on_failure: "sales stop while the database is unavailable",
                use_case: "sales with low contention",
                ..DATABASE
            },
            Self::DbAdvisory => Spec {
                features: &[],
                method: "an advisory lock: pg_advisory_xact_lock or GET_LOCK",
                on_failure: "the lock is released when its database connection closes",
                use_case: "locking across several tables without an extra server",
                ..DATABASE
            },
            Self::DbBuckets => Spec {
                features: &[Feature::Buckets],
                ordering: Ordering::Random,
                method: "several stock rows per SKU, of which SKIP LOCKED picks a free one",
                on_failure: "sales stop while the database is unavailable",
                use_case: "one hot SKU, when orders cannot be batched",
                ..DATABASE
            },
            Self::RedisLua => Spec {
                method: "a Lua script reserves stock in Redis, then the database writes the \
                    order",
                on_failure: "while Redis is unavailable the database sells alone; Redis is \
                    reconciled afterwards",
                use_case: "the largest traffic spikes, and asynchronous booking",
                ..GATE
            },
            Self::RedisWatch => Spec {
                ordering: Ordering::Optimistic,
                method: "WATCH, MULTI and EXEC reserve stock in Redis, then the database \
                    writes the order",
                on_failure: "while Redis is unavailable the database sells alone; Redis is \
                    reconciled afterwards",
                use_case: "benchmarking against redis-lua",
                ..GATE
            },
            Self::RedisSetNx => Spec {
                server: Some(Server::Redis),
                method: "SET NX with a lease, renewed by a watchdog and released by a Lua \
                    script",
                on_failure: "sales stop while Redis is unavailable; fencing rejects the writes \
                    of a stale holder",
                use_case: "reducing duplicate work in deployments that already run Redis",
                ..LOCK
            },
            Self::Redlock => Spec {
                server: Some(Server::Redlock),
                ordering: Ordering::Random,
                fencing: Fencing::Database,
                method: "SET NX on a majority of independent Redis servers",
                on_failure: "sales continue while a majority responds; the database issues the \
                    fencing tokens",
                use_case: "locks that must survive the failure of one Redis server",
                ..LOCK
            },
            Self::Rslock => Spec {
                server: Some(Server::Redlock),
                ordering: Ordering::Random,
                renewal: Renewal::None,
                fencing: Fencing::Database,
                method: "RedLock as implemented by the rslock crate",
                on_failure: "as for redlock, but every purchase waits for a hung server, and \
                    leases are not renewed",
                use_case: "benchmarking against redlock",
                ..LOCK
            },
            Self::Zookeeper => Spec {
                server: Some(Server::Zookeeper),
                method: "ephemeral sequential nodes, of which the lowest holds the lock",
                on_failure: "sales stop without a quorum; a dead holder keeps the lock until \
                    its session expires",
                use_case: "deployments that already run ZooKeeper",
                ..LOCK
            },
            Self::Etcd => Spec {
                server: Some(Server::Etcd),
                method: "keys attached to leases, of which the oldest holds the lock",
                on_failure: "sales stop without a quorum; a dead holder keeps the lock until \
                    its lease expires",
                use_case: "deployments that already run etcd",
                ..LOCK
            },
            Self::DbUniqueInsert => Spec {
                ordering: Ordering::Random,
                method: "a uniquely named row in a lock table, with a lease",
                on_failure: "sales stop while the database is unavailable",
                use_case: "distributed locking without an extra server",
                ..LOCK
            },
            Self::NoLock => Spec {
                family: Family::Control,
                ordering: Ordering::Random,
                renewal: Renewal::None,
                fencing: Fencing::Database,
                method: "no concurrency control",
                on_failure: "without fencing, it oversells even when nothing fails",
                use_case: "demonstrating why concurrency control is needed",
                ..LOCK
            },
        }
    }
}
