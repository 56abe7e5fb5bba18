//! Checks a Redis server.

use std::collections::BTreeSet;

use async_trait::async_trait;
use flashlock_lock::redis::{Master, with_address};
use flashlock_platform::{PROBE_TAG, minimum};
use redis::aio::MultiplexedConnection;
use redis::{RedisResult, Value, cmd, from_redis_value_ref};

use super::data_loss::{self, Consequence};
use super::durability::{Replication, Settings, connect_redis, read_redis};
use super::monitor::{Probe, ProbeResult};
use super::report::{Check, Report, Status};
use crate::gate::{Replicas, SHARDS, replicas_key};
use crate::sink::{STREAM, STREAM_ENTRY_BYTES};

const GRANT: &str = "grant the ACL rules in docs/deployment.md";
/// What a cluster reports for a node that should announce a hostname, but has none.
const UNKNOWN_HOSTNAME: &str = "?";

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
/// The same for the gate and the booking queue.
const GATE_CALLS: &str = "exists K, hdel K 0, hexists K 0, hgetall K, hkeys K, hlen K, hmget K 0, \
    watch K, unwatch, multi, exec, xadd K * 0 0, xlen K, xrange K - +, xgroup create K 0 0, \
    xreadgroup group 0 0 streams K 0, xautoclaim K 0 0 0 0, xpending K 0, xack K 0 0, xdel K 0, \
    persist K, unlink K, script exists 0, wait 0 0";
/// The event stream needs these too.
const STREAM_CALLS: &str = "xinfo groups K, xtrim K maxlen 0";

/// How the service uses a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RedisUse {
    Standalone,
    ClusterNode,
    RedlockNode,
}

pub struct RedisProbe {
    pub server: Master,
    pub usage: RedisUse,
    /// The most entries of the event stream, if events go there.
    pub stream_max: Option<u64>,
    /// The number of replicas that a write must reach, if the options fix it.
    pub fixed_replicas: Option<u8>,
    pub accepts_data_loss: bool,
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
        self.check_node(&mut connection, report).await?;
        if self.usage == RedisUse::ClusterNode {
            self.check_other_masters(&mut connection, report).await;
        }
        Ok(())
    }
}

impl RedisProbe {
    async fn check_node(
        &self,
        connection: &mut MultiplexedConnection,
        report: &mut Report,
    ) -> ProbeResult {
        let settings = match read_redis(connection).await {
            Err(error) if error.code() == Some("NOPERM") => {
                let problem = "its version and settings are unknown, because INFO is denied";
                report.warn(Check::Version, problem, GRANT);
                return Ok(self.check_permissions(connection, report).await?);
            }
            settings => settings?,
        };

        report.pass(Check::Connectivity, "connected");
        report.version(settings.version.as_deref(), minimum::REDIS);
        self.check_durability(&settings, report);
        let replicas = self.read_replicas(connection, &settings).await;
        self.check_replication(&settings, replicas.as_ref(), report);
        self.check_topology(&settings, report);
        if settings.get("role") != Some("slave") {
            self.check_permissions(connection, report).await?;
        }
        if settings.is_on("cluster_enabled") {
            check_cluster_state(connection, report).await;
        }
        self.check_stream_memory(connection, &settings, report)
            .await;
        Ok(())
    }

    /// Adds the problems of the cluster's other masters, which serve traffic whether or not the
    /// options list them.
    async fn check_other_masters(
        &self,
        connection: &mut MultiplexedConnection,
        report: &mut Report,
    ) {
        let slots = cmd("CLUSTER").arg("SLOTS").query_async(connection).await;
        let slots: Vec<Vec<Value>> = slots.unwrap_or_default();
        let masters: BTreeSet<_> = slots.iter().filter_map(|range| master_of(range)).collect();
        let mut addresses = BTreeSet::new();
        for ClusterMaster { host, port, id } in masters {
            let mut server = self.server.clone();
            server.info = with_address(&server.info, host.clone(), port);
            let address = server.info.addr().to_string();
            if host == UNKNOWN_HOSTNAME || !addresses.insert(address.clone()) {
                report.fail(
                    Check::Topology,
                    format!("the master {id} announces no address of its own"),
                    "set cluster-preferred-endpoint-type to ip, or to hostname with a \
                     cluster-announce-hostname on every node",
                );
                continue;
            }
            if server.info.addr() == self.server.info.addr() {
                continue;
            }

            let mut own = Report::default();
            let check = async {
                self.check_node(&mut connect_redis(&server).await?, &mut own)
                    .await
            };
            if let Err(error) = check.await {
                own.unreachable(error);
            }
            for mut finding in own
                .findings
                .into_iter()
                .filter(|it| it.status >= Status::Warning)
            {
                finding.message = format!("the master {address}: {}", finding.message);
                report.findings.push(finding);
            }
        }
    }

