//! Each verdict has a history that proves it, and a similar one that does not.

mod catches;
mod thresholds;

use flashlock_lab::adapter::protocol::{Backend, Capabilities};

use super::check;
use crate::history::{
    Answer, Call, CallId, Contract, Entry, Fact, History, Key, LockId, MS, Reply, Request,
};
use crate::record::Process::{self, A, A2, B, C};
use crate::record::{Action, Defect, Finding, Limit};

/// Writes a history of one lock with a lease of 2,000 ms. Times are in milliseconds, and a call takes
/// one unless it is told otherwise.
#[derive(Clone)]
struct Script(History);

fn on(backend: Backend, capabilities: &str) -> Script {
    let declared = capabilities
        .split_whitespace()
        .map(|name| (name.to_string(), true.into()));
    let capabilities: Capabilities =
        serde_json::from_value(serde_json::Value::Object(declared.collect())).unwrap();
    let mut history = History::new(Contract {
        backend,
        lease_ms: 2000,
        capabilities,
    });
    history
        .samples
        .fill((0..300).map(|n| n * 200 * MS).collect());
    Script(history)
}

fn redis(capabilities: &str) -> Script {
    on(Backend::Redis, capabilities)
}

impl Script {
    fn call(mut self, at: u64, process: Process, request: Request, answer: Answer) -> Self {
        self.0.calls.push(Call {
            id: self.0.calls.len() as u64,
            process,
            owner: process.is_victim().then(|| format!("{process:?}")),
            lock: LockId { part: 0, number: 0 },
            request,
            sent: at * MS,
            reply: Some(Reply {
                at: (at + 1) * MS,
                answer,
                token: None,
            }),
        });
        self
    }

    fn grant(self, at: u64, process: Process) -> Self {
        self.call(at, process, Request::Acquire { wait_ms: 100 }, Answer::Yes)
    }

    fn refuse(self, at: u64, process: Process) -> Self {
        self.call(at, process, Request::Acquire { wait_ms: 100 }, Answer::No)
    }

    fn refuse_after_a_lease(self, at: u64) -> Self {
        self.call(at, C, Request::Acquire { wait_ms: 3000 }, Answer::No)
            .until(at + 3000)
    }

    fn on_hold(
        self,
        at: u64,
        hold: CallId,
        request: fn(CallId) -> Request,
        answer: Answer,
    ) -> Self {
        let process = self.0.calls[hold].process;
        self.call(at, process, request(hold), answer)
    }

    fn release(self, at: u64, hold: CallId) -> Self {
        self.on_hold(at, hold, Request::Release, Answer::Yes)
    }

    fn query(self, at: u64, hold: CallId, answer: Answer) -> Self {
        self.on_hold(at, hold, Request::IsHeld, answer)
    }

    fn last_reply(&mut self) -> &mut Reply {
        self.0.calls.last_mut().unwrap().reply.as_mut().unwrap()
    }

    fn until(mut self, at: u64) -> Self {
        self.last_reply().at = at * MS;
        self
    }

    fn token(mut self, token: i64) -> Self {
        self.last_reply().token = Some(token);
        self
    }

    fn fact(mut self, at: u64, process: Process, fact: Fact) -> Self {
        self.0.entries.push(Entry {
            at: at * MS,
            process,
            parts: 0..1,
            fact,
        });
        self
    }

    fn act(self, at: u64, process: Process, action: Action) -> Self {
        self.fact(at, process, Fact::Action(action))
    }

    fn pause(self, process: Process, from: u64, to: u64) -> Self {
        self.act(from, process, Action::Paused)
            .act(to, process, Action::Resumed)
    }

    fn fail_command(self, at: u64) -> Self {
        let command = "EVAL".to_string();
        self.act(at, A, Action::RequestHeld { command })
            .act(at, A, Action::RequestRejected)
    }

    fn delay_reply(self, from: u64, to: u64) -> Self {
        let command = "EVAL".to_string();
        self.act(from, A, Action::ReplyHeld { command })
            .act(to, A, Action::ReplyDelivered)
    }

