//! The lab's definition of MariaDB.

use super::{Durability, ReplicaSet, SERVER_USER_ID, ServerKind, says};

/// A MariaDB server whose `root` user has no password.
pub const MARIADB: ServerKind = ServerKind {
    name: "mariadb",
    option: "FLASHLOCK_DATABASE_URL",
    packages: "mariadb-server",
    nodes: 1,
    user: Some(SERVER_USER_ID),
    port: 3306,
    conf: include_str!("conf/mariadb.conf"),
    run: "[ -e data ] || mariadb-install-db --no-defaults --datadir=$PWD/data --skip-test-db \
              --skip-name-resolve --auth-root-authentication-method=normal || exit
          exec mariadbd --defaults-file=$PWD/conf --datadir=$PWD/data --bind-address=$IP \
              --socket=sock $OPTIONS",
    // MariaDB executes only the first comment, and MySQL only the second.
    ask: "mysql> SHOW GLOBAL VARIABLES;
          SELECT 'log_bytes', variable_value
          FROM /*M! information_schema.global_status */ /*!80000 performance_schema.global_status */
          WHERE variable_name = 'Innodb_os_log_written'",
    join: "",
    create: "mysql> CREATE DATABASE `$DATABASE`",
    url: "mysql://root@$IP:$MYSQL_TCP_PORT/$DATABASE",
    shows: &["version", "innodb_flush_log_at_trx_commit"],
    work: &["log_bytes"],
    durability: |node| match says(node, "innodb_flush_log_at_trx_commit") {
        "1" => Durability::Fsync,
        _ => Durability::Second,
    },
};

/// A primary and an asynchronous replica. The URL names the primary, which needs `--log-bin`.
pub const REPLICATED: ServerKind = ServerKind {
    nodes: 2,
    join: "mysql>
               SET GLOBAL server_id = 2, rpl_semi_sync_slave_enabled = ON;
               CHANGE MASTER TO MASTER_HOST = '$FIRST_PEER', MASTER_PORT = $MYSQL_TCP_PORT, MASTER_USER = 'root',
                   MASTER_SSL_VERIFY_SERVER_CERT = 0;
               START REPLICA",
    url: "mysql://root@$FIRST:$MYSQL_TCP_PORT/$DATABASE",
    ..MARIADB
};

/// The primary and its replica.
pub(super) const REPLICA_SET: ReplicaSet = ReplicaSet {
    kind: &REPLICATED,
    peer_ports: &[MARIADB.port],
};

/// A Galera cluster of two nodes, both of which accept writes.
pub const GALERA: ServerKind = ServerKind {
    name: "galera",
    packages: "mariadb-server galera-4",
    nodes: 2,
    run: include_str!("conf/galera.sh"),
    join: "for ip in $ALL; do
               until mariadb --no-defaults --skip-ssl -h $ip -u root -e 'SHOW STATUS' | grep -w Synced
               do sleep 0.05; done
           done",
    ..MARIADB
};
