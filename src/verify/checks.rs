//! The scripted checks. Each is a sequence that exploration could have generated, with a name and
//! with the conditions under which it means something. The model gives the verdicts.

use super::history::Contract;
use super::patterns::{
    INTERRUPTED_WAIT_MS, PATIENT_WAIT_MS, Patterns, REACTION_MS, SETTLE_MS, State,
};
use super::record::Process::{A, A2, B, C};
use super::record::{Check, LockOperation, LockState, Position, Replicas, WaiterFault};
use super::sequence::Condition::{
    Excludes, HasReturned, HasSucceeded, IsWaiting, ReachedMinority, ReadsClock, WasServed,
};
use super::sequence::FaultKind::{DroppedRequest, ErrorReply, LateReply, LateRequest, LostReply};
use super::sequence::steps::{
    acquire, await_return, cancel, contest, extend, is_held, notice, pause, release,
    repeat_release, require, resume, sleep, take,
};
use super::sequence::{ATTEMPT_WAIT_MS, Op, Sequence, Step};

/// A lease that outlasts the default timeouts of common clients, and their search for a new master.
pub(super) const LONG_LEASE_MS: u64 = 8000;
/// The wait of an `acquire` that must reach each of its commands, and then end soon.
const BRIEF_WAIT_MS: u64 = 400;
/// The time in which a waiter is refused once, and joins any queue.
const ENQUEUE_MS: u64 = 400;
/// The part of a wait that is left when the lock becomes free.
const SPARE_WAIT_MS: u64 = 3000;
/// A library that has not granted the lock by this time is waiting for a replica.
const STALL_MS: u64 = 5000;
const CLOCK_ERROR_S: i64 = 60;

/// Returns the lease with which `check` runs first.
pub(super) fn lease_ms(check: Check, contract: Contract) -> u64 {
    // A client with a session derives its timeout from the lease, so a longer one gains nothing.
    match check {
        Check::LateReply(_) | Check::Failover { .. } if !contract.backend.has_sessions() => {
            LONG_LEASE_MS
        }
        _ => contract.lease_ms,
    }
}

/// Returns the checks that need no knowledge of the library's commands.
pub(super) fn fixed(contract: Contract) -> Vec<Check> {
    let capabilities = contract.capabilities;
    let waiter = |fault| Check::Waiter { fault };
    let mut checks = vec![
        Check::Clock,
        Check::Crash,
        Check::StaleHolder,
        Check::StaleRelease { owner: B },
        Check::Contention { owner: B },
        Check::Renewal,
        Check::Contention { owner: A },
        Check::Retake,
        Check::LongWait,
        Check::Reentry,
        Check::TryOnce,
        Check::Quorum,
        waiter(WaiterFault::Timeout),
        waiter(WaiterFault::Kill),
    ];
    checks.extend((!capabilities.renewal).then_some(Check::StaleRelease { owner: A }));
    checks.extend(capabilities.renewal.then_some(Check::LateCrash));
    let states = [LockState::Taken, LockState::Released, LockState::Held];
    checks.extend(states.map(|lock| Check::Extend { lock }));
    // Only an owner that renews can outlast the pause of a waiter.
    checks.extend(capabilities.renewal.then(|| waiter(WaiterFault::Pause)));
    checks.extend(capabilities.cancel.then(|| waiter(WaiterFault::Cancel)));
    let replicas = [Replicas::Current, Replicas::Stale];
    checks.extend(replicas.map(|replicas| Check::Failover { replicas }));
    checks
}

/// Returns the checks that interrupt the command at a position.
pub(super) fn at(position: Position, contract: Contract) -> Vec<Check> {
    let own: &[fn(Position) -> Check] = match position.operation {
        LockOperation::Acquire => &[Check::LateReply, Check::Deadline, Check::Cancel],
        LockOperation::Release => &[Check::LateReply, Check::RepeatRelease],
        LockOperation::Renew if position.command == 1 => &[Check::Abandon],
        LockOperation::Renew | LockOperation::Timeout | LockOperation::Refusal => &[],
        _ => return Vec::new(),
    };
    let common: &[fn(Position) -> Check] = if position.operation.is_unsuccessful() {
        &[Check::DroppedRequest]
    } else {
        &[
            Check::PauseBefore,
            Check::PauseAfter,
            Check::LostReply,
            Check::DroppedRequest,
        ]
    };
    let mut checks: Vec<_> = common.iter().chain(own).map(|it| it(position)).collect();
    // The proxy cannot make up an error in the binary protocols of ZooKeeper and etcd.
    checks.extend((!contract.backend.has_sessions()).then_some(Check::ErrorReply(position)));
    checks
}