    fn commands(self, since: u64, at: u64, texts: &[&str]) -> Self {
        let texts = texts.iter().map(ToString::to_string).collect();
        let since = since * MS;
        self.fact(at, A, Fact::Commands { since, texts })
    }

    fn key(self, at: u64, time_to_live_ms: Option<u64>) -> Self {
        let key = Key {
            server: 0,
            name: "lock".to_string(),
            digest: "owner".to_string(),
            time_to_live: time_to_live_ms.map(|ms| ms * MS),
        };
        self.fact(at, A, Fact::Keys(vec![key]))
    }

    fn on_a_busy_machine(mut self) -> Self {
        self.0.samples[0].retain(|at| at % (1000 * MS) == 0);
        self
    }

    fn with_canary_every(mut self, ms: u64) -> Self {
        self.0.samples[C.index()] = (0..100).map(|n| n * ms * MS).collect();
        self
    }

    /// Checks the history as it is read from a file.
    fn finding(&self) -> Finding {
        let stored = serde_json::to_string(&self.0).unwrap();
        check(&serde_json::from_str(&stored).unwrap(), 0).finding
    }

    #[track_caller]
    fn passes(self) {
        assert_eq!(self.finding(), Finding::Pass);
    }

    #[track_caller]
    fn proves(self, defect: Defect) {
        assert_eq!(self.finding(), Finding::Defect(defect));
    }

    #[track_caller]
    fn shows(self, limit: Limit) {
        assert_eq!(self.finding(), Finding::Limit(limit));
    }

    #[track_caller]
    fn stays_undecided(self) {
        let finding = self.finding();
        assert!(matches!(finding, Finding::Inconclusive(_)), "{finding:?}");
    }
}

fn error() -> Answer {
    Answer::Error("timeout".to_string())
}

#[test]
fn only_valid_leases_of_different_owners_overlap() {
    let held = || redis("").grant(0, A);
    held().grant(1000, A2).proves(Defect::Overlap);
    held().grant(1000, A).passes();
    held().grant(1800, B).passes();
    held().grant(1000, B).until(1900).passes();
    held().release(500, 0).grant(1000, B).passes();
    held().act(500, A, Action::Deleted).grant(1000, B).passes();
    on(Backend::Etcd, "").grant(0, A).grant(1000, B).passes();
}

#[test]
fn a_slow_grant_overlaps_unless_it_may_have_expired_first() {
    let slow = |rival_at| {
        redis("")
            .grant(0, A)
            .until(rival_at + 1500)
            .grant(rival_at, B)
    };
    slow(1000).proves(Defect::Overlap);
    slow(2000).passes();
}

#[test]
fn a_library_may_give_up_its_lock_only_after_a_failure_of_its_own() {
    let lost = |script: Script| script.fact(700, A, Fact::Lost(0)).grant(1000, C);
    lost(redis("").grant(0, A).fail_command(600)).passes();
    lost(redis("").grant(0, A)).proves(Defect::Overlap);
    lost(redis("").grant(0, A).until(30).fail_command(10)).proves(Defect::Overlap);
}

#[test]
fn an_overlap_is_named_after_its_cause() {
    let taken = || redis("").grant(0, A).grant(2100, B);
    taken()
        .release(2200, 0)
        .grant(2300, C)
        .proves(Defect::ForeignRelease);
    taken().release(2200, 0).refuse(2300, C).passes();

    let nested = || redis("").grant(0, A).grant(10, A);
    nested()
        .release(20, 1)
        .grant(30, C)
        .proves(Defect::InnerRelease);
    nested().release(20, 1).release(25, 0).grant(30, C).passes();

    let servers = vec![1, 2];
    let partitioned = on(Backend::Redlock, "").act(0, A, Action::Partitioned { servers });
    partitioned
        .grant(10, A)
        .grant(20, B)
        .proves(Defect::SmallQuorum);
}

#[test]
fn entering_an_expired_lock_again_must_not_displace_its_owner() {
    let taken = |script: Script| script.grant(0, A).grant(2100, B);
    taken(redis("")).grant(2200, A).proves(Defect::Overlap);
    taken(redis(""))
        .fact(2150, A, Fact::Lost(0))
        .grant(2200, A)
        .passes();
    taken(on(Backend::Zookeeper, "")).grant(2200, A).passes();
}

