//! Moves the actors of a script through their flows.

use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::Instant;

use super::Run;
use crate::buyer::Buyer;
use crate::history::{Answer, EventKind, Lane, Role};
use crate::learn::wait_for_consumer;
use crate::script::Actor;
use crate::traffic::wait_until;
use crate::trial::{Line, Position};

/// The longest wait for a consumer to come to its position.
const ARRIVAL_MAX: Duration = Duration::from_secs(5);

impl<'a> Run<'a> {
    pub(super) fn buyer(&self, actor: Actor) -> Buyer<'a> {
        self.actors.borrow()[&actor].clone()
    }

    pub(super) fn set(&self, actor: Actor, buyer: Buyer<'a>) {
        self.actors.borrow_mut().insert(actor, buyer);
    }

    /// Makes `actor` a new buyer, who orders the trial's quantity.
    pub(super) fn cast(&self, actor: Actor, mut buyer: Buyer<'a>) -> Result<(), String> {
        if let Some(quantity) = self.observation.borrow().trial.quantity {
            buyer.choose(&[Line {
                quantity,
                ..Line::UNIT
            }])?;
        }
        self.set(actor, buyer);
        Ok(())
    }

    pub(super) fn update(&self, actor: Actor, change: impl FnOnce(&mut Buyer<'a>)) {
        self.actors.borrow_mut().entry(actor).and_modify(change);
    }

    pub(super) fn is_running(&self, actor: Actor) -> bool {
        self.running.borrow().contains(&actor)
    }

    /// Lets `actor` run concurrently with the script. The audit's time limit bounds every wait for it.
    pub(super) fn start(&self, actor: Actor, position: Option<Position>) {
        self.running.borrow_mut().insert(actor);
        self.starts
            .unbounded_send((actor, position))
            .expect("the script has not ended");
    }

    /// Runs the rest of an actor's flow. With a `position`, it passes the breakpoint.
    pub(super) async fn act(&self, actor: Actor, position: Option<Position>) -> Result<(), String> {
        let mut buyer = self.buyer(actor);
        if let Some(position) = position {
            let started = Instant::now();
            let after_response = async |step| self.follow_consumer(step, &position).await;
            buyer
                .finish_as_victim(|it| self.set(actor, it.clone()), after_response)
                .await?;
            let has_retried = self.has_retried(started);
            self.observation.borrow_mut().has_retried = has_retried;
        } else {
            buyer.finish().await?;
        }
        self.record(actor, buyer);
        Ok(())
    }

    /// Keeps a buyer from sending its next request while the consumer of `step` works or is held.
    async fn follow_consumer(&self, step: usize, position: &Position) {
        let testbed = self.testbed;
        let is_passed = || !testbed.traffic.has_breakpoint();
        let flow = self.observation.borrow().trial.flow;
        let has_queued = self
            .behavior
            .sites_of(flow)
            .iter()
            .any(|it| it.is_consumer && it.position.step == step);
        if self.behavior.has_consumer && position.step == step && position.command.is_some() {
            wait_until(testbed.patience().min(ARRIVAL_MAX), is_passed).await;
        } else if self.behavior.has_consumer && has_queued && !is_passed() {
            wait_for_consumer(testbed, flow, step).await;
        }
        wait_until(Duration::MAX, || !(is_passed() && self.is_paused.get())).await;
    }

    /// Returns whether A has sent a write to the books more often than its undisturbed flow does.
    fn has_retried(&self, since: Instant) -> bool {
        let sent = self.testbed.traffic.sent_since(since);
        let sites = self.behavior.sites_of(self.observation.borrow().trial.flow);
        let writes = sites
            .iter()
            .filter(|site| site.role == Role::Write && site.touches_books && !site.is_consumer);
        let mut shapes = writes.filter_map(|site| site.position.command.as_ref());
        let usual = shapes.clone();
        shapes.any(|shape| {
            let copies = sent
                .iter()
                .filter(|it| it.origin.lane == Lane::A && it.statement.shape == *shape);
            copies.count() > usual.clone().filter(|it| *it == shape).count()
        })
    }

    fn record(&self, actor: Actor, buyer: Buyer<'a>) {
        self.observation.borrow_mut().attempts.push(buyer.attempt());
        self.running.borrow_mut().remove(&actor);
        self.set(actor, buyer);
    }

    pub(super) async fn order(&self, actor: Actor) -> Result<(), String> {
        let mut buyer = self.buyer(actor);
        buyer.place_order().await?;
        self.record(actor, buyer);
        Ok(())
    }

    pub(super) async fn approach(&self, actor: Actor) -> Result<(), String> {
        let mut buyer = self.buyer(actor);
        buyer.approach().await?;
        self.set(actor, buyer);
        Ok(())
    }

    pub(super) async fn fill_cart(&self, actor: Actor) -> Result<(), String> {
        let mut buyer = self.buyer(actor);
        buyer.advance_to(self.testbed.file.checkout_step()).await?;
        self.set(actor, buyer);
        Ok(())
    }

    pub(super) async fn finish(&self, actor: Actor) -> Result<(), String> {
        self.is_paused.set(false);
        wait_until(Duration::MAX, || !self.is_running(actor)).await;
        if !self.buyer(actor).is_finished() {
            self.act(actor, None).await?;
        }
        Ok(())
    }

    pub(super) async fn lockstep(&self) -> Result<(), String> {
        let mut buyers = self.actors.take();
        buyers.values_mut().for_each(Buyer::enter_race);
        while !buyers.values().all(Buyer::is_finished) {
            try_join_all(buyers.values_mut().map(Buyer::step)).await?;
        }
        self.observation.borrow_mut().is_reached =
            buyers.values().filter(|it| !it.is_shut_out()).count() > 1;
        buyers
            .into_iter()
            .for_each(|(actor, buyer)| self.record(actor, buyer));
        Ok(())
    }

    pub(super) async fn run_to(&self, actor: Actor, position: Position) -> Result<(), String> {
        let mut holds = self.testbed.traffic.set_breakpoint(Some(position.clone()));
        self.is_paused.set(true);
        self.start(actor, Some(position));
        let Some(hold) = holds.recv().await else {
            self.has_ended.set(true);
            return self.finish(actor).await;
        };

        let mut observation = self.observation.borrow_mut();
        observation.is_reached = true;
        // A fault has an event of its own.
        if !observation.trial.experiment.is_failure() {
            self.testbed.traffic.note_at(&hold.origin, EventKind::Held);
        }
        self.hold.replace(Some(hold));
        Ok(())
    }

    /// Repeats a failed request, unless it is a poll, which has already been repeated for `poll_s`.
    pub(super) async fn retry(&self, actor: Actor) -> Result<(), String> {
        let buyer = self.buyer(actor);
        if buyer.attempt().answer != Answer::Failed || buyer.is_polling() {
            return Ok(());
        }
        self.set(actor, buyer.again(buyer.process + 1));
        self.act(actor, None).await
    }
}
