//! Short constructors for the steps of a sequence. They act on the first lock.

use super::{Condition, Fault, FaultKind, Name, Op, Step};
use crate::record::Process;

const LOCK: Name = Name::First;

pub(crate) fn acquire(owner: Process, wait_ms: u64) -> Step {
    Op::Acquire {
        owner,
        lock: LOCK,
        wait_ms,
    }
    .into()
}

pub(crate) fn take(owner: Process) -> Step {
    Op::Take { owner, lock: LOCK }.into()
}

pub(crate) fn release(owner: Process) -> Step {
    Op::Release { owner, lock: LOCK }.into()
}

pub(crate) fn repeat_release(owner: Process) -> Step {
    Op::RepeatRelease { owner, lock: LOCK }.into()
}

pub(crate) fn extend(owner: Process) -> Step {
    Op::Extend { owner, lock: LOCK }.into()
}

pub(crate) fn is_held(owner: Process) -> Step {
    Op::IsHeld { owner, lock: LOCK }.into()
}

pub(crate) fn notice(owner: Process) -> Step {
    Op::Notice { owner, lock: LOCK }.into()
}

pub(crate) fn cancel(owner: Process) -> Step {
    Op::Cancel { owner }.into()
}

pub(crate) fn await_return(owner: Process, ms: u64) -> Step {
    Op::Await { owner, ms }.into()
}

pub(crate) fn require(owner: Process, condition: Condition) -> Step {
    Op::Require { owner, condition }.into()
}

pub(crate) fn pause(process: Process) -> Step {
    Op::Pause { process }.into()
}

pub(crate) fn resume(process: Process) -> Step {
    Op::Resume { process }.into()
}

pub(crate) fn sleep(ms: u64) -> Step {
    Op::Sleep { ms }.into()
}

pub(crate) fn contest(ms: u64) -> Step {
    Op::Contest { ms }.into()
}

impl Step {
    /// Adds a fault at the given command of this step.
    pub(crate) fn with(mut self, kind: FaultKind, command: usize) -> Self {
        self.faults.push(Fault {
            kind,
            command,
            on_one_server: false,
        });
        self
    }

    /// Makes the step act on the second lock.
    pub(crate) fn on_second(mut self) -> Self {
        if let Op::Acquire { lock, .. } | Op::Take { lock, .. } | Op::Release { lock, .. } =
            &mut self.op
        {
            *lock = Name::Second;
        }
        self
    }
}
