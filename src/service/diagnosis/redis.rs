//! Checks a Redis server.

use async_trait::async_trait;
use redis::aio::MultiplexedConnection;
use redis::{RedisResult, cmd};

use super::durability::{Replication, Settings, connect_redis, read_redis};
use super::monitor::{PROBE_TAG, Probe, ProbeResult};
use super::report::{Check, Report};
use crate::lock::redis::Master;

/// The gate's scripts use flags that older versions do not support.
const VERSION_MIN: &str = "7";
const GRANT: &str = "grant the ACL rules in docs/deployment.md";

/// Returns the calls in `ARGV` that the ACL denies. It writes nothing, but the shebang declares
/// that it may, so a server that is read-only, full or unable to persist refuses to run it.
const DENIED_CALLS: &str = "#!lua
    local denied = {}
    for _, call in ipairs(ARGV) do
        local words = {}
        for word in call:gmatch('%S+') do words[#words + 1] = word end
        if not redis.acl_check_cmd(unpack(words)) then denied[#denied + 1] = words[1] end
    end
    return denied";
/// A sample call of each command that locks need. `K` stands for a key.
const LOCK_CALLS: &str = "evalsha 0 0, script load 0, time, get K, set K 0, del K, expire K 0, \
    pexpire K 0, pttl K, hget K 0, hset K 0 0, hincrby K 0 0, lpop K, lpos K 0, lrem K 0 0, \
    rpush K 0";
/// The same for the gate, the booking queue and the event stream.
const GATE_CALLS: &str = "exists K, hdel K 0, hexists K 0, hgetall K, hkeys K, hlen K, hmget K 0, \
    watch K, unwatch, multi, exec, xadd K * 0 0, xlen K, xrange K - +, xgroup create K 0 0, \
    xreadgroup group 0 0 streams K 0, xautoclaim K 0 0 0 0, xpending K 0, xack K 0 0, xdel K 0, \
    persist K, unlink K, script exists 0";

/// How the service uses a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RedisUse {
    Standalone,
    ClusterNode,
    RedlockNode,
}

pub(crate) struct RedisProbe {
    pub server: Master,
    pub usage: RedisUse,
}

/// Returns whether the server is reachable and belongs to a Redis Cluster.
pub(crate) async fn is_cluster_node(server: &Master) -> bool {
    let settings = async { read_redis(&mut connect_redis(server).await?).await };
    settings
        .await
        .is_ok_and(|settings| settings.is_on("cluster_enabled"))
}

#[async_trait]
impl Probe for RedisProbe {
    async fn run(&self, report: &mut Report) -> ProbeResult {
        let mut connection = connect_redis(&self.server).await?;
        let settings = match read_redis(&mut connection).await {
            Err(error) if error.code() == Some("NOPERM") => {
                let problem = "its version and settings are unknown, because INFO is denied";
                report.warn(Check::Version, problem, GRANT);
                return Ok(self.check_permissions(&mut connection, report).await?);
            }
            settings => settings?,
        };

        report.pass(Check::Connectivity, "connected");
        report.version("Redis", settings.version.as_deref(), VERSION_MIN);
        check_durability(&settings, report);
        self.check_replication(&settings, report);
        self.check_topology(&settings, report);
        if settings.get("role") != Some("slave") {
            self.check_permissions(&mut connection, report).await?;
        }
        if settings.is_on("cluster_enabled") {
            check_cluster_state(&mut connection, report).await;
        }
        Ok(())
    }
}

impl RedisProbe {
    async fn check_permissions(
        &self,
        connection: &mut MultiplexedConnection,
        report: &mut Report,
    ) -> RedisResult<()> {
        let calls = match self.usage {
            RedisUse::RedlockNode => LOCK_CALLS.to_string(),
            RedisUse::Standalone | RedisUse::ClusterNode => format!("{LOCK_CALLS},{GATE_CALLS}"),
        };
        let calls = calls.replace('K', &format!("flashlock:{PROBE_TAG}"));
        let calls: Vec<&str> = calls.split(',').collect();
        let denied: RedisResult<Vec<String>> = cmd("eval")
            .arg(DENIED_CALLS)
            .arg(0)
            .arg(calls)
            .query_async(connection)
            .await;

        let check = Check::Permissions;
        match denied {
            Ok(denied) if denied.is_empty() => report.pass(check, "it accepts the commands"),
            Ok(denied) => report.fail(
                check,
                format!("its ACL denies {}", denied.join(", ")),
                GRANT,
            ),
            Err(error) => match error.code() {
                None => return Err(error),
                Some("NOPERM") => report.fail(check, error, GRANT),
                Some("ERR") => report.unknown(check, error),
                Some(_) => report.fail(
                    check,
                    format!("it rejects writes ({error})"),
                    "check its memory limit, its disk and its replicas",
                ),
            },
        }
        Ok(())
    }

    fn check_replication(&self, settings: &Settings, report: &mut Report) {
        let check = Check::Replication;
        if settings.get("role") == Some("slave") && self.usage != RedisUse::ClusterNode {
            return report.fail(check, "it is a read-only replica", "connect to the master");
        }
        match (settings.replication, self.usage) {
            (Replication::None, _) => report.pass(check, "no replica is connected"),
            (Replication::Unknown, _) => report.unknown(check, "the server does not report it"),
            (_, RedisUse::RedlockNode) => report.warn(
                check,
                "a failover to its replica can grant a lock twice",
                "run RedLock nodes without replicas",
            ),
            // Redis has no synchronous mode, so a warning would have no remedy.
            _ => report.pass(check, "asynchronous; a failover can lose recent writes"),
        }
    }

    fn check_topology(&self, settings: &Settings, report: &mut Report) {
        match (self.usage, settings.is_on("cluster_enabled")) {
            (RedisUse::Standalone, false) | (RedisUse::ClusterNode, true) => {}
            (RedisUse::Standalone, true) => report.fail(
                Check::Topology,
                "it is a Redis Cluster node, but was unreachable when the service started",
                "restart the service, and list several nodes in --redis-url",
            ),
            (RedisUse::ClusterNode, false) => report.fail(
                Check::Topology,
                "several URLs mean Redis Cluster, but this server is standalone",
                "give one URL, or a redis-sentinel:// URL",
            ),
            (RedisUse::RedlockNode, true) => report.fail(
                Check::Topology,
                "it is a Redis Cluster node",
                "list independent servers",
            ),
            (RedisUse::RedlockNode, false) => {
                report.exclusive_id = settings.get("run_id").map(String::from);
            }
        }
    }
}

fn check_durability(settings: &Settings, report: &mut Report) {
    let check = Check::Durability;
    match settings.get("maxmemory_policy").unwrap_or("unknown") {
        "noeviction" => {}
        policy => report.warn(
            check,
            format!("its maxmemory-policy is {policy}, so it may evict locks and stock counts"),
            "set maxmemory-policy to noeviction",
        ),
    }

    let remedy = "set appendonly to yes";
    match settings.get("aof_enabled") {
        Some("1") => report.pass(check, "it has an append-only file"),
        Some(_) => report.warn(check, "it loses locks when it restarts", remedy),
        None => report.warn(check, "its persistence is unknown", remedy),
    }
}

async fn check_cluster_state(connection: &mut MultiplexedConnection, report: &mut Report) {
    let info: RedisResult<String> = cmd("CLUSTER").arg("INFO").query_async(connection).await;
    match info {
        Ok(info) if info.contains("cluster_state:ok") => {
            report.pass(Check::Topology, "its Redis Cluster is up");
        }
        Ok(_) => report.fail(
            Check::Topology,
            "its Redis Cluster is down",
            "restore the masters that `redis-cli --cluster check` reports",
        ),
        Err(error) => report.unknown(Check::Topology, error),
    }
}
