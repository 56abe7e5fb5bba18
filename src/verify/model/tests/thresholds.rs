//! Each threshold of the model is tested just before and just after its edge.

use super::*;

/// Asserts that `history` proves `defect` with the time `proven_ms`, but no defect with `excused_ms`.
#[track_caller]
fn assert_edge(defect: Defect, excused_ms: u64, proven_ms: u64, history: impl Fn(u64) -> Script) {
    let excused = history(excused_ms).finding();
    assert!(!excused.is_defect(), "{excused:?}");
    history(proven_ms).proves(defect);
}

fn crashed(backend: Backend) -> Script {
    on(backend, "").grant(0, A).act(100, A, Action::Killed)
}

#[test]
fn a_lease_is_valid_for_nine_tenths_or_with_sessions_for_a_half() {
    assert_edge(Defect::Overlap, 1810, 1790, |at| {
        redis("").grant(0, A).grant(at, B)
    });
    assert_edge(Defect::Overlap, 1010, 990, |at| {
        on(Backend::Etcd, "").grant(0, A).grant(at, B)
    });
}

#[test]
fn a_lease_is_wrong_beyond_one_and_a_half_leases_on_redis() {
    assert_edge(Defect::WrongLease, 2990, 3010, |end| {
        let polled = crashed(Backend::Redis)
            .key(110, Some(end - 110))
            .refuse(2500, B);
        polled.grant(2600, B).until(end + 5)
    });
    assert_edge(Defect::WrongLease, 2990, 3010, |left| {
        let renewed = redis("renewal").grant(0, A).act(4000, A, Action::Killed);
        renewed
            .key(4000, Some(left))
            .refuse(4100, B)
            .grant(4005 + left, B)
    });
    let unrelated = crashed(Backend::Redis).key(110, Some(60_000));
    unrelated
        .refuse(2500, B)
        .grant(2600, B)
        .until(4600)
        .passes();
}

#[test]
fn a_lease_is_wrong_beyond_two_and_a_half_leases_elsewhere() {
    assert_edge(Defect::WrongLease, 5090, 5110, |at| {
        crashed(Backend::Etcd)
            .refuse_after_a_lease(at - 3000)
            .grant(6000, B)
    });
}

#[test]
fn a_lock_never_expires_after_two_and_a_half_leases_or_fifteen_seconds() {
    let refused = |backend, at| {
        crashed(backend)
            .refuse_after_a_lease(1000)
            .refuse(at, C)
            .key(at + 100, None)
    };
    assert_edge(Defect::NeverExpires, 5090, 5110, |at| {
        refused(Backend::Redis, at)
    });
    assert_edge(Defect::NeverExpires, 15_090, 15_110, |at| {
        refused(Backend::Zookeeper, at)
    });
}

#[test]
fn a_release_may_take_a_quarter_of_a_lease() {
    assert_edge(Defect::NotReleased, 590, 610, |at| {
        redis("")
            .grant(0, A)
            .release(100, 0)
            .refuse(at, C)
            .refuse(700, C)
    });
}

#[test]
fn a_waiter_may_take_half_a_lease() {
    let waits = Request::Acquire { wait_ms: 5000 };
    assert_edge(Defect::MissedRelease, 3190, 3210, |at| {
        let usual = redis("").grant(0, B).call(10, A, waits, Answer::Yes);
        let usual = usual.until(410).release(400, 0).release(411, 1);
        let waiting = usual.grant(2000, B).call(2100, A, waits, Answer::Yes);
        let released = waiting.until(4100).release(2200, 4);
        released.grant(at, B).release(at + 10, 7)
    });
}

#[test]
fn a_failed_renewal_may_be_followed_by_a_lease_of_silence_and_four_seconds_of_claims() {
    let lost = || {
        let failed = redis("renewal is_held").grant(0, A).fail_command(600);
        failed.grant(2100, C).release(2110, 1)
    };
    assert_edge(Defect::RenewalStopped, 2990, 3010, |at| {
        lost().commands(1000, at, &[])
    });
    assert_edge(Defect::RenewalStopped, 6090, 6110, |at| {
        lost().query(at, 0, Answer::Yes)
    });
}

#[test]
fn late_renewals_count_as_tolerated_after_two_leases() {
    assert_edge(Defect::RenewalStopped, 4990, 5010, |at| {
        let delay = |script: Script, n: u64| script.delay_reply(1000 * n, 1000 * n + 200);
        let delayed = (1..=6).fold(redis("renewal").grant(0, A), delay);
        delayed.refuse(at, C).grant(7000, C)
    });
}

#[test]
fn a_call_hangs_after_twelve_seconds() {
    assert_edge(Defect::FailsOnHealthyServer, 13_000, 13_200, |end| {
        let mut script = redis("").grant(500, C).release(510, 0).refuse(1000, A);
        script.0.calls.last_mut().unwrap().reply = None;
        script.0.samples[A.index()].retain(|at| *at <= end * MS);
        script
    });
}
