//! The lab's definition of MySQL.

use super::ServerKind;
use super::mariadb::MARIADB;

/// A MySQL server with default settings, whose `root` user has no password. MySQL's `mysqld` must
/// precede MariaDB's in `PATH`. It is queried with MariaDB's client.
pub const MYSQL: ServerKind = ServerKind {
    name: "mysql",
    packages: "mysql-server mariadb-client",
    conf: "[mysqld]\n",
    run: include_str!("conf/mysql.sh"),
    ..MARIADB
};
