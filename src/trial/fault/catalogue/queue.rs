//! Faults that hit the backlog of an activity with async booking.
//!
//! The victim is a consumer, which runs only if a fault starts it.

use flashlock_lab::server::redis::{CLUSTER, REPLICATED};
use flashlock_lab::server::says;
use futures::join;

use super::*;
use crate::topology::{Layout, Role, Service};

pub(super) const FAULTS: &[Fault] = &[
    CONSUMER_KILL,
    ACK_LOST,
    DUPLICATE,
    AOF_TAIL,
    FAILOVER,
    FAILOVER_WITH_WAIT,
];

const ON_ONE_MASTER: Place = in_database("backlog", WRITE.point);
const ON_CLUSTER: Place = in_database("cluster_backlog", WRITE.point);

const MARK_LOG: &str = "
    until redis-cli -h $IP info persistence | grep -q aof_buffer_length:0; do sleep 0.02; done
    stat -c %s appendonlydir/*.incr.aof >log_size";
const TRUNCATE_LOG: &str = "truncate -s $(cat log_size) appendonlydir/*.incr.aof";
/// Waits for the replica, and then disconnects it. It cannot reconnect without these permissions.
const DETACH_REPLICA: &str = r"printf 'SET %s 1\nWAIT 1 0\n' $QUEUE:mark | redis-cli -h $IP &&
    redis-cli -e -h $IP acl setuser default -psync -sync &&
    redis-cli -e -h $IP client kill type replica";
/// Without a cluster, the replica also binds the address `$MASTER`.
const PROMOTE_REPLICA: &str = r#"
    if redis-cli -h $IP info cluster | grep -q cluster_enabled:1; then
        redis-cli -e -h $IP cluster failover takeover
    else
        redis-cli -e -h $IP replicaof no one &&
        until redis-cli -e -h $IP config set bind "$IP $MASTER"; do sleep 0.02; done
    fi"#;

/// A consumer is killed before it has written its entries to the database.
const CONSUMER_KILL: Fault = Fault {
    name: "queue_consumer_kill",
    cells: &queue_cells("Another consumer reclaims the entries and books them."),
    topology: Some(with_consumers),
    workload: Workload::Backlog(Loss::None),
    // This covers reclaiming entries, and a cluster's recovery.
    recovery: Duration::from_secs(12),
    witness: |testbed| Box::pin(pending_entries(testbed)),
    strike: |testbed| Box::pin(kill_victim_at(testbed, WRITE.point)),
    ..DEFAULTS
};

/// A consumer is killed after it has committed its entries, but before it has acknowledged them.
const ACK_LOST: Fault = Fault {
    name: "queue_ack_lost",
    cells: &queue_cells("The next consumer finds the orders and only acknowledges them."),
    strike: |testbed| Box::pin(kill_victim_at(testbed, COMMITTED.point)),
    ..CONSUMER_KILL
};

/// One consumer's write is held until a second consumer has reclaimed and booked its entries.
const DUPLICATE: Fault = Fault {
    name: "queue_duplicate",
    cells: &queue_cells("The primary key lets only one consumer book each order."),
    witness: |testbed| Box::pin(testbed.ask("SELECT CONCAT(COUNT(*), ' orders') FROM orders")),
    strike: |testbed| Box::pin(deliver_twice(testbed)),
    heal: |testbed| Box::pin(release_victim(testbed)),
    ..CONSUMER_KILL
};

/// Redis crashes, and restarts without the entries of the second group of buyers.
const AOF_TAIL: Fault = Fault {
    name: "queue_aof_tail",
    cells: &queue_cells("Accepted orders in the tail are lost, and their units are sold again."),
    workload: Workload::Backlog(Loss::SecondGroup),
    prepare: |testbed| Box::pin(async { testbed.on_queue(MARK_LOG).await.map(drop) }),
    witness: |testbed| Box::pin(newest_entry(testbed)),
    strike: |testbed| Box::pin(restart_without_tail(testbed)),
    ..CONSUMER_KILL
};

/// Redis fails over to a replica that lacks the entries of the second group of buyers, and the service
/// accepts that loss.
const FAILOVER: Fault = Fault {
    name: "queue_failover",
    cells: &queue_cells("Unreplicated accepted orders are lost, and their units are sold again."),
    topology: Some(with_replicas),
    prepare: |testbed| Box::pin(async { testbed.on_queue(DETACH_REPLICA).await.map(drop) }),
    strike: |testbed| Box::pin(promote_replica(testbed)),
    ..AOF_TAIL
};

/// The same failover, with the default settings: the service waits for the replica before it accepts an order.
const FAILOVER_WITH_WAIT: Fault = Fault {
    name: "queue_failover_wait",
    cells: &queue_cells("Unreplicated purchases receive 503, so no accepted order is lost."),
    topology: Some(with_awaited_replicas),
    workload: Workload::Backlog(Loss::None),
    ..FAILOVER
};

#[rustfmt::skip]
const fn queue_cells(why: &'static str) -> [Cells; 3] {
    [
        cells(Quick, Only(&[RedisLua]), &[Unguarded], ON_ONE_MASTER, Survives, ANY_RESPONSE, why),
        cells(Full, Only(&[RedisWatch]), &[Unguarded], ON_ONE_MASTER, Survives, ANY_RESPONSE, why),
        cells(Full, ALL_GATES, &[Unguarded], ON_CLUSTER, Survives, ANY_RESPONSE, why),
    ]
}

/// Leaves one process that accepts orders without consuming them, and adds two stopped consumers.
fn with_consumers(cell: &Cell, topology: &mut Topology) {
    let api = Service {
        has_jobs: false,
        ..Service::default()
    };
    let consumer = Service {
        role: Role::StoppedWorker,
        ..Service::default()
    };
    let victim = Service {
        is_proxied: true,
        ..consumer.clone()
    };
    topology.services = vec![api, victim, consumer];
    topology.records_writes = false;
    if cell.of.at.name == ON_CLUSTER.name {
        topology.servers[1].layout = Layout::Nodes(&CLUSTER);
    }
}

fn with_replicas(cell: &Cell, topology: &mut Topology) {
    with_consumers(cell, topology);
    topology.accepts_data_loss = true;
    topology.servers[1].layout = if cell.of.at.name == ON_CLUSTER.name {
        Layout::Nodes(&REPLICATED)
    } else {
        Layout::RedisWithReplica
    };
}

fn with_awaited_replicas(cell: &Cell, topology: &mut Topology) {
    with_replicas(cell, topology);
    topology.accepts_data_loss = false;
}

async fn pending_entries(testbed: &FaultTestbed) -> Result<String, LabError> {
    let read = "redis-cli -h $IP xpending $QUEUE booking | sed -n 1p";
    // The group does not exist before the first delivery.
    let count = testbed.on_queue(read).await?.parse().unwrap_or(0);
    Ok(format!("{count} entries pending"))
}

async fn newest_entry(testbed: &FaultTestbed) -> Result<String, LabError> {
    let read = "redis-cli -h $IP xrevrange $QUEUE + - count 1 | sed -n 1p";
    Ok(format!("newest entry {}", testbed.on_queue(read).await?))
}

/// Starts the victim, and holds its first booking at `point`.
async fn hold_victim(testbed: &FaultTestbed, point: Point) -> Result<(), LabError> {
    join!(testbed.tap.keep(point), testbed.victim.restart()).1
}

async fn kill_victim_at(testbed: &FaultTestbed, point: Point) -> Result<(), LabError> {
    hold_victim(testbed, point).await?;
    testbed.victim.process.kill();
    testbed.tap.cut();
    Ok(())
}

async fn deliver_twice(testbed: &FaultTestbed) -> Result<(), LabError> {
    hold_victim(testbed, Point::Request(&[tag::INSERT_ORDERS])).await?;
    testbed.start_consumer().await?;
    testbed.wait_for_depth(0).await;
    Ok(())
}

async fn release_victim(testbed: &FaultTestbed) -> Result<(), LabError> {
    if testbed.victim.is_running() && testbed.tap.release().await == NOTHING {
        return Err(LabError::other("the first consumer gave up its write"));
    }
    testbed.victim.process.stop().await;
    Ok(())
}

async fn restart_without_tail(testbed: &FaultTestbed) -> Result<(), LabError> {
    let master = testbed.queue_master().await;
    master.process.kill();
    master.sh_at_rest(TRUNCATE_LOG, &[]).await?;
    master.restart().await
}

async fn promote_replica(testbed: &FaultTestbed) -> Result<(), LabError> {
    let master = testbed.queue_master().await;
    let address = master.ip.to_string();
    for node in testbed.redis_nodes() {
        if says(&node.facts().await, "master_host") == address {
            master.process.kill();
            let env = [("MASTER", address)];
            return node.sh_with(PROMOTE_REPLICA, &env).await.map(drop);
        }
    }
    Err(LabError::other("the queue's master has no replica"))
}
