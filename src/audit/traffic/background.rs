//! Collects the commands that the shop sends on its own, such as those of a periodic job.

use std::sync::Arc;
use std::time::Duration;

use super::{Phase, State, Traffic};
use crate::history::Role;
use crate::statement::Statement;

const COMMANDS_MAX: usize = 50;
/// A command that follows another one sooner continues its work, as a consumer's does.
const GAP_MIN: Duration = Duration::from_millis(20);

#[derive(Default)]
pub(super) struct Background {
    /// It has one further reference for each [`Cause`].
    causes: Arc<()>,
    /// One command of each shape.
    commands: Vec<Statement>,
}

/// Something that the audit does to the shop, such as a request. It ends when it is dropped.
#[must_use]
pub(crate) struct Cause {
    _counted: Arc<()>,
}

impl Traffic {
    /// Attributes the shop's commands to the audit, until the result is dropped.
    pub(crate) fn cause(&self) -> Cause {
        Cause {
            _counted: Arc::clone(&self.state().background.causes),
        }
    }

    /// Returns the commands without a cause, beginning with those that concern the books.
    pub(crate) fn background(&self) -> Vec<Statement> {
        let mut commands = self.state().background.commands.clone();
        commands.sort_by_key(|it| !it.touches_books);
        commands
    }
}

impl State {
    pub(super) fn note_if_background(&mut self, statement: &Statement) {
        let has_no_cause = match self.vocabulary.phase {
            Phase::Start => false,
            Phase::Idle => true,
            _ => {
                Arc::strong_count(&self.background.causes) == 1
                    && self.outstanding.is_empty()
                    && self.last_activity.elapsed() >= GAP_MIN
            }
        };
        // This leaves out health checks, such as `SELECT 1`.
        let uses_data = matches!(statement.role, Role::Read | Role::Write | Role::Redis)
            && (statement.effect.changes_data() || !statement.access.names.is_empty());

        let commands = &mut self.background.commands;
        if let Some(known) = commands.iter_mut().find(|it| it.shape == statement.shape) {
            // The tables of the books are learned only after the idle phase.
            known.touches_books |= statement.touches_books;
        } else if has_no_cause && uses_data && commands.len() < COMMANDS_MAX {
            commands.push(statement.clone());
        }
    }
}
