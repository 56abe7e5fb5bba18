//! A Redis Cluster whose nodes do not name each other by their IP addresses.

use flashlock_lab::Node;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::redis::CLUSTER;
use serde_json::json;

use super::fixture::*;
use crate::service::shop::{Shop, eventually};

const PORTS: [u16; 3] = [6379, 6380, 6381];
/// Three masters on one host, as `unknown-endpoint` requires.
const ON_ONE_HOST: ServerKind = ServerKind {
    nodes: 1,
    run: r#"own="--bind $IP --bind-source-addr $IP --protected-mode no
                --cluster-enabled yes --cluster-announce-ip $IP"
            for port in 6380 6381; do
                mkdir -p $port; redis-server conf --dir $port --port $port $own &
            done
            exec redis-server conf --port 6379 $own"#,
    join:
        "for port in 6380 6381; do until redis-cli -h $IP -p $port ping; do sleep 0.05; done; done
           redis-cli --cluster create $IP:6379 $IP:6380 $IP:6381 --cluster-yes &&
           for port in 6379 6380 6381; do
               until redis-cli -h $IP -p $port cluster info | grep -q state:ok; do sleep 0.05; done
           done",
    ..CLUSTER
};

async fn on_each_master(node: &Node, command: &str) {
    for port in PORTS {
        redis(node, &format!("-p {port} {command}")).await;
    }
}

/// Moves the slot of an activity's keys to the next master.
async fn move_slot(node: &Node, activity: &str) {
    let script = r#"set -e
        cli() { redis-cli -e -h $IP -p "$@"; }
        for from in 6379 6380 6381; do
            key=$(cli $from keys "*$ACTIVITY*" | sed -n 1p)
            [ -z "$key" ] || break
        done
        [ -n "$key" ]
        slot=$(cli $from cluster keyslot "$key")
        to=$((6379 + (from - 6378) % 3))
        target=$(cli $to cluster myid)
        cli $to cluster setslot $slot importing $(cli $from cluster myid)
        cli $from cluster setslot $slot migrating $target
        while keys=$(cli $from cluster getkeysinslot $slot 100); [ -n "$keys" ]; do
            cli $from migrate $IP $to '' 0 5000 keys $keys
        done
        for port in $to 6379 6380 6381; do cli $port cluster setslot $slot node $target; done"#;
    let activity = [("ACTIVITY", activity.to_string())];
    node.sh_with(script, &activity).await.unwrap();
}

/// Asserts that locks, gates and queues sell on every master, also after their slots have moved,
/// and that `doctor` examines the masters that its URL does not name.
async fn assert_sells_and_is_examined(node: &Node, host: &str) {
    let options = format!("--redis-url {}", node.url());
    assert_healthy(&options).await;

    let servers = [flashlock_lab::option(std::slice::from_ref(node))];
    let shop = Shop::open_on("postgres", 2, "", &servers).await;
    sell_out_each(&shop, &["redis-set-nx"; 12]).await;
    for (strategy, booking) in [
        ("redis-set-nx", "sync"),
        ("redis-lua", "sync"),
        ("redis-lua", "async"),
        ("redis-watch", "sync"),
    ] {
        let settings = json!({"booking": booking});
        let activity = &shop.create(strategy, &[("tea", 12)], settings).await;
        for round in 1..=PORTS.len() {
            let orders = buy_all(&shop, activity, &format!("r{round}-"), 4).await;
            assert_eq!(orders.len(), 4, "{strategy}");
            eventually("the orders are booked", async || {
                shop.live_orders(activity).await == 4 * round as i64
            })
            .await;
            move_slot(node, activity).await;
        }
        assert_eq!(shop.rest(activity).await, [0], "{strategy}");
    }
    let fallbacks = shop.metric(0, "flashlock_gate_fallbacks_total").await;
    assert!(fallbacks.is_nan() || fallbacks == 0.0, "{fallbacks}");

    redis(node, "-p 6381 config set maxmemory-policy allkeys-lru").await;
    let problem = format!("the master {host}:6381: its maxmemory-policy");
    assert_run(&format!("doctor {options}"), 0, &[&problem]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_announces_only_ports_sells() {
    let node = start(&ON_ONE_HOST).await;
    let setting = "config set cluster-preferred-endpoint-type unknown-endpoint";
    on_each_master(&node, setting).await;
    assert_sells_and_is_examined(&node, &node.ip.to_string()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_announces_hostnames_sells() {
    let node = start(&ON_ONE_HOST).await;
    on_each_master(&node, "config set cluster-preferred-endpoint-type hostname").await;
    let options = format!("--redis-url {}", node.url());
    assert_unhealthy(&options, "announces no address of its own").await;

    // The resolver accepts an address as one number, which to a client looks like a name.
    let hostname = node.ip.to_bits().to_string();
    let setting = format!("config set cluster-announce-hostname {hostname}");
    on_each_master(&node, &setting).await;
    for port in PORTS {
        eventually("the master knows all names", async || {
            let nodes = redis(&node, &format!("-p {port} cluster nodes")).await;
            nodes.matches(&hostname).count() == PORTS.len()
        })
        .await;
    }
    assert_sells_and_is_examined(&node, &hostname).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn masters_on_different_hosts_must_announce_them() {
    let nodes = start_all(&CLUSTER).await;
    let setting = "config set cluster-preferred-endpoint-type unknown-endpoint";
    redis(&nodes[0], setting).await;
    let options = format!("--redis-url {}", nodes[0].url());
    assert_unhealthy(&options, "announces no address of its own").await;
}
