//! Properties that hold when a server or the network fails.

use std::sync::Arc;
use std::time::Duration;

use flashlock::lock::{AcquireError, LockOptions, ReleaseError};
use tokio::time::{Instant, sleep, timeout};

use super::bed::{LONG, Link, SHORT, SOON, Testbed};

pub(crate) async fn removed_on_the_server_is_lost(bed: Testbed) {
    let client = bed.client(SHORT);
    let rival = bed.client(SHORT);
    let remove = || (bed.backend.remove_locks)(bed.servers.urls.clone());
    let guard = bed.acquired(&client).await;
    remove().await;
    let lost = timeout(bed.backend.lease_max(SHORT.ttl), guard.lost()).await;
    lost.expect("the holder should detect the deletion");
    let other = timeout(SOON, bed.acquired(&rival))
        .await
        .expect("renewal should not recreate the lock");
    assert!(other.fencing_token() > guard.fencing_token() || !bed.backend.has_tokens);
    assert!(matches!(guard.release().await, Err(ReleaseError::NotOwner)));
    other.release().await.unwrap();

    let guard = bed.acquired(&client).await;
    remove().await;
    let released = guard.release().await;
    assert!(
        matches!(released, Err(ReleaseError::NotOwner)),
        "{released:?}"
    );
}

pub(crate) async fn flushed_scripts_are_loaded_again(bed: Testbed) {
    let client = bed.client(LONG);
    let rival = bed.client(LONG);
    let guard = bed.acquired(&client).await;
    bed.warm(&rival).await;
    for node in &bed.servers.nodes {
        node.sh("redis-cli -h $IP script flush").await.unwrap();
    }
    guard.release().await.expect("released");
    bed.assert_free(&rival, "scripts flushed").await;
    bed.assert_free(&client, "scripts flushed").await;
}

pub(crate) async fn killed_server_is_reported_and_recovers(bed: Testbed) {
    let client = bed.client(LockOptions {
        wait: Duration::from_secs(3),
        ..SHORT
    });
    bed.warm(&client).await;
    bed.each_node(|node| node.process.kill());
    for _ in 0..2 {
        let asked = timeout(SOON, client.acquire(&bed.name)).await;
        let error = asked
            .expect("acquire should return by its deadline")
            .unwrap_err();
        println!("{}: killed: {error}", bed.backend.name);
        assert!(!matches!(error, AcquireError::Busy), "{error}");
    }
    for node in &bed.servers.nodes {
        node.restart().await.unwrap();
    }
    bed.acquired_again(&client).await.release().await.unwrap();
}

pub(crate) async fn frozen_server_stops_the_holder(bed: Testbed) {
    let client = bed.client(SHORT);
    let rival = bed.client(SHORT);
    let guard = bed.acquired(&client).await;
    bed.warm(&rival).await;
    sleep(Duration::from_millis(700)).await;
    for node in &bed.servers.nodes {
        node.process.pause().await;
    }
    let frozen_at = Instant::now();
    let other = client.with(LockOptions {
        wait: Duration::from_secs(1),
        ..SHORT
    });
    let error = other.acquire(&"other".parse().unwrap()).await;
    assert!(
        !matches!(error, Ok(_) | Err(AcquireError::Busy)),
        "{error:?}"
    );
    guard.lost().await;
    assert!(guard.valid_until() < frozen_at + bed.backend.lease_max(SHORT.ttl));
    bed.each_node(|node| node.process.resume());
    let other = bed.acquired_again(&rival).await;
    assert!(matches!(guard.release().await, Err(ReleaseError::NotOwner)));
    assert!(other.is_held());
    other.release().await.unwrap();
}

pub(crate) async fn one_failed_renewal_loses_nothing(bed: Testbed) {
    let ttl = Duration::from_secs(3);
    let client = bed.remote_client(LockOptions { ttl, ..SHORT });
    let rival = bed.client(SHORT);
    let guard = bed.acquired(&client).await;
    for link in [Link::Cut, Link::ResponsesBlocked] {
        sleep(Duration::from_millis(700)).await;
        bed.set_link(link);
        sleep(Duration::from_millis(600)).await; // A renewal is due meanwhile.
        bed.set_link(Link::Cut);
        bed.set_link(Link::Open);
        sleep(ttl).await;
        assert!(guard.is_held(), "{link:?}");
        bed.assert_refused(&rival).await;
    }
    guard.release().await.unwrap();
}

/// Requests or only responses are blocked, and are then either delivered late or dropped.
const FAULTS: [(Link, bool); 4] = [
    (Link::ResponsesBlocked, false),
    (Link::ResponsesBlocked, true),
    (Link::Partitioned, false),
    (Link::Partitioned, true),
];

