//! Polls a lock's keeper inline, on the caller's task.
//!
//! Task switches would account for much of the cost of an uncontended lock. The caller that creates
//! a keeper therefore polls it directly. A keeper that lives longer than a few milliseconds is
//! promoted to a task of its own.

use std::collections::HashMap;
use std::fmt;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use futures::task::{ArcWake, AtomicWaker, waker_ref};
use tokio::runtime::{Handle, Id};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::sleep;

/// The maximum time that a keeper depends on its caller, which may stop polling it.
const INLINE_MAX: Duration = Duration::from_millis(5);

/// The keepers that have not been promoted to tasks, grouped by runtime.
#[derive(Debug, Default)]
pub(crate) struct Drivers(Mutex<HashMap<Id, Vec<Arc<InlineKeeper>>>>);

/// A caller's handle for polling a keeper. Dropping it promotes an unfinished keeper to a task.
#[derive(Debug, Default)]
pub(crate) struct Driver(Option<Arc<InlineKeeper>>);

struct InlineKeeper {
    /// `None` once the keeper has finished or has been promoted.
    keeper: Mutex<Option<BoxFuture<'static, ()>>>,
    runtime: Handle,
    /// The caller's waker, registered only while the caller waits.
    caller: AtomicWaker,
    is_woken: AtomicBool,
}

/// A background task that periodically promotes the inline keepers of one runtime.
struct Promoter {
    drivers: Arc<Drivers>,
    runtime: Id,
    has_ended: bool,
}

impl Drivers {
    /// Registers `keeper` for later promotion and returns the handle that polls it until then.
    pub(crate) fn drive(
        self: &Arc<Self>,
        keeper: impl Future<Output = ()> + Send + 'static,
    ) -> Driver {
        let runtime = Handle::current();
        let id = runtime.id();
        let inline = Arc::new(InlineKeeper::new(keeper.boxed(), runtime));

        let mut is_first = false;
        let register_runtime = || {
            is_first = true;
            Vec::new()
        };
        self.lock()
            .entry(id)
            .or_insert_with(register_runtime)
            .push(inline.clone());

        // Spawn outside the mutex. A runtime that is shutting down drops the task immediately, and
        // `Promoter::drop` locks the same mutex.
        if is_first {
            tokio::spawn(
                Promoter {
                    drivers: self.clone(),
                    runtime: id,
                    has_ended: false,
                }
                .serve(),
            );
        }
        Driver(Some(inline))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Id, Vec<Arc<InlineKeeper>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Promoter {
    /// Runs until a whole interval passes without a new keeper.
    async fn serve(mut self) {
        while !self.has_ended {
            sleep(INLINE_MAX).await;

            let mut drivers = self.drivers.lock();
            let started = drivers
                .get_mut(&self.runtime)
                .map(std::mem::take)
                .unwrap_or_default();
            if started.is_empty() {
                drivers.remove(&self.runtime);
                self.has_ended = true;
            }
            drop(drivers);

            started.iter().for_each(|inline| inline.spawn());
        }
    }
}

impl Drop for Promoter {
    /// On runtime shutdown, hands the remaining keepers to that runtime, which drops them.
    fn drop(&mut self) {
        if !self.has_ended {
            let left = self.drivers.lock().remove(&self.runtime);
            left.into_iter().flatten().for_each(|inline| inline.spawn());
        }
    }
}

impl Driver {
    /// Polls the keeper until it sends a reply. Returns `None` if it drops the sender instead.
    pub(crate) async fn wait<T>(&self, reply: &mut oneshot::Receiver<T>) -> Option<T> {
        let Some(inline) = &self.0 else {
            return reply.await.ok();
        };

        // The keeper's timers belong to its original runtime, so it must keep running there.
        if !Handle::try_current().is_ok_and(|runtime| runtime.id() == inline.runtime.id()) {
            inline.spawn();
        }

        poll_fn(|context| {
            let is_inline = inline.poll();
            match reply.try_recv() {
                Ok(reply) => Poll::Ready(Some(reply)),
                Err(TryRecvError::Closed) => Poll::Ready(None),
                Err(TryRecvError::Empty) if is_inline => inline.wait(context),
                Err(TryRecvError::Empty) => reply.poll_unpin(context).map(Result::ok),
            }
        })
        .await
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        if let Some(inline) = &self.0 {
            inline.spawn();
        }
    }
}

impl InlineKeeper {
    fn new(keeper: BoxFuture<'static, ()>, runtime: Handle) -> Self {
        let keeper = Mutex::new(Some(keeper));
        Self {
            keeper,
            runtime,
            caller: AtomicWaker::new(),
            is_woken: AtomicBool::new(false),
        }
    }

    /// Polls the keeper once. Returns whether the caller must continue to poll it.
    fn poll(self: &Arc<Self>) -> bool {
        // Unregister the caller first. Waking it during its own poll would cost an extra pass
        // through the scheduler.
        drop(self.caller.take());
        self.is_woken.swap(false, Ordering::AcqRel);

        let waker = waker_ref(self);
        let mut keeper = self.keeper();
        let polled = keeper
            .as_mut()
            .map(|keeper| keeper.poll_unpin(&mut Context::from_waker(&waker)));
        if polled != Some(Poll::Pending) {
            *keeper = None;
        }
        keeper.is_some()
    }

    /// Registers the caller's waker, without losing a wake-up that occurred since the last poll.
    fn wait<T>(&self, context: &Context<'_>) -> Poll<T> {
        self.caller.register(context.waker());
        if self.is_woken.load(Ordering::Acquire) {
            self.caller.wake();
        }
        Poll::Pending
    }

    /// Promotes the keeper to a task, and wakes the caller so that it waits on its channel instead.
    fn spawn(&self) {
        let keeper = self.keeper().take();
        if let Some(keeper) = keeper {
            self.runtime.spawn(keeper);
            self.wake_caller();
        }
    }

    fn wake_caller(&self) {
        self.is_woken.store(true, Ordering::Release);
        self.caller.wake();
    }

    fn keeper(&self) -> MutexGuard<'_, Option<BoxFuture<'static, ()>>> {
        self.keeper.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ArcWake for InlineKeeper {
    fn wake_by_ref(inline: &Arc<Self>) {
        inline.wake_caller();
    }
}

impl fmt::Debug for InlineKeeper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("InlineKeeper")
    }
}
