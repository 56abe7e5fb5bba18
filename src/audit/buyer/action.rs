//! Lets a buyer, or the operator on a buyer's behalf, take an action of a walk.

use super::Buyer;
use crate::client::Exchange;
use crate::file::action::{Party, Subject};
use crate::file::step::{self, Step};
use crate::file::template::Variables;
use crate::history::{Answer, Change, Lane};
use crate::testbed::Testbed;
use crate::trial::{Flow, Line};

impl<'a> Buyer<'a> {
    /// Returns the owner of the values that the operator's actions on the stock capture.
    pub(crate) fn stock_keeper(testbed: &'a Testbed) -> Self {
        Self::anonymous(testbed, Lane::B as usize)
    }

    /// Returns this user or the operator, about to take an action. Returns `None` if the action needs a
    /// value that no step has captured yet.
    pub(crate) fn for_action(&self, flow: Flow, lines: &[Line]) -> Result<Option<Self>, String> {
        let file = &self.testbed.file;
        let mut actor = self.clone();
        actor.begin(flow);
        let inputs = step::inputs(actor.steps);
        let mut captured = file.flows().flat_map(|it| step::captures(file.steps(it)));
        if captured
            .any(|name| inputs.contains(&name) && !self.session.variables.contains_key(&name))
        {
            return Ok(None);
        }
        if actor.is_operator() {
            // A shared header must not send the buyer's token.
            let mut borrowed = std::mem::take(&mut actor.session.variables);
            let private = step::captures(&file.login);
            borrowed.retain(|name, _| inputs.contains(name) || !private.contains(name));
            actor.session = self.testbed.operator.borrow().clone();
            borrowed.append(&mut actor.session.variables);
            actor.session.variables = borrowed;
            actor.process = Lane::B as usize;
        }
        actor.choose(if lines.is_empty() { &self.lines } else { lines })?;
        Ok(Some(actor))
    }

    /// Keeps the values and the cookies that `actor` has received during an action.
    pub(crate) fn learn_from(&mut self, actor: &Self) {
        for name in step::captures(&actor.steps[..actor.position]) {
            self.session
                .set(&name, actor.session.variables[&name].clone());
        }
        if !actor.is_operator() {
            self.session.cookies.clone_from(&actor.session.cookies);
        } else if actor.process == Lane::B as usize
            || (actor.steps.len() == 1 && !actor.is_shut_out())
        {
            // A login or a rejection in lane A may start a session that the operator's process lacks.
            self.testbed
                .operator
                .borrow_mut()
                .cookies
                .clone_from(&actor.session.cookies);
        }
    }

    pub(crate) fn variables(&self) -> &Variables {
        &self.session.variables
    }

    /// Turns to another purchase, without the values that actions have captured for the last one.
    pub(crate) fn begin_purchase(&mut self, after_login: &Variables) {
        self.session
            .variables
            .retain(|name, _| after_login.contains_key(name));
        self.begin(Flow::Purchase);
    }

    /// Returns what the finished action has done to the total, or may have done.
    pub(crate) fn change(&self) -> Result<Option<Change>, String> {
        let file = &self.testbed.file;
        let Some(total) = file
            .actions
            .get(&self.flow)
            .and_then(|it| it.total.as_ref())
        else {
            return Ok(None);
        };
        let is_rejected = match self.last_answer() {
            Answer::Succeeded | Answer::TimedOut => false,
            Answer::Refused => true,
            Answer::Failed => matches!(self.status, Some(400..500)) || !self.is_http(),
        };
        let has_only_read = self.steps[..self.position]
            .iter()
            .all(|it| it.request().is_some_and(|it| it.method.is_safe()));
        if is_rejected && has_only_read {
            return Ok(None);
        }
        match total.change(&self.session.variables) {
            Err(error) if self.last_answer() == Answer::Succeeded => {
                Err(format!("{}: {error}", file.locate(&self.steps[0])))
            }
            change => Ok(change.ok()),
        }
    }

    /// Returns whether sending the action again must leave the total as it is, whatever the response.
    pub(crate) fn can_resend(&self) -> bool {
        let file = &self.testbed.file;
        file.subject(self.flow) == Subject::Order && !file.changes_total(self.flow)
    }

    /// Runs a step that is no request. A later step still runs after an update of no row, as a job does
    /// after a deadline that has not moved.
    pub(super) async fn perform(&mut self, step: &Step) -> Result<Exchange, String> {
        let mut exchange = self.testbed.perform(&mut self.session, step).await?;
        if exchange.answer == Answer::Refused && self.position < step::last_request(self.steps) {
            exchange.answer = Answer::Succeeded;
        }
        Ok(exchange)
    }

    fn is_operator(&self) -> bool {
        self.testbed
            .file
            .actions
            .get(&self.flow)
            .is_some_and(|it| it.by == Party::Operator)
    }
}
