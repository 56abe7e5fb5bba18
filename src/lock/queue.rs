//! In-process FIFO queues of the callers that wait for each lock.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::runtime;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::backend::{TURN_MAX, TURN_MIN};
use super::{AcquireError, LockGuard, LockName, LockOptions};

/// The time allowed for connecting and making one attempt, even if `LockOptions::wait` is shorter.
const RESPONSE_WAIT_MIN: Duration = Duration::from_secs(1);

/// One queue for each lock that is held or awaited. Queues are separate per runtime, because a
/// keeper stops when its runtime shuts down.
#[derive(Debug, Default)]
pub(crate) struct Queues(Mutex<HashMap<QueueKey, Queue>>);

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct QueueKey {
    pub(crate) runtime: runtime::Id,
    pub(crate) name: LockName,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<Contender>,
    /// Whether any process holds the lock, according to the server's latest response.
    is_taken: bool,
}

/// A caller that is waiting for a lock.
#[derive(Debug)]
pub(crate) struct Contender {
    pub(crate) options: LockOptions,
    /// When to stop waiting for another holder.
    pub(crate) deadline: Instant,
    /// When to stop waiting for the server. This is never earlier than `deadline`.
    pub(crate) response_deadline: Instant,
    pub(crate) reply: oneshot::Sender<Result<LockGuard, AcquireError>>,
}

impl Contender {
    pub(crate) fn new(
        options: LockOptions,
        reply: oneshot::Sender<Result<LockGuard, AcquireError>>,
    ) -> Self {
        let now = Instant::now();
        Self {
            options,
            deadline: now + options.wait,
            response_deadline: now + options.wait.max(RESPONSE_WAIT_MIN),
            reply,
        }
    }

    /// Returns how long this process's turn may have lasted, for this caller to be served in it.
    ///
    /// A caller that has waited longer than the turn arrived before the other processes asked for
    /// the lock. Serving it first saves a round trip between processes.
    pub(crate) fn turn(&self) -> Duration {
        let arrived_at = self.deadline - self.options.wait;
        arrived_at.elapsed().clamp(TURN_MIN, TURN_MAX)
    }

    /// Returns whether the caller has cancelled or timed out.
    pub(crate) fn has_given_up(&self) -> bool {
        self.reply.is_closed() || Instant::now() >= self.response_deadline
    }
}

impl Queue {
    /// Removes and returns the first contender that is still waiting.
    fn next(&mut self) -> Option<Contender> {
        while let Some(next) = self.waiting.pop_front() {
            if self.is_taken && Instant::now() >= next.deadline {
                drop(next.reply.send(Err(AcquireError::Busy)));
            } else if !next.has_given_up() {
                return Some(next);
            }
        }
        None
    }
}

impl Queues {
    /// Enqueues `contender`. If the lock has no queue yet, creates one and returns the contender,
    /// for which the caller must start a keeper.
    pub(crate) fn join(&self, key: &QueueKey, contender: Contender) -> Option<Contender> {
        let mut queues = self.lock();
        if let Some(queue) = queues.get_mut(key) {
            // Purge cancelled contenders before growing, or they would pile up during a long hold.
            if queue.waiting.len() == queue.waiting.capacity() {
                queue.waiting.retain(|waiting| !waiting.reply.is_closed());
                queue.waiting.reserve(queue.waiting.len() + 1);
            }
            queue.waiting.push_back(contender);
            return None;
        }

        queues.insert(key.clone(), Queue::default());
        Some(contender)
    }

    /// Dequeues the next waiting contender.
    pub(crate) fn next(&self, key: &QueueKey) -> Option<Contender> {
        self.lock().get_mut(key)?.next()
    }

    /// Dequeues the next waiting contender, or atomically removes the queue if there is none.
    pub(crate) fn next_or_remove(&self, key: &QueueKey) -> Option<Contender> {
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
            // Contenders past their deadline were only waiting to learn whether the lock is held.
            let now = Instant::now();
            let waiting = queue.waiting.drain(..);
            let (expired, waiting): (Vec<_>, Vec<_>) = waiting.partition(|it| now >= it.deadline);
            queue.waiting = waiting.into();
            for contender in expired {
                drop(contender.reply.send(Err(AcquireError::Busy)));
            }
        }
        queue.is_taken = is_taken;
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<QueueKey, Queue>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