#[test]
fn an_extension_prolongs_a_lease_unless_the_lock_has_changed_hands() {
    let held = || redis("extend").grant(0, A);
    let extend = |script: Script, at, answer| script.on_hold(at, 0, Request::Extend, answer);
    extend(held(), 1000, Answer::Yes)
        .grant(2400, C)
        .proves(Defect::FalseExtension);
    extend(held(), 1000, Answer::Yes).grant(3000, C).passes();

    let lost = || held().grant(2100, B).release(2200, 1);
    extend(lost(), 2300, Answer::Yes).proves(Defect::FalseExtension);
    extend(lost(), 2300, Answer::No).passes();
}

#[test]
fn a_waiters_lease_begins_when_its_predecessor_leaves() {
    let waited = || {
        let script = redis("renewal is_held").grant(0, B);
        script.grant(100, A).until(3010).release(3000, 0)
    };
    waited().grant(3500, C).proves(Defect::ExpiredGrant);
    let denied = || waited().query(3100, 1, Answer::No);
    denied()
        .query(3200, 1, Answer::No)
        .proves(Defect::ExpiredGrant);
    denied().query(3200, 1, Answer::Yes).passes();
    waited().pause(A, 200, 3005).grant(3500, C).passes();
}

#[test]
fn an_expired_grant_has_its_name_whichever_waiter_replies_first() {
    let granted_at = |at| {
        let script = redis("renewal").grant(0, B).release(3000, 0);
        script.grant(100, A).until(at)
    };
    for at in [3008, 3012] {
        let both_wait = granted_at(at).grant(2500, C).until(3010);
        both_wait.proves(Defect::ExpiredGrant);
    }
    granted_at(3500).grant(3100, C).proves(Defect::Overlap);
}

#[test]
fn a_session_outlasts_one_failed_message_by_half_a_lease() {
    let failed = || on(Backend::Etcd, "").fail_command(1100);
    let lost = |script: Script, at| script.grant(1200, A).grant(at, C);
    lost(failed(), 1300).proves(Defect::Overlap);
    lost(failed(), 2150).passes();
    lost(failed().fail_command(1150), 1300).passes();
    lost(failed().fact(1400, A, Fact::Lost(0)), 1300).passes();
    lost(on(Backend::Etcd, "").pause(A, 1000, 1100), 1300).passes();
}

#[test]
fn renewal_is_required_only_without_faults_on_a_responsive_machine() {
    let lost = |capabilities| redis(capabilities).grant(0, A).grant(3000, C);
    lost("renewal").proves(Defect::RenewalStopped);
    lost("").passes();
    lost("renewal").on_a_busy_machine().stays_undecided();
    lost("renewal")
        .with_canary_every(700)
        .proves(Defect::RenewalStopped);
    lost("renewal").with_canary_every(1000).stays_undecided();
    lost("renewal").pause(A, 100, 2900).passes();

    let control = || redis("renewal").grant(0, B).grant(3000, C).release(3001, 1);
    control().stays_undecided();
    control()
        .query(3100, 0, Answer::Yes)
        .proves(Defect::Overlap);
}

#[test]
fn a_briefly_delayed_release_does_not_excuse_the_loss_of_the_next_hold() {
    let lost = |delayed_until| {
        redis("renewal")
            .grant(0, A)
            .release(100, 0)
            .until(delayed_until)
            .delay_reply(101, delayed_until)
            .grant(110, A2)
            .grant(2200, C)
    };
    lost(300).proves(Defect::RenewalStopped);
    lost(1500).passes();
}

