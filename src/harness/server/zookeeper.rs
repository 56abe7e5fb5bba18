//! The lab's definitions of ZooKeeper.

use super::{Durability, ServerKind};

/// A standalone ZooKeeper server.
pub const ZOOKEEPER: ServerKind = ServerKind {
    name: "zookeeper",
    option: "FLASHLOCK_ZOOKEEPER_URL",
    packages: "zookeeper libslf4j-java default-jre-headless",
    nodes: 1,
    user: None,
    port: 2181,
    conf: include_str!("conf/zookeeper.conf"),
    run: "mkdir -p data; echo $N >data/myid
          { cat conf; echo clientPortAddress=$IP
            n=0; for ip in $ALL; do echo server.$((++n))=$ip:2888:3888; done; } >zoo.cfg
          exec java -cp /usr/share/java/slf4j-simple.jar:/usr/share/java/zookeeper.jar -Xmx256m \
              -Dzookeeper.forceSync=yes \
              org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg",
    ask: "for word in mntr conf; do exec 3<>/dev/tcp/$IP/2181 || exit
          echo $word >&3; cat <&3; done",
    join: "",
    create: "",
    url: "$IP:2181",
    shows: &["zk_version", "zk_server_state", "tickTime"],
    work: &["zk_packets_received"],
    durability: |_| Durability::Fsync,
};

/// A ZooKeeper ensemble of three servers.
pub const ENSEMBLE: ServerKind = ServerKind {
    name: "zookeeper-ensemble",
    nodes: 3,
    ..ZOOKEEPER
};
