//! The production set-ups of docs/deployment.md.

mod clients;
mod cluster_endpoints;
mod clusters;
mod connections;
mod credentials;
mod deployment;
mod doctor;
mod durability;
mod event_stream;
mod failing_writes;
mod fixture;
mod kafka;
mod mysql;
pub mod postgres;
mod rabbitmq;
mod read_only;
mod redis_replicas;
mod rolling_upgrade;
mod server_changes;
mod server_limits;
mod shared_redis;
mod sinks;
mod sockets;
mod standby;
mod timelines;
mod unreplicated;
