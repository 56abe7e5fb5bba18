//! Runs one trial, and records what happens.

mod aftermath;
mod blocking;

use std::cell::{Cell, RefCell};

use futures::future::try_join_all;
use tokio::time::Instant;

use super::buyer::Buyer;
use super::history::{Answer, Behavior, EventKind, Lane, Observation, Rival, Role};
use super::testbed::Testbed;
use super::traffic::Hold;
use super::trial::{Experiment, Flow, Position, RUSH_BUYERS, Trial};
use crate::harness::lab::proxy::recorder::Action;

const A: usize = Lane::A as usize;
const B: usize = Lane::B as usize;

/// A trial in progress.
struct Run<'a> {
    testbed: &'a Testbed,
    behavior: &'a Behavior,
    trial: &'a Trial,
    observation: RefCell<Observation>,
}

/// Whatever keeps the trial from finishing becomes the observation's doubt.
pub(super) async fn run(testbed: &Testbed, behavior: &Behavior, trial: &Trial) -> Observation {
    let run = Run {
        testbed,
        behavior,
        trial,
        observation: RefCell::new(Observation::new(trial.clone())),
    };
    let result = run.perform().await;
    testbed.traffic.clear_breakpoint();

    let mut observation = run.observation.into_inner();
    if let Err(error) = result {
        observation.doubt = Some(testbed.secrets.mask(&error));
    }
    if observation
        .attempts
        .iter()
        .any(|it| it.answer == Answer::TimedOut)
    {
        observation
            .doubt
            .get_or_insert_with(|| "a request timed out".to_string());
    }
    observation
}

impl<'a> Run<'a> {
    async fn perform(&self) -> Result<(), String> {
        self.testbed.reset(self.trial.experiment.stock()).await?;
        match (&self.trial.position, self.trial.experiment) {
            (None, Experiment::Rush) => self.rush().await?,
            (None, _) => self.simultaneous_pair().await?,
            (Some(position), experiment) if experiment.is_failure() => {
                self.failure(position).await?
            }
            (Some(position), _) => self.race(position).await?,
        }
        aftermath::observe(self).await
    }

    /// Starts the timeline, once the preparations have ended.
    async fn start(&self) {
        self.testbed.wait_for_quiet().await;
        self.testbed.traffic.take_events();
    }

    fn note(&self, lane: Lane, event: EventKind) {
        self.testbed.traffic.note(lane, event);
    }

    fn record(&self, buyer: &Buyer) {
        self.observation.borrow_mut().attempts.push(buyer.attempt());
    }

    async fn rush(&self) -> Result<(), String> {
        let mut buyers = Vec::new();
        for process in 0..RUSH_BUYERS {
            buyers.push(match Lane::alternating(process) {
                Lane::A => Buyer::new(self.testbed, process).await?,
                Lane::B => Buyer::rival(self.testbed, process).await?,
            });
        }
        self.start().await;
        self.in_lockstep(&mut buyers).await
    }

    async fn simultaneous_pair(&self) -> Result<(), String> {
        let (mut victim, rival) = self.cast().await?;
        while rival.is_none() && !victim.is_at_last_request() && !victim.is_finished() {
            victim.step().await?;
        }
        let rival = rival.unwrap_or_else(|| victim.again(B));
        self.start().await;
        self.in_lockstep(&mut [victim, rival]).await
    }

    /// Has all buyers send each step at the same time.
    async fn in_lockstep(&self, buyers: &mut [Buyer<'_>]) -> Result<(), String> {
        while !buyers.iter().all(Buyer::is_finished) {
            try_join_all(buyers.iter_mut().map(Buyer::step)).await?;
        }
        buyers.iter().for_each(|buyer| self.record(buyer));
        Ok(())
    }

    /// Returns buyer A, and buyer B unless that only repeats A's requests.
    async fn cast(&self) -> Result<(Buyer<'a>, Option<Buyer<'a>>), String> {
        let Trial {
            experiment, flow, ..
        } = *self.trial;
        let victim = match flow {
            Flow::Purchase => Buyer::new(self.testbed, A).await?,
            Flow::Cancel | Flow::Pay => self.owner(flow, A).await?,
        };
        let rival = match (experiment, self.trial.rival_flow()) {
            (Experiment::DoubleClick | Experiment::DoubleCancel | Experiment::DoublePay, _) => None,
            _ if experiment.is_failure() => None,
            (Experiment::SecondOrder | Experiment::CancelPay, flow) => {
                let mut same_user = victim.again(B);
                same_user.begin(flow);
                Some(same_user)
            }
            (_, Flow::Purchase) => Some(Buyer::rival(self.testbed, B).await?),
            (_, flow) => Some(self.owner(flow, B).await?),
        };
        Ok((victim, rival))
    }

    /// Returns a buyer who has an order, and is about to begin `flow`.
    async fn owner(&self, flow: Flow, process: usize) -> Result<Buyer<'a>, String> {
        let mut buyer = Buyer::new(self.testbed, process).await?;
        buyer.complete().await?;
        self.record(&buyer);
        if self.behavior.is_queued {
            self.testbed.wait_for_books(|books| books.sold > 0).await?;
        }
        buyer.begin(flow);
        Ok(buyer)
    }

