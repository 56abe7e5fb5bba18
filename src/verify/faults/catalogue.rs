//! The faults that apply to each backend. Hooks that rely on the key names of flashlock's own locks
//! are replaced.

use std::io;

use flashlock_lab::LabError;
use flashlock_lab::adapter::protocol::{Backend, Capabilities};
use flashlock_lab::proxy::{self, Proxy};
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::fault::catalogue::{
    clock, consensus, database, network, process, redis_data, redis_nodes,
};
use flashlock_trial::fault::{Fault, FaultTestbed};
use serde::{Deserialize, Serialize};
use zookeeper_client::Client;

use crate::znodes;

/// One fault with one guard.
#[derive(Debug, Clone, Copy)]
pub struct Scenario {
    pub fault: &'static Fault,
    pub guard: Guard,
    pub risk: Risk,
    /// The strategy whose lock the adapter replaces.
    pub(super) strategy: StrategyKind,
    pub(super) course: Course,
}

/// Why a correct lock can oversell under a fault, unless its writes are fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Risk {
    None,
    LeaseExpiry,
    StateLoss,
}

/// What usually happens to the victim's lock. It determines the lease and the fault's duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Course {
    Expires,
    IsRenewed,
    /// The victim loses the reply to the first command of its `acquire`.
    IsUncertain,
    IsErased,
    Survives,
}

impl Scenario {
    /// Returns the name in the scenario's journal, `FAULT.STRATEGY.GUARD.POINT`.
    pub fn name(&self) -> String {
        format!(
            "{}.{}.{}.{}",
            self.fault.name,
            self.strategy,
            self.guard,
            self.point()
        )
    }

    pub(crate) fn steps_adapter_clock(&self) -> bool {
        self.fault.name == clock::CLOCK_STEP_SERVICE.name
    }

    pub(super) fn point(&self) -> &'static str {
        match self.course {
            Course::IsUncertain => "grant",
            _ => "write",
        }
    }

    pub(super) fn lease_ms(&self, usual_ms: u64) -> u64 {
        match self.course {
            Course::Expires | Course::IsRenewed | Course::IsUncertain => usual_ms,
            Course::IsErased | Course::Survives => super::LONG_LEASE_MS,
        }
    }
}

/// Returns each fault that applies to a library, without and with a fence.
pub(crate) fn scenarios(backend: Backend, capabilities: Capabilities) -> Vec<Scenario> {
    use Course::{Expires, IsErased, IsRenewed, IsUncertain, Survives};
    use Risk::{LeaseExpiry, StateLoss};

    let strategy = match backend {
        Backend::Redis | Backend::RedisReplica | Backend::RedisSentinel | Backend::RedisCluster => {
            StrategyKind::RedisSetNx
        }
        Backend::Redlock => StrategyKind::Redlock,
        Backend::Zookeeper => StrategyKind::Zookeeper,
        Backend::Etcd => StrategyKind::Etcd,
        Backend::Postgres | Backend::Mysql => StrategyKind::DbUniqueInsert,
    };
    let mut all = Vec::new();
    let mut add = |fault, course, risk| {
        for guard in [Guard::None, Guard::Fence] {
            all.push(Scenario {
                fault,
                guard,
                risk,
                strategy,
                course,
            });
        }
    };

    add(&process::HOLDER_PAUSE, Expires, LeaseExpiry);
    add(&PARTITION, Expires, LeaseExpiry);
    if capabilities.renewal {
        add(&LONG_WORK, IsRenewed, LeaseExpiry);
        add(&RENEWAL_FAILURE, IsRenewed, LeaseExpiry);
    } else {
        add(&LONG_WORK, Expires, LeaseExpiry);
    }
    add(&REPLY_DROP, IsUncertain, Risk::None);
    add(&process::HOLDER_KILL, Expires, Risk::None);
    add(&clock::CLOCK_STEP_SERVICE, Survives, LeaseExpiry);

    match backend {
        Backend::Redis => {
            add(&clock::CLOCK_STEP, IsErased, StateLoss);
            add(&redis_data::SCRIPT_FLUSH, Survives, Risk::None);
            add(&redis_nodes::NODE_HANG, Survives, Risk::None);
            add(&FLUSH, IsErased, StateLoss);
            add(&EVICTION, IsErased, StateLoss);
            add(&AOF_TAIL, IsErased, StateLoss);
            add(&FAILOVER, Survives, Risk::None);
            add(&STALE_FAILOVER, IsErased, StateLoss);
        }
        // The check `failover` promotes the replicas.
        Backend::RedisReplica | Backend::RedisSentinel | Backend::RedisCluster => {}
        Backend::Redlock => {
            add(&clock::CLOCK_STEP, IsErased, StateLoss);
            add(&clock::CLOCK_STEP_MINORITY, Survives, StateLoss);
            add(&redis_data::SCRIPT_FLUSH, Survives, Risk::None);
            add(&redis_nodes::NODE_HANG, Survives, Risk::None);
            add(&EVICTION, Survives, StateLoss);
            add(&AOF_TAIL, Survives, StateLoss);
            add(&AMNESIA, IsErased, StateLoss);
            add(&redis_nodes::REDLOCK_MAJORITY, Survives, StateLoss);
            add(&redis_nodes::REDLOCK_MINORITY, Survives, Risk::None);
        }
        Backend::Zookeeper => {
            add(&ZOOKEEPER_CLOCK_STEP, Survives, StateLoss);
            add(&ZNODE_DELETED, IsErased, StateLoss);
            add(&consensus::ZK_LEADER_KILL, Survives, LeaseExpiry);
        }
        // The clock of etcd cannot be stepped, because Go does not read it through the C library.
        Backend::Etcd => {}
        Backend::Postgres | Backend::Mysql => {
            add(&clock::CLOCK_STEP, IsErased, StateLoss);
            add(&database::DB_RESTART, Survives, StateLoss);
        }
    }
    all
}

