//! The operations with which faults change and observe the lock servers.

use std::time::Duration;

use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::server::says;
use flashlock_lab::{LabError, Node};
use futures::future::{join_all, try_join_all};
use tokio::time::sleep;
use zookeeper_client::Client;

use super::FaultTestbed;

/// Prints the owner of the lock or, for a gate, the key of its reservations if there are any.
const REDIS_HOLDER: &str = r#"
    redis-cli -h $IP mget "flashlock:lock:{$ACTIVITY}:lock" "flashlock:rslock:$ACTIVITY"
    redis-cli -h $IP --scan --pattern "flashlock:*$ACTIVITY:holds""#;

/// Prints the creation revision of the lock's oldest key, which identifies the holder.
const ETCD_HOLDER: &str = r#"key=$(printf %s "flashlock:lock:$ACTIVITY/" | base64 -w0)
    end=$(printf %s "flashlock:lock:${ACTIVITY}0" | base64 -w0)
    curl -fs http://$IP:$GRPC_PORT/v3/kv/range \
        -d "{\"key\":\"$key\",\"range_end\":\"$end\",\"sort_target\":\"CREATE\",\"limit\":1}" |
        grep -o '"create_revision":"[0-9]*"'; true"#;

impl FaultTestbed {
    /// Runs a shell command in the environment of lock server `n`, with `$ACTIVITY` set.
    pub async fn on_lock(&self, n: usize, line: &str) -> Result<String, LabError> {
        self.lock_servers[n]
            .sh_with(line, &[("ACTIVITY", self.current.key_name.clone())])
            .await
    }

    /// Like [`Self::on_lock`], for a server that is not running.
    pub async fn beside_lock(&self, n: usize, line: &str) -> Result<String, LabError> {
        self.lock_servers[n]
            .sh_at_rest(line, &[("ACTIVITY", self.current.key_name.clone())])
            .await
    }

    /// Runs a shell command in the replica's environment, with `$ACTIVITY` and `$MASTER` set. Does
    /// nothing if there is no replica.
    pub async fn on_replica(&self, line: &str) -> Result<String, LabError> {
        let Some(replica) = &self.all.servers.replica else {
            return Ok(String::new());
        };
        let master = self.lock_servers[0].ip.to_string();
        replica
            .sh_with(
                line,
                &[
                    ("ACTIVITY", self.current.key_name.clone()),
                    ("MASTER", master),
                ],
            )
            .await
    }

    /// Describes how many lock servers have exited.
    pub(crate) fn dead(&self) -> String {
        let dead = self
            .lock_servers
            .iter()
            .filter(|node| node.process.ended().is_some())
            .count();
        format!("{dead} of {} dead", self.lock_servers.len())
    }

    /// Fails unless the victim's request took effect by creating a lock, a reservation or an order.
    pub(crate) async fn check_done(&self) -> Result<(), LabError> {
        let order = "SELECT id FROM orders WHERE activity_id = $1 AND user_id = 'victim'";
        match (self.holder().await? + &self.ask(order).await?).trim() {
            "" => Err(std::io::Error::other("the victim's request had no effect").into()),
            _ => Ok(()),
        }
    }

    /// Queries the servers for a string that identifies the lock's current holder.
    pub(crate) async fn holder(&self) -> Result<String, LabError> {
        if self.lock_servers.is_empty() {
            return self
                .ask("SELECT CONCAT(owner, '') FROM lock_lease WHERE name = $1 AND owner <> ''")
                .await;
        }
        if let Some(zookeeper) = &self.zookeeper {
            return Ok(self
                .nodes(zookeeper)
                .await?
                .into_iter()
                .next()
                .unwrap_or_default());
        }
        let query = if self.lock_servers[0].kind.name == ETCD.name {
            ETCD_HOLDER
        } else {
            REDIS_HOLDER
        };
        let all = (0..self.lock_servers.len()).map(|n| self.on_lock(n, query));
        Ok(try_join_all(all).await?.concat().replace('\n', " "))
    }

    /// Returns the ZooKeeper paths of the holder and the waiters, in queue order.
    async fn nodes(&self, zookeeper: &Client) -> Result<Vec<String>, LabError> {
        let directory = format!("/flashlock/{}", self.current.key_name);
        let mut nodes = zookeeper
            .list_children(&directory)
            .await
            .map_err(LabError::other)?;
        nodes.sort_by_key(|name| name.rsplit('-').next().map(String::from));
        Ok(nodes
            .into_iter()
            .map(|name| format!("{directory}/{name}"))
            .collect())
    }

    /// Deletes the holder's ZooKeeper node, if there is one.
    pub(crate) async fn delete_holder(&self) -> Result<(), LabError> {
        let Some(zookeeper) = &self.zookeeper else {
            return Ok(());
        };
        match self.nodes(zookeeper).await?.first() {
            Some(node) => zookeeper.delete(node, None).await.map_err(LabError::other),
            None => Ok(()),
        }
    }

    /// Waits until ZooKeeper has a leader and returns its index in `lock_servers`.
    pub(crate) async fn leader(&self) -> usize {
        loop {
            let facts = join_all(self.lock_servers.iter().map(Node::facts)).await;
            if let Some(leader) = facts
                .iter()
                .position(|facts| says(facts, "zk_server_state") == "leader")
            {
                return leader;
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Returns the servers whose clocks decide when a lease expires.
    pub fn clocked(&self) -> &[Node] {
        if self.lock_servers.is_empty() {
            std::slice::from_ref(&self.database)
        } else {
            &self.lock_servers
        }
    }

    /// Describes how many minutes the lock servers' clocks are ahead of the local clock.
    pub(crate) async fn clocks(&self) -> Result<String, LabError> {
        let unix_s = if let Some(zookeeper) = &self.zookeeper {
            // ZooKeeper reveals its clock in the modification time of a node.
            let written = zookeeper
                .set_data("/flashlock", b"", None)
                .await
                .map_err(LabError::other)?;
            vec![(written.mtime / 1000).to_string()]
        } else if self.lock_servers.is_empty() {
            vec![self.database_clock().await?]
        } else {
            try_join_all(
                self.lock_servers
                    .iter()
                    .map(|node| node.sh("redis-cli -h $IP time | head -n 1")),
            )
            .await?
        };
        Ok(format!(
            "{:?} minutes ahead",
            unix_s
                .iter()
                .map(|unix_s| minutes_ahead(unix_s))
                .collect::<Vec<i64>>()
        ))
    }

    /// Describes how many minutes the victim's clock is ahead, according to its `Date` header.
    pub(crate) async fn victim_clock(&self) -> Result<String, LabError> {
        let query = r#"date +%s -d "$(curl -si http://$IP:$SERVICE_PORT/healthz |
            tr -d '\r' | sed -n 's/^date: //p')""#;
        Ok(format!(
            "{} minutes ahead",
            minutes_ahead(&self.victim.sh(query).await?)
        ))
    }

    /// Advances the wall clocks of `nodes` by one minute.
    pub(crate) async fn step_clocks(&self, nodes: &[Node]) -> Result<(), LabError> {
        let step = "echo $(($(cat ahead_s || echo 0) + 60)) >ahead_s";
        try_join_all(nodes.iter().map(|node| node.sh(step))).await?;
        Ok(())
    }
}

/// Returns how many minutes a time in Unix seconds is ahead of the local clock.
fn minutes_ahead(unix_s: &str) -> i64 {
    (unix_s.trim().parse().unwrap_or(0) - jiff::Timestamp::now().as_second() + 30) / 60
}
