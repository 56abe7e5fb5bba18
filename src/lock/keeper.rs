//! Serves the local wait queue of one lock.
//!
//! The keeper handles one contender at a time. It acquires the lock, acts as the watchdog that
//! renews the lease, and combines the release with the next contender's first attempt.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until};

use super::backend::{Answer, Backend, CallError, Claim};
use super::driver::Drivers;
use super::event::{LockEventKind, Observer};
use super::guard::{LockGuard, ReleaseReply};
use super::held::Held;
use super::lease::{End, Lease};
use super::queue::{Contender, QueueKey, Queues};
use super::{AcquireError, LockName, ReleaseError, cleanup, clock};

/// The retry delay after a lease that expired in transit. Without it, a `ttl` shorter than the
/// round trip would flood the server.
const EXPIRED_GRANT_DELAY: Duration = Duration::from_millis(20);

/// The state that a client shares with its clones and their keepers.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) queues: Queues,
    pub(crate) drivers: Arc<Drivers>,
    pub(crate) observer: Arc<Observer>,
}

impl Shared {
    /// Returns the error for an acquisition that timed out without a grant or a known holder.
    pub(crate) fn timeout_error(&self, name: &LockName, ttl: Duration) -> AcquireError {
        match self.backend.wait_reason(name, ttl) {
            Some(reason) => AcquireError::unknown(reason),
            None => AcquireError::unknown("timed out waiting for the lock server"),
        }
    }
}

/// Acquires, renews and releases one lock on behalf of the callers in one runtime.
#[derive(Debug)]
pub(crate) struct Keeper {
    shared: Arc<Shared>,
    key: QueueKey,
    /// Set once the queue has been removed. Its key may then belong to a new keeper.
    has_ended: bool,
}

/// The contender to serve next.
struct Next {
    contender: Contender,
    /// The contender's first attempt, if it was sent together with the previous release.
    attempt: Option<Attempt>,
}

/// One acquisition request and its outcome.
struct Attempt {
    claim: Claim,
    /// The time on the lease clock just before the request was sent.
    requested_at: Instant,
    answer: Result<Answer, CallError>,
}

impl Keeper {
    pub(crate) fn new(shared: Arc<Shared>, key: QueueKey) -> Self {
        Self {
            shared,
            key,
            has_ended: false,
        }
    }

    /// Serves contenders in order until the lock has no local holder or waiter.
    pub(crate) async fn serve(mut self, first: Contender) {
        let mut next = Some(Next {
            contender: first,
            attempt: None,
        });
        while let Some(Next {
            mut contender,
            attempt,
        }) = next
        {
            next = match self.contend(&mut contender, attempt).await {
                Ok((claim, lease)) => self.hold(contender, claim, lease).await,
                Err(error) => {
                    self.set_taken(matches!(error, AcquireError::Busy));
                    drop(contender.reply.send(Err(error)));
                    None
                }
            };

            if next.is_none() {
                let contender = self.shared.queues.next_or_remove(&self.key);
                next = contender.map(|contender| Next {
                    contender,
                    attempt: None,
                });
            }
        }
        self.has_ended = true;
    }

    /// Retries until the lock is granted, the contender gives up or the server fails.
    async fn contend(
        &self,
        contender: &mut Contender,
        first_attempt: Option<Attempt>,
    ) -> Result<(Claim, Lease), AcquireError> {
        let options = contender.options;
        let mut attempt = match first_attempt {
            Some(attempt) => attempt,
            None => self.attempt_new_claim(contender).await,
        };

        let mut lost_response = None;
        loop {
            let Attempt {
                claim,
                requested_at,
                answer,
            } = attempt;
            attempt = match answer {
                Ok(Answer::Granted) => {
                    let lease = Lease::granted(requested_at, claim.ttl, options.hold_max);
                    if lease.end_at(clock::now()).is_none() {
                        return Ok((claim, lease));
                    }
                    self.abandon(claim);
                    if contender.has_given_up() {
                        return Err(AcquireError::unknown("every lease expired in transit"));
                    }
                    sleep(EXPIRED_GRANT_DELAY).await;
                    self.attempt_new_claim(contender).await
                }
                Ok(Answer::Busy(changed)) => {
                    lost_response = None;
                    self.set_taken(true);
                    let until = contender.deadline;
                    self.retry_after(contender, claim, changed, until)
                        .await
                        .ok_or(AcquireError::Busy)?
                }
                Ok(Answer::Wait(changed)) => {
                    lost_response = None;
                    self.set_taken(false);
                    let until = contender.response_deadline;
                    let retried = self.retry_after(contender, claim, changed, until).await;
                    retried.ok_or_else(|| self.shared.timeout_error(&self.key.name, options.ttl))?
                }
                Err(CallError::Unavailable(source)) => {
                    // An earlier request may have queued the claim.
                    if claim.refusals > 0 || claim.token.is_some() {
                        self.abandon(claim);
                    }
                    return Err(lost_response
                        .map_or(AcquireError::Unavailable(source), AcquireError::Unknown));
                }
                Err(CallError::Unanswered(source)) => {
                    self.abandon(claim);
                    self.set_taken(false);
                    if lost_response.is_some() || contender.has_given_up() {
                        return Err(AcquireError::Unknown(lost_response.unwrap_or(source)));
                    }
                    // One retry distinguishes a lost response from an outage.
                    lost_response = Some(source);
                    self.attempt_new_claim(contender).await
                }
            };
        }
    }

