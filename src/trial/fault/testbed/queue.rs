//! The operations on the Redis queue of an activity with async booking, and on its consumers.

use std::time::Duration;

use flashlock_lab::{LabError, Node};
use flashlock_service::gate::shard;
use tokio::time::sleep;

use super::FaultTestbed;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl FaultTestbed {
    /// Starts the consumer that no fault targets, which is the topology's last process.
    pub(crate) async fn start_consumer(&self) -> Result<(), LabError> {
        match self.all.processes.last() {
            Some(consumer) if !consumer.is_running() => consumer.restart().await,
            _ => Ok(()),
        }
    }

    /// Returns all Redis nodes. A replica comes after its master.
    pub fn redis_nodes(&self) -> impl Iterator<Item = &Node> {
        self.lock_servers.iter().chain(&self.all.servers.replica)
    }

    /// Waits until a node serves the queue, and returns it.
    pub(crate) async fn queue_master(&self) -> &Node {
        loop {
            for node in self.redis_nodes() {
                if self.depth(node).await.is_some() {
                    return node;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs a shell command on [`Self::queue_master`], with the queue's key in `$QUEUE`.
    pub(crate) async fn on_queue(&self, command: &str) -> Result<String, LabError> {
        self.run_on(self.queue_master().await, command).await
    }

    pub(crate) async fn wait_for_depth(&self, entries: usize) {
        let master = self.queue_master().await;
        while self.depth(master).await != Some(entries) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns `None` if the node does not serve the queue.
    async fn depth(&self, node: &Node) -> Option<usize> {
        let reply = self.run_on(node, "redis-cli -h $IP xlen $QUEUE").await;
        reply.ok()?.parse().ok()
    }

    async fn run_on(&self, node: &Node, command: &str) -> Result<String, LabError> {
        let shard = shard(self.current.activity);
        let queue = format!("flashlock:{{{shard}}}:{}:queue", self.current.key_name);
        let output = node.sh_with(command, &[("QUEUE", queue)]).await?;
        Ok(output.trim().to_string())
    }
}
