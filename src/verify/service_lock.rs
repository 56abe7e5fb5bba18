//! Puts an adapter behind the [`Lock`] trait of the service, for the fault scenarios.

use std::sync::Arc;

use async_trait::async_trait;
use flashlock_lab::adapter::protocol::{Acquired, Done, HoldState, Operation};
use flashlock_lab::adapter::{Adapter, AdapterError, Pending, Problem};
use flashlock_platform::clock::now;
use flashlock_service::domain::activity::Activity;
use flashlock_service::domain::busy::BusyCause;
use flashlock_service::store::{Outage, StoreError};
use flashlock_service::strategy::locked::journal::LockJournal;
use flashlock_service::strategy::locked::record::Step;
use flashlock_service::strategy::locked::{Held, Lock};
use futures::future::LocalBoxFuture;
use tokio::runtime::Handle;

/// The file in the service's working directory that says why its adapter failed.
pub(crate) const FAILURE_FILE: &str = "adapter-failure";

const UNAVAILABLE: StoreError = StoreError::Unavailable(Outage::LockServer);

/// The lock of a service process that runs with `--lock-adapter`.
#[derive(Debug, Clone)]
pub struct AdapterLock {
    adapter: Arc<Adapter>,
    journal: Option<LockJournal>,
}

impl AdapterLock {
    /// Starts the adapter that `launch` describes in JSON.
    pub fn start(
        launch: &str,
        journal: Option<LockJournal>,
    ) -> LocalBoxFuture<'_, Result<Self, Box<dyn std::error::Error>>> {
        Box::pin(async move {
            let adapter = Adapter::start_patiently(&serde_json::from_str(launch)?).await;
            let adapter = Arc::new(adapter.inspect_err(record_failure)?);
            let watched = Arc::clone(&adapter);
            tokio::spawn(async move { record_failure(&watched.failed().await) });
            Ok(Self { adapter, journal })
        })
    }

    fn record(&self, name: &str, hold: u64, step: Step) {
        if let Some(journal) = &self.journal {
            let owner = format!("{}-{hold}", std::process::id());
            journal.write(name.to_string(), owner, step);
        }
    }
}

/// A slow start makes only the scenarios of this service inconclusive.
fn record_failure(failure: &AdapterError) {
    if matches!(failure.problem, Problem::Silent { .. }) {
        return;
    }
    if let Err(error) = std::fs::write(FAILURE_FILE, failure.to_string()) {
        tracing::error!(%error, %failure, "cannot record the failure of the lock adapter");
    }
}

/// A lock that the adapter holds. Dropping it sends the release without awaiting the reply.
struct Hold {
    lock: AdapterLock,
    name: String,
    id: u64,
    token: Option<i64>,
    is_released: bool,
}

#[async_trait]
impl Lock for AdapterLock {
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, StoreError> {
        let wait_ms = activity.lock.unwrap_or_default().wait_ms.unsigned_abs();
        // Runs in a spawned task so that a grant is released even if the caller is cancelled.
        let hold = tokio::spawn(Hold::acquire(self.clone(), activity.key_name(), wait_ms)).await;
        Ok(Box::new(hold.unwrap_or(Err(StoreError::Internal))?))
    }
}

impl Hold {
    async fn acquire(lock: AdapterLock, name: String, wait_ms: u64) -> Result<Self, StoreError> {
        let adapter = &lock.adapter;
        let pending = adapter.send(Operation::acquire(&name, wait_ms));
        let id = pending.id;
        lock.record(&name, id, Step::Asked);

        let reply = pending.reply::<Acquired>().await.map_err(|error| {
            tracing::warn!(%error, "cannot acquire the lock");
            UNAVAILABLE
        })?;
        if !reply.acquired {
            return Err(StoreError::TimedOut(BusyCause::LockWait));
        }

        let capabilities = adapter.library.capabilities;
        let token = reply.token.filter(|_| capabilities.fencing_token);
        // The protocol does not report renewals, so a renewed lease has no known end.
        let valid_until = if capabilities.renewal {
            u64::MAX
        } else {
            now() + adapter.lease.as_nanos() as u64
        };
        lock.record(&name, id, Step::Granted { token, valid_until });
        Ok(Self {
            lock,
            name,
            id,
            token,
            is_released: false,
        })
    }

    fn send_release(&mut self) -> Pending {
        self.is_released = true;
        self.lock.record(&self.name, self.id, Step::Released);
        self.lock.adapter.send(Operation::Release { hold: self.id })
    }
}

#[async_trait]
impl Held for Hold {
    fn token(&self) -> Option<i64> {
        self.token
    }

    fn is_held(&self) -> bool {
        let pending = self.lock.adapter.send(Operation::IsHeld { hold: self.id });
        tokio::task::block_in_place(|| Handle::current().block_on(pending.reply::<HoldState>()))
            .is_ok_and(|state| state.held)
    }

    async fn release(mut self: Box<Self>) {
        if let Err(error) = self.send_release().reply::<Done>().await {
            tracing::warn!(%error, "cannot release the lock");
        }
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        if !self.is_released {
            self.send_release();
        }
    }
}
