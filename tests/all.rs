//! All tests in one program, so that slow ones fill each other's pauses, and share the lab of the process.
//!
//! `make test` runs the tests that are not ignored, and `make test-topologies` those that are. Both
//! run the tests in modules named `alone` last and one at a time.

mod audit;
mod compare;
mod docs;
mod layers;
mod locks;
mod on_mysql;
mod on_newest_redis;
mod service;
mod verify;
