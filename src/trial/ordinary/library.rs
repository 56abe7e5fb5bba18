//! Takes the lock of an ordinary transaction from another library, through its adapter.
//!
//! A fixed set of owners stands for an application's request threads. Each buyer takes one, and
//! then waits inside the library, which therefore sees the contention that it would in a shop.

mod reports;

use std::collections::VecDeque;
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flashlock_lab::adapter::protocol::{Acquired, Done, Operation};
use flashlock_lab::adapter::{Adapter, AdapterError, Launch, Pending, Problem};
use flashlock_platform::clock::now;
use flashlock_service::domain::busy::BusyCause;
use flashlock_service::domain::error::Refusal;
use flashlock_service::strategy::locked::journal::LockJournal;
use flashlock_service::strategy::locked::record::Step;
use futures::future::{LocalBoxFuture, try_join_all};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

pub use self::reports::{LibraryReports, OpenHold};
use super::Booked;

/// The number of buyers of one process who can wait inside the library.
pub const OWNERS: usize = 16;
/// The shortest wait that the protocol allows.
const WAIT_MIN: Duration = Duration::from_millis(100);
/// A JVM hands a method to its optimizing compiler after at most 15,000 calls.
const WARM_UP_HOLDS: usize = 16_000;
const WARM_UP_WAIT: Duration = Duration::from_secs(1);

const UNAVAILABLE: Refusal = Refusal::Unavailable {
    server: "the lock adapter",
};

/// What the comparison tells a process about its library.
#[derive(Debug, Serialize, Deserialize)]
pub struct LibrarySetup {
    pub launch: Launch,
    pub warm_up: Duration,
    pub reports: LibraryReports,
}

#[derive(Debug)]
pub struct LibraryLock {
    adapter: Arc<Adapter>,
    permits: Semaphore,
    /// It has an owner for each free permit.
    idle_owners: Mutex<VecDeque<usize>>,
    journal: LockJournal,
    reports: LibraryReports,
}

/// A lock that the library has granted.
struct Grant {
    hold: u64,
    token: Option<i64>,
}

