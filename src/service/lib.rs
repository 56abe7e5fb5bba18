//! The flash-sale service.
//!
//! `serve` and `config` wire it together. A request then passes through `http`, `app` and
//! `strategy` to `gate` (admission in Redis) and `store` (the database). `sink` delivers events.
//! [`domain`] has the rules of a sale, without I/O, and `tally` measures how each sale performs.
//!
//! Start at [`serve::run`], or at `app/checkout.rs` for one purchase. The service knows nothing of the
//! tools that test it, apart from the [`Instruments`](strategy::Instruments) that it receives at startup.

mod app;
mod auth;
mod bulkhead;
pub mod config;
pub mod console;
pub mod control;
pub mod diagnosis;
pub mod domain;
pub mod gate;
pub mod http;
pub mod import;
pub mod logging;
mod metric;
mod redis_health;
mod request_log;
pub mod serve;
mod sink;
pub mod store;
pub mod strategy;
mod tally;
pub mod tls;