/// Runs `call` during a link fault that outlasts the request timeout.
async fn during(bed: &Testbed, (link, is_late): (Link, bool), call: impl Future<Output = ()>) {
    bed.set_link(link);
    let heal = async {
        sleep(Duration::from_millis(1500)).await;
        if !is_late {
            bed.set_link(Link::Cut);
        }
        bed.set_link(Link::Open);
    };
    tokio::join!(heal, call);
    bed.assert_free(&bed.client(LONG), &format!("{link:?}, late: {is_late}"))
        .await;
}

pub(crate) async fn lost_grant_leaves_nothing(bed: Testbed) {
    for fault in FAULTS {
        let client = bed.remote_client(LONG);
        bed.warm(&client).await;
        let call = async {
            // Most backends eventually succeed with a new claim.
            if let Ok(guard) = client.acquire(&bed.name).await {
                assert!(guard.is_held());
                drop(guard.release().await);
            }
        };
        during(&bed, fault, call).await;
    }
}

pub(crate) async fn lost_release_leaves_nothing(bed: Testbed) {
    for fault in FAULTS {
        let guard = bed.acquired(&bed.remote_client(LONG)).await;
        let call = async {
            let released = guard.release().await;
            assert!(
                matches!(released, Err(ReleaseError::Pending(_))),
                "{released:?}"
            );
        };
        during(&bed, fault, call).await;
    }
}

pub(crate) async fn lost_hand_over_leaves_nothing(bed: Testbed) {
    for fault in FAULTS {
        let client = bed.remote_client(LONG);
        let guard = bed.acquired(&client).await;
        let waiting = tokio::spawn({
            let bed = bed.clone();
            async move { client.acquire(&bed.name).await }
        });
        sleep(Duration::from_millis(100)).await;
        let call = async {
            let released = guard.release().await;
            assert!(
                matches!(released, Err(ReleaseError::Pending(_))),
                "{released:?}"
            );
            if let Ok(guard) = waiting.await.unwrap() {
                assert!(guard.is_held());
                drop(guard.release().await);
            }
        };
        during(&bed, fault, call).await;
    }
}

pub(crate) async fn cut_off_holder_stops_before_its_rival_starts(bed: Testbed) {
    for hold_max in [SHORT.hold_max, SHORT.ttl] {
        let guard = Arc::new(
            bed.acquired(&bed.remote_client(LockOptions { hold_max, ..SHORT }))
                .await,
        );
        if hold_max > SHORT.ttl {
            sleep(SHORT.ttl / 2).await; // Allow one renewal.
        }
        bed.set_link(Link::Partitioned);
        let rival = bed.client(SHORT);
        let waiting = timeout(
            bed.backend.lease_max(SHORT.ttl) + SOON,
            bed.acquired(&rival),
        );
        let other = waiting.await.expect("the lease should expire");
        let late = guard
            .valid_until()
            .saturating_duration_since(Instant::now());
        assert!(!guard.is_held(), "the holds overlap by {late:?}");
        other.release().await.unwrap();
        bed.set_link(Link::Open);
    }
}

pub(crate) async fn lease_expired_in_transit_is_not_returned(bed: Testbed) {
    let options = LockOptions {
        ttl: Duration::from_millis(200),
        ..SHORT
    };
    for delay_ms in [150, 195, 205, 400] {
        // On a busy machine, connecting can take longer than this test's lease.
        let client = bed.remote_client(options);
        bed.warm(&client.with(SHORT)).await;
        bed.set_link(Link::ResponsesBlocked);
        let heal = async {
            sleep(Duration::from_millis(delay_ms)).await;
            bed.set_link(Link::Open);
        };
        let guard = match tokio::join!(client.acquire(&bed.name), heal).0 {
            // A lease with only milliseconds left can end on its way to the caller.
            Err(error) if error.to_string().contains("expired before the caller") => continue,
            result => result.expect("acquired"),
        };
        let late = Instant::now().saturating_duration_since(guard.valid_until());
        assert!(
            guard.is_held() || late < Duration::from_millis(100),
            "with a delay of {delay_ms} ms, the lease expired {late:?} ago"
        );
        let rival = bed.client(SHORT).try_acquire(&bed.name).await;
        assert!(rival.is_err() || !guard.is_held());
        drop(guard.release().await);
    }
}