pub(super) fn sequence(check: Check, contract: Contract) -> Sequence {
    let patterns = Patterns(contract);
    let leases = |count| patterns.leases(count);
    let parts: Vec<Vec<Step>> = match check {
        Check::Load | Check::Search => unreachable!("these stages are not scripted"),
        Check::Contention { owner: B } => vec![
            vec![take(B)],
            patterns.freeze_rival(),
            vec![acquire(A, ATTEMPT_WAIT_MS)],
            patterns.spare_rival(),
        ],
        Check::Contention { .. } => vec![vec![
            take(A),
            acquire(A2, ATTEMPT_WAIT_MS),
            await_return(A2, REACTION_MS),
            require(A, Excludes),
        ]],
        Check::Crash => vec![vec![take(A), Op::Kill.into(), take(B)]],
        Check::LateCrash => vec![vec![take(A), patterns.keep(), Op::Kill.into(), take(B)]],
        Check::Renewal => vec![vec![take(A), patterns.keep()]],
        Check::StaleHolder => vec![vec![
            take(A),
            pause(A),
            take(B),
            pause(B),
            resume(A),
            take(C),
            notice(A),
        ]],
        Check::StaleRelease { owner: B } => vec![
            patterns.reach(State::Taken),
            vec![release(A)],
            patterns.spare_rival(),
        ],
        Check::StaleRelease { .. } => vec![vec![
            take(A),
            take(A2),
            release(A),
            sleep(SETTLE_MS),
            require(A2, Excludes),
        ]],
        // An early `false` proves nothing, because the next renewal could still take the lock back.
        Check::Retake => vec![
            patterns.reach(State::Expired),
            vec![sleep(leases(1.0)), notice(A)],
        ],
        Check::Reentry => vec![vec![
            take(A),
            acquire(A, ATTEMPT_WAIT_MS),
            await_return(A, leases(0.5)),
            require(A, HasSucceeded),
            release(A),
            patterns.keep(),
        ]],
        Check::Extend {
            lock: LockState::Held,
        } => vec![vec![
            take(A),
            sleep(leases(0.5)),
            extend(A),
            await_return(A, leases(0.25)),
            require(A, HasSucceeded),
            sleep(leases(0.5)),
            require(A, Excludes),
        ]],
        Check::Extend {
            lock: LockState::Taken,
        } => vec![
            patterns.reach(State::Taken),
            vec![extend(A)],
            patterns.spare_rival(),
        ],
        Check::Extend {
            lock: LockState::Released,
        } => vec![patterns.reach(State::Expired), vec![extend(A)]],
        Check::TryOnce => vec![vec![
            take(B),
            acquire(A, 0),
            await_return(A, leases(0.5)),
            require(A, HasReturned),
            release(B),
            await_return(B, leases(0.5)),
            sleep(SETTLE_MS),
            acquire(A, 0),
            await_return(A, leases(0.5)),
            require(A, HasSucceeded),
            patterns.keep(),
        ]],
        Check::LongWait => vec![
            vec![take(B), acquire(A, leases(1.0) + SPARE_WAIT_MS)],
            block_for_a_lease(patterns),
            vec![await_return(A, SPARE_WAIT_MS), require(A, WasServed)],
            vec![sleep(SETTLE_MS), is_held(A), is_held(A), patterns.keep()],
        ],
        Check::Waiter { fault } => vec![vec![take(B)], fail_waiter(patterns, fault)],

        Check::LostReply(at) => vec![patterns.fail(at, LostReply)],
        Check::PauseBefore(at) => vec![patterns.overtake(at, LateRequest)],
        Check::PauseAfter(at) => vec![patterns.overtake(at, LateReply)],
        Check::DroppedRequest(at) if at.operation == LockOperation::Acquire => {
            fail_behind_rival(patterns, at, Op::Drop)
        }
        Check::ErrorReply(at) if at.operation == LockOperation::Acquire => {
            fail_behind_rival(patterns, at, Op::Reject)
        }
        Check::DroppedRequest(at) => vec![patterns.fail(at, DroppedRequest)],
        Check::ErrorReply(at) => vec![patterns.fail(at, ErrorReply)],
        Check::LateReply(at) => vec![
            patterns.interrupt(at, LateReply, PATIENT_WAIT_MS),
            vec![await_return(A, leases(0.7)), Op::Deliver.into()],
        ],
        Check::Deadline(at) => vec![
            patterns.interrupt(at, LateReply, BRIEF_WAIT_MS),
            vec![
                await_return(A, BRIEF_WAIT_MS + SETTLE_MS),
                Op::Deliver.into(),
            ],
        ],
        Check::Cancel(at) => vec![patterns.cancel(at)],
        Check::Abandon(at) => vec![
            patterns.interrupt(at, ErrorReply, 0),
            vec![sleep(REACTION_MS), pause(A), take(B), release(B), resume(A)],
            // The model excuses a hold that begins within two leases of a failed renewal.
            vec![sleep(leases(1.5)), is_held(A), take(A2), patterns.keep()],
        ],
        Check::RepeatRelease(at) => vec![
            patterns.interrupt(at, LostReply, 0),
            vec![take(A), repeat_release(A), sleep(SETTLE_MS)],
            vec![require(A, Excludes)],
        ],

        Check::Failover {
            replicas: Replicas::Current,
        } => vec![vec![take(A), Op::FailOver.into(), contest(leases(1.25))]],
        Check::Failover {
            replicas: Replicas::Stale,
        } => vec![vec![
            Op::StallReplication.into(),
            acquire(A, ATTEMPT_WAIT_MS),
            await_return(A, STALL_MS),
            Op::FailOver.into(),
        ]],
        Check::Clock => vec![
            vec![require(A, ReadsClock), take(B), set_clock(CLOCK_ERROR_S)],
            vec![acquire(A, ATTEMPT_WAIT_MS), await_return(A, REACTION_MS)],
            vec![require(B, Excludes), await_return(A, leases(1.0))],
            vec![
                set_clock(-CLOCK_ERROR_S),
                acquire(A, ATTEMPT_WAIT_MS).on_second(),
            ],
            vec![release(A).on_second(), set_clock(0)],
        ],
        // A correct library may wait for the other servers indefinitely.
        Check::Quorum => vec![
            vec![Op::Partition.into()],
            vec![acquire(A, ATTEMPT_WAIT_MS), acquire(B, ATTEMPT_WAIT_MS)],
            vec![await_return(A, leases(1.0)), await_return(B, leases(1.0))],
            vec![require(A, ReachedMinority)],
        ],
    };
    Sequence(parts.concat())
}

