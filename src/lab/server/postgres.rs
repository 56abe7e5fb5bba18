//! The lab's definition of PostgreSQL.

use super::{Durability, ReplicaSet, SERVER_USER_ID, ServerKind, says};

/// A PostgreSQL server with trust authentication for the user `flashlock`.
pub const POSTGRES: ServerKind = ServerKind {
    name: "postgres",
    option: "FLASHLOCK_DATABASE_URL",
    packages: "postgresql",
    nodes: 1,
    user: Some(SERVER_USER_ID),
    port: 5432,
    conf: include_str!("conf/postgres.conf"),
    run: "[ -e data ] || initdb -D data -U flashlock -A trust -E UTF8 --locale=C --no-sync || exit
          exec postgres -D data -c config_file=$PWD/conf -h $IP -k '' $OPTIONS",
    // `wal_sync` exists only in versions 14 to 17. That query may fail, because only the last one
    // determines psql's exit status.
    ask: "psql -h $IP -U flashlock postgres -XAt \
              -c \"SELECT 'log_bytes', pg_current_wal_insert_lsn() - '0/0'\" \
              -c \"SELECT 'log_syncs', wal_sync FROM pg_stat_wal\" -c 'SHOW ALL'",
    join: "",
    create: "createdb -h $IP -U flashlock \"$DATABASE\"",
    url: "postgres://flashlock@$IP:$PGPORT/$DATABASE?sslmode=disable",
    shows: &["server_version", "fsync", "synchronous_commit"],
    work: &["log_bytes", "log_syncs"],
    durability: |node| match [says(node, "fsync"), says(node, "synchronous_commit")] {
        ["off", _] => Durability::Memory,
        [_, "off"] => Durability::Second,
        _ => Durability::Fsync,
    },
};

/// A primary and an asynchronous streaming standby. The URL lists both.
pub const STANDBY: ServerKind = ServerKind {
    name: "postgres-standby",
    nodes: 2,
    run: "until [ -e data/PG_VERSION ]; do
              if [ $N = 1 ]
              then initdb -D data -U flashlock -A trust -E UTF8 --locale=C --no-sync || exit
              else sleep 0.2; pg_basebackup -h $FIRST_PEER -U flashlock -D data -R -c fast --no-sync
              fi
          done
          exec postgres -D data -c config_file=$PWD/conf -h $IP -k '' $OPTIONS",
    join: "until psql -h $IP -U flashlock postgres -Xc 'TABLE pg_stat_replication' | grep streaming
           do sleep 0.05; done",
    url: "postgres://flashlock@$ALL:$PGPORT/$DATABASE?sslmode=disable",
    ..POSTGRES
};

/// The same two servers. The URL names only the primary.
pub const PAIR: ServerKind = ServerKind {
    name: POSTGRES.name,
    url: "postgres://flashlock@$FIRST:$PGPORT/$DATABASE?sslmode=disable",
    ..STANDBY
};

pub(super) const REPLICA_SET: ReplicaSet = ReplicaSet {
    kind: &PAIR,
    peer_ports: &[POSTGRES.port],
};
