//! The lab's definition of RabbitMQ.

use super::{Durability, SERVER_USER_ID, ServerKind};

/// A single broker with the user `guest`. Commands can use `rabbitmqctl` after `. ./env`.
pub const RABBITMQ: ServerKind = ServerKind {
    name: "rabbitmq",
    option: "FLASHLOCK_AMQP_URL",
    packages: "rabbitmq-server",
    nodes: 1,
    user: Some(SERVER_USER_ID),
    port: 5672,
    conf: "loopback_users = none\n",
    run: include_str!("conf/rabbitmq.sh"),
    // The broker opens its port last, and its command-line tools take seconds to start.
    ask: r"sed -n 's/.*Starting RabbitMQ \([0-9.]*\).*/version:\1/p' log",
    join: "",
    create: "",
    url: "amqp://guest:guest@$IP:$AMQP_PORT",
    shows: &["version"],
    work: &[],
    durability: |_| Durability::Fsync,
};