impl LibraryLock {
    /// Starts and warms the adapter of the [`LibrarySetup`] that `json` describes.
    pub fn start(json: &str) -> LocalBoxFuture<'_, Result<Self, Box<dyn Error>>> {
        Box::pin(async move {
            let setup: LibrarySetup = serde_json::from_str(json)?;
            let started = Self::start_with(&setup).await;
            started.inspect_err(|error| setup.reports.record_failure(&error.to_string()))
        })
    }

    async fn start_with(setup: &LibrarySetup) -> Result<Self, Box<dyn Error>> {
        let adapter = Arc::new(Adapter::start_patiently(&setup.launch).await?);
        setup.reports.record_library(&adapter.library)?;

        let watched = Arc::clone(&adapter);
        let reports = setup.reports.clone();
        tokio::spawn(async move { reports.record_failure(&watched.failed().await.to_string()) });

        let lock = Self {
            adapter,
            permits: Semaphore::new(OWNERS),
            idle_owners: Mutex::new((0..OWNERS).collect()),
            journal: LockJournal::open(&setup.reports.holds())?,
            reports: setup.reports.clone(),
        };
        lock.warm_up(Instant::now() + setup.warm_up).await?;
        Ok(lock)
    }

    /// Lets every owner lock a name of its own, at least once. Fails if the library grants none of them.
    async fn warm_up(&self, deadline: Instant) -> Result<(), Box<dyn Error>> {
        let owners = (0..OWNERS).map(|owner| self.warm_up_owner(owner, deadline));
        if try_join_all(owners).await?.contains(&true) {
            return Ok(());
        }
        // One more call shows the library's error, if it reports any.
        let refusal = "the library did not grant a lock that nobody held";
        let grant = self.acquire(Uuid::new_v4(), 0, WARM_UP_WAIT).await?;
        Ok(self.release(grant.ok_or(refusal)?.hold).await?)
    }

    /// Returns whether the owner was granted any lock.
    async fn warm_up_owner(&self, owner: usize, deadline: Instant) -> Result<bool, AdapterError> {
        let name = Uuid::new_v4();
        let mut is_granted = false;
        for _ in (0..WARM_UP_HOLDS / OWNERS).take_while(|n| *n == 0 || Instant::now() < deadline) {
            let cycle = async {
                let Some(grant) = self.acquire(name, owner, WARM_UP_WAIT).await? else {
                    return Ok(());
                };
                is_granted = true;
                self.release(grant.hold).await
            };
            match cycle.await {
                Err(error) if !is_library_error(&error) => return Err(error),
                _ => {}
            }
        }
        Ok(is_granted)
    }

    /// Runs `section` under the lock `name`. The time in the queue for an owner counts towards `wait`.
    ///
    /// This is not cancel safe: a dropped call would keep its owner and its lock.
    pub(super) async fn run_under(
        &self,
        name: Uuid,
        wait: Duration,
        section: impl Future<Output = Booked>,
    ) -> Booked {
        let deadline = Instant::now() + wait;
        let permit = timeout_at(deadline, self.permits.acquire()).await;
        let _permit = permit
            .ok()
            .and_then(Result::ok)
            .ok_or(BusyCause::LockWait)?;
        let owner = self.idle_owners().pop_front().ok_or(Refusal::Internal)?;

        let wait = deadline.saturating_duration_since(Instant::now());
        let booked = self.run_as(owner, name, wait.max(WAIT_MIN), section).await;
        self.idle_owners().push_back(owner);
        booked
    }

    /// Tells the comparison that the buyer whom it pauses is about to write.
    pub(super) fn announce_write(&self) -> Result<(), Refusal> {
        let recorded = self.reports.record_before_write();
        recorded.map_err(|_unwritable| Refusal::Internal)
    }

    /// The journal has a grant after its reply, and a release before its request. A recorded hold
    /// therefore lies within the real one, and two of them overlap only if the real ones do.
    async fn run_as(
        &self,
        owner: usize,
        name: Uuid,
        wait: Duration,
        section: impl Future<Output = Booked>,
    ) -> Booked {
        let call = Uuid::new_v4().simple().to_string();
        let record = |step| self.journal.write(name.to_string(), call.clone(), step);

        record(Step::Asked);
        let grant = self.acquire(name, owner, wait).await.map_err(|error| {
            self.handle(&error);
            UNAVAILABLE
        })?;
        let Grant { hold, token } = grant.ok_or(BusyCause::LockWait)?;
        let valid_until = now().saturating_add(self.adapter.lease.as_nanos() as u64);
        record(Step::Granted { token, valid_until });

        let booked = section.await;

        record(Step::Released);
        if let Err(error) = self.release(hold).await {
            self.handle(&error);
        }
        booked
    }

    /// Returns `None` if the library has given up.
    async fn acquire(
        &self,
        name: Uuid,
        owner: usize,
        wait: Duration,
    ) -> Result<Option<Grant>, AdapterError> {
        let capabilities = self.adapter.library.capabilities;
        let pending = self.adapter.send(Operation::Acquire {
            name: name.to_string(),
            wait_ms: wait.as_millis() as u64,
            owner: capabilities.owners.then(|| owner.to_string()),
        });
        let hold = pending.id;
        let Acquired { acquired, token } = self.reply(pending).await?;
        let token = token.filter(|_| capabilities.fencing_token);
        Ok(acquired.then_some(Grant { hold, token }))
    }

    async fn release(&self, hold: u64) -> Result<(), AdapterError> {
        let pending = self.adapter.send(Operation::Release { hold });
        self.reply::<Done>(pending).await.map(drop)
    }

    async fn reply<T: DeserializeOwned>(&self, pending: Pending) -> Result<T, AdapterError> {
        pending
            .reply_or_wait(|| self.reports.is_under_fault())
            .await
    }

    /// An error of the library fails only its call. Any other ends the adapter, and with it the row.
    fn handle(&self, error: &AdapterError) {
        tracing::warn!(%error, "a call to the lock adapter has failed");
        if !is_library_error(error) {
            self.reports.record_failure(&error.to_string());
            self.adapter.kill();
        }
    }

    fn idle_owners(&self) -> MutexGuard<'_, VecDeque<usize>> {
        (self.idle_owners.lock()).unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_library_error(error: &AdapterError) -> bool {
    matches!(error.problem, Problem::Library { .. })
}