#[test]
fn a_waiter_must_notice_a_release_if_it_usually_does() {
    let waits = Request::Acquire { wait_ms: 5000 };
    let ignored = |woken| {
        let usual = redis("").grant(0, B).call(10, A, waits, Answer::Yes);
        let usual = usual.until(woken).release(400, 0).release(woken + 1, 1);
        let waiting = usual.grant(2000, B).call(2100, A, waits, Answer::Yes);
        waiting.until(4100).release(2200, 4)
    };
    let found_free = |script: Script, at| script.grant(at, B).release(at + 10, 7);
    found_free(ignored(410), 3500).proves(Defect::MissedRelease);
    found_free(ignored(410).delay_reply(2110, 2300), 3500).proves(Defect::MissedRelease);
    found_free(ignored(410).delay_reply(2110, 2900), 3500).passes();
    found_free(ignored(410).fail_command(2110), 3500).passes();
    found_free(ignored(410).on_a_busy_machine(), 3500).passes();
    found_free(ignored(410), 3000).passes();
    found_free(ignored(1500), 3500).passes();
}

#[test]
fn after_a_failed_renewal_a_library_must_retry_or_tell() {
    let failed = || redis("renewal is_held").grant(0, A).fail_command(600);
    let lost = |texts| {
        failed()
            .commands(1000, 5000, texts)
            .grant(2100, C)
            .release(2110, 1)
    };
    lost(&[]).proves(Defect::RenewalStopped);
    lost(&["EVAL"]).shows(Limit::LostAfterOneFailure);
    lost(&[])
        .fact(5000, A, Fact::Lost(0))
        .shows(Limit::LostAfterOneFailure);
    lost(&["ROLLBACK"])
        .query(6200, 0, Answer::Yes)
        .proves(Defect::RenewalStopped);
    failed().refuse(4000, C).passes();
}

#[test]
fn a_released_lock_may_stay_taken_only_after_a_call_with_an_unknown_effect() {
    let refused = |script: Script| script.refuse(700, C).refuse(800, C);
    let held = || redis("").grant(0, A);
    refused(held().release(100, 0)).proves(Defect::NotReleased);
    refused(held().release(100, 0).fail_command(400)).proves(Defect::NotReleased);
    refused(held().release(100, 0).fail_command(110)).passes();
    refused(held().release(300, 0)).passes();
    refused(held().fact(90, A, Fact::Lost(0)).release(100, 0)).passes();
    refused(held().on_hold(100, 0, Request::Release, error())).passes();
    let failed = held().call(50, A2, Request::Acquire { wait_ms: 100 }, error());
    refused(failed.release(100, 0)).passes();
}

#[test]
fn a_lock_never_expires_only_if_a_long_wait_is_refused_too() {
    let crashed = |backend| on(backend, "").grant(0, A).act(100, A, Action::Killed);
    let polled = || crashed(Backend::Postgres).refuse(16_000, C);
    polled().passes();
    polled()
        .refuse_after_a_lease(17_000)
        .proves(Defect::NeverExpires);
    let alive = on(Backend::Postgres, "").grant(0, A);
    alive.refuse_after_a_lease(17_000).passes();

    let stuck = || {
        crashed(Backend::Redis)
            .refuse_after_a_lease(2600)
            .refuse(5700, C)
    };
    stuck().key(5800, None).proves(Defect::NeverExpires);
    stuck()
        .key(5800, Some(1500))
        .key(7900, Some(1400))
        .proves(Defect::NeverExpires);
    stuck()
        .key(5800, Some(1500))
        .fact(7900, A, Fact::Keys(Vec::new()))
        .stays_undecided();
    stuck()
        .key(5800, Some(2_000_000))
        .proves(Defect::WrongLease);
}

#[test]
fn a_crashed_holders_lock_lasts_about_one_lease() {
    let lasting = |ms| {
        let crashed = redis("")
            .grant(0, A)
            .act(10, A, Action::Killed)
            .key(20, Some(ms));
        crashed.refuse(ms - 50, B).grant(ms + 50, B)
    };
    lasting(2900).passes();
    lasting(4000).proves(Defect::WrongLease);
}

#[test]
fn a_lock_that_ends_only_with_its_holder_is_a_limit() {
    let paused = on(Backend::Postgres, "")
        .grant(0, A)
        .act(10, A, Action::Paused);
    let killed = paused.act(6100, A, Action::Killed);
    killed.clone().grant(6200, B).shows(Limit::BoundToHolder);
    killed.grant(9000, B).stays_undecided();
    redis("")
        .grant(0, A)
        .refuse(5000, A2)
        .shows(Limit::BoundToHolder);
}

