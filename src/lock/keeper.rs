//! One keeper per lock lets the contenders of this process in, one after another: it asks the server, renews
//! the lease while the lock is held, and asks for the next contender in the call of the release.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until};

use super::backend::{Answer, CallError, Claim};
use super::client::Shared;
use super::event::LockEventKind;
use super::guard::{Held, LockGuard, Released};
use super::lease::{End, Lease};
use super::queue::{Contender, QueueKey};
use super::{AcquireError, ReleaseError, claim, clock};

/// After a lease that ended before it arrived: a `ttl` below the round trip must not become a flood.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(crate) struct Keeper {
    shared: Arc<Shared>,
    key: QueueKey,
    /// Whether its queue is removed: another may have taken its place.
    has_ended: bool,
}

/// The next contender, and what the server has answered if it was asked already.
type Next = Option<(Contender, Option<Attempt>)>;

/// One question to the server, and its answer.
struct Attempt {
    claim: Claim,
    /// Read from the lease's clock before the question was sent.
    asked_at: Instant,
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

    /// Until the lock is neither held nor waited for.
    pub(crate) async fn serve(mut self, first: Contender) {
        let mut next = Some((first, None));
        while let Some((mut contender, attempt)) = next {
            next = match self.contend(&mut contender, attempt).await {
                Ok((claim, lease)) => self.hold(contender, claim, lease).await,
                Err(error) => {
                    self.set_taken(matches!(error, AcquireError::Busy));
                    drop(contender.answer.send(Err(error)));
                    None
                }
            };
            if next.is_none() {
                let contender = self.shared.queues.next_or_end(&self.key);
                next = contender.map(|contender| (contender, None));
            }
        }
        self.has_ended = true;
    }

    /// Asks until the lock is granted, or the contender has waited for long enough.
    async fn contend(
        &self,
        contender: &mut Contender,
        asked: Option<Attempt>,
    ) -> Result<(Claim, Lease), AcquireError> {
        let options = contender.options;
        let mut attempt = match asked {
            Some(attempt) => attempt,
            None => self.ask_anew(contender).await,
        };
        let mut unanswered = None;
        loop {
            let Attempt {
                claim,
                asked_at,
                answer,
            } = attempt;
            attempt = match answer {
                Ok(Answer::Granted) => {
                    let lease = Lease::granted(asked_at, claim.ttl, options.hold_max);
                    if lease.end_at(clock::now()).is_none() {
                        return Ok((claim, lease));
                    }
                    self.abandon(claim);
                    if contender.has_left() {
                        return Err(AcquireError::unknown("each lease ended before it arrived"));
                    }
                    sleep(PAUSE).await;
                    self.ask_anew(contender).await
                }
                Ok(Answer::Busy(changed)) => {
                    unanswered = None;
                    self.set_taken(true);
                    let until = contender.deadline;
                    self.ask_again(contender, claim, changed, until)
                        .await
                        .ok_or(AcquireError::Busy)?
                }
                Ok(Answer::Wait(changed)) => {
                    unanswered = None;
                    self.set_taken(false);
                    let until = contender.answer_by;
                    let again = self.ask_again(contender, claim, changed, until).await;
                    again.ok_or_else(|| {
                        AcquireError::unknown("it has not said who holds the lock")
                    })?
                }
                Err(CallError::Unavailable(source)) => {
                    if claim.refusals > 0 {
                        self.abandon(claim);
                    }
                    return Err(
                        unanswered.map_or(AcquireError::Unavailable(source), AcquireError::Unknown)
                    );
                }
                Err(CallError::Unanswered(source)) => {
                    self.abandon(claim);
                    self.set_taken(false);
                    if unanswered.is_some() || contender.has_left() {
                        return Err(AcquireError::Unknown(unanswered.unwrap_or(source)));
                    }
                    // A second try tells a lost answer from a lost server.
                    unanswered = Some(source);
                    self.ask_anew(contender).await
                }
            };
        }
    }