    /// Runs `victim`, and calls `interfere` when it is held. That also receives the victim's state
    /// before its current step.
    async fn hold(
        &self,
        victim: &mut Buyer<'a>,
        position: &Position,
        interfere: impl AsyncFnOnce(Hold, Buyer<'a>) -> Result<(), String>,
    ) -> Result<(), String> {
        self.start().await;
        let mut holds = self.testbed.traffic.set_breakpoint(Some(position.clone()));
        let before_step = RefCell::new(victim.clone());
        let interference = async {
            let Some(hold) = holds.recv().await else {
                return Ok(());
            };
            self.observation.borrow_mut().is_reached = true;
            let state = before_step.borrow().clone();
            interfere(hold, state).await
        };
        let flow = victim.finish_as_victim(|buyer| drop(before_step.replace(buyer.clone())));
        let (finished, interfered) = tokio::join!(flow, interference);
        self.record(victim);
        finished.and(interfered)
    }

    async fn race(&self, position: &Position) -> Result<(), String> {
        let (mut victim, rival) = self.cast().await?;
        let interfere = async |hold: Hold, before_step: Buyer<'a>| {
            self.note(Lane::A, EventKind::Held);
            if self.trial.experiment == Experiment::Lease && self.end_leases().await? {
                self.note(Lane::A, EventKind::LeaseExpired);
            }

            let mut rival = rival.unwrap_or_else(|| before_step.again(B));
            let answer = Cell::new(None);
            let run_rival = async {
                let finished = rival.finish().await;
                answer.set(Some(rival.attempt().answer));
                finished
            };
            let release = async {
                let state = blocking::watch_rival(self.testbed, self.behavior, &answer).await?;
                if !matches!(state, Rival::Finished(_)) {
                    self.note(Lane::B, EventKind::Blocked);
                }
                self.note(Lane::A, EventKind::Released);
                hold.resume(Action::Forward);
                Ok::<_, String>(state)
            };
            let (finished, state) = tokio::join!(run_rival, release);
            let mut observation = self.observation.borrow_mut();
            observation.attempts.push(finished?);
            observation.rival = Some(state?);
            // A session that only process A knows keeps the same user from racing through B.
            observation.is_reached = !rival.is_unauthorized;
            Ok(())
        };
        let started = Instant::now();
        self.hold(&mut victim, position, interfere).await?;
        self.observation.borrow_mut().has_retried = self.has_retried(started);
        Ok(())
    }

    /// Returns whether A has sent a write to the books more often than its undisturbed flow does.
    fn has_retried(&self, since: Instant) -> bool {
        let sent = self.testbed.traffic.sent_since(since);
        let sites = self.behavior.sites_of(self.trial.flow);
        let writes = sites
            .iter()
            .filter(|site| site.role == Role::Write && site.touches_books);
        let mut shapes = writes.filter_map(|site| site.position.command.as_ref());
        let usual = shapes.clone();
        shapes.any(|shape| {
            let copies = sent
                .iter()
                .filter(|it| it.lane == Lane::A && it.shape == *shape);
            copies.count() > usual.clone().filter(|it| *it == shape).count()
        })
    }

    /// Makes A fail at `position`. Unless it has a definite answer, it retries through the other process.
    async fn failure(&self, position: &Position) -> Result<(), String> {
        let (mut victim, _) = self.cast().await?;
        let inject = async |hold: Hold, _| {
            let (event, action) = match self.trial.experiment {
                Experiment::LostReply => (EventKind::ReplyLost, Action::LoseReply),
                Experiment::FailedRequest => (EventKind::RequestFailed, Action::Reject),
                _ => (EventKind::Killed, Action::Drop),
            };
            if let (EventKind::Killed, Some(deployment)) = (&event, &self.testbed.deployment) {
                deployment.kill(Lane::A);
            }
            self.note(Lane::A, event);
            hold.resume(action);
            Ok(())
        };
        self.hold(&mut victim, position, inject).await?;

        // A has ended, so waiting for the locks that it has left would only cost time. With a queue,
        // a worker could be holding them.
        let has_ended = victim.attempt().answer != Answer::TimedOut && !self.behavior.is_queued;
        if has_ended && self.testbed.wait_for_quiet().await {
            self.end_leases().await?;
        }
        if victim.attempt().answer == Answer::Failed {
            let mut retry = victim.again(B);
            retry.finish().await?;
            self.record(&retry);
        }
        Ok(())
    }

    /// Lets the shop's leases expire, as they would during a long pause. Returns whether it had any.
    async fn end_leases(&self) -> Result<bool, String> {
        let Some(cache) = self
            .testbed
            .cache()
            .filter(|_| !self.behavior.leases.is_empty())
        else {
            return Ok(false);
        };
        let mut keys = cache.expiring().await?;
        keys.retain(|key, _| self.behavior.leases.contains_key(&key.shape()));
        for key in keys.keys() {
            cache.expire(key).await?;
        }
        Ok(!keys.is_empty())
    }
}
