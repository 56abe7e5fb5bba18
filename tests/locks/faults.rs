//! What holds when a server, or the line to it, fails.

use std::sync::Arc;
use std::time::Duration;

use flashlock::lock::{AcquireError, LockOptions, ReleaseError};
use tokio::time::{Instant, sleep, timeout};

use super::bed::{Bed, LONG, Line, SHORT, SOON};

pub(crate) async fn removed_on_the_server_is_lost(bed: Bed) {
    let (client, rival) = (bed.client(SHORT), bed.client(SHORT));
    let remove = || (bed.backend.remove_locks)(bed.servers.urls.clone());
    let guard = bed.acquired(&client).await;
    remove().await;
    let lost = timeout(bed.backend.lease_max(SHORT.ttl), guard.lost()).await;
    lost.expect("it holds what is gone");
    let other = timeout(SOON, bed.acquired(&rival))
        .await
        .expect("it was made again");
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

pub(crate) async fn flushed_scripts_are_loaded_again(bed: Bed) {
    let (client, rival) = (bed.client(LONG), bed.client(LONG));
    let guard = bed.acquired(&client).await;
    bed.warm(&rival).await;
    for node in &bed.servers.nodes {
        node.sh("redis-cli -h $IP script flush").await.unwrap();
    }
    guard.release().await.expect("released");
    bed.assert_free(&rival, "scripts flushed").await;
    bed.assert_free(&client, "scripts flushed").await;
}

pub(crate) async fn killed_server_is_named_and_comes_back(bed: Bed) {
    let client = bed.client(LockOptions {
        wait: Duration::from_secs(3),
        ..SHORT
    });
    bed.warm(&client).await;
    bed.each_node(|node| node.process.kill());
    for _ in 0..2 {
        let asked = timeout(SOON, client.acquire(&bed.name)).await;
        let error = asked.expect("its wait is over").unwrap_err();
        println!("{}: killed: {error}", bed.backend.name);
        assert!(!matches!(error, AcquireError::Busy), "{error}");
    }
    for node in &bed.servers.nodes {
        node.restart().await.unwrap();
    }
    bed.acquired_again(&client).await.release().await.unwrap();
}

pub(crate) async fn frozen_server_stops_the_holder(bed: Bed) {
    let (client, rival) = (bed.client(SHORT), bed.client(SHORT));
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

pub(crate) async fn one_failed_renewal_loses_nothing(bed: Bed) {
    let ttl = Duration::from_secs(3);
    let client = bed.remote_client(LockOptions { ttl, ..SHORT });
    let rival = bed.client(SHORT);
    let guard = bed.acquired(&client).await;
    for line in [Line::Cut, Line::Mute] {
        sleep(Duration::from_millis(700)).await;
        bed.line(line);
        sleep(Duration::from_millis(600)).await; // A renewal is due meanwhile.
        bed.line(Line::Cut);
        bed.line(Line::Open);
        sleep(ttl).await;
        assert!(guard.is_held(), "{line:?}");
        bed.assert_refused(&rival).await;
    }
    guard.release().await.unwrap();
}

/// Requests are lost, or only their answers; both come late, or never.
const FAULTS: [(Line, bool); 4] = [
    (Line::Mute, false),
    (Line::Mute, true),
    (Line::Dead, false),
    (Line::Dead, true),
];

/// The line fails from now on, for longer than a call may take.
async fn during(bed: &Bed, (line, is_late): (Line, bool), call: impl Future<Output = ()>) {
    bed.line(line);
    let heal = async {
        sleep(Duration::from_millis(1500)).await;
        if !is_late {
            bed.line(Line::Cut);
        }
        bed.line(Line::Open);
    };
    tokio::join!(heal, call);
    bed.assert_free(&bed.client(LONG), &format!("{line:?}, late: {is_late}"))
        .await;
}

pub(crate) async fn lost_grant_leaves_nothing(bed: Bed) {
    for fault in FAULTS {
        let client = bed.remote_client(LONG);
        bed.warm(&client).await;
        let call = async {
            // Most get it at last, with a claim of its own.
            if let Ok(guard) = client.acquire(&bed.name).await {
                assert!(guard.is_held());
                drop(guard.release().await);
            }
        };
        during(&bed, fault, call).await;
    }
}

pub(crate) async fn lost_release_leaves_nothing(bed: Bed) {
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

pub(crate) async fn lost_hand_over_leaves_nothing(bed: Bed) {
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

pub(crate) async fn cut_off_holder_stops_before_its_rival_starts(bed: Bed) {
    for hold_max in [SHORT.hold_max, SHORT.ttl] {
        let guard = Arc::new(
            bed.acquired(&bed.remote_client(LockOptions { hold_max, ..SHORT }))
                .await,
        );
        if hold_max > SHORT.ttl {
            sleep(SHORT.ttl / 2).await; // It is renewed.
        }
        bed.line(Line::Dead);
        let rival = bed.client(SHORT);
        let waiting = timeout(
            bed.backend.lease_max(SHORT.ttl) + SOON,
            bed.acquired(&rival),
        );
        let other = waiting.await.expect("the lease ends");
        let late = guard
            .valid_until()
            .saturating_duration_since(Instant::now());
        assert!(!guard.is_held(), "both hold it for {late:?}");
        other.release().await.unwrap();
        bed.line(Line::Open);
    }
}

pub(crate) async fn expired_on_its_way_is_not_returned(bed: Bed) {
    let options = LockOptions {
        ttl: Duration::from_millis(200),
        ..SHORT
    };
    for delay_ms in [150, 195, 205, 400] {
        let client = bed.remote_client(options);
        bed.warm(&client).await;
        bed.line(Line::Mute);
        let heal = async {
            sleep(Duration::from_millis(delay_ms)).await;
            bed.line(Line::Open);
        };
        let (guard, ()) = tokio::join!(bed.acquired(&client), heal);
        let late = Instant::now().saturating_duration_since(guard.valid_until());
        assert!(
            guard.is_held() || late < Duration::from_millis(100),
            "after {delay_ms} ms: over since {late:?}"
        );
        let rival = bed.client(SHORT).try_acquire(&bed.name).await;
        assert!(rival.is_err() || !guard.is_held());
        drop(guard.release().await);
    }
}

/// Also for those who wait in this process, and have not asked themselves; and where another held the lock before.
pub(crate) async fn outage_is_not_busy(bed: Bed) {
    let client = bed.remote_client(LockOptions {
        wait: Duration::from_millis(2500),
        ..SHORT
    });
    bed.warm(&client).await;
    let _rivals_guard = bed.acquired(&bed.client(LONG)).await;
    let ask = || client.acquire(&bed.name);
    let fail = async {
        sleep(Duration::from_millis(300)).await;
        bed.line(Line::Dead);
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
    bed.line(Line::Open);
}

pub(crate) async fn dead_waiter_does_not_block(bed: Bed) {
    let (holder, dead, rival) = (
        bed.client(LONG),
        bed.remote_client(SHORT),
        bed.client(SHORT),
    );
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
    bed.line(Line::Dead);
    sleep(Duration::from_millis(50)).await;
    guard.release().await.unwrap();
    let next = timeout(bed.backend.lease_max(SHORT.ttl) + SOON, waiting).await;
    next.expect("it waits for the dead")
        .unwrap()
        .release()
        .await
        .unwrap();
    dying.abort();
}

pub(crate) async fn minority_away_is_not_noticed(bed: Bed) {
    let nodes = &bed.servers.nodes;
    let client = bed.client(SHORT);
    bed.warm(&client).await;
    sleep(Duration::from_secs(1)).await; // Until all are connected: a lock may have the votes of a majority alone.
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
    // Two have said yes: it is not for certain that nothing was acquired.
    let error = hasty.acquire(&bed.name).await.unwrap_err();
    assert!(matches!(error, AcquireError::Unknown(_)), "{error}");
    nodes[1].restart().await.unwrap();
    bed.acquired(&client).await.release().await.unwrap();
    nodes[0].process.resume();
    nodes[2].restart().await.unwrap();
}

/// Its holder hangs, and the connection breaks when the lock is to be taken from it.
pub(crate) async fn lost_lock_is_freed_once_the_line_is_back(bed: Bed) {
    let client = bed.remote_client(LockOptions {
        hold_max: SHORT.ttl,
        ..SHORT
    });
    std::mem::forget(bed.acquired(&client).await);
    bed.line(Line::Cut);
    sleep(Duration::from_secs(3)).await;
    bed.line(Line::Open);
    let rival = bed.client(LONG);
    let freed = timeout(
        bed.backend.lease_max(SHORT.ttl) + SOON,
        bed.acquired(&rival),
    )
    .await;
    freed.expect("it is held for ever").release().await.unwrap();
}

/// A waiter hears nothing of it, since its connection ends just then.
pub(crate) async fn release_during_an_outage_is_noticed(bed: Bed) {
    let (holder, waiter) = (bed.client(LONG), bed.remote_client(LONG));
    bed.warm(&waiter).await;
    for line in [Line::Cut, Line::Dead] {
        let guard = bed.acquired(&holder).await;
        let waiting = tokio::spawn({
            let (bed, waiter) = (bed.clone(), waiter.clone());
            async move { waiter.acquire(&bed.name).await }
        });
        sleep(Duration::from_millis(200)).await;
        bed.line(line);
        guard.release().await.unwrap();
        sleep(Duration::from_millis(300)).await;
        bed.line(Line::Cut);
        bed.line(Line::Open);
        let woken = timeout(SOON, waiting)
            .await
            .expect("it sleeps on a free lock")
            .unwrap();
        // It may say that the server did not answer.
        if let Ok(guard) = woken {
            guard.release().await.unwrap();
        }
    }
}
