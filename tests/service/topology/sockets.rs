//! The service's sockets have `TCP_NODELAY`, whichever client library has opened them.
//!
//! With Nagle's algorithm, a request of several writes can wait 40 ms for a delayed acknowledgement.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpStream};

use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::{CLUSTER, REDIS, REDLOCK, SENTINEL};
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_lab::{Lab, Node};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::fixture::{sell_out_each, start_all};
use crate::service::shop::{Shop, eventually, strategies};

/// Duplicates the connected TCP sockets of a process, and returns them with their peers.
fn connections(node: &Node) -> Vec<(SocketAddr, TcpStream)> {
    let id = node.process.id();
    let pid = Pid::from_raw(id.cast_signed()).unwrap();
    let process = pidfd_open(pid, PidfdFlags::empty()).unwrap();

    let mut connections = Vec::new();
    for entry in std::fs::read_dir(format!("/proc/{id}/fd")).unwrap() {
        let number = entry.unwrap().file_name().to_string_lossy().parse();
        let socket = match pidfd_getfd(&process, number.unwrap(), PidfdGetfdFlags::empty()) {
            Ok(descriptor) => TcpStream::from(descriptor),
            // The process has closed it in the meantime.
            Err(Errno::BADF) => continue,
            Err(error) => panic!("pidfd_getfd: {error}; a container needs CAP_SYS_PTRACE"),
        };
        if let Ok(peer) = socket.peer_addr() {
            connections.push((peer, socket));
        }
    }
    connections
}

/// Asserts that every connection of `service` has `TCP_NODELAY`, and returns their peers.
/// ZooKeeper is exempt, because its client has no such option.
pub async fn assert_nodelay(service: &Node) -> BTreeSet<SocketAddr> {
    let mut peers = BTreeSet::new();
    for (peer, socket) in connections(service) {
        if peer.port() != ZOOKEEPER.port {
            // A client may set the option just after connecting.
            let claim = format!("the connection to {peer} has TCP_NODELAY");
            eventually(&claim, async || socket.nodelay().unwrap()).await;
            peers.insert(peer);
        }
    }
    peers
}

#[track_caller]
fn assert_inspected(peers: &BTreeSet<SocketAddr>, nodes: &[Node]) {
    let is_peer = |node: &Node| peers.contains(&(node.ip, node.kind.port).into());
    assert!(nodes.iter().any(is_peer), "{}", nodes[0].kind.name);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_connections_to_zookeeper_lack_tcp_nodelay() {
    let shop = Shop::open("postgres", 1, "").await;
    sell_out_each(&shop, &Vec::from_iter(strategies("postgres"))).await;

    let peers = assert_nodelay(&shop.services[0]).await;
    for kind in [&POSTGRES, &REDIS, &REDLOCK, &ETCD] {
        assert_inspected(&peers, &Lab::of_process().shared(kind).await.unwrap());
    }

    let has_nagle = |(peer, socket): &(SocketAddr, TcpStream)| {
        peer.port() == ZOOKEEPER.port && !socket.nodelay().unwrap()
    };
    assert!(
        connections(&shop.services[0]).iter().any(has_nagle),
        "ZooKeeper's client sets the option now; remove its exemption here and in src/lock/zookeeper.rs"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_to_mariadb_and_to_discovered_redis_nodes_have_tcp_nodelay() {
    for kind in [&CLUSTER, &SENTINEL] {
        let nodes = start_all(kind).await;
        let shop = Shop::open_on("mariadb", 1, "", &[flashlock_lab::option(&nodes)]).await;
        sell_out_each(&shop, &["redis-set-nx", "redis-lua", "redis-watch"]).await;

        let peers = assert_nodelay(&shop.services[0]).await;
        assert_inspected(&peers, &nodes);
        assert_inspected(&peers, &Lab::of_process().shared(&MARIADB).await.unwrap());
    }
}
