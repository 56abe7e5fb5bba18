//! The journal of a service's locks, for whoever judges them after a fault: `flashlock serve --lock-journal FILE`.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use super::record::{LockStep, Step, now};
use super::{Held, Lock, plant};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::lock::{LockEvent, LockEventKind};

/// Set once, before anything is sold.
pub static JOURNAL: OnceLock<LockJournal> = OnceLock::new();

/// A server is asked once, however short the wait is.
const WAIT_MIN_MS: i64 = 1000;

/// Appends a line for each event before anybody else hears of it, in one write: a process that is killed has written
/// all that it did. Several may share a file. A line is an event of the comparison's journal, by a process id:
///
/// ```json
/// [4999900000,"4711",{"lock":{"name":"01980000-0000-7000-8000-000000000001","owner":"4c…","step":{"called":{"answer_by":9999900000}}}}]
/// [5000000000,"4711",{"lock":{"name":"01980000-0000-7000-8000-000000000001","owner":"9f…","step":"asked"}}]
/// [5000400000,"4711",{"lock":{"name":"…","owner":"9f…","step":{"granted":{"token":7,"valid_until":7970000000}}}}]
/// [5000500000,"4711",{"lock":{"name":"…","owner":"4c…","step":"returned"}}]
/// [6000400000,"4711",{"lock":{"name":"…","owner":"9f…","step":{"renewed":{"valid_until":8970000000}}}}]
/// [6100000000,"4711",{"lock":{"name":"…","owner":"9f…","step":"released"}}]
/// ```
///
/// The name is the activity's id. An owner asks once and is granted the lock once at most. It holds it from `granted`
/// until `released` or `lost`, or until the last `valid_until` if the line is missing. A call has an owner of its own: it
/// waits in the process before the server is asked, and may ask more than once.
#[derive(Debug)]
pub struct LockJournal {
    file: File,
    by: String,
}

impl LockJournal {
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(path)?;
        Ok(Self {
            file,
            by: std::process::id().to_string(),
        })
    }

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
                token: plant::token(token),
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

    fn write(&self, name: String, owner: String, step: Step) {
        let lock = LockStep { name, owner, step };
        let line = serde_json::to_string(&(now(), &self.by, serde_json::json!({"lock": lock})));
        let written = line
            .map_err(io::Error::from)
            .and_then(|line| (&self.file).write_all((line + "\n").as_bytes()));
        if let Err(error) = written {
            tracing::error!(%error, "the journal of the locks has a gap");
        }
    }
}

/// Acquires the lock, and writes down when an answer is due and when it came.
pub(super) async fn acquire(
    lock: &impl Lock,
    activity: &Activity,
) -> Result<Box<dyn Held>, Refusal> {
    let Some(journal) = JOURNAL.get() else {
        return lock.acquire(activity).await;
    };
    let (name, call) = (activity.id.to_string(), Uuid::new_v4().simple().to_string());
    let wait = Duration::from_millis(
        activity
            .lock
            .unwrap_or_default()
            .wait_ms
            .max(WAIT_MIN_MS)
            .unsigned_abs(),
    );
    journal.write(
        name.clone(),
        call.clone(),
        Step::Called {
            answer_by: now() + wait.as_nanos() as u64,
        },
    );
    let answer = lock.acquire(activity).await;
    journal.write(name, call, Step::Returned);
    answer
}
