//! A buyer, who goes through the steps of one flow at a time.

use tokio::time::Instant;
use uuid::Uuid;

use super::client::{Exchange, Session};
use super::file::step::{self, Step};
use super::history::{Answer, Attempt, EventKind, Lane};
use super::testbed::Testbed;
use super::trial::Flow;

/// The error of a purchase that could exceed the number of orders which the run has announced.
pub(super) const ORDER_LIMIT_REACHED: &str = "the run has placed as many orders as it may";
const REFUSED_IN_STOCK: &str = "The [[stock]] steps should have left a unit. If the shop keeps its stock or a \
    sold-out flag in memory, add `reset = \"restart\"`.";

/// A clone is the same user in another browser tab.
#[derive(Clone)]
pub(super) struct Buyer<'a> {
    testbed: &'a Testbed,
    id: u64,
    session: Session,
    /// The index of the process that receives its requests. Even ones are in lane A.
    pub process: usize,
    flow: Flow,
    steps: &'a [Step],
    /// The index of the next step.
    pub position: usize,
    /// How the flow has ended, once it has.
    answer: Option<Answer>,
    longest_request_ms: u64,
    /// The step that has ended the flow without success, explained.
    problem: String,
    /// Whether that step received 401 or 403.
    pub is_unauthorized: bool,
}

impl<'a> Buyer<'a> {
    /// Logs a new user in, who is then about to purchase.
    pub(super) async fn new(testbed: &'a Testbed, process: usize) -> Result<Self, String> {
        let id = testbed.next_number();
        let mut buyer = Self {
            testbed,
            id,
            session: testbed.new_session(),
            process,
            flow: Flow::Purchase,
            steps: &[],
            position: 0,
            answer: None,
            longest_request_ms: 0,
            problem: String::new(),
            is_unauthorized: false,
        };
        buyer.session.set("user", format!("audit-{id}"));
        buyer.session.set("user_id", id);
        buyer.begin(Flow::Purchase);
        testbed
            .run(&mut buyer.session, &testbed.file.login, process)
            .await?;
        Ok(buyer)
    }

    /// Returns a new user who makes buyer B's purchase.
    pub(super) async fn rival(testbed: &'a Testbed, process: usize) -> Result<Self, String> {
        let mut buyer = Self::new(testbed, process).await?;
        buyer.steps = testbed.file.rival_steps();
        Ok(buyer)
    }

    /// Turns to `flow`, with a new idempotency key.
    pub(super) fn begin(&mut self, flow: Flow) {
        self.flow = flow;
        self.steps = self.testbed.file.steps(flow);
        self.position = 0;
        self.answer = None;
        self.longest_request_ms = 0;
        self.session.set("key", Uuid::new_v4().to_string());
    }

    /// Returns the same user, who is about to send the current step to `process`.
    pub(super) fn again(&self, process: usize) -> Self {
        Self {
            process,
            answer: None,
            ..self.clone()
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.answer.is_some()
    }

    /// Returns whether only the last step is left, apart from those that poll for its result.
    pub(super) fn is_at_last_request(&self) -> bool {
        self.position >= step::last_request(self.steps)
    }

    /// Sends the next step, and returns its request if it has succeeded. Does nothing after the flow
    /// has ended.
    pub(super) async fn step(&mut self) -> Result<Option<String>, String> {
        if self.is_finished() {
            return Ok(None);
        }
        let testbed = self.testbed;
        let may_order = self.flow == Flow::Purchase && self.is_at_last_request();
        let step = &self.steps[self.position];
        let is_counted = may_order && step.request().is_some_and(|it| it.poll_s.is_none());
        if let Some(left) = testbed.orders_left.get().filter(|_| is_counted) {
            testbed
                .orders_left
                .set(Some(left.checked_sub(1).ok_or(ORDER_LIMIT_REACHED)?));
        }

        let started = Instant::now();
        let exchange = testbed.send(&mut self.session, step, self.process).await?;
        self.longest_request_ms = self
            .longest_request_ms
            .max(started.elapsed().as_millis() as u64);
        if may_order && exchange.answer == Answer::Refused {
            testbed.orders_left.update(|left| left.map(|left| left + 1));
        }
        Ok(self.advance(step, exchange))
    }

    fn advance(&mut self, step: &Step, exchange: Exchange) -> Option<String> {
        let Exchange { answer, status, .. } = exchange;
        // All steps of a GraphQL shop have the same method and path.
        let request = match self.steps.len() {
            1 => exchange.request.clone(),
            steps => format!("[{}/{steps}] {}", self.position + 1, exchange.request),
        };
        let event = EventKind::Response {
            request: request.clone(),
            status,
            answer,
        };
        self.testbed
            .traffic
            .note(Lane::alternating(self.process), event);

        if answer != Answer::Succeeded {
            self.problem = format!("{}: {}", self.testbed.file.locate(step), exchange.explain());
            self.answer = Some(answer);
            self.is_unauthorized = answer == Answer::Failed && matches!(status, Some(401 | 403));
            return None;
        }
        self.position += 1;
        self.answer = (self.position == self.steps.len()).then_some(answer);
        Some(request)
    }

    /// Sends the remaining steps.
    pub(super) async fn finish(&mut self) -> Result<Attempt, String> {
        while !self.is_finished() {
            self.step().await?;
        }
        Ok(self.attempt())
    }

    /// Like [`Self::finish`], but fails with an explanation unless the flow succeeds.
    pub(super) async fn complete(&mut self) -> Result<Attempt, String> {
        let attempt = self.finish().await?;
        match (attempt.answer, self.flow) {
            (Answer::Succeeded, _) => Ok(attempt),
            (Answer::Refused, Flow::Purchase) => {
                Err(format!("{} {REFUSED_IN_STOCK}", self.problem))
            }
            _ => Err(self.problem.clone()),
        }
    }

    /// Like [`Self::finish`], but passes the positions at which a breakpoint can hold buyer A. Calls
    /// `before_step` with its state before each step.
    pub(super) async fn finish_as_victim(
        &mut self,
        before_step: impl Fn(&Self),
    ) -> Result<Attempt, String> {
        let traffic = &self.testbed.traffic;
        let steps = async {
            while !self.is_finished() {
                before_step(self);
                traffic.begin_step(self.position);
                if let Some(request) = self.step().await? {
                    traffic.end_step(&request).await;
                }
            }
            Ok(self.attempt())
        };
        let attempt = steps.await;
        // A worker may still be on its way to the position.
        if traffic.has_breakpoint() {
            self.testbed.wait_for_quiet().await;
        }
        traffic.clear_breakpoint();
        attempt
    }

    pub(super) fn attempt(&self) -> Attempt {
        Attempt {
            buyer: self.id,
            flow: self.flow,
            answer: self.answer.unwrap_or(Answer::Failed),
            is_late: false,
            longest_request_ms: self.longest_request_ms,
        }
    }

    pub(super) fn problem(&self) -> &str {
        &self.problem
    }
}
