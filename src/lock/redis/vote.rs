//! One Redis node's part in a RedLock voting round.

use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::script::VOTE;
use super::{Redis, ms, set_if_absent};
use crate::backend::{CallError, Claim};

// These values must match the constants in `vote.lua`.
const RELEASED: u8 = 1;
const ACQUIRED: u8 = 2;
const HELD_BY_OTHER: u8 = 4;
const MUST_YIELD: u8 = 8;
const YIELD_MS: u64 = 25;

/// The request that every node receives in one round.
pub(crate) struct VoteRequest {
    pub(crate) claim: Claim,
    /// The client's ID, or empty if the release should not make the client yield to waiters.
    pub(crate) process: String,
    /// The owner ID for which to release the lock.
    pub(crate) previous: Option<String>,
    /// The owner ID for which to acquire the lock.
    pub(crate) owner: Option<String>,
    /// How long another process may have waited for the lock to pass from `previous` to `owner`.
    pub(crate) turn: Duration,
}

/// One node's response to a [`VoteRequest`].
pub(crate) struct Vote {
    pub(crate) released: bool,
    pub(crate) acquired: bool,
    pub(crate) held_by_other: bool,
}

impl Redis {
    /// Requests this node's vote. During its restart delay, a node releases but does not acquire.
    pub(crate) async fn vote(&self, request: &VoteRequest) -> Result<Vote, CallError> {
        let claim = &request.claim;
        let permit = self.permit().await?;
        let may_acquire = permit.session.restart_delay_end(claim.ttl).is_none();
        let owner = request.owner.as_deref().filter(|_| may_acquire);

        // Fast path: a first attempt with nothing to release needs no script.
        if let Some(owner) = owner
            && claim.refusals == 0
            && request.previous.is_none()
            && Instant::now() >= *self.yields_until()
        {
            let commands =
                set_if_absent(&(self.key_prefix(&claim.name) + "lock"), owner, claim.ttl);
            let [reply]: [Option<String>; 1] = self.send(permit, &commands).await?;
            return Ok(Vote {
                released: false,
                acquired: reply.is_some(),
                held_by_other: reply.is_none(),
            });
        }

        let keys = ["lock", "waiting"];
        let args = [
            &*request.process,
            request.previous.as_deref().unwrap_or_default(),
            owner.unwrap_or_default(),
            &ms(claim.ttl),
            &ms(request.turn),
        ];
        let flags: u8 = self.eval(permit, &VOTE, &claim.name, &keys, &args).await?;

        if flags & MUST_YIELD != 0 {
            *self.yields_until() = Instant::now() + Duration::from_millis(YIELD_MS);
        }
        Ok(Vote {
            released: flags & RELEASED != 0,
            acquired: flags & ACQUIRED != 0,
            held_by_other: flags & HELD_BY_OTHER != 0,
        })
    }

    fn yields_until(&self) -> MutexGuard<'_, Instant> {
        self.yields_until
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