#[test]
fn the_key_of_a_paused_owner_must_expire() {
    let paused = || {
        redis("")
            .grant(0, B)
            .act(10, B, Action::Paused)
            .key(100, Some(1900))
    };
    paused()
        .key(2100, Some(500))
        .refuse(2150, C)
        .proves(Defect::ForeignExtension);
    paused().key(2100, Some(500)).grant(2150, C).passes();
    paused().key(1900, Some(100)).refuse(1950, C).passes();
}

#[test]
fn a_lost_lock_must_not_be_taken_back() {
    let lost = || {
        let script = redis("is_held").grant(0, A).pause(A, 10, 2300);
        script.grant(2100, B).release(2200, 1)
    };
    let claimed = || lost().query(6400, 0, Answer::Yes);
    claimed().refuse(6500, C).proves(Defect::Retaken);
    claimed().grant(6500, C).shows(Limit::UnawareOfLoss);
    lost().query(2400, 0, Answer::Yes).refuse(2500, C).passes();
    lost().query(6400, 0, Answer::No).passes();
}

#[test]
fn errors_are_a_defect_only_on_a_healthy_server() {
    let failing = |count| {
        let attempt = Request::Acquire { wait_ms: 100 };
        (0..count).fold(redis(""), |script, n| {
            script.call(100 * n, C, attempt, error())
        })
    };
    failing(5).proves(Defect::FailsOnHealthyServer);
    failing(4).passes();
    failing(5).act(0, A, Action::FailedOver).passes();

    let denied = || redis("").refuse(0, A).grant(5100, C).release(5110, 1);
    denied()
        .refuse(7000, A)
        .proves(Defect::FailsOnHealthyServer);
    denied().grant(7000, A).passes();
}

#[test]
fn a_failover_is_a_defect_only_after_an_ignored_wait() {
    let granted = |commands| {
        let stalled = on(Backend::RedisReplica, "").act(0, A, Action::ReplicationStalled);
        stalled.grant(10, A).commands(5, 20, commands)
    };
    granted(&["SET a", "WAIT 1 100"]).proves(Defect::IgnoredWait);
    granted(&["SET a", "WAIT 0 100"]).shows(Limit::LostInFailover);

    let promoted = || redis("renewal").grant(0, A).act(100, A, Action::FailedOver);
    promoted().grant(1000, C).proves(Defect::Overlap);
    promoted().grant(2500, C).shows(Limit::LostInFailover);
}

#[test]
fn documented_and_announced_failures_are_limits() {
    let skewed = |capabilities| {
        let script = redis(capabilities).grant(0, B);
        script
            .act(10, A, Action::ClockSet { offset_s: 60 })
            .grant(20, A)
    };
    skewed("").proves(Defect::Overlap);
    skewed("needs_synchronized_clocks").shows(Limit::NeedsSynchronizedClocks);
    redis("")
        .fact(0, A, Fact::Exited("1".to_string()))
        .shows(Limit::ExitsOnFailure);
}

#[test]
fn declared_tokens_must_increase() {
    let first = || redis("fencing_token").grant(0, A).token(7).release(10, 0);
    first().grant(20, B).token(8).passes();
    first().grant(20, B).token(7).stays_undecided();
}

#[test]
fn delays_that_a_library_tolerates_must_not_add_up() {
    let delayed = |count, ms| {
        (1..=count).fold(redis("renewal").grant(0, A), |script, n| {
            script.delay_reply(1000 * n, 1000 * n + ms)
        })
    };
    let lost_late = |ms| delayed(6, ms).refuse(5500, C).grant(7000, C);
    lost_late(200).proves(Defect::RenewalStopped);
    lost_late(200).on_a_busy_machine().stays_undecided();
    lost_late(400).stays_undecided();
    lost_late(200).fact(3000, A, Fact::Lost(0)).passes();
    delayed(3, 200).refuse(3500, C).grant(5100, C).passes();
}

