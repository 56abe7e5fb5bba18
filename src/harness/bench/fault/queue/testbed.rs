//! The processes of a queue fault, and the injection of each fault.

use std::io;
use std::time::Duration;

use futures::{join, try_join};
use sqlx::AnyPool;
use tokio::time::sleep;
use uuid::Uuid;

use super::{COMMITTED, QueueFault, WRITE};
use crate::harness::bench::final_state;
use crate::harness::bench::plan::Trial;
use crate::harness::bench::services::{Sale, Services};
use crate::harness::bench::testbed::replace_ip;
use crate::harness::lab::proxy::{NOTHING, Point, Proxy};
use crate::harness::lab::{self, Lab, LabError, Node, Variable};
use crate::harness::server::redis::{CLUSTER, REDIS, REPLICATED};
use crate::harness::server::{flashlock::FLASHLOCK, postgres::POSTGRES, says};
use crate::service::gate::shard;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const MARK_LOG: &str = "
    until redis-cli -h $IP info persistence | grep -q aof_buffer_length:0; do sleep 0.02; done
    stat -c %s appendonlydir/*.incr.aof >log_size";
const TRUNCATE_LOG: &str = "truncate -s $(cat log_size) appendonlydir/*.incr.aof";
const WAIT_FOR_REPLICA: &str = r"printf 'SET %s 1\nWAIT 1 0\n' $QUEUE:mark | redis-cli -h $IP";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topology {
    OneMaster,
    Cluster,
}

pub(super) struct Testbed<'a> {
    /// One process that accepts orders and does not consume them.
    pub shop: Services,
    pub activity: Uuid,
    lab: &'a Lab,
    /// `None` in a dry run.
    fault: Option<QueueFault>,
    topology: Topology,
    database: Node,
    sql: AnyPool,
    redis: Vec<Node>,
    redis_option: Variable,
    /// The index in `redis` of the node that has the queue.
    master: usize,
}

/// An observation from before and after the fault, which differ if it took effect, and the
/// consumer that drains the queue.
pub(super) struct Aftermath {
    pub before: String,
    pub after: String,
    pub consumer: Node,
}

impl<'a> Testbed<'a> {
    /// Starts the servers and the service, and creates the activity.
    pub async fn start(
        lab: &'a Lab,
        fault: Option<QueueFault>,
        topology: Topology,
        trial: &Trial,
    ) -> Result<Self, LabError> {
        let waits = fault == Some(QueueFault::FailoverWithWait);
        let has_replica = waits || fault == Some(QueueFault::Failover);
        let kind = match topology {
            Topology::OneMaster => &REDIS,
            Topology::Cluster if has_replica => &REPLICATED,
            Topology::Cluster => &CLUSTER,
        };
        let (mut database, mut redis) = try_join!(lab.start(&POSTGRES, &[]), lab.start(kind, &[]))?;
        let redis_option = lab::option(&redis);
        if has_replica && topology == Topology::OneMaster {
            let options = format!("--replicaof {} {}", redis[0].ip, REDIS.port);
            redis.extend(lab.start(&REDIS, &[("OPTIONS", options)]).await?);
        }

        let options = format!("--without-jobs --queue-replicas {}", u8::from(waits));
        let env = [
            lab::option(&database),
            redis_option.clone(),
            ("OPTIONS", options),
        ];
        let shop = Services::start(lab, 1, &env).await?;
        sqlx::any::install_default_drivers();
        let mut testbed = Self {
            activity: shop.open(trial).await?,
            sql: AnyPool::connect_lazy(&database[0].url()).map_err(io::Error::other)?,
            database: database.remove(0),
            shop,
            lab,
            fault,
            topology,
            redis,
            redis_option,
            master: 0,
        };
        testbed.master = testbed.find_master().await?;
        Ok(testbed)
    }

    /// Marks the point after which Redis will lose its writes, if the fault loses data.
    pub async fn prepare(&self) -> Result<(), LabError> {
        let master = &self.redis[self.master];
        match self.fault {
            Some(QueueFault::AofTail) => master.sh(MARK_LOG).await.map(drop),
            Some(QueueFault::Failover | QueueFault::FailoverWithWait) => {
                self.run_on(master, WAIT_FOR_REPLICA).await?;
                // A replica cannot reconnect without this permission.
                let detach = "redis-cli -e -h $IP acl setuser default -psync -sync &&
                    redis-cli -e -h $IP client kill type replica";
                master.sh(detach).await.map(drop)
            }
            _ => Ok(()),
        }
    }

    pub async fn wait_for_depth(&self, entries: usize) -> Result<(), LabError> {
        while self.depth(&self.redis[self.master]).await? != Some(entries) {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Injects the fault, and starts a healthy consumer.
    pub async fn inject(&self) -> Result<Aftermath, LabError> {
        match self.fault {
            Some(QueueFault::ConsumerKill) => self.kill_consumer(WRITE.point).await,
            Some(QueueFault::AckLost) => self.kill_consumer(COMMITTED.point).await,
            Some(QueueFault::Duplicate) => self.deliver_twice().await,
            _ => self.lose_data().await,
        }
    }

    async fn kill_consumer(&self, point: Point) -> Result<Aftermath, LabError> {
        let before = self.describe_pending().await?;
        let (victim, tap) = self.hold_consumer(point).await?;
        victim.process.kill();
        tap.cut();
        Ok(Aftermath {
            before,
            after: self.describe_pending().await?,
            consumer: self.start_consumer(self.database.url()).await?,
        })
    }

    /// Holds one consumer's write until a second consumer has reclaimed and booked its entries.
    async fn deliver_twice(&self) -> Result<Aftermath, LabError> {
        let (victim, tap) = self.hold_consumer(WRITE.point).await?;
        let before = self.describe_pending().await?;
        let consumer = self.start_consumer(self.database.url()).await?;
        self.wait_for_depth(0).await?;
        let after = self.describe_pending().await?;
        if tap.release().await == NOTHING {
            return Err(io::Error::other("the first consumer gave up its write").into());
        }
        victim.process.stop().await;
        Ok(Aftermath {
            before,
            after,
            consumer,
        })
    }

    async fn lose_data(&self) -> Result<Aftermath, LabError> {
        let mut master = &self.redis[self.master];
        let before = self.describe_newest(master).await?;
        match self.fault {
            None => {}
            Some(QueueFault::AofTail) => {
                master.process.kill();
                master.sh_at_rest(TRUNCATE_LOG, &[]).await?;
                master.restart().await?;
            }
            Some(_) => master = self.fail_over(master).await?,
        }
        Ok(Aftermath {
            before,
            after: self.describe_newest(master).await?,
            consumer: self.start_consumer(self.database.url()).await?,
        })
    }

    /// Kills the master and promotes its replica. Without a cluster, the replica also binds the
    /// master's address.
    async fn fail_over(&self, master: &Node) -> Result<&Node, LabError> {
        let address = master.ip.to_string();
        let promote = match self.topology {
            Topology::Cluster => "redis-cli -e -h $IP cluster failover takeover".to_string(),
            Topology::OneMaster => format!(
                r#"redis-cli -e -h $IP replicaof no one &&
                until redis-cli -e -h $IP config set bind "$IP {address}"; do sleep 0.02; done"#
            ),
        };
        for node in &self.redis {
            if says(&node.facts().await, "master_host") == address {
                master.process.kill();
                node.sh(&promote).await?;
                return Ok(node);
            }
        }
        Err(io::Error::other("the queue's master has no replica").into())
    }

    /// Starts a consumer behind a proxy, and holds its first booking at `point`.
    async fn hold_consumer(&self, point: Point) -> Result<(Node, Proxy), LabError> {
        let address = self.lab.address()?;
        let server = &self.database;
        let tap = Proxy::start(address, server.ip, POSTGRES.port).await?;
        let url = replace_ip(&server.url(), &server.ip.to_string(), &address.to_string());
        let ((), victim) = join!(tap.keep(point), self.start_consumer(url));
        Ok((victim?, tap))
    }

    async fn start_consumer(&self, database_url: String) -> Result<Node, LabError> {
        let env = [
            (POSTGRES.option, database_url),
            self.redis_option.clone(),
            ("SUBCOMMAND", "worker".to_string()),
        ];
        Ok(self.lab.start(&FLASHLOCK, &env).await?.remove(0))
    }

    /// Returns the users who have an order in the database.
    pub async fn buyers(&self) -> Result<Vec<String>, LabError> {
        let users = sqlx::query_scalar("SELECT user_id::text FROM orders").fetch_all(&self.sql);
        Ok(users.await.map_err(io::Error::other)?)
    }

    /// Stops the services, and records the state of the database and of Redis.
    pub async fn read_final_state(&self, consumer: &Node, sale: Sale<'_>) -> Result<(), LabError> {
        self.shop.settle(self.activity, usize::MAX).await;
        join!(self.shop.stop(), consumer.process.stop());
        final_state::read(&self.database.url(), std::slice::from_ref(&sale)).await?;
        final_state::read_gate(&self.redis_option.1, &sale).await
    }

    async fn find_master(&self) -> Result<usize, LabError> {
        for (index, node) in self.redis.iter().enumerate() {
            if self.depth(node).await?.is_some() {
                return Ok(index);
            }
        }
        Err(io::Error::other("no Redis node serves the queue").into())
    }

    /// Returns `None` if the node does not serve the queue.
    async fn depth(&self, node: &Node) -> Result<Option<usize>, LabError> {
        Ok(self
            .run_on(node, "redis-cli -h $IP xlen $QUEUE")
            .await?
            .parse()
            .ok())
    }

    async fn describe_newest(&self, node: &Node) -> Result<String, LabError> {
        while self.depth(node).await?.is_none() {
            sleep(POLL_INTERVAL).await;
        }
        let read = "redis-cli -h $IP xrevrange $QUEUE + - count 1 | sed -n 1p";
        Ok(format!("newest entry {}", self.run_on(node, read).await?))
    }

    async fn describe_pending(&self) -> Result<String, LabError> {
        let read = "redis-cli -h $IP xpending $QUEUE booking | sed -n 1p";
        let reply = self.run_on(&self.redis[self.master], read).await?;
        // The group does not exist before the first delivery.
        Ok(format!("{} entries pending", reply.parse().unwrap_or(0)))
    }

    async fn run_on(&self, node: &Node, command: &str) -> Result<String, LabError> {
        let queue = format!(
            "flashlock:{{{}}}:{}:queue",
            shard(self.activity),
            self.activity
        );
        Ok(node
            .sh_with(command, &[("QUEUE", queue)])
            .await?
            .trim()
            .to_string())
    }
}
