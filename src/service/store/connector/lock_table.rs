//! The backend of `db-unique-insert`. It has its own pool, so the store does not see its writes fail.

use std::time::Duration;

use async_trait::async_trait;
use flashlock_lock::backend::{Answer, Backend, CallError, Claim, HandedOver};
use flashlock_lock::database::Database;

use super::Connector;
use crate::store::write_failures::WriteKind;

/// Adds the results of the lock's acquisitions to the connector's write failures.
#[derive(Debug)]
pub(crate) struct LockTable {
    pub(super) backend: Database,
    pub(super) connector: Connector,
}

impl LockTable {
    fn record(&self, result: &Result<Answer, CallError>) {
        let failures = self.connector.write_failures();
        match result {
            Ok(Answer::Granted) => failures.record_success(WriteKind::Lock),
            Err(CallError::Unavailable(source)) => {
                if let Some(error) = source.downcast_ref() {
                    failures.record_error(WriteKind::Lock, error);
                }
            }
            Ok(Answer::Busy(_) | Answer::Wait(_)) | Err(CallError::Unanswered(_)) => {}
        }
    }
}

#[async_trait]
impl Backend for LockTable {
    async fn acquire(&self, claim: &mut Claim) -> Result<Answer, CallError> {
        let acquired = self.backend.acquire(claim).await;
        self.record(&acquired);
        acquired
    }

    async fn renew(&self, claim: &Claim) -> Result<bool, CallError> {
        self.backend.renew(claim).await
    }

    async fn release(&self, claim: &Claim) -> Result<bool, CallError> {
        self.backend.release(claim).await
    }

    async fn hand_over(&self, from: &Claim, to: &mut Claim) -> HandedOver {
        let (released, acquired) = self.backend.hand_over(from, to).await;
        self.record(&acquired);
        (released, acquired)
    }

    async fn hand_over_within(&self, from: &Claim, to: &mut Claim, turn: Duration) -> HandedOver {
        let (released, acquired) = self.backend.hand_over_within(from, to, turn).await;
        self.record(&acquired);
        (released, acquired)
    }
}