const PARTITION: Fault = Fault {
    witness: |testbed| Box::pin(disrupted_proxies(testbed)),
    ..network::LOCK_BLACKHOLE
};

const LONG_WORK: Fault = Fault {
    witness: |testbed| {
        Box::pin(async {
            Ok(format!(
                "held for {} s",
                testbed.current.held_since.elapsed().as_secs()
            ))
        })
    },
    ..process::LONG_WORK
};

const RENEWAL_FAILURE: Fault = Fault {
    witness: PARTITION.witness,
    strike: |testbed| Box::pin(drop_renewal(testbed)),
    ..network::RENEWAL_FAIL_ONCE
};

const REPLY_DROP: Fault = Fault {
    witness: PARTITION.witness,
    strike: |testbed| {
        Box::pin(async {
            testbed.cut();
            Ok(())
        })
    },
    ..network::REPLY_DROP
};

const FLUSH: Fault = Fault {
    strike: |testbed| Box::pin(on_first_server(testbed, "redis-cli -h $IP flushall")),
    ..redis_data::REDIS_EMPTY
};

const EVICT_ALL: &str = r#"cli="redis-cli -h $IP"
    $cli config set maxmemory-policy allkeys-random maxmemory 1
    while $cli info keyspace | grep -q keys=; do sleep 0.01; done
    $cli config set maxmemory-policy noeviction maxmemory 0"#;

const EVICTION: Fault = Fault {
    strike: |testbed| Box::pin(on_first_server(testbed, EVICT_ALL)),
    ..redis_data::EVICTION
};

const AOF_TAIL: Fault = Fault {
    prepare: |testbed| {
        Box::pin(on_first_server(
            testbed,
            "stat -c '%s %n' appendonlydir/*.incr.aof >log_end",
        ))
    },
    strike: |testbed| {
        Box::pin(async {
            testbed.lock_servers[0].process.kill();
            testbed
                .beside_lock(0, "truncate -s $(tail -n 1 log_end)")
                .await?;
            testbed.lock_servers[0].restart().await
        })
    },
    ..redis_data::REDIS_KILL_AOF_TAIL
};

const AMNESIA: Fault = Fault {
    witness: AOF_TAIL.witness,
    ..redis_nodes::REDLOCK_AMNESIA
};

/// Waits until the replica has received all earlier writes.
const REPLICATE: &str = r"printf 'INCR replicated\nWAIT 1 0\n' | redis-cli -h $IP";

const FAILOVER: Fault = Fault {
    prepare: |testbed| Box::pin(on_first_server(testbed, REPLICATE)),
    strike: |testbed| {
        Box::pin(async {
            on_first_server(testbed, REPLICATE).await?;
            redis_data::promote_replica(testbed).await
        })
    },
    ..redis_data::REDIS_FAILOVER
};

const STALE_FAILOVER: Fault = Fault {
    prepare: |testbed| {
        Box::pin(async {
            on_first_server(testbed, REPLICATE).await?;
            // Pointing the replica at a closed port stops replication but keeps its data.
            testbed
                .on_replica("redis-cli -h $IP replicaof $IP 1")
                .await
                .map(drop)
        })
    },
    strike: |testbed| Box::pin(redis_data::promote_replica(testbed)),
    ..redis_data::REDIS_FAILOVER_STALE
};

const ZOOKEEPER_CLOCK_STEP: Fault = Fault {
    witness: |testbed| {
        Box::pin(async {
            let written = zookeeper(testbed).set_data("/", b"", None).await;
            let ahead_ms =
                written.map_err(io::Error::other)?.mtime - jiff::Timestamp::now().as_millisecond();
            Ok(format!("{} minutes ahead", (ahead_ms + 30_000) / 60_000))
        })
    },
    ..clock::CLOCK_STEP
};

const ZNODE_DELETED: Fault = Fault {
    witness: |testbed| Box::pin(async { Ok(ephemeral_nodes(testbed).await?.join(" ")) }),
    strike: |testbed| {
        Box::pin(async {
            for path in ephemeral_nodes(testbed).await? {
                zookeeper(testbed)
                    .delete(&path, None)
                    .await
                    .map_err(io::Error::other)?;
            }
            Ok(())
        })
    },
    ..consensus::ZK_NODE_DELETED
};

async fn on_first_server(testbed: &FaultTestbed, command: &str) -> Result<(), LabError> {
    testbed.on_lock(0, command).await.map(drop)
}

async fn disrupted_proxies(testbed: &FaultTestbed) -> Result<String, LabError> {
    let disrupted = testbed
        .lock_taps
        .iter()
        .filter(|proxy| proxy.is_cut() || proxy.is_silent());
    Ok(format!("{} connections disrupted", disrupted.count()))
}

/// Drops the next message to the lock servers. An idle holder sends only renewals.
async fn drop_renewal(testbed: &FaultTestbed) -> Result<(), LabError> {
    proxy::hold_any_request(&testbed.lock_taps).await;
    testbed.lock_taps.iter().for_each(Proxy::cut);
    Ok(())
}

fn zookeeper(testbed: &FaultTestbed) -> &Client {
    testbed
        .zookeeper
        .as_ref()
        .expect("the backend is ZooKeeper")
}

async fn ephemeral_nodes(testbed: &FaultTestbed) -> io::Result<Vec<String>> {
    let nodes = znodes::ephemeral(zookeeper(testbed), |_| true).await;
    nodes.map_err(io::Error::other)
}
