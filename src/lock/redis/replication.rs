//! Defines what counts as a replica of a Redis master. The lock and the service share this rule.

use std::collections::BTreeMap;

use redis::{InfoDict, Value};

/// A healthy replica acknowledges once a second.
const LAG_MAX_S: u64 = 1;

/// What a master reports in `INFO replication`.
#[derive(Debug)]
pub struct Replication {
    /// The id of the master's replication stream.
    pub id: String,
    /// The id of the master that this one replicated before its promotion.
    pub previous_id: String,
    /// The distinct replicas that are online, and that a failover could promote.
    pub online: usize,
    /// Those of them that have acknowledged recently.
    pub responsive: usize,
}

impl Replication {
    /// Parses the reply to `INFO`. Returns `None` unless it is that of a master.
    pub fn of_master(info: &str) -> Option<Self> {
        let info = InfoDict::new(info);
        info.get::<String>("role").filter(|role| role == "master")?;

        let clients = (0..).map_while(|n| info.get::<String>(&format!("slave{n}")));
        let mut replicas: Vec<Replica> = Vec::new();
        for replica in clients.filter_map(|fields| Replica::parse(&fields)) {
            // After a replica has reconnected, the master lists its old connection first, for a minute.
            // Two connections that both respond are two replicas behind one address.
            replicas.retain(|older| older.address != replica.address || older.is_responsive);
            replicas.push(replica);
        }
        Some(Self {
            id: info.get("master_replid").unwrap_or_default(),
            previous_id: info.get("master_replid2").unwrap_or_default(),
            online: replicas.len(),
            responsive: replicas.iter().filter(|it| it.is_responsive).count(),
        })
    }
}

struct Replica {
    address: String,
    is_responsive: bool,
}

impl Replica {
    /// Parses `ip=…,port=6379,state=online,offset=…,lag=0`. A client that is still loading, or that has
    /// no port, such as a backup tool, cannot be promoted.
    fn parse(fields: &str) -> Option<Self> {
        let pairs = fields.split(',').filter_map(|it| it.split_once('='));
        let fields: BTreeMap<_, _> = pairs.collect();
        let port = *fields.get("port")?;
        if *fields.get("state")? != "online" || port == "0" {
            return None;
        }
        Some(Self {
            address: format!("{}:{port}", fields.get("ip")?),
            is_responsive: fields.get("lag")?.parse::<u64>().ok()? <= LAG_MAX_S,
        })
    }
}

/// Returns whether a master's reply to `WAIT` shows that it lacks that command, or denies it.
pub fn lacks_wait(reply: &Value) -> bool {
    matches!(reply, Value::ServerError(error) if matches!(error.code(), "ERR" | "NOPERM"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_distinct_replicas_that_can_be_promoted_count() {
        let info = "role:master\n\
            slave0:ip=10.0.0.1,port=6379,state=online,offset=1,lag=40\n\
            slave1:ip=10.0.0.1,port=6379,state=online,offset=9,lag=0\n\
            slave2:ip=10.0.0.1,port=6380,state=online,offset=1,lag=40\n\
            slave3:ip=10.0.0.2,port=0,state=online,offset=0,lag=0\n\
            slave4:ip=10.0.0.3,port=6379,state=send_bulk,offset=0,lag=0\n\
            slave5:ip=10.0.0.1,port=6379,state=online,offset=9,lag=1\n";
        let replication = Replication::of_master(info).unwrap();
        assert_eq!([replication.online, replication.responsive], [3, 2]);
        assert!(Replication::of_master("role:slave\n").is_none());
    }
}
