//! Those of this process who want a lock: first come, first served.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::runtime;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{AcquireError, LockGuard, LockName, LockOptions};

/// What the first question may take although the wait is over: a server is asked once, and has to connect first.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// A queue for each lock that is held or waited for. A runtime has queues of its own, since what
/// serves them ends with it.
#[derive(Debug, Default)]
pub(crate) struct Queues(Mutex<HashMap<QueueKey, Queue>>);

pub(crate) type QueueKey = (runtime::Id, LockName);

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<Contender>,
    /// The lock is held, here or elsewhere, as the last answer of the server says.
    is_taken: bool,
}

/// One who waits for a lock.
#[derive(Debug)]
pub(crate) struct Contender {
    pub(crate) options: LockOptions,
    pub(crate) deadline: Instant,
    /// Never before `deadline`: until then the server may take its time to answer.
    pub(crate) answer_by: Instant,
    pub(crate) answer: oneshot::Sender<Result<LockGuard, AcquireError>>,
}

// === impl Contender ===

impl Contender {
    pub(crate) fn new(
        options: LockOptions,
        answer: oneshot::Sender<Result<LockGuard, AcquireError>>,
    ) -> Self {
        let now = Instant::now();
        Self {
            options,
            deadline: now + options.wait,
            answer_by: now + options.wait.max(ANSWER_MAX),
            answer,
        }
    }

    /// Whether its caller does not wait for the answer any more.
    pub(crate) fn has_left(&self) -> bool {
        self.answer.is_closed() || Instant::now() >= self.answer_by
    }
}

// === impl Queue ===

impl Queue {
    /// The next one who still waits.
    fn next(&mut self) -> Option<Contender> {
        while let Some(next) = self.waiting.pop_front() {
            if self.is_taken && Instant::now() >= next.deadline {
                drop(next.answer.send(Err(AcquireError::Busy)));
            } else if !next.has_left() {
                return Some(next);
            }
        }
        None
    }
}

// === impl Queues ===

impl Queues {
    /// Returns the contender if the lock has no queue yet: its caller has to serve the new one.
    pub(crate) fn join(&self, key: &QueueKey, contender: Contender) -> Option<Contender> {
        let mut queues = self.lock();
        if let Some(queue) = queues.get_mut(key) {
            // Before it grows: who has left must not stay for as long as the lock is held.
            if queue.waiting.len() == queue.waiting.capacity() {
                queue.waiting.retain(|waiting| !waiting.answer.is_closed());
                queue.waiting.reserve(queue.waiting.len() + 1);
            }
            queue.waiting.push_back(contender);
            return None;
        }
        queues.insert(key.clone(), Queue::default());
        Some(contender)
    }

    pub(crate) fn next(&self, key: &QueueKey) -> Option<Contender> {
        self.lock().get_mut(key)?.next()
    }

    /// The same. If no contender is left, the queue is removed.
    pub(crate) fn next_or_end(&self, key: &QueueKey) -> Option<Contender> {
        let mut queues = self.lock();
        let next = queues.get_mut(key)?.next();
        if next.is_none() {
            queues.remove(key);
        }
        next
    }

    pub(crate) fn remove(&self, key: &QueueKey) {
        self.lock().remove(key);
    }

    pub(crate) fn is_taken(&self, key: &QueueKey) -> bool {
        self.lock().get(key).is_some_and(|queue| queue.is_taken)
    }

    pub(crate) fn set_taken(&self, key: &QueueKey, is_taken: bool) {
        let mut queues = self.lock();
        let Some(queue) = queues.get_mut(key) else {
            return;
        };
        if is_taken && !queue.is_taken {
            // Those whose wait is over have stayed for this answer alone.
            let now = Instant::now();
            let waiting = queue.waiting.drain(..);
            let (late, waiting): (Vec<_>, Vec<_>) = waiting.partition(|it| now >= it.deadline);
            queue.waiting = waiting.into();
            for contender in late {
                drop(contender.answer.send(Err(AcquireError::Busy)));
            }
        }
        queue.is_taken = is_taken;
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<QueueKey, Queue>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
