//! A buyer, who goes through the steps of one flow at a time.

mod action;

use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use super::client::{Exchange, Session};
use super::file::catalog::LINES;
use super::file::step::{self, Lines, Step};
use super::file::template;
use super::history::{Answer, Attempt, EventKind, Lane};
use super::testbed::{TOO_MANY_REQUESTS, Testbed};
use super::trial::{Flow, Line};

const REFUSED_IN_STOCK: &str = "The [[stock]] steps should have left a unit. If the shop keeps its stock or a \
    sold-out flag in memory, clear it in a step with `every_process = true`, sell another product in each trial \
    ({{trial_index}}), or add `reset = \"restart\"`.";
/// The longest wait for the consumer before the first poll, whose commands would mix with its own.
const POLL_DELAY_MAX: Duration = Duration::from_secs(1);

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
    /// The status of the last response, and its wording unless it has succeeded.
    status: Option<u16>,
    wording: String,
    /// The last request, and the start of its response unless it has succeeded.
    pub request: String,
    pub excerpt: String,
    lines: Vec<Line>,
    /// False if a walk counts its orders against the announced number.
    pub counts_orders: bool,
}

impl<'a> Buyer<'a> {
    fn anonymous(testbed: &'a Testbed, process: usize) -> Self {
        Self {
            testbed,
            id: testbed.next_number(),
            session: testbed.new_session(),
            process,
            flow: Flow::Purchase,
            steps: &[],
            position: 0,
            answer: None,
            longest_request_ms: 0,
            problem: String::new(),
            status: None,
            wording: String::new(),
            request: String::new(),
            excerpt: String::new(),
            lines: vec![Line::UNIT],
            counts_orders: true,
        }
    }

    /// Logs a new user in, who is then about to purchase.
    pub(super) async fn new(testbed: &'a Testbed, process: usize) -> Result<Self, String> {
        let mut buyer = Self::anonymous(testbed, process);
        let id = buyer.id;
        buyer.session.set("user", format!("audit-{id}"));
        buyer.session.set("user_id", id);
        buyer
            .session
            .set("phone", format!("139{:08}", id % 100_000_000));
        buyer
            .session
            .set("email", format!("audit-{id}@example.com"));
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
        self.renew_key();
    }

    pub(super) fn renew_key(&mut self) {
        self.session.set("key", Uuid::new_v4().to_string());
    }

    /// Sets the lines of the next steps. `{{product}}` and `{{quantity}}` are those of the first.
    pub(super) fn choose(&mut self, lines: &[Line]) -> Result<(), String> {
        let Some(first) = lines.first() else {
            return Ok(());
        };
        self.lines = lines.to_vec();
        self.testbed
            .file
            .catalog
            .choose(first.product, first.quantity, &mut self.session.variables)
    }

    fn list_lines(&mut self, step: &Step) -> Result<(), String> {
        let Some(Lines::Listed(template)) = &step.lines else {
            return Ok(());
        };
        let mut variables = self.session.variables.clone();
        let mut lines = Vec::new();
        for line in &self.lines {
            self.testbed
                .file
                .catalog
                .choose(line.product, line.quantity, &mut variables)?;
            lines.push(template::render_json(template, &variables)?);
        }
        self.session.set(LINES, lines);
        Ok(())
    }

    /// Makes `position` the next step, even if the flow has ended.
    pub(super) fn resume_at(&mut self, position: usize) {
        self.position = position;
        self.answer = None;
    }

    pub(super) fn flow(&self) -> Flow {
        self.flow
    }

    /// Returns how the last step has ended.
    pub(super) fn last_answer(&self) -> Answer {
        self.answer.unwrap_or(Answer::Succeeded)
    }

