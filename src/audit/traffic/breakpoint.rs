//! Holds buyer A, or the consumer of its order, at a position.
//!
//! Until the hold, A is the only buyer. Every command outside the background jobs is therefore caused
//! by A's current step, in whichever process it runs.

use std::collections::HashMap;

use flashlock_lab::proxy::recorder::Action;
use tokio::sync::{mpsc, oneshot};

use super::{Origin, Traffic};
use crate::history::{Access, Command, Effect, Lane, Role, Site};
use crate::statement::Statement;
use crate::trial::Position;

/// A process that is held at a site. Dropping this releases it.
pub(crate) struct Hold {
    pub site: Site,
    pub command: Command,
    pub origin: Origin,
    resume: oneshot::Sender<Action>,
}

pub(super) struct Breakpoint {
    /// `None` holds at every position.
    position: Option<Position>,
    holds: mpsc::UnboundedSender<Hold>,
    step: usize,
    /// Whether the step has yet to receive its response.
    pub is_requesting: bool,
    has_delivered: bool,
    occurrences: HashMap<String, usize>,
}

impl Hold {
    pub(crate) fn resume(self, action: Action) {
        let _connection_closed = self.resume.send(action);
    }
}

impl Traffic {
    /// Holds once at `position`, or else at every position. The channel closes with the breakpoint.
    pub(crate) fn set_breakpoint(
        &self,
        position: Option<Position>,
    ) -> mpsc::UnboundedReceiver<Hold> {
        let (holds, receiver) = mpsc::unbounded_channel();
        self.state().breakpoint = Some(Breakpoint {
            position,
            holds,
            step: 0,
            is_requesting: true,
            has_delivered: false,
            occurrences: HashMap::new(),
        });
        receiver
    }

    pub(crate) fn has_breakpoint(&self) -> bool {
        self.state().breakpoint.is_some()
    }

    pub(crate) fn clear_breakpoint(&self) {
        self.state().breakpoint = None;
    }

    /// Attributes the following commands to `step`.
    pub(crate) fn begin_step(&self, step: usize) {
        if let Some(breakpoint) = &mut self.state().breakpoint {
            breakpoint.step = step;
            breakpoint.is_requesting = true;
            breakpoint.has_delivered = false;
            breakpoint.occurrences.clear();
        }
    }

    /// Attributes the step's remaining commands to a consumer.
    pub(crate) fn end_request(&self) {
        if let Some(breakpoint) = &mut self.state().breakpoint {
            breakpoint.is_requesting = false;
        }
    }

    /// Passes the position after the current step, which has sent `request`.
    pub(crate) async fn end_step(&self, request: &str) {
        let boundary = Statement {
            text: request.to_string(),
            shape: String::new(),
            role: Role::Boundary,
            effect: Effect::None,
            access: Access::default(),
            touches_books: false,
        };
        self.pass(
            &Origin {
                process: 0,
                lane: Lane::A,
                program: None,
            },
            &boundary,
            0,
        )
        .await;
    }

    /// Advances by one position, and waits if that is the breakpoint's.
    pub(super) async fn pass(
        &self,
        origin: &Origin,
        statement: &Statement,
        round_trips: u32,
    ) -> Action {
        match self.hold(origin, statement, round_trips) {
            Some(resumed) => resumed.await.unwrap_or(Action::Forward),
            None => Action::Forward,
        }
    }

    fn hold(
        &self,
        origin: &Origin,
        statement: &Statement,
        round_trips: u32,
    ) -> Option<oneshot::Receiver<Action>> {
        let mut state = self.state();
        let is_followed = state.has_consumer || origin.lane == Lane::A;
        let breakpoint = state.breakpoint.as_mut().filter(|_| is_followed)?;
        let site = breakpoint.advance(origin, statement, round_trips);
        if breakpoint
            .position
            .as_ref()
            .is_some_and(|it| *it != site.position)
        {
            return None;
        }

        let (resume, resumed) = oneshot::channel();
        breakpoint
            .holds
            .send(Hold {
                site,
                command: statement.to_command(),
                origin: origin.clone(),
                resume,
            })
            .ok()?;
        state
            .breakpoint
            .take_if(|breakpoint| breakpoint.position.is_some());
        Some(resumed)
    }
}

impl Breakpoint {
    fn advance(&mut self, origin: &Origin, statement: &Statement, round_trips: u32) -> Site {
        let is_command = statement.role != Role::Boundary;
        self.has_delivered |= statement.role == Role::Deliver;
        let is_outside_request = !self.is_requesting
            || origin.lane != Lane::A
            || statement.role.is_consumption()
            || (self.has_delivered && statement.role.is_sql());
        let occurrences = self.occurrences.entry(statement.shape.clone()).or_default();
        Site {
            position: Position {
                step: self.step,
                command: is_command.then(|| statement.shape.clone()),
                occurrence: std::mem::replace(occurrences, *occurrences + 1),
            },
            text: statement.text.clone(),
            role: statement.role,
            effect: statement.effect,
            touches_books: statement.touches_books,
            round_trips,
            holds_lease: false,
            verb: statement.access.verb,
            touches_stock: statement.access.touches_stock,
            is_consumer: is_command && is_outside_request,
        }
    }
}
