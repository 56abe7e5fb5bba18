//! The lab's definition of etcd.

use super::{Durability, ServerKind};

/// A single etcd member. Increase `nodes` to get a cluster.
pub const ETCD: ServerKind = ServerKind {
    name: "etcd",
    option: "FLASHLOCK_ETCD_URLS",
    packages: "etcd-server",
    nodes: 1,
    user: None,
    port: 2379,
    conf: "",
    run: "n=0; for ip in $ALL; do all=$all,n$((++n))=http://$ip:2380; done
          exec etcd --name n$N --data-dir data --initial-cluster ${all#,} \
              --listen-client-urls http://$IP:2379 --advertise-client-urls http://$IP:2379 \
              --listen-peer-urls http://$IP:2380 \
              --initial-advertise-peer-urls http://$IP:2380 $OPTIONS",
    ask: "curl -fs http://$IP:2379/health &&
          curl -fs http://$IP:2379/version | tr ',{}' '\\n\\n\\n' &&
          curl -fs http://$IP:2379/metrics |
              awk '/^grpc_server_msg_received_total/ { n += $2 }
                   END { printf \"grpc_received %d\", n }'",
    join: "",
    create: "",
    url: "http://$IP:2379",
    shows: &["etcdserver"],
    work: &["grpc_received"],
    durability: |_| Durability::Fsync,
};
