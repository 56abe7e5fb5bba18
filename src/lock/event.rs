//! What happens to a lock, for a journal.

use std::fmt;
use std::sync::OnceLock;

use tokio::time::Instant;

use super::LockName;

/// Something that has happened to one claim on a lock.
#[derive(Debug, Clone, Copy)]
pub struct LockEvent<'a> {
    pub name: &'a LockName,
    /// The claim: another one each time the lock is asked for.
    pub owner: &'a str,
    pub kind: LockEventKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockEventKind {
    /// The server is about to be asked.
    Asked,
    Granted {
        fencing_token: Option<i64>,
        valid_until: Instant,
    },
    Renewed {
        valid_until: Instant,
    },
    /// The lease has ended before its holder released it.
    Lost,
    /// The holder has given it back; the server hears of it next.
    Released,
}

/// Costs a look at an empty cell while there is none.
#[derive(Default)]
pub(crate) struct Observer(OnceLock<Box<Observe>>);

type Observe = dyn Fn(&LockEvent<'_>) + Send + Sync;

impl Observer {
    pub(crate) fn set(&self, observer: impl Fn(&LockEvent<'_>) + Send + Sync + 'static) {
        // The first one stays.
        drop(self.0.set(Box::new(observer)));
    }

    pub(crate) fn see(&self, name: &LockName, owner: &str, kind: impl FnOnce() -> LockEventKind) {
        if let Some(observe) = self.0.get() {
            observe(&LockEvent {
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
