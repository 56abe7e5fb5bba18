//! The lab's definition of MySQL, and the search for its server program.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::{env, fs};

use super::mariadb::{self, MARIADB};
use super::{ReplicaSet, ServerKind};

/// A MySQL server with default settings, whose `root` user has no password.
pub const MYSQL: ServerKind = ServerKind {
    name: "mysql",
    packages: "mysql-server",
    conf: "[mysqld]\n",
    run: include_str!("conf/mysql.sh"),
    ..MARIADB
};

/// A primary and an asynchronous replica. The URL names the primary.
pub const REPLICATED: ServerKind = ServerKind {
    nodes: 2,
    join: "mysql>
               INSTALL PLUGIN rpl_semi_sync_replica SONAME 'semisync_replica.so';
               SET GLOBAL server_id = 2, rpl_semi_sync_replica_enabled = ON;
               CHANGE REPLICATION SOURCE TO SOURCE_HOST = '$FIRST_PEER', SOURCE_PORT = $MYSQL_TCP_PORT, SOURCE_USER = 'root';
               START REPLICA",
    url: mariadb::REPLICATED.url,
    ..MYSQL
};

/// The primary and its replica.
pub(super) const REPLICA_SET: ReplicaSet = ReplicaSet {
    kind: &REPLICATED,
    peer_ports: &[MYSQL.port],
};

/// Debian does not package MySQL, and the user may have no checkout.
pub const HOW_TO_INSTALL: &str =
    "Name MySQL's mysqld with --server, or install it with `make mysql` in a checkout.";

/// Returns the error for a `--database mysql` without MySQL.
pub fn not_installed() -> String {
    format!("MySQL is not installed. {HOW_TO_INSTALL} `--database mariadb` uses MariaDB instead.")
}

/// Returns MySQL's `mysqld`, if it is in `PATH` or where `make mysql` installs it. MariaDB's
/// program of the same name does not count.
pub fn program() -> Option<&'static Path> {
    static PROGRAM: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
        super::named::search_path()
            .into_iter()
            .chain(tools_directory().map(|tools| tools.join("bin")))
            // The server finds its plugins relative to its own path, so links are resolved.
            .filter_map(|dir| dir.join("mysqld").canonicalize().ok())
            .find(|program| is_mysql(program))
    });
    PROGRAM.as_deref()
}

/// Returns the directory of `scripts/mysql.sh`, unless another user could have created it.
fn tools_directory() -> Option<PathBuf> {
    let user = rustix::process::geteuid().as_raw();
    let default = || format!("/var/tmp/flashlock-topologies-{user}").into();
    let tools = env::var_os("TOPOLOGY_TOOLS").map_or_else(default, PathBuf::from);
    (fs::symlink_metadata(&tools).ok()?.uid() == user).then_some(tools)
}

fn is_mysql(program: &Path) -> bool {
    let output = Command::new(program).arg("--version").output();
    output.is_ok_and(|output| {
        output.status.success() && !String::from_utf8_lossy(&output.stdout).contains("MariaDB")
    })
}
