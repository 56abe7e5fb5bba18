//! Fails and restores the node on which a replicated lock server depends.

use flashlock_lab::server::{etcd, zookeeper};
use flashlock_lab::{LabError, Node, partition};

use crate::metrics::outage::Failure;

const MASTER_ADDRESS: &str =
    "redis-cli -h $IP -p $SENTINEL_PORT sentinel get-master-addr-by-name flashlock | head -n 1";
const ROLE: &str = "redis-cli -h $IP role | head -n 1";

/// Makes a restarted Redis a replica of `$MASTER`, and waits until every sentinel could promote it.
/// The sentinels would demote it too, but it would accept writes until then.
const REJOIN: &str = r#"set -e
    redis-cli -e -h $IP replicaof $MASTER $REDIS_PORT
    until [ $(redis-cli -h $MASTER info replication | grep -c state=online) = 2 ]
    do sleep 0.1; done
    ask() { redis-cli -h $ip -p $SENTINEL_PORT sentinel $1 flashlock; }
    for ip in $ALL; do
        until ask get-master-addr-by-name | grep -qFx $MASTER && ask ckquorum | grep -q 'OK 3' &&
            ! ask replicas | grep -qE 's_down|disconnected'
        do sleep 0.1; done
    done"#;

/// The nodes of Redis with Sentinel, of RedLock, of ZooKeeper or of etcd.
#[derive(Debug, Clone, Copy)]
pub struct Cluster<'a>(pub &'a [Node]);

impl<'a> Cluster<'a> {
    /// Returns the leader or the master. The nodes of RedLock are equal, so it returns the first.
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
            return Ok(format!("the master is {}", self.master_address().await?));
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

    /// Restarts the failed node, if there is one, and waits until the cluster could lose another.
    pub async fn restore(self) -> Result<(), LabError> {
        self.kill_frozen();
        let Some(failed) = self.0.iter().find(|node| !node.is_running()) else {
            return Ok(());
        };
        if !self.has_sentinels() {
            return failed.restart().await;
        }
        let master = self.master_address().await?;
        failed.restart().await?;
        failed.sh_with(REJOIN, &[("MASTER", master)]).await?;
        Ok(())
    }

    fn has_sentinels(self) -> bool {
        self.0[0].kind.has_sentinels()
    }

    fn responsive(self) -> impl Iterator<Item = &'a Node> {
        let nodes = self.0.iter();
        nodes.filter(|node| node.is_running() && !node.process.is_paused())
    }

    async fn master_address(self) -> Result<String, LabError> {
        let node = self.responsive().next();
        let node = node.ok_or_else(|| LabError::other("no sentinel is running"))?;
        Ok(node.sh(MASTER_ADDRESS).await?.trim().to_string())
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
