//! The lab's servers behind each backend, and the addresses that an adapter receives for them.

use std::net::Ipv4Addr;

use super::protocol::Backend;
use crate::Node;
use crate::server::{ServerKind, etcd, mariadb, mysql, postgres, redis, zookeeper};

impl Backend {
    /// Returns the lab's definition of the servers. MariaDB stands in for a missing MySQL.
    pub fn kind(self) -> &'static ServerKind {
        match self {
            Self::Redis => &redis::REDIS,
            Self::RedisReplica => &redis::PAIR,
            Self::RedisSentinel => &redis::SENTINEL,
            Self::RedisCluster => &redis::REPLICATED,
            Self::Redlock => &redis::REDLOCK,
            Self::Zookeeper => &zookeeper::ZOOKEEPER,
            Self::Etcd => &etcd::ETCD,
            Self::Postgres => &postgres::POSTGRES,
            Self::Mysql if mysql::program().is_some() => &mysql::MYSQL,
            Self::Mysql => &mariadb::MARIADB,
        }
    }

    /// Returns the form in which an adapter receives the address of `node`, or of its proxy at `ip`.
    pub fn address(self, node: &Node, ip: Ipv4Addr) -> String {
        let port = node.address().port();
        match self {
            Self::Redis | Self::RedisReplica | Self::RedisCluster | Self::Redlock => {
                format!("redis://{ip}:{port}")
            }
            Self::RedisSentinel => node.expand(&format!("redis://{ip}:$SENTINEL_PORT"), &[]),
            Self::Zookeeper => format!("{ip}:{port}"),
            Self::Etcd => format!("http://{ip}:{port}"),
            Self::Postgres => format!("postgres://flashlock@{ip}:{port}/flashlock?sslmode=disable"),
            Self::Mysql => format!("mysql://root@{ip}:{port}/flashlock"),
        }
    }
}
