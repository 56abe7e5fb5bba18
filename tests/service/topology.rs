//! The production set-ups of docs/deployment.md. `make test-topologies` also runs the ignored
//! tests, which are slow or need servers that `make deps` does not install.

mod clients;
mod clusters;
mod connections;
mod credentials;
mod deployment;
mod doctor;
mod fixture;
mod kafka;
mod mysql;
mod postgres;
mod rabbitmq;
mod rolling_upgrade;
mod server_changes;
mod server_limits;
mod sinks;
