//! TLS clients, and validation of the connection URLs that configure them.

mod amqp;
mod certificates;
mod database;
mod etcd;
mod kafka;
mod query;
mod redis;

pub(crate) use self::amqp::AmqpBroker;
pub(crate) use self::database::DatabaseHost;
pub use self::database::DatabaseUrl;
pub use self::database::check_database_url;
pub(crate) use self::etcd::EtcdCluster;
pub(crate) use self::kafka::{KafkaCluster, KafkaLogin};
pub use self::redis::{redis_cluster, redis_servers};