#[test]
fn a_call_must_not_hang_once_its_faults_are_over() {
    let hanging = |mut script: Script| {
        script = script.refuse(1000, A);
        script.0.calls.last_mut().unwrap().reply = None;
        script
    };
    let free = || hanging(redis("").grant(500, C).release(510, 0));
    let closed = |at| free().act(at, A, Action::ConnectionsClosed);
    closed(0).proves(Defect::FailsOnHealthyServer);
    closed(0).on_a_busy_machine().passes();
    closed(1010).passes();
    free().fail_command(1010).passes();
    hanging(redis("").grant(500, B)).passes();
}

#[test]
fn closed_connections_excuse_a_later_loss_but_no_overlap() {
    let closed = |script: Script| script.act(100, A, Action::ConnectionsClosed);
    closed(redis("").grant(0, B))
        .grant(200, A)
        .proves(Defect::Overlap);
    closed(redis("renewal"))
        .grant(9000, A)
        .grant(11_500, C)
        .passes();
    closed(on(Backend::Postgres, "").grant(0, A))
        .grant(200, C)
        .passes();
}

#[test]
fn a_stale_release_has_the_same_name_in_every_process() {
    let taken_over = || redis("").grant(0, B).grant(2100, A);
    taken_over()
        .release(2200, 0)
        .grant(2300, C)
        .proves(Defect::ForeignRelease);
    taken_over().grant(2300, C).proves(Defect::Overlap);
}

#[test]
fn a_stale_release_has_the_same_name_whoever_acquires_next() {
    for next in [A, A2, C] {
        let taken_over = redis("").grant(0, A).grant(2100, B);
        taken_over
            .release(2200, 0)
            .grant(2300, next)
            .proves(Defect::ForeignRelease);
        let delayed = redis("").grant(0, A).release(100, 0).until(2200);
        delayed
            .grant(2100, B)
            .grant(2300, next)
            .proves(Defect::ForeignRelease);
    }
    let handed_over = redis("").grant(0, A).release(100, 0).until(110);
    handed_over
        .grant(105, B)
        .grant(107, A2)
        .proves(Defect::Overlap);
}

#[test]
fn an_inner_release_has_the_same_name_after_a_renewal() {
    let left = || redis("renewal").grant(0, A).grant(10, A).release(4000, 1);
    left().grant(4010, C).proves(Defect::InnerRelease);
    left().grant(6000, C).proves(Defect::RenewalStopped);
}

#[test]
fn a_lock_in_a_database_may_end_with_its_connection() {
    let held = |backend| on(backend, "").grant(0, A).until(50);
    for backend in [Backend::Postgres, Backend::Mysql] {
        held(backend)
            .act(100, A, Action::Killed)
            .grant(110, B)
            .passes();
        held(backend).fail_command(100).grant(110, B).passes();
        held(backend)
            .fail_command(10)
            .grant(110, B)
            .proves(Defect::Overlap);
        held(backend)
            .delay_reply(60, 100)
            .grant(110, B)
            .proves(Defect::Overlap);
    }
    held(Backend::Redis)
        .act(100, A, Action::Killed)
        .grant(110, B)
        .proves(Defect::Overlap);
}

#[test]
fn a_loss_among_many_locks_is_a_limit_only_on_a_cluster() {
    let lost = |backend, others| {
        let mut script = on(backend, "renewal").grant(0, A);
        for number in 1..=others {
            script = script.grant(10, A2);
            script.0.calls.last_mut().unwrap().lock.number = number;
        }
        script.grant(3000, C)
    };
    lost(Backend::RedisCluster, 16).shows(Limit::TooManyLocks);
    lost(Backend::RedisCluster, 15).proves(Defect::RenewalStopped);
    lost(Backend::Redis, 16).proves(Defect::RenewalStopped);
}

#[test]
fn a_grant_that_has_expired_in_transit_is_stale_too() {
    let late = || redis("extend").grant(0, A).until(2600).grant(2500, B);
    let extended = late().on_hold(2700, 0, Request::Extend, Answer::Yes);
    extended.proves(Defect::FalseExtension);
    let released = late().release(2700, 0).grant(2800, A2);
    released.proves(Defect::ForeignRelease);
}
