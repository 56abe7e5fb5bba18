//! The service on real servers, in several processes. Each claim stands once, and is tried with every strategy on every
//! database where that matters.

pub mod api;
mod atomicity;
mod batching;
mod books;
mod change;
mod compatibility;
mod delivery;
mod design;
mod edge;
mod event;
mod failover;
mod fault;
mod fixture;
mod gate;
mod input;
mod isolation;
mod legacy;
mod life;
mod limit;
mod link;
mod logging;
mod migration;
mod operations;
mod overview;
mod proxy;
mod queue;
mod reservation;
mod retention;
mod sale;
mod server_defaults;
mod shop;
mod soak;
mod stall;
mod tls;
mod topology;
mod upgrade;