    /// Once `changed` resolves. `None`: that is not before `until`, or the contender has left.
    async fn ask_again(
        &self,
        contender: &mut Contender,
        mut claim: Claim,
        changed: BoxFuture<'static, ()>,
        until: Instant,
    ) -> Option<Attempt> {
        claim.refusals += 1;
        let is_over = tokio::select! {
            biased;
            () = contender.answer.closed() => true,
            () = sleep_until(until) => true,
            () = changed => false,
        };
        if is_over {
            self.abandon(claim);
            return None;
        }
        Some(self.ask(claim).await)
    }

    async fn ask_anew(&self, contender: &Contender) -> Attempt {
        self.ask(self.new_claim(contender)).await
    }

    fn new_claim(&self, contender: &Contender) -> Claim {
        let claim = Claim::new(&self.key.1, contender.options.ttl);
        self.shared
            .observer
            .see(&claim.name, &claim.owner, || LockEventKind::Asked);
        claim
    }

    async fn ask(&self, mut claim: Claim) -> Attempt {
        let asked_at = clock::now();
        let answer = self.shared.backend.acquire(&mut claim).await;
        Attempt {
            claim,
            asked_at,
            answer,
        }
    }

    /// Until the lock is released or lost.
    async fn hold(&self, contender: Contender, claim: Claim, lease: Lease) -> Next {
        let (release, mut released) = oneshot::channel();
        let held = Arc::new(Held::new(&self.shared, claim, contender.options, lease));
        let guard = LockGuard::new(held.clone(), release);
        // If the contender has left, the guard is dropped here: a release like any other.
        drop(contender.answer.send(Ok(guard)));
        // After the answer: who finds the lock taken when its wait is over looks whether it has one.
        self.set_taken(true);
        while held.end().is_none() {
            let next_at = held.lease().next_at();
            tokio::select! {
                biased;
                released = &mut released => match held.end_as(End::Released) {
                    End::Released => return self.release(&held, released.ok()).await,
                    End::Lost => break,
                },
                () = held.ended_by(next_at) => {}
            }
            if held.lease().take_due(clock::now()) {
                let held = held.clone();
                tokio::spawn(async move { held.renew().await });
            }
        }
        held.end_as(End::Lost);
        held.see(|| LockEventKind::Lost);
        self.set_taken(false);
        self.abandon(held.claim.clone());
        None
    }

    /// Others of this process wait: the next of them is asked for in the same call.
    async fn release(&self, held: &Held, answer: Option<Released>) -> Next {
        held.see(|| LockEventKind::Released);
        let backend = &self.shared.backend;
        let (released, next) = match self.shared.queues.next(&self.key) {
            None => (backend.release(&held.claim).await, None),
            Some(next) => {
                let mut claim = self.new_claim(&next);
                let asked_at = clock::now();
                let (released, answer) = backend.hand_over(&held.claim, &mut claim).await;
                let attempt = Attempt {
                    claim,
                    asked_at,
                    answer,
                };
                (released, Some((next, Some(attempt))))
            }
        };
        if released.is_err() {
            self.abandon(held.claim.clone());
        }
        let released = released.map_err(ReleaseError::Pending);
        let released =
            released.and_then(|was_held| was_held.then_some(()).ok_or(ReleaseError::NotOwner));
        // Before the answer: who hears of the release may ask at once, and must not find the lock taken.
        self.set_taken(next.is_some());
        if let Some(answer) = answer {
            drop(answer.send(released));
        }
        next
    }

    fn set_taken(&self, is_taken: bool) {
        self.shared.queues.set_taken(&self.key, is_taken);
    }

    /// What the server may still keep for a claim is released in the background.
    fn abandon(&self, claim: Claim) {
        tokio::spawn(claim::release(self.shared.backend.clone(), claim));
    }
}

impl Drop for Keeper {
    /// Its runtime has ended, or a backend has panicked: those who wait are answered.
    fn drop(&mut self) {
        if !self.has_ended {
            self.shared.queues.remove(&self.key);
        }
    }
}
