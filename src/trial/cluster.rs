//! Fails the node on which a replicated lock server depends.

use flashlock_lab::server::{etcd, redis, zookeeper};
use flashlock_lab::{LabError, Node, partition};

use crate::definition::Failure;

const MASTER_ADDRESS: &str =
    "redis-cli -h $IP -p $SENTINEL_PORT sentinel get-master-addr-by-name flashlock | head -n 1";
const FIRST_SLOT_MASTER: &str = "redis-cli -h $IP cluster nodes | awk '/ 0-/ { print $2 }'";
const ROLE: &str = "redis-cli -h $IP role | head -n 1";

/// The nodes of Redis with Sentinel, of a Redis Cluster, of RedLock, of ZooKeeper or of etcd.
#[derive(Debug, Clone, Copy)]
pub struct Cluster<'a>(pub &'a [Node]);

impl<'a> Cluster<'a> {
    /// Returns the leader or the master. Of RedLock and of a new Redis Cluster, it returns the first node.
    pub async fn primary(self) -> Result<&'a Node, LabError> {
        if !self.has_sentinels() {
            return Ok(&self.0[self.leader().await?.unwrap_or(0)]);
        }
        for node in self.responsive() {
            if node.sh(ROLE).await?.trim() == "master" {
                return Ok(node);
            }
        }
        Err(LabError::other("Redis has no master"))
    }

    /// Describes the servers so that only a completed failover changes the result, if they need one.
    pub async fn describe(self) -> Result<String, LabError> {
        if self.has_sentinels() {
            return self.describe_master(MASTER_ADDRESS).await;
        }
        if self.0[0].kind.name == redis::CLUSTER.name {
            return self.describe_master(FIRST_SLOT_MASTER).await;
        }
        Ok(match self.leader().await? {
            Some(index) => format!("node {index} leads"),
            None => format!("node 0: {}", self.0[0].describe_state()),
        })
    }

    /// Kills the frozen nodes, which thereby never act on their outdated state.
    pub fn kill_frozen(self) {
        for node in self.0.iter().filter(|node| node.process.is_paused()) {
            node.process.kill();
        }
    }

    fn has_sentinels(self) -> bool {
        self.0[0].kind.has_sentinels()
    }

    fn responsive(self) -> impl Iterator<Item = &'a Node> {
        let nodes = self.0.iter();
        nodes.filter(|node| node.is_running() && !node.process.is_paused())
    }

    /// `query` prints the address of the master.
    async fn describe_master(self, query: &str) -> Result<String, LabError> {
        let node = self.responsive().next();
        let node = node.ok_or_else(|| LabError::other("no node of Redis is running"))?;
        Ok(format!("the master is {}", node.sh(query).await?.trim()))
    }

    /// Returns the index of the leader, if the servers elect one.
    async fn leader(self) -> Result<Option<usize>, LabError> {
        let mut kinds = [&zookeeper::CONSENSUS, &etcd::CONSENSUS].into_iter();
        match kinds.find(|consensus| consensus.kind.option == self.0[0].kind.option) {
            Some(consensus) => partition::leader(consensus, self.0).await.map(Some),
            None => Ok(None),
        }
    }
}

/// Kills or freezes `node`, together with its sentinel if it has one.
pub async fn fail(node: &Node, failure: Failure) {
    match failure {
        // Waiting for the processes to exit can take a second, which would count as an outage.
        Failure::Killed => node.process.start_kill(),
        Failure::Frozen => node.process.pause().await,
    }
}
