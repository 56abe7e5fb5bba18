//! The lab's definitions of ZooKeeper.

use super::{Consensus, Durability, ReplicaSet, SERVER_USER_ID, ServerKind};

pub(crate) const QUORUM_PORT: u16 = 2888;
pub(crate) const ELECTION_PORT: u16 = 3888;

/// A standalone ZooKeeper server. `$OPTIONS` holds further settings, as `name=value`.
pub const ZOOKEEPER: ServerKind = ServerKind {
    name: "zookeeper",
    option: "FLASHLOCK_ZOOKEEPER_URL",
    packages: "zookeeper libslf4j-java default-jre-headless",
    nodes: 1,
    user: Some(SERVER_USER_ID),
    port: 2181,
    conf: include_str!("conf/zookeeper.conf"),
    run: "mkdir -p data; echo $N >data/myid
          peers=($PEERS); peers[N - 1]=$IP
          { cat conf; printf '%s\\n' clientPortAddress=$IP clientPort=$ZOOKEEPER_PORT $OPTIONS
            n=0; for ip in ${peers[@]}; do echo server.$((++n))=$ip:$QUORUM_PORT:$ELECTION_PORT; done; } >zoo.cfg
          exec java -cp /usr/share/java/slf4j-simple.jar:/usr/share/java/zookeeper.jar -Xmx256m \
              -Dzookeeper.forceSync=yes \
              org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg",
    ask: "for word in mntr conf; do exec 3<>/dev/tcp/$IP/$ZOOKEEPER_PORT || exit
          echo $word >&3; cat <&3; done",
    join: "",
    create: "",
    url: "$IP:$ZOOKEEPER_PORT",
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

/// The ensemble, as a cluster that can be partitioned.
pub const CONSENSUS: Consensus = Consensus {
    kind: &ENSEMBLE,
    peer_ports: &[QUORUM_PORT, ELECTION_PORT],
    status_request: "srvr",
    is_leader: |status| status.contains("Mode: leader"),
};

/// The ensemble, in place of a single server.
pub(super) const REPLICA_SET: ReplicaSet = ReplicaSet {
    kind: &ServerKind {
        name: ZOOKEEPER.name,
        ..ENSEMBLE
    },
    peer_ports: CONSENSUS.peer_ports,
};
