//! Lock lifecycle events, for logging and verification.

use std::fmt;
use std::sync::OnceLock;

use tokio::time::Instant;

use super::LockName;

/// A state change of one claim, as passed to [`LockClient::observe`](super::LockClient::observe).
#[derive(Debug, Clone, Copy)]
pub struct LockEvent<'a> {
    /// The lock that the event concerns.
    pub name: &'a LockName,
    /// The claim's unique ID, which differs for each acquisition.
    pub owner: &'a str,
    /// The state change.
    pub kind: LockEventKind,
}

/// The steps in the lifecycle of a claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockEventKind {
    /// The claim's first request is about to be sent.
    Asked,
    /// The server granted the lock.
    Granted {
        /// The fencing token, if the backend issues one.
        fencing_token: Option<i64>,
        /// The lease deadline on this process's clock.
        valid_until: Instant,
    },
    /// The server confirmed a renewal.
    Renewed {
        /// The lease deadline on this process's clock.
        valid_until: Instant,
    },
    /// The lease ended before the holder released the lock.
    Lost,
    /// The holder gave up the lock. The release request is sent after this event.
    Released,
}

/// An optional event callback. Events are not constructed unless one is registered.
#[derive(Default)]
pub(crate) struct Observer(OnceLock<Box<Callback>>);

type Callback = dyn Fn(&LockEvent<'_>) + Send + Sync;

impl Observer {
    pub(crate) fn set(&self, observer: impl Fn(&LockEvent<'_>) + Send + Sync + 'static) {
        // Later registrations are ignored.
        drop(self.0.set(Box::new(observer)));
    }

    pub(crate) fn emit(&self, name: &LockName, owner: &str, kind: impl FnOnce() -> LockEventKind) {
        if let Some(callback) = self.0.get() {
            callback(&LockEvent {
                name,
                owner,
                kind: kind(),
            });
        }
    }
}

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observer")
    }
}