fn set_clock(offset_s: i64) -> Step {
    Op::SetClock { offset_s }.into()
}

/// A command of `acquire` fails without being executed. If the lock is still free, B takes it first.
fn fail_behind_rival(patterns: Patterns, at: Position, failure: Op) -> Vec<Vec<Step>> {
    vec![
        patterns.interrupt(at, LateRequest, INTERRUPTED_WAIT_MS),
        vec![acquire(B, ATTEMPT_WAIT_MS)],
        patterns.freeze_rival(),
        vec![failure.into()],
        patterns.spare_rival(),
    ]
}

/// Keeps the lock that B holds from the waiting A for longer than a lease, and then frees it.
fn block_for_a_lease(patterns: Patterns) -> Vec<Step> {
    let lease_ms = patterns.0.lease_ms;
    if patterns.0.capabilities.renewal {
        return vec![sleep(lease_ms), require(A, IsWaiting), release(B)];
    }
    // No single owner can block A for a lease, so A pauses while the lock passes from B to C.
    vec![
        pause(A),
        sleep(SETTLE_MS),
        release(B),
        sleep(lease_ms - ENQUEUE_MS),
        acquire(C, lease_ms / 4),
        await_return(C, lease_ms / 2),
        require(C, WasServed),
        resume(A),
        sleep(ENQUEUE_MS),
        require(A, IsWaiting),
        release(C),
    ]
}

/// A waits for B's lock, and fails. It must get no held lock, and leave nothing that blocks others.
fn fail_waiter(patterns: Patterns, fault: WaiterFault) -> Vec<Step> {
    let lease_ms = patterns.0.lease_ms;
    match fault {
        WaiterFault::Timeout => vec![acquire(A, ENQUEUE_MS)],
        WaiterFault::Cancel => vec![
            acquire(A, lease_ms + SPARE_WAIT_MS),
            sleep(SETTLE_MS),
            cancel(A),
            await_return(A, SPARE_WAIT_MS),
            require(A, HasReturned),
        ],
        WaiterFault::Kill => vec![acquire(A, lease_ms), sleep(SETTLE_MS), Op::Kill.into()],
        // A's own session expires, and C waits behind it. They must not both get the lock.
        WaiterFault::Pause => {
            let paused_ms = patterns.leases(1.5);
            let catch_up_ms = lease_ms / 2 + ENQUEUE_MS;
            let rest_ms = ENQUEUE_MS + catch_up_ms + SPARE_WAIT_MS;
            vec![
                acquire(A, (ENQUEUE_MS + paused_ms + rest_ms).min(20_000)),
                pause(A),
                sleep(paused_ms),
                acquire(C, rest_ms),
                resume(A),
                sleep(catch_up_ms),
                release(B),
                sleep(ENQUEUE_MS),
            ]
        }
    }
}
