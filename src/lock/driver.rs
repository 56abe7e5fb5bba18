//! Who polls the keeper of a lock: at first the caller that waits for it, as each change to another task costs a good
//! part of what the lock costs. What lasts longer becomes a task.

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

/// The longest time for which a keeper depends on its caller, who may not poll it.
const DRIVEN_MAX: Duration = Duration::from_millis(5);

/// By runtime, the keepers that are not tasks yet.
#[derive(Debug, Default)]
pub(crate) struct Drivers(Mutex<HashMap<Id, Vec<Arc<Driven>>>>);

/// Polls a keeper for its caller. Dropped, it leaves the rest to a task.
#[derive(Debug, Default)]
pub(crate) struct Driver(Option<Arc<Driven>>);

struct Driven {
    /// `None`: it has ended, or is a task.
    keeper: Mutex<Option<BoxFuture<'static, ()>>>,
    runtime: Handle,
    /// While it waits.
    caller: AtomicWaker,
    is_woken: AtomicBool,
}

/// Makes tasks of the keepers of one runtime.
struct Takeover {
    drivers: Arc<Drivers>,
    runtime: Id,
    has_ended: bool,
}

// === impl Drivers ===

impl Drivers {
    pub(crate) fn drive(
        self: &Arc<Self>,
        keeper: impl Future<Output = ()> + Send + 'static,
    ) -> Driver {
        let runtime = Handle::current();
        let id = runtime.id();
        let driven = Arc::new(Driven::new(keeper.boxed(), runtime));
        let mut is_first = false;
        let begin = || {
            is_first = true;
            Vec::new()
        };
        self.lock()
            .entry(id)
            .or_insert_with(begin)
            .push(driven.clone());
        // Not under that lock: a runtime that is ending drops a new task at once, which takes the lock.
        if is_first {
            tokio::spawn(
                Takeover {
                    drivers: self.clone(),
                    runtime: id,
                    has_ended: false,
                }
                .serve(),
            );
        }
        Driver(Some(driven))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Id, Vec<Arc<Driven>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Takeover ===

impl Takeover {
    /// Until no keeper began in the meantime.
    async fn serve(mut self) {
        while !self.has_ended {
            sleep(DRIVEN_MAX).await;
            let mut drivers = self.drivers.lock();
            let begun = drivers
                .get_mut(&self.runtime)
                .map(std::mem::take)
                .unwrap_or_default();
            if begun.is_empty() {
                drivers.remove(&self.runtime);
                self.has_ended = true;
            }
            drop(drivers);
            begun.iter().for_each(|driven| driven.spawn());
        }
    }
}

impl Drop for Takeover {
    /// The runtime has ended, and its keepers end with it.
    fn drop(&mut self) {
        if !self.has_ended {
            let left = self.drivers.lock().remove(&self.runtime);
            left.into_iter().flatten().for_each(|driven| driven.spawn());
        }
    }
}

// === impl Driver ===

impl Driver {
    /// Waits for what the keeper will answer. `None`: it has ended without an answer.
    pub(crate) async fn wait<T>(&self, answer: &mut oneshot::Receiver<T>) -> Option<T> {
        let Some(driven) = &self.0 else {
            return answer.await.ok();
        };
        // Its timers are those of its runtime.
        if !Handle::try_current().is_ok_and(|runtime| runtime.id() == driven.runtime.id()) {
            driven.spawn();
        }
        poll_fn(|context| {
            let is_driven = driven.poll();
            match answer.try_recv() {
                Ok(answer) => Poll::Ready(Some(answer)),
                Err(TryRecvError::Closed) => Poll::Ready(None),
                Err(TryRecvError::Empty) if is_driven => driven.wait(context),
                Err(TryRecvError::Empty) => answer.poll_unpin(context).map(Result::ok),
            }
        })
        .await
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        if let Some(driven) = &self.0 {
            driven.spawn();
        }
    }
}

// === impl Driven ===

impl Driven {
    fn new(keeper: BoxFuture<'static, ()>, runtime: Handle) -> Self {
        let keeper = Mutex::new(Some(keeper));
        Self {
            keeper,
            runtime,
            caller: AtomicWaker::new(),
            is_woken: AtomicBool::new(false),
        }
    }

    /// Returns whether there is more to do for its caller.
    fn poll(self: &Arc<Self>) -> bool {
        // What the caller itself causes must not wake it: that would be one more round through the runtime.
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

    fn wait<T>(&self, context: &Context<'_>) -> Poll<T> {
        self.caller.register(context.waker());
        if self.is_woken.load(Ordering::Acquire) {
            self.caller.wake();
        }
        Poll::Pending
    }

    /// The caller, if there is one, waits for the answer of a task from now on.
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

impl ArcWake for Driven {
    fn wake_by_ref(driven: &Arc<Self>) {
        driven.wake_caller();
    }
}

impl fmt::Debug for Driven {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Driven")
    }
}