    /// A full Redis refuses reservations and locks too, and reading a stream frees nothing.
    async fn check_stream_memory(
        &self,
        connection: &mut MultiplexedConnection,
        settings: &Settings,
        report: &mut Report,
    ) {
        let (Some(entries_max), Some(limit @ 1..)) =
            (self.stream_max, settings.number("maxmemory"))
        else {
            return;
        };
        // In a cluster, the other nodes reply with a redirection.
        let Ok(entries) = cmd("XLEN").arg(STREAM).query_async::<u64>(connection).await else {
            return;
        };
        let growth = entries_max.saturating_sub(entries) * STREAM_ENTRY_BYTES;
        if growth > 0 && settings.number("used_memory").unwrap_or(0) + growth > limit {
            report.warn(
                Check::Capacity,
                format!(
                    "the event stream can grow to {} MB, which does not fit into its maxmemory of {} MB",
                    entries_max * STREAM_ENTRY_BYTES / 1_000_000,
                    limit / 1_000_000
                ),
                "lower --event-stream-max, or raise maxmemory",
            );
        }
    }

    async fn check_permissions(
        &self,
        connection: &mut MultiplexedConnection,
        report: &mut Report,
    ) -> RedisResult<()> {
        let calls = match self.usage {
            RedisUse::RedlockNode => LOCK_CALLS.to_string(),
            _ if self.stream_max.is_some() => format!("{LOCK_CALLS},{GATE_CALLS},{STREAM_CALLS}"),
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

    fn consequence(&self) -> Consequence {
        match self.stream_max {
            _ if self.accepts_data_loss => Consequence::Accepted,
            Some(_) => Consequence::RefusesAll,
            None => Consequence::RefusesAsync,
        }
    }

    fn check_durability(&self, settings: &Settings, report: &mut Report) {
        let has_queues =
            self.usage != RedisUse::RedlockNode && settings.get("role") != Some("slave");
        let consequence = self.consequence();

        let check = Check::Durability;
        let risk = data_loss::in_eviction(settings).filter(|_| has_queues);
        match (risk, settings.get("maxmemory_policy").unwrap_or("unknown")) {
            (Some(risk), _) => risk.add_to(report, consequence),
            (None, "noeviction") => {}
            (None, policy) => report.warn(
                check,
                format!("its maxmemory-policy is {policy}, so it may evict locks"),
                "set maxmemory-policy to noeviction",
            ),
        }

        let remedy = "set appendonly to yes";
        let risk = data_loss::in_restart(settings).filter(|_| has_queues);
        match (risk, settings.get("aof_enabled")) {
            (Some(risk), _) => risk.add_to(report, consequence),
            (None, Some("1")) => report.pass(check, "it has an append-only file"),
            (None, Some(_)) => report.warn(check, "it loses its keys when it restarts", remedy),
            (None, None) => report.warn(check, "its persistence is unknown", remedy),
        }
    }

    /// Reads a master's replicas as a purchase does. A cluster's node redirects the keys of the others.
    async fn read_replicas(
        &self,
        connection: &mut MultiplexedConnection,
        settings: &Settings,
    ) -> Option<Replicas> {
        if self.fixed_replicas == Some(0) || settings.get("role") != Some("master") {
            return None;
        }
        for shard in 0..SHARDS {
            let key = replicas_key(settings.is_on("cluster_enabled"), shard);
            match Replicas::read(connection, &key, self.fixed_replicas).await {
                Err(error) if error.redirect_node().is_some() => {}
                read => return read.ok(),
            }
        }
        None
    }

    fn check_replication(
        &self,
        settings: &Settings,
        replicas: Option<&Replicas>,
        report: &mut Report,
    ) {
        let check = Check::Replication;
        if settings.get("role") == Some("slave") && self.usage != RedisUse::ClusterNode {
            return report.fail(check, "it is a read-only replica", "connect to the master");
        }
        if let Some(risk) = replicas.and_then(data_loss::in_wait) {
            return risk.add_to(report, self.consequence());
        }
        if let Some(missing) = replicas.and_then(|it| it.missing.as_ref()) {
            let problem = format!(
                "async purchases and stream events stop, because {}",
                missing.problem
            );
            return match self.stream_max {
                Some(_) => report.fail(check, problem, &missing.remedy),
                None => report.warn(check, problem, &missing.remedy),
            };
        }
        match (settings.replication, self.usage) {
            (Replication::None, _) => report.pass(check, "no replica is connected"),
            (Replication::Unknown, _) => report.unknown(check, "the server does not report it"),
            (_, RedisUse::RedlockNode) => report.warn(
                check,
                "a failover to its replica can grant a lock twice",
                "run RedLock nodes without replicas",
            ),
            // A lock does not wait for the replicas, and its guard covers a failover.
            _ => report.pass(check, "a replica is connected"),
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

/// A master in the reply to `CLUSTER SLOTS`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ClusterMaster {
    /// Empty if the master is on the host that replied.
    host: String,
    port: u16,
    id: String,
}

fn master_of(range: &[Value]) -> Option<ClusterMaster> {
    let node = range.get(2)?.as_sequence()?;
    let host: Option<String> = from_redis_value_ref(node.first()?).ok()?;
    Some(ClusterMaster {
        host: host.unwrap_or_default(),
        port: from_redis_value_ref(node.get(1)?).ok()?,
        id: from_redis_value_ref(node.get(2)?).ok()?,
    })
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
