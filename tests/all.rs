//! All tests in one program, so that slow ones fill each other's pauses, and share the lab of the process.
//!
//! `scripts/test.sh` divides the tests that are not ignored between `make test` and `make test-extended`.
//! `make test-topologies` runs the ignored ones. Each runs its modules named `alone` last, one test at a time.
//!
//! The core sale tests run every strategy on PostgreSQL. On SQLite and MariaDB they run the database
//! strategies, `redis-set-nx` and `redis-lua`. One scenario of every fault runs on PostgreSQL, MariaDB and
//! MySQL.

#![expect(
    unreachable_pub,
    reason = "a program exports nothing, so `pub` hides no dead code"
)]

mod audit;
mod compare;
mod docs;
mod layers;
mod locks;
mod on_mysql;
mod on_newest_servers;
mod service;
mod translations;
mod verify;
