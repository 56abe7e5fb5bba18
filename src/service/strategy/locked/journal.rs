//! The lock journal (`flashlock serve --lock-journal FILE`), from which the harness checks mutual
//! exclusion.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flashlock_lock::{LockEvent, LockEventKind};
use flashlock_platform::clock::now;
use tokio::time::Instant;
use uuid::Uuid;

use super::record::{LockStep, Step};
use super::{Held, Lock, seeded_bug};
use crate::domain::activity::Activity;
use crate::store::StoreError;
use crate::strategy::Flaw;

/// Even with a shorter wait, a lock makes one request, which may take this long.
const WAIT_MIN: Duration = Duration::from_secs(1);

/// Appends each lock event in a single unbuffered write, before the event takes effect. A killed
/// process therefore loses nothing, and several processes may share a file. A line holds the
/// monotonic time in nanoseconds, the process id and the event:
///
/// ```json
/// [4999900000,"4711",{"lock":{"name":"…","owner":"4c…","step":{"called":{"answer_by":9999900000}}}}]
/// [5000000000,"4711",{"lock":{"name":"…","owner":"9f…","step":"asked"}}]
/// [5000400000,"4711",{"lock":{"name":"…","owner":"9f…","step":{"granted":{"token":7,"valid_until":7970000000}}}}]
/// [5000500000,"4711",{"lock":{"name":"…","owner":"4c…","step":"returned"}}]
/// [6000400000,"4711",{"lock":{"name":"…","owner":"9f…","step":{"renewed":{"valid_until":8970000000}}}}]
/// [6100000000,"4711",{"lock":{"name":"…","owner":"9f…","step":"released"}}]
/// ```
///
/// The name starts with the activity's id. An owner is granted the lock at most once, and holds it until
/// `released`, `lost` or its last `valid_until`. Each `acquire` call has a separate owner id,
/// because it may queue locally and make several requests.
#[derive(Debug, Clone)]
pub struct LockJournal {
    file: Arc<File>,
    process_id: String,
    seeded_bug: Option<Flaw>,
}

impl LockJournal {
    /// Opens or creates the file for appending.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(path)?;
        Ok(Self {
            file: Arc::new(file),
            process_id: std::process::id().to_string(),
            seeded_bug: None,
        })
    }

    /// Records the tokens that holders use with `seeded_bug`, instead of those that were issued.
    pub(crate) fn with_bug(self, seeded_bug: Option<Flaw>) -> Self {
        Self { seeded_bug, ..self }
    }

    /// Appends an event of the lock library.
    pub fn add(&self, event: &LockEvent<'_>) {
        let ns = |time: Instant| {
            now() + time.saturating_duration_since(Instant::now()).as_nanos() as u64
        };
        let step = match event.kind {
            LockEventKind::Asked => Step::Asked,
            LockEventKind::Granted {
                fencing_token: token,
                valid_until,
            } => Step::Granted {
                token: seeded_bug::token(self.seeded_bug, token),
                valid_until: ns(valid_until),
            },
            LockEventKind::Renewed { valid_until } => Step::Renewed {
                valid_until: ns(valid_until),
            },
            LockEventKind::Lost => Step::Lost,
            LockEventKind::Released => Step::Released,
        };
        self.write(event.name.to_string(), event.owner.to_string(), step);
    }

    pub fn write(&self, name: String, owner: String, step: Step) {
        let lock = LockStep { name, owner, step };
        let line =
            serde_json::to_string(&(now(), &self.process_id, serde_json::json!({"lock": lock})));
        let written = line
            .map_err(io::Error::from)
            .and_then(|line| (&*self.file).write_all((line + "\n").as_bytes()));
        if let Err(error) = written {
            tracing::error!(%error, "cannot write to the lock journal");
        }
    }
}

/// Wraps a lock, and journals the deadline and the return of each `acquire` if the journal is
/// enabled.
#[derive(Debug)]
pub(crate) struct Journaled<L> {
    pub lock: L,
    pub journal: Option<LockJournal>,
}

#[async_trait]
impl<L: Lock> Lock for Journaled<L> {
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, StoreError> {
        let Some(journal) = &self.journal else {
            return self.lock.acquire(activity).await;
        };
        let name = activity.key_name();
        let call = Uuid::new_v4().simple().to_string();
        let wait = activity.lock.unwrap_or_default().wait().max(WAIT_MIN);
        let answer_by = now() + wait.as_nanos() as u64;

        journal.write(name.clone(), call.clone(), Step::Called { answer_by });
        let result = self.lock.acquire(activity).await;
        journal.write(name, call, Step::Returned);
        result
    }
}
