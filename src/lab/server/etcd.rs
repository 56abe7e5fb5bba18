//! The lab's definition of etcd.

use serde_json::Value;

use super::{Consensus, Durability, ReplicaSet, SERVER_USER_ID, ServerKind};

pub(super) const RAFT_PORT: u16 = 2380;

/// A single etcd member.
pub const ETCD: ServerKind = ServerKind {
    name: "etcd",
    option: "FLASHLOCK_ETCD_URLS",
    packages: "etcd-server",
    nodes: 1,
    user: Some(SERVER_USER_ID),
    port: 2379,
    conf: "",
    run: "peers=($PEERS)
          n=0; for ip in ${peers[@]}; do all=$all,n$((++n))=http://$ip:$RAFT_PORT; done
          exec etcd --name n$N --data-dir data --initial-cluster ${all#,} \
              --listen-client-urls http://$IP:$GRPC_PORT --advertise-client-urls http://$IP:$GRPC_PORT \
              --listen-peer-urls http://$IP:$RAFT_PORT \
              --initial-advertise-peer-urls http://${peers[N - 1]}:$RAFT_PORT $OPTIONS",
    ask: with_http_get!("get $GRPC_PORT /health &&
          get $GRPC_PORT /version | tr ',{}' '\\n\\n\\n' &&
          get $GRPC_PORT /metrics |
              awk '/^grpc_server_msg_received_total/ { n += $2 }
                   END { printf \"grpc_received %d\", n }'"),
    join: "",
    create: "",
    url: "http://$IP:$GRPC_PORT",
    shows: &["etcdserver"],
    work: &["grpc_received"],
    durability: |_| Durability::Fsync,
};

/// A cluster of three members.
pub const CONSENSUS: Consensus = Consensus {
    kind: &ServerKind { nodes: 3, ..ETCD },
    peer_ports: &[RAFT_PORT],
    status_request: "POST /v3/maintenance/status HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}",
    is_leader,
};

/// The cluster, in place of a single member.
pub(super) const REPLICA_SET: ReplicaSet = ReplicaSet {
    kind: CONSENSUS.kind,
    peer_ports: CONSENSUS.peer_ports,
};

fn is_leader(response: &str) -> bool {
    let (_headers, body) = response.split_once("\r\n\r\n").unwrap_or_default();
    let status: Value = serde_json::from_str(body).unwrap_or_default();
    status["leader"].is_string() && status["leader"] == status["header"]["member_id"]
}