/// An outage is never reported as `Busy`, even to queued callers or if the lock was held before.
pub(crate) async fn outage_is_not_busy(bed: Testbed) {
    let client = bed.remote_client(LockOptions {
        wait: Duration::from_millis(2500),
        ..SHORT
    });
    bed.warm(&client).await;
    let _rivals_guard = bed.acquired(&bed.client(LONG)).await;
    let ask = || client.acquire(&bed.name);
    let fail = async {
        sleep(Duration::from_millis(300)).await;
        bed.set_link(Link::Partitioned);
    };
    let (results, ()) = tokio::join!(async { tokio::join!(ask(), ask(), ask(), ask()) }, fail);
    let free = client.acquire(&"free".parse().unwrap()).await;
    for result in <[_; 4]>::from(results).into_iter().chain([free]) {
        let is_named = matches!(
            result,
            Err(AcquireError::Unknown(_) | AcquireError::Unavailable(_))
        );
        assert!(is_named, "{result:?}");
    }
    bed.set_link(Link::Open);
}

pub(crate) async fn dead_waiter_does_not_block(bed: Testbed) {
    let holder = bed.client(LONG);
    let dead = bed.remote_client(SHORT);
    let rival = bed.client(SHORT);
    let guard = bed.acquired(&holder).await;
    let dying = tokio::spawn({
        let bed = bed.clone();
        async move { dead.acquire(&bed.name).await.map(drop) }
    });
    sleep(Duration::from_millis(300)).await;
    let waiting = tokio::spawn({
        let bed = bed.clone();
        async move { bed.acquired(&rival).await }
    });
    sleep(Duration::from_millis(200)).await;
    bed.set_link(Link::Partitioned);
    sleep(Duration::from_millis(50)).await;
    guard.release().await.unwrap();
    let next = timeout(bed.backend.lease_max(SHORT.ttl) + SOON, waiting).await;
    next.expect("a crashed waiter should not block the queue")
        .unwrap()
        .release()
        .await
        .unwrap();
    dying.abort();
}

pub(crate) async fn minority_outage_is_tolerated(bed: Testbed) {
    let nodes = &bed.servers.nodes;
    let client = bed.client(SHORT);
    bed.warm(&client).await;
    sleep(Duration::from_secs(1)).await; // Let all nodes connect, not just a majority.
    let guard = bed.acquired(&client).await;
    nodes[0].process.pause().await;
    nodes[1].process.kill();
    sleep(SHORT.ttl * 2).await;
    assert!(guard.is_held(), "renewed by three of five");
    guard.release().await.unwrap();
    for _ in 0..20 {
        bed.assert_free(&client, "three of five").await;
    }
    nodes[2].process.kill();
    let hasty = client.with(LockOptions {
        wait: Duration::from_secs(1),
        ..SHORT
    });
    // Two nodes granted the lock, so the client cannot report that nothing was acquired.
    let error = hasty.acquire(&bed.name).await.unwrap_err();
    assert!(matches!(error, AcquireError::Unknown(_)), "{error}");
    nodes[1].restart().await.unwrap();
    bed.acquired(&client).await.release().await.unwrap();
    nodes[0].process.resume();
    nodes[2].restart().await.unwrap();
}

/// The holder hangs, and the link is down when the client tries to release the expired lock.
pub(crate) async fn lost_lock_is_freed_after_reconnecting(bed: Testbed) {
    let client = bed.remote_client(LockOptions {
        hold_max: SHORT.ttl,
        ..SHORT
    });
    std::mem::forget(bed.acquired(&client).await);
    bed.set_link(Link::Cut);
    sleep(Duration::from_secs(3)).await;
    bed.set_link(Link::Open);
    let rival = bed.client(LONG);
    let freed = timeout(
        bed.backend.lease_max(SHORT.ttl) + SOON,
        bed.acquired(&rival),
    )
    .await;
    freed
        .expect("the lock should be freed")
        .release()
        .await
        .unwrap();
}

/// A waiter recovers after a disconnection makes it miss the release notification.
pub(crate) async fn release_during_an_outage_is_noticed(bed: Testbed) {
    let holder = bed.client(LONG);
    let waiter = bed.remote_client(LONG);
    bed.warm(&waiter).await;
    for link in [Link::Cut, Link::Partitioned] {
        let guard = bed.acquired(&holder).await;
        let waiting = tokio::spawn({
            let bed = bed.clone();
            let waiter = waiter.clone();
            async move { waiter.acquire(&bed.name).await }
        });
        sleep(Duration::from_millis(200)).await;
        bed.set_link(link);
        guard.release().await.unwrap();
        sleep(Duration::from_millis(300)).await;
        bed.set_link(Link::Cut);
        bed.set_link(Link::Open);
        let woken = timeout(SOON, waiting)
            .await
            .expect("the waiter should notice that the lock is free")
            .unwrap();
        // The waiter may report the outage instead.
        if let Ok(guard) = woken {
            guard.release().await.unwrap();
        }
    }
}
