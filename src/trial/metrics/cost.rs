//! Metrics that are computed from the resource counters of services and servers.

use flashlock_lab::server::DatabaseKind;
use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_service::domain::strategy::Server;
use strum::IntoEnumIterator;

use super::slice;
use crate::history::History;
use crate::journal::{Answer, Phase};
use crate::metric::Part::{self, Mean};
use crate::metric::{self, Metric, row};

pub(super) const DATABASES: &[&str] = &[POSTGRES.name, MARIADB.name, MYSQL.name];

/// Resource consumption per order or per rejected request.
pub const COST: &[Metric] = &[
    row(metric::CPU_US, "Total CPU (µs)", total_cpu),
    row("service_cpu_us", "Service CPU (µs)", |history| {
        per_order(history, &[FLASHLOCK.name], "cpu_us")
    }),
    row(metric::DATABASE_CPU_US, "Database CPU (µs)", |history| {
        per_order(history, DATABASES, "cpu_us")
    }),
    row(
        metric::LOCK_SERVER_CPU_US,
        "Lock server CPU (µs)",
        |history| per_order(history, &lock_servers(), "cpu_us"),
    ),
    row(
        metric::LOCK_SERVER_COMMANDS,
        "Lock server commands",
        lock_server_commands,
    ),
    row("log_bytes", "WAL bytes", |history| {
        per_order(history, DATABASES, "log_bytes")
    }),
    row("log_syncs", "WAL syncs", log_syncs),
    row("refusal_cpu_us", "CPU per rejection (µs)", refusal_cpu),
];

/// Returns whether every server of the trial reported its CPU time. External servers do not.
fn has_all_cpu_counters(history: &History) -> bool {
    let has_cpu = |names: &[&str]| history.work(Phase::Selling, names, "cpu_us").is_some();
    let has_lock_server = history.trial.server().is_some();
    (history.trial.conditions.database == DatabaseKind::Sqlite || has_cpu(DATABASES))
        && (!has_lock_server || has_cpu(&lock_servers()))
}

/// Divides a resource counter by the number of orders, if the trial is a slice or sold out.
fn per_order(history: &History, names: &[&str], unit: &str) -> Part {
    let orders = if history.trial.workload.is_slice() {
        slice::orders(history)
    } else {
        history.is_sold_out().then(|| history.booked())
    };
    let work = history.work(Phase::Selling, names, unit);
    Mean(work.zip(orders).map(|(work, orders)| work / orders))
}

/// Returns the names under which the servers of locks and gates appear in journals.
fn lock_servers() -> Vec<&'static str> {
    Server::iter().map(Into::into).collect()
}

/// Returns the names of all measured processes except the load generator.
pub(super) fn all_processes() -> Vec<&'static str> {
    [&[FLASHLOCK.name], DATABASES, &lock_servers()].concat()
}

fn total_cpu(history: &History) -> Part {
    if !has_all_cpu_counters(history) {
        return Mean(None);
    }
    per_order(history, &all_processes(), "cpu_us")
}

fn lock_server_commands(history: &History) -> Part {
    let counter = match history.trial.server() {
        Some(Server::Zookeeper) => "zk_packets_received",
        Some(Server::Etcd) => "grpc_received",
        Some(Server::Redis | Server::Redlock) | None => "total_commands_processed",
    };
    per_order(history, &lock_servers(), counter)
}

fn log_syncs(history: &History) -> Part {
    match history.lasts_s(Phase::Selling) {
        // PostgreSQL backends publish statistics at most once per second, so a short trial would
        // include the syncs of earlier trials.
        Some(..5.0) if history.trial.conditions.database == DatabaseKind::Postgres => Mean(None),
        _ => per_order(history, DATABASES, "log_syncs"),
    }
}

fn refusal_cpu(history: &History) -> Part {
    let rejected = history
        .calls_in(Phase::Refusing)
        .filter(|(_, call)| call.answer == Answer::SoldOut)
        .count();
    let cpu_us = history
        .work(Phase::Refusing, &all_processes(), "cpu_us")
        .filter(|_| has_all_cpu_counters(history))
        .map(|total| total / rejected as f64);
    Mean(cpu_us.filter(|cpu_us| cpu_us.is_normal()))
}
