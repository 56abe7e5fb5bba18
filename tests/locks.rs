//! Checks the lock contract on real servers. Each claim (a property) runs on every backend.
//!
//! `cargo test --test all locks::redis` selects a backend, and `CLAIM=fair` selects a claim.

mod backend;
mod bed;
mod claims;
mod client;
mod contention;
#[cfg(feature = "lock-etcd")]
mod etcd;
mod faults;
mod replicas;
mod restart;
mod special;
mod turns;
mod zookeeper;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::FutureExt;
use tokio::time::Instant;

use backend::Backend;
use bed::{Servers, Testbed};

/// A claim that exceeds this limit is reported as hanging.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(100);
/// Claims mostly sleep, but too many at once would starve each other on a small machine.
const CONCURRENCY: usize = 8;

struct Claim {
    name: &'static str,
    holds_on: fn(&Backend) -> bool,
    run: fn(Testbed) -> Pin<Box<dyn Future<Output = ()> + Send>>,
}

macro_rules! claims {
    ($($module:ident::$name:ident if $holds_on:expr;)*) => {
        &[$(Claim {
            name: stringify!($name),
            holds_on: $holds_on,
            run: |bed| Box::pin($module::$name(bed)),
        }),*]
    };
}

/// Excludes SQLite, which has no process to kill and no network link.
const SERVER: fn(&Backend) -> bool = |backend| backend.server.is_some();
/// Also excludes Redis Cluster, whose redirects bypass the proxy.
const REMOTE: fn(&Backend) -> bool = |backend| SERVER(backend) && backend.name != "redis-cluster";
const ALL: fn(&Backend) -> bool = |_| true;

/// Claims that do not disturb the servers. They run concurrently, each on its own lock.
const CLAIMS: &[Claim] = claims! {
    claims::holds_are_exclusive_and_tokens_increase if ALL;
    claims::busy_after_the_wait_and_not_before if ALL;
    claims::acquire_dropped_at_any_poll if ALL;
    claims::acquire_that_is_not_polled_keeps_nobody_waiting if ALL;
    claims::guard_dropped if ALL;
    claims::late_release_is_refused if ALL;
    claims::expired_holder_unblocks_local_waiters if ALL;
    claims::renewed_beyond_ttl if ALL;
    claims::hand_over_uses_the_next_holders_ttl if ALL;
    claims::release_wakes_waiters_elsewhere if ALL;
    claims::one_process_does_not_starve_the_others if ALL;
    claims::served_in_order_within_a_process if ALL;
    claims::served_in_order_across_processes if |backend| backend.is_fifo;
    claims::runtimes_do_not_depend_on_each_other if |backend| !backend.is_database();
    claims::observer_sees_each_step if ALL;
    faults::one_failed_renewal_loses_nothing if REMOTE;
    faults::lost_grant_leaves_nothing if REMOTE;
    faults::lost_release_leaves_nothing if REMOTE;
    faults::lost_hand_over_leaves_nothing if REMOTE;
    faults::cut_off_holder_stops_before_its_rival_starts if REMOTE;
    faults::lease_expired_in_transit_is_not_returned if REMOTE;
    faults::outage_is_not_busy if REMOTE;
    faults::dead_waiter_does_not_block if REMOTE;
    faults::lost_lock_is_freed_after_reconnecting if REMOTE;
    faults::release_during_an_outage_is_noticed if REMOTE;
    special::session_that_ended_holds_nothing if |backend| backend.name == "zookeeper";
    special::works_with_a_restricted_acl if |backend| backend.name == "redis";
    special::old_rows_are_deleted if Backend::is_database;
    special::reconnects_after_primary_is_demoted if |backend| backend.name == "postgres";
};

/// Claims that affect every lock on a server. They run sequentially.
const DISRUPTIVE: &[Claim] = claims! {
    claims::busy_at_the_first_attempt if ALL;
    faults::removed_on_the_server_is_lost if ALL;
    faults::flushed_scripts_are_loaded_again if |backend|
        backend.remove_locks as usize == backend::REDIS.remove_locks as usize;
    special::dead_waiters_are_skipped if |backend| backend.name == "redis";
    special::disconnects_from_a_replica if |backend| backend.name == "redis";
    special::lock_wait_is_no_outage if |backend| backend.name == "mariadb";
    faults::frozen_server_stops_the_holder if SERVER;
    faults::killed_server_is_reported_and_recovers if SERVER;
    faults::minority_outage_is_tolerated if |backend| !backend.has_tokens;
    turns::hand_over_ends_with_the_turn if |backend| backend.name == "redis" || !backend.is_fifo;
    contention::fair if ALL;
    contention::mutual_exclusion_holds_under_faults if ALL;
};

macro_rules! backends {
    ($($(#[$attribute:meta])* $test:ident tries $backend:ident;)*) => {
        $($(#[$attribute])* #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
        async fn $test() {
            check_all_claims(&backend::$backend).await;
        })*
    };
}

backends! {
    redis tries REDIS;
    redis_cluster tries CLUSTER;
    redlock tries REDLOCK;
    zookeeper tries ZOOKEEPER;
    #[cfg(feature = "lock-etcd")] etcd tries ETCD;
    postgres tries POSTGRES;
    mariadb tries MARIADB;
    sqlite tries SQLITE;
}

async fn check_all_claims(backend: &'static Backend) {
    let started_at = Instant::now();
    let servers = Arc::new(Servers::start(backend).await);
    println!(
        "{}: started after {:.1?}",
        backend.name,
        started_at.elapsed()
    );
    let only = std::env::var("CLAIM").unwrap_or_default();
    let runs = |claims: &'static [Claim]| {
        let wanted = claims
            .iter()
            .filter(|it| (it.holds_on)(backend) && it.name.contains(&only));
        let servers = servers.clone();
        futures::stream::iter(wanted.map(move |claim| run(claim, servers.clone()).boxed()))
    };
    let mut failed: Vec<_> = runs(CLAIMS).buffer_unordered(CONCURRENCY).collect().await;
    failed.extend(runs(DISRUPTIVE).buffered(1).collect::<Vec<_>>().await);
    let failed: Vec<&str> = failed.into_iter().flatten().collect();
    println!(
        "{}: all claims after {:.1?}",
        backend.name,
        started_at.elapsed()
    );
    assert!(failed.is_empty(), "{} fails {failed:?}", backend.name);
}

/// Runs a claim and returns its name if it fails.
async fn run(claim: &'static Claim, servers: Arc<Servers>) -> Option<&'static str> {
    let started_at = Instant::now();
    let bed = Testbed::new(&servers, claim.name).await;
    // A separate task confines a panic to this claim.
    let running = tokio::spawn((claim.run)(bed));
    let stop = running.abort_handle();
    let outcome = tokio::time::timeout(CLAIM_TIMEOUT, running).await;
    let label = match outcome {
        Ok(Ok(())) => "holds",
        Ok(Err(_)) => "FAILS",
        Err(_) => "HANGS",
    };
    stop.abort();
    println!(
        "{:10} {:48} {label} {:.1?}",
        servers.backend.name,
        claim.name,
        started_at.elapsed()
    );
    (!matches!(outcome, Ok(Ok(())))).then_some(claim.name)
}
