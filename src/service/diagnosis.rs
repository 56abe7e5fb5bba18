//! Checks whether each configured server can do its job. `flashlock doctor` runs the checks once,
//! and the service repeats them for `/readyz`.
//!
//! No check stores data or keeps a lock beyond one request, so they are safe during a sale.

mod amqp;
mod data_loss;
mod database;
pub mod durability;
mod etcd;
mod kafka;
mod monitor;
mod redis;
mod report;
mod semi_sync;
mod standby;
mod untested;
mod writes;
mod zookeeper;

pub(crate) use self::data_loss::{Risk, in_product};
pub(crate) use self::database::DatabaseProbe;
pub use self::database::{check_product, check_schema};
pub(crate) use self::etcd::EtcdProbe;
pub(crate) use self::monitor::Monitor;
pub(crate) use self::redis::{RedisProbe, RedisUse, is_cluster_node};
pub use self::report::{Check, Report, Status};
pub(crate) use self::untested::UntestedDatabase;
pub use self::writes::check_writes;
pub(crate) use self::zookeeper::ZooKeeperProbe;