    pub(super) fn is_http(&self) -> bool {
        self.steps.iter().all(|step| step.request().is_some())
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

    /// From now on, takes status 429 as an answer instead of waiting for the rate limit.
    pub(super) fn enter_race(&mut self) {
        self.session.is_racing = true;
    }

    /// Returns whether the current step polls for the result of an earlier one.
    pub(super) fn is_polling(&self) -> bool {
        self.steps.get(self.position).is_some_and(Step::polls)
    }

    /// Returns whether the flow has failed at a check of its session or at a rate limit.
    pub(super) fn is_shut_out(&self) -> bool {
        self.answer == Some(Answer::Failed)
            && matches!(self.status, Some(300..=399 | 401 | 403 | TOO_MANY_REQUESTS))
    }

    pub(super) fn status(&self) -> Option<u16> {
        self.status
    }

    /// Sends the steps before the last one that changes something.
    pub(super) async fn approach(&mut self) -> Result<(), String> {
        self.advance_to(step::last_write(self.steps)).await
    }

    pub(super) async fn advance_to(&mut self, position: usize) -> Result<(), String> {
        while self.position < position && !self.is_finished() {
            self.step().await?;
        }
        Ok(())
    }

    /// Sends the next step, and returns its request if it has succeeded. Does nothing after the flow
    /// has ended.
    pub(super) async fn step(&mut self) -> Result<Option<String>, String> {
        if self.is_finished() {
            return Ok(None);
        }
        let testbed = self.testbed;
        let may_order = self.counts_orders
            && self.flow == Flow::Purchase
            && self.position >= step::last_write(self.steps);
        let step = &self.steps[self.position];
        if may_order && self.position == step::last_write(self.steps) {
            testbed.reserve_order()?;
        }
        self.list_lines(step)?;

        if step.polls() && testbed.traffic.has_consumer() {
            testbed.wait_for_quiet_within(POLL_DELAY_MAX).await;
        }
        let exchange = match step.request() {
            Some(_) => testbed.send(&mut self.session, step, self.process).await?,
            None => self.perform(step).await?,
        };
        self.longest_request_ms = self
            .longest_request_ms
            .max(exchange.duration.as_millis() as u64);
        if may_order && exchange.answer == Answer::Refused {
            testbed.release_order();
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

        self.request.clone_from(&request);
        self.status = status;
        self.excerpt.clear();
        if answer != Answer::Succeeded {
            self.problem = format!("{}: {}", self.testbed.file.locate(step), exchange.explain());
            self.answer = Some(answer);
            self.wording = exchange.wording();
            self.excerpt = exchange.excerpt;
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
                let is_plain = self.lines == [Line::UNIT]
                    && std::ptr::eq(self.steps, self.testbed.file.steps(Flow::Purchase));
                self.testbed
                    .refusing_process
                    .set(is_plain.then_some(self.process));
                Err(format!("{} {REFUSED_IN_STOCK}", self.problem))
            }
            _ => Err(self.problem.clone()),
        }
    }

    /// Like [`Self::complete`], but also waits until the trial's first order is in the books.
    pub(super) async fn place_order(&mut self) -> Result<Attempt, String> {
        let attempt = self.complete().await?;
        self.testbed.wait_for_books(|books| books.sold > 0).await?;
        self.testbed.wait_for_quiet().await;
        Ok(attempt)
    }

    /// Like [`Self::finish`], but passes the positions at which a breakpoint can hold buyer A. Calls
    /// `before_step` with its state before each step, and `after_response` with that step's index.
    pub(super) async fn finish_as_victim(
        &mut self,
        before_step: impl Fn(&Self),
        after_response: impl AsyncFn(usize),
    ) -> Result<Attempt, String> {
        let traffic = &self.testbed.traffic;
        let steps = async {
            while !self.is_finished() {
                before_step(self);
                let step = self.position;
                traffic.begin_step(step);
                let request = self.step().await?;
                traffic.end_request();
                after_response(step).await;
                if let Some(request) = request {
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
            is_sold_out: self.may_be_sold_out(),
            longest_request_ms: self.longest_request_ms,
        }
    }

    /// Takes its refusal as the words in which the current step says "sold out".
    pub(super) fn learn_sold_out(&self) {
        self.testbed
            .sold_out
            .borrow_mut()
            .insert(self.position, self.wording.clone());
    }

    /// Returns whether it was refused in the same words as a purchase without stock.
    pub(super) fn is_told_sold_out(&self) -> bool {
        self.answer == Some(Answer::Refused) && self.testbed.says_sold_out(&self.wording)
    }

    /// A refusal means something else, such as "busy", only if its step has other words for "sold out". The
    /// refusal of a poll is final in any words.
    fn may_be_sold_out(&self) -> bool {
        let has_other_words =
            !self.is_polling() && self.testbed.sold_out.borrow().contains_key(&self.position);
        let is_refused =
            self.answer == Some(Answer::Refused) && self.status != Some(TOO_MANY_REQUESTS);
        self.is_told_sold_out() || (is_refused && self.flow == Flow::Purchase && !has_other_words)
    }

    /// Repeats a poll that has ended without a result, at least once.
    pub(super) async fn poll_until(&mut self, deadline: Instant) -> Result<(), String> {
        self.answer = None;
        self.session.poll_deadline = Some(deadline);
        self.step().await.map(drop)
    }

    /// Describes the last request and its response in one line.
    pub(super) fn last_response(&self) -> String {
        let status = self.status.map(|it| format!("{it} ")).unwrap_or_default();
        format!("{} → {status}{}", self.request, self.excerpt)
    }

    pub(super) fn problem(&self) -> &str {
        &self.problem
    }
}
