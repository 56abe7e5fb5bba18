//! Coalesces concurrent requests: items that arrive during one call share the next call.

mod size;
mod split;

use std::collections::HashMap;
use std::future::ready;
use std::hash::Hash;
use std::iter::{from_fn, once};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

pub(super) use self::size::{BatchRun, BatchSize};
pub(super) use self::split::{Part, run_in_parts};
use super::lock;
use crate::domain::busy::BusyCause;
use crate::metric;
use crate::store::{StoreError, Ticket};

/// A queue refuses further items when it has this many.
pub(super) const QUEUE_MAX: usize = 10_000;
/// An item without a deadline of its own is refused if it has been queued for longer.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(5);

/// A queue of items `T` that are processed in batches, each yielding a result `R`.
#[derive(Debug)]
pub(crate) struct Batcher<T, R> {
    queue: mpsc::Sender<Request<T, R>>,
}

struct Request<T, R> {
    item: T,
    ticket: Ticket,
    reply: oneshot::Sender<Result<R, StoreError>>,
}

impl<T: Clone + Send + 'static, R: Send + 'static> Batcher<T, R> {
    /// Starts `workers` tasks that pass up to `size` items to `call`, in order of arrival. `call`
    /// returns one result per item, and must be safe to repeat after an error. `name` labels the
    /// batch size metric.
    pub(crate) fn new<F>(
        name: &'static str,
        size: usize,
        workers: usize,
        call: impl Fn(Vec<T>) -> F + Clone + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<Vec<R>, StoreError>> + Send + 'static,
    {
        Self::with_permits(name, size, workers, move || ready(call.clone()))
    }

    /// Like [`Self::new`], but a worker forms its batch only once `wait_for_permit` has returned the
    /// function to call. Batches therefore grow during that wait, and contain no item that expired in it.
    pub(crate) fn with_permits<W, C, F>(
        name: &'static str,
        size: usize,
        workers: usize,
        wait_for_permit: impl Fn() -> W + Clone + Send + 'static,
    ) -> Self
    where
        W: Future<Output = C> + Send,
        C: Fn(Vec<T>) -> F + Send + Sync,
        F: Future<Output = Result<Vec<R>, StoreError>> + Send + 'static,
    {
        let (queue, receiver) = mpsc::channel(QUEUE_MAX);
        let receiver = Arc::new(Mutex::new(receiver));
        let limit = Arc::new(std::sync::Mutex::new(BatchSize::new(size)));
        for _ in 0..workers {
            let limit = Arc::clone(&limit);
            let receiver = Arc::clone(&receiver);
            let wait_for_permit = wait_for_permit.clone();
            tokio::spawn(async move {
                loop {
                    // Holding this lock lets each queue wait for only one permit at a time.
                    let mut waiting = receiver.lock().await;
                    let Some(first) = waiting.recv().await else {
                        return;
                    };
                    let call = wait_for_permit().await;
                    let requests = once(first).chain(from_fn(|| waiting.try_recv().ok()));
                    let size = lock(&limit).get();
                    let batch = take_batch(requests, size);
                    drop(waiting);

                    if !batch.is_empty() {
                        metrics::histogram!(metric::BATCH_ORDERS, "queue" => name)
                            .record(batch.len() as f64);
                        let run = process(batch, &call).await;
                        lock(&limit).adapt(run);
                    }
                }
            });
        }
        Self { queue }
    }

    /// Queues an item and waits for its result. If this is cancelled before its batch starts, the
    /// item is dropped.
    pub(crate) async fn submit(&self, item: T) -> Result<R, StoreError> {
        let result = self.enqueue(item, Ticket::new(Instant::now() + WAIT_MAX))?;
        result.await.unwrap_or(Err(StoreError::MayHaveCommitted))
    }

    /// Like [`Self::submit`], but times out at `deadline` unless the item's batch has started.
    pub(crate) async fn submit_by(&self, item: T, deadline: Instant) -> Result<R, StoreError> {
        let ticket = Ticket::new(deadline);
        let mut result = self.enqueue(item, ticket.clone())?;
        let result = match timeout_at(deadline, &mut result).await {
            Ok(result) => result,
            Err(_elapsed) if ticket.withdraw() => {
                return Err(StoreError::TimedOut(BusyCause::QueueWait));
            }
            Err(_elapsed) => result.await,
        };
        result.unwrap_or(Err(StoreError::MayHaveCommitted))
    }

    fn enqueue(
        &self,
        item: T,
        ticket: Ticket,
    ) -> Result<oneshot::Receiver<Result<R, StoreError>>, StoreError> {
        let (reply, result) = oneshot::channel();
        let request = Request {
            item,
            ticket,
            reply,
        };
        self.queue
            .try_send(request)
            .map_err(|_full| StoreError::TimedOut(BusyCause::QueueFull))?;
        Ok(result)
    }
}

/// One batcher `B` per key, so that a blocked key delays no other. A batcher lives only while
/// requests use it, so unknown keys occupy no memory.
#[derive(Debug)]
pub(crate) struct Batchers<K, B>(std::sync::Mutex<HashMap<K, Weak<B>>>);

pub(crate) type PerActivity<T, R> = Batchers<Uuid, Batcher<T, R>>;

impl<K, B> Default for Batchers<K, B> {
    fn default() -> Self {
        Self(std::sync::Mutex::default())
    }
}

impl<K: Eq + Hash, B> Batchers<K, B> {
    /// Returns the key's batcher, calling `start` if it has none.
    pub(crate) fn get_or_start(&self, key: K, start: impl FnOnce() -> B) -> Arc<B> {
        let mut batchers = lock(&self.0);
        if let Some(batcher) = batchers.get(&key).and_then(Weak::upgrade) {
            return batcher;
        }

        // Sweeping only when the map would grow keeps the amortized cost low.
        if batchers.len() == batchers.capacity() {
            batchers.retain(|_, batcher| batcher.strong_count() > 0);
        }
        let batcher = Arc::new(start());
        batchers.insert(key, Arc::downgrade(&batcher));
        batcher
    }
}

/// Takes up to `size` requests. It skips those whose callers have left, and refuses those that have
/// waited too long.
fn take_batch<T, R>(
    requests: impl Iterator<Item = Request<T, R>>,
    size: usize,
) -> Vec<Request<T, R>> {
    let take = |request: Request<T, R>| {
        if request.reply.is_closed() || !request.ticket.claim() {
            let _caller_left = request
                .reply
                .send(Err(StoreError::TimedOut(BusyCause::QueueWait)));
            return None;
        }
        Some(request)
    };
    requests.filter_map(take).take(size).collect()
}

/// Runs one batch, and replies to its callers.
async fn process<T: Clone + Send, R: Send + 'static, F>(
    batch: Vec<Request<T, R>>,
    call: &(impl Fn(Vec<T>) -> F + Sync),
) -> BatchRun
where
    F: Future<Output = Result<Vec<R>, StoreError>> + Send + 'static,
{
    let attempt = |part: &[Request<T, R>]| {
        let items = part.iter().map(|request| request.item.clone()).collect();
        // The call runs in its own task, so that a panic fails the batch without stopping the
        // worker.
        tokio::spawn(call(items)).map(|joined| joined.unwrap_or(Err(StoreError::MayHaveCommitted)))
    };
    let reply = |part: Part<Request<T, R>>, results: Result<Vec<R>, StoreError>| match results {
        Ok(results) => {
            for (request, result) in part.items.into_iter().zip(results) {
                let _caller_left = request.reply.send(Ok(result));
            }
        }
        Err(error) => {
            for request in part.items {
                let _caller_left = request.reply.send(Err(error.clone()));
            }
        }
    };
    run_in_parts(batch, attempt, reply).await
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    #[tokio::test]
    async fn a_cancelled_item_is_left_out() {
        let together = |items: Vec<u32>| async move { Ok(vec![items.clone(); items.len()]) };
        let batcher = Batcher::new("test", 9, 1, together);
        assert!(batcher.submit(1).now_or_never().is_none());
        assert_eq!(batcher.submit(2).await.unwrap(), [2]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_item_that_has_waited_too_long_is_refused_without_running() {
        let batcher = Batcher::new("test", 1, 1, |items: Vec<u32>| async {
            assert_eq!(items, [1]);
            tokio::time::sleep(2 * WAIT_MAX).await;
            Ok(items)
        });
        assert_eq!(
            futures::join!(batcher.submit(1), batcher.submit(2)),
            (Ok(1), Err(StoreError::TimedOut(BusyCause::QueueWait)))
        );
    }

    #[tokio::test]
    async fn a_deadline_withdraws_only_an_item_whose_batch_has_not_started() {
        let resume = Arc::new(tokio::sync::Notify::new());
        let resumed = Arc::clone(&resume);
        let batcher = Batcher::new("test", 1, 1, move |items: Vec<u32>| {
            Arc::clone(&resumed).notified_owned().map(|()| Ok(items))
        });
        let deadline = Instant::now() + Duration::from_secs(1);
        let results = futures::join!(
            batcher.submit_by(1, deadline),
            batcher
                .submit_by(2, deadline)
                .inspect(|_| resume.notify_one()),
        );
        assert!(
            matches!(results, (Ok(1), Err(StoreError::TimedOut(_)))),
            "{results:?}"
        );
    }

    #[tokio::test]
    async fn a_batch_is_formed_when_it_has_its_permit() {
        let permit = Arc::new(tokio::sync::Notify::new());
        let given = Arc::clone(&permit);
        let together = |items: Vec<u32>| ready(Ok(vec![items.clone(); items.len()]));
        let batcher = Batcher::with_permits("test", 2, 2, move || {
            Arc::clone(&given).notified_owned().map(move |()| together)
        });

        let expired = batcher
            .submit_by(1, Instant::now() + Duration::from_millis(20))
            .await;
        assert!(matches!(expired, Err(StoreError::TimedOut(_))));
        let (second, third, ()) = futures::join!(batcher.submit(2), batcher.submit(3), async {
            permit.notify_one()
        });
        assert_eq!([second.unwrap(), third.unwrap()], [[2, 3]; 2]);
    }

    #[tokio::test]
    async fn an_activity_keeps_its_batcher_only_while_it_is_used() {
        let start = || Batcher::new("test", 9, 1, |items: Vec<u32>| async { Ok(items) });
        let batchers = PerActivity::default();
        let used = batchers.get_or_start(Uuid::nil(), start);
        for id in 1..1000 {
            batchers.get_or_start(Uuid::from_u128(id), start);
        }
        assert!(Arc::ptr_eq(
            &used,
            &batchers.get_or_start(Uuid::nil(), start)
        ));
        assert!(lock(&batchers.0).len() < 10);
    }

    #[tokio::test]
    async fn a_bad_item_fails_alone() {
        let echo = |items: Vec<u32>| async move {
            if items.contains(&2) {
                Err(StoreError::Internal)
            } else {
                Ok(items)
            }
        };
        let batcher = Batcher::new("test", 9, 1, echo);
        let results = join_all((0..5).map(async |item| batcher.submit(item).await.ok())).await;
        assert_eq!(results, [Some(0), Some(1), None, Some(3), Some(4)]);
    }
}
