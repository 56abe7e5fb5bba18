//! Sells a limited stock to a crowd, behind a strategy chosen per activity, and compares those strategies on
//! real servers.
//!
//! # Layout
//! The service, in reading order: `config`, `tls`, `activity`, `order`, `error`, `strategy`, `gate`, `store`, `app`,
//! `http`, `serve`. The locks are a library that knows nothing of the rest: `lock`. The comparison: `server`, `lab`,
//! `bench`, `report`, `advise`. `command` has what the program does with them.

#[cfg(feature = "service")]
pub mod activity;
#[cfg(feature = "service")]
pub mod advise;
#[cfg(feature = "service")]
pub mod app;
#[cfg(feature = "service")]
pub mod bench;
#[cfg(feature = "service")]
mod bulkhead;
#[cfg(feature = "service")]
pub mod command;
#[cfg(feature = "service")]
pub mod config;
#[cfg(feature = "service")]
pub mod error;
#[cfg(feature = "service")]
pub mod gate;
#[cfg(feature = "service")]
pub mod http;
#[cfg(feature = "service")]
pub mod lab;
#[cfg(feature = "service")]
mod legacy;
pub mod lock;
#[cfg(feature = "service")]
mod logging;
#[cfg(feature = "service")]
pub mod order;
#[cfg(feature = "service")]
pub mod report;
#[cfg(feature = "service")]
pub mod serve;
#[cfg(feature = "service")]
pub mod server;
#[cfg(feature = "service")]
mod sink;
#[cfg(feature = "service")]
pub mod store;
#[cfg(feature = "service")]
pub mod strategy;
#[cfg(feature = "service")]
pub mod tls;