    /// Retries `claim` once `changed` resolves. Abandons the claim and returns `None` if `until`
    /// passes or the caller cancels first.
    async fn retry_after(
        &self,
        contender: &mut Contender,
        mut claim: Claim,
        changed: BoxFuture<'static, ()>,
        until: Instant,
    ) -> Option<Attempt> {
        claim.refusals += 1;
        let gave_up = tokio::select! {
            biased;
            () = contender.reply.closed() => true,
            () = sleep_until(until) => true,
            () = changed => false,
        };

        if gave_up {
            self.abandon(claim);
            return None;
        }
        Some(self.attempt(claim).await)
    }

    async fn attempt_new_claim(&self, contender: &Contender) -> Attempt {
        self.attempt(self.new_claim(contender)).await
    }

    fn new_claim(&self, contender: &Contender) -> Claim {
        let claim = Claim::new(&self.key.name, contender.options.ttl);
        self.shared
            .observer
            .emit(&claim.name, &claim.owner, || LockEventKind::Asked);
        claim
    }

    async fn attempt(&self, mut claim: Claim) -> Attempt {
        let requested_at = clock::now();
        let answer = self.shared.backend.acquire(&mut claim).await;
        Attempt {
            claim,
            requested_at,
            answer,
        }
    }

    /// Sends the guard to the contender, then renews the lease until the lock is released or lost.
    async fn hold(&self, contender: Contender, claim: Claim, lease: Lease) -> Option<Next> {
        let (release, mut released) = oneshot::channel();
        let held = Arc::new(Held::new(
            self.shared.backend.clone(),
            self.shared.observer.clone(),
            claim,
            contender.options,
            lease,
        ));
        let guard = LockGuard::new(held.clone(), release);
        // If the caller has cancelled, the guard is dropped here, which triggers a normal release.
        drop(contender.reply.send(Ok(guard)));
        // This must follow the reply: a caller that times out and finds the lock taken checks its
        // channel only once.
        self.set_taken(true);

        while held.end().is_none() {
            let next_check_at = held.lease().next_check_at();
            tokio::select! {
                biased;
                released = &mut released => match held.end_as(End::Released) {
                    End::Released => return self.release(&held, released.ok()).await,
                    End::Lost => break,
                },
                () = held.wait_for_end(next_check_at) => {}
            }

            if held.lease().start_renewal_if_due(clock::now()) {
                let held = held.clone();
                tokio::spawn(async move { held.renew().await });
            }
        }

        held.end_as(End::Lost);
        held.emit(|| LockEventKind::Lost);
        self.set_taken(false);
        self.abandon(held.claim.clone());
        None
    }

    /// Releases the lock. If a local contender is waiting, the same request acquires it again.
    async fn release(&self, held: &Held, reply: Option<ReleaseReply>) -> Option<Next> {
        held.emit(|| LockEventKind::Released);

        let backend = &self.shared.backend;
        let (released, next) = match self.shared.queues.next(&self.key) {
            None => (backend.release(&held.claim).await, None),
            Some(next) => {
                let mut claim = self.new_claim(&next);
                let requested_at = clock::now();
                let (released, answer) = backend
                    .hand_over_within(&held.claim, &mut claim, next.turn())
                    .await;
                let attempt = Attempt {
                    claim,
                    requested_at,
                    answer,
                };
                (
                    released,
                    Some(Next {
                        contender: next,
                        attempt: Some(attempt),
                    }),
                )
            }
        };

        if released.is_err() {
            self.abandon(held.claim.clone());
        }
        let released = released.map_err(ReleaseError::Pending);
        let released =
            released.and_then(|was_held| was_held.then_some(()).ok_or(ReleaseError::NotOwner));

        // This must precede the reply: the caller may acquire again immediately, and must not find
        // the lock still marked as taken.
        self.set_taken(next.is_some());
        if let Some(reply) = reply {
            drop(reply.send(released));
        }
        next
    }

    fn set_taken(&self, is_taken: bool) {
        self.shared.queues.set_taken(&self.key, is_taken);
    }

    /// Releases in the background any lock or queue position that `claim` may have on the server.
    fn abandon(&self, claim: Claim) {
        tokio::spawn(cleanup::release(self.shared.backend.clone(), claim));
    }
}

impl Drop for Keeper {
    /// Fails the waiting callers if the runtime shuts down or the backend panics.
    fn drop(&mut self) {
        if !self.has_ended {
            self.shared.queues.remove(&self.key);
        }
    }
}
