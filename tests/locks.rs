//! What every lock promises, tried on real servers: each claim on each backend.
//!
//! `cargo test --test all locks::redis` tries one backend, and `CLAIM=fair` before it one claim.

mod backend;
mod bed;
mod claims;
mod client;
mod contention;
mod faults;
mod restart;
mod special;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::FutureExt;
use tokio::time::Instant;

use backend::Backend;
use bed::{Bed, Servers};

/// A claim that takes longer hangs.
const CLAIM_MAX: Duration = Duration::from_secs(100);
/// They sleep most of the time, and must still get their turn on a small machine.
const SIDE_BY_SIDE: usize = 8;

struct Claim {
    name: &'static str,
    holds_on: fn(&Backend) -> bool,
    run: fn(Bed) -> Pin<Box<dyn Future<Output = ()> + Send>>,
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

/// SQLite is a file: nothing to kill, and no line to it.
const SERVER: fn(&Backend) -> bool = |backend| backend.server.is_some();
/// The nodes of a cluster lead a client around the line.
const REMOTE: fn(&Backend) -> bool = |backend| SERVER(backend) && backend.name != "redis-cluster";
const ALL: fn(&Backend) -> bool = |_| true;

/// They leave the servers alone, and run side by side on locks of their own.
const CLAIMS: &[Claim] = claims! {
    claims::excludes_and_tokens_rise if ALL;
    claims::busy_after_the_wait_and_not_before if ALL;
    claims::acquire_dropped_at_any_poll if ALL;
    claims::acquire_that_is_not_polled_keeps_nobody_waiting if ALL;
    claims::guard_dropped if ALL;
    claims::late_release_is_refused if ALL;
    claims::lost_holder_frees_its_neighbours if ALL;
    claims::renewed_beyond_ttl if ALL;
    claims::neighbours_with_other_leases if ALL;
    claims::release_wakes_waiters_elsewhere if ALL;
    claims::one_process_does_not_starve_the_others if ALL;
    claims::served_in_order_within_a_process if ALL;
    claims::served_in_order_across_processes if |backend| backend.is_queue;
    claims::runtimes_do_not_depend_on_each_other if |backend| !backend.is_database();
    claims::observer_sees_each_step if ALL;
    faults::one_failed_renewal_loses_nothing if REMOTE;
    faults::lost_grant_leaves_nothing if REMOTE;
    faults::lost_release_leaves_nothing if REMOTE;
    faults::lost_hand_over_leaves_nothing if REMOTE;
    faults::cut_off_holder_stops_before_its_rival_starts if REMOTE;
    faults::expired_on_its_way_is_not_returned if REMOTE;
    faults::outage_is_not_busy if REMOTE;
    faults::dead_waiter_does_not_block if REMOTE;
    faults::lost_lock_is_freed_once_the_line_is_back if REMOTE;
    faults::release_during_an_outage_is_noticed if REMOTE;
    special::session_that_ended_holds_nothing if |backend| backend.name == "zookeeper";
    special::user_with_few_rights if |backend| backend.name == "redis";
    special::old_rows_are_deleted if Backend::is_database;
    special::demoted_master_is_left if |backend| backend.name == "postgres";
};

/// They disturb all locks of a server, and run one after another.
const DISTURBING: &[Claim] = claims! {
    claims::busy_at_the_first_question if ALL;
    faults::removed_on_the_server_is_lost if ALL;
    faults::flushed_scripts_are_loaded_again if |backend| backend.remove_locks as usize == backend::REDIS.remove_locks as usize;
    special::dead_waiters_are_skipped if |backend| backend.name == "redis";
    special::replica_is_left if |backend| backend.name == "redis";
    special::lock_wait_is_no_outage if |backend| backend.name == "mariadb";
    faults::frozen_server_stops_the_holder if SERVER;
    faults::killed_server_is_named_and_comes_back if SERVER;
    faults::minority_away_is_not_noticed if |backend| !backend.has_tokens;
    contention::fair if ALL;
    contention::excludes_whatever_fails if ALL;
};

macro_rules! backends {
    ($($(#[$attribute:meta])* $test:ident tries $backend:ident;)*) => {
        $($(#[$attribute])* #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
        async fn $test() {
            keeps_every_claim(&backend::$backend).await;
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

async fn keeps_every_claim(backend: &'static Backend) {
    let begun_at = Instant::now();
    let servers = Arc::new(Servers::start(backend).await);
    println!("{}: started after {:.1?}", backend.name, begun_at.elapsed());
    let only = std::env::var("CLAIM").unwrap_or_default();
    let runs = |claims: &'static [Claim]| {
        let wanted = claims
            .iter()
            .filter(|it| (it.holds_on)(backend) && it.name.contains(&only));
        let servers = servers.clone();
        futures::stream::iter(wanted.map(move |claim| run(claim, servers.clone()).boxed()))
    };
    let mut failed: Vec<_> = runs(CLAIMS).buffer_unordered(SIDE_BY_SIDE).collect().await;
    failed.extend(runs(DISTURBING).buffered(1).collect::<Vec<_>>().await);
    let failed: Vec<&str> = failed.into_iter().flatten().collect();
    println!(
        "{}: all claims after {:.1?}",
        backend.name,
        begun_at.elapsed()
    );
    assert!(failed.is_empty(), "{} fails {failed:?}", backend.name);
}

/// Returns the name of a claim that does not hold.
async fn run(claim: &'static Claim, servers: Arc<Servers>) -> Option<&'static str> {
    let begun_at = Instant::now();
    let bed = Bed::new(&servers, claim.name).await;
    // In a task of its own: a panic fails this claim, and the others go on.
    let running = tokio::spawn((claim.run)(bed));
    let stop = running.abort_handle();
    let said = match tokio::time::timeout(CLAIM_MAX, running).await {
        Ok(Ok(())) => "holds",
        Ok(Err(_panic)) => "FAILS",
        Err(_elapsed) => "HANGS",
    };
    stop.abort();
    println!(
        "{:10} {:48} {said} {:.1?}",
        servers.backend.name,
        claim.name,
        begun_at.elapsed()
    );
    (said != "holds").then_some(claim.name)
}
