//! Recognizes the usual causes of a defect in the commands of a timeline.

use super::history::{Assignment, Command, Effect, Event, EventKind, Lane, Role, Verb};

/// The commands of a timeline that concern the books, in order.
pub(super) struct Evidence<'a>(Vec<Sent<'a>>);

#[derive(Clone, Copy)]
struct Sent<'a> {
    /// The index of its event.
    at: usize,
    lane: Lane,
    command: &'a Command,
}

impl<'a> Evidence<'a> {
    pub(super) fn new(events: &'a [Event]) -> Self {
        let sent = events.iter().enumerate().filter_map(|(at, event)| {
            let command = event
                .command()
                .filter(|it| it.touches_books || it.role == Role::Redis)?;
            Some(Sent {
                at,
                lane: event.lane,
                command,
            })
        });
        Self(sent.collect())
    }

    pub(super) fn any(&self, condition: impl Fn(&Command) -> bool) -> bool {
        self.0.iter().any(|it| condition(it.command))
    }

    fn in_lane(&self, lane: Lane) -> impl DoubleEndedIterator<Item = Sent<'a>> + Clone {
        self.0.iter().copied().filter(move |it| it.lane == lane)
    }

    fn after(&self, sent: Sent) -> impl Iterator<Item = Sent<'a>> + Clone {
        self.in_lane(sent.lane).filter(move |it| it.at > sent.at)
    }

    /// Returns the commit or the rollback that follows an SQL statement.
    fn end_of(&self, sent: Sent) -> Option<Sent<'a>> {
        self.after(sent)
            .find(|it| sent.command.role.is_sql() && it.command.role == Role::Commit)
    }

    /// Returns the changes of the books that were not rolled back.
    fn changes(&self) -> impl Iterator<Item = Sent<'a>> {
        self.0
            .iter()
            .copied()
            .filter(|it| it.command.has_changed_books() && !self.is_rolled_back(*it))
    }

    fn is_rolled_back(&self, sent: Sent) -> bool {
        self.end_of(sent).is_some_and(|end| {
            end.command.access.verb == Verb::Rollback || end.command.result.is_none()
        })
    }

    pub(super) fn has_change(&self) -> bool {
        self.changes().next().is_some()
    }

    /// Returns the other lane's changes that `read` cannot have seen, and that precede `write`.
    fn changes_between(&self, read: Sent, write: Sent) -> impl Iterator<Item = Sent<'a>> {
        self.changes().filter(move |it| {
            it.lane != read.lane && it.at < write.at && self.end_of(*it).unwrap_or(*it).at > read.at
        })
    }

    /// Returns the read that was out of date when `lane` wrote, preferably one of the stock.
    fn stale_read(&self, lane: Lane) -> Option<Sent<'a>> {
        let write = self.in_lane(lane).rfind(|it| it.command.writes_books())?;
        // If no statement changes the stock, a trigger does, or the shop computes it from the orders.
        let is_stock_implicit = !self.changes().any(|it| it.command.access.touches_stock);
        let is_stale = |read: &Sent| {
            let access = &read.command.access;
            self.changes_between(*read, write).any(|it| {
                !it.command.access.names.is_disjoint(&access.names)
                    || (access.touches_stock
                        && (is_stock_implicit || it.command.access.touches_stock))
            })
        };
        self.in_lane(lane)
            .filter(|it| it.command.reads_books() && it.at < write.at)
            .filter(is_stale)
            .max_by_key(|it| it.command.access.touches_stock)
    }

    /// Returns the index of the event and the command of each lane's stale read.
    pub(super) fn stale_reads(&self) -> impl Iterator<Item = (usize, &'a Command)> {
        Lane::BOTH
            .into_iter()
            .filter_map(|lane| self.stale_read(lane))
            .map(|it| (it.at, it.command))
    }

    /// Returns whether a lane has stored a number over a change that it had not read.
    pub(super) fn has_lost_update(&self) -> bool {
        Lane::BOTH
            .into_iter()
            .filter_map(|lane| self.stale_read(lane))
            .any(|read| {
                self.after(read).any(|write| {
                    self.changes_between(read, write)
                        .any(|lost| overwrites(write.command, lost.command))
                })
            })
    }

    /// Returns whether both lanes have changed one table or key, with commands that meet `condition`.
    pub(super) fn both_change(&self, condition: impl Fn(&Command) -> bool) -> bool {
        let changes = Vec::from_iter(self.changes().filter(|it| condition(it.command)));
        changes.iter().any(|ours| {
            changes
                .iter()
                .any(|it| it.lane != ours.lane && has_same_target(*it, *ours))
        })
    }

    /// Returns whether a lane has changed a table that it had read without a lock, with a command that
    /// meets `condition`.
    pub(super) fn changes_after_read(&self, condition: impl Fn(&Command) -> bool) -> bool {
        self.changes()
            .filter(|it| condition(it.command))
            .any(|write| {
                let names = &write.command.access.names;
                self.in_lane(write.lane).any(|it| {
                    it.at < write.at
                        && it.command.reads_books()
                        && !it.command.access.names.is_disjoint(names)
                })
            })
    }

    /// Returns the updates that have matched no row after another update of their table, and were not retried
    /// with success.
    fn conflicts(&self) -> impl Iterator<Item = Sent<'a>> {
        let missed = self
            .0
            .iter()
            .copied()
            .filter(|it| it.command.access.verb == Verb::Update && it.command.has_missed());
        missed.filter(|missed| {
            let is_match =
                |it: Sent| it.command.has_changed_books() && has_same_target(it, *missed);
            self.0.iter().any(|it| it.at < missed.at && is_match(*it))
                && !self.after(*missed).any(is_match)
        })
    }

    pub(super) fn has_conflict(&self) -> bool {
        self.conflicts().next().is_some()
    }

    /// Returns whether a lane has gone on to another write after a conflict, or has committed an insert.
    pub(super) fn ignores_row_count(&self) -> bool {
        self.conflicts()
            .filter(|it| !self.is_rolled_back(*it))
            .any(|missed| {
                let next = self
                    .after(missed)
                    .find(|it| matches!(it.command.role, Role::Write | Role::Commit));
                let previous = self.in_lane(missed.lane).rfind(|it| it.at < missed.at);
                next.is_some_and(|next| match next.command.role {
                    Role::Commit => {
                        previous.is_some_and(|it| it.command.access.verb == Verb::Insert)
                    }
                    _ => next.command.has_changed_books(),
                })
            })
    }

    /// Returns whether one lane has changed the books after all its tries for the other's lock had failed.
    pub(super) fn ignores_lock(&self) -> bool {
        let Some(holder) = self.0.iter().find(|it| it.command.effect == Effect::Lock) else {
            return false;
        };
        let lock = holder.command;
        let is_try = |it: &&Command| it.effect == Effect::Lock && it.access == lock.access;
        let rival = self
            .0
            .iter()
            .filter(|it| it.lane != holder.lane)
            .map(|it| it.command);
        let from_first_try = rival.skip_while(|it| !is_try(it));
        from_first_try.clone().any(Command::writes_books)
            && from_first_try
                .take_while(|it| !it.writes_books())
                .filter(is_try)
                .all(|it| (&it.result, &it.row) != (&lock.result, &lock.row))
    }
}

/// Returns the command whose reply was lost, and those that its process has sent for the same request or
/// message afterwards.
pub(super) fn from_lost_reply(events: &[Event]) -> Vec<&Command> {
    let mut later = events
        .iter()
        .skip_while(|it| it.kind != EventKind::ReplyLost);
    let Some(fault) = later.next() else {
        return Vec::new();
    };
    later
        .filter(|it| it.lane == fault.lane && it.program == fault.program)
        .map_while(|it| it.command().filter(|it| it.role != Role::Deliver))
        .collect()
}

fn has_same_target(first: Sent, second: Sent) -> bool {
    first.command.access.target == second.command.access.target
}

fn overwrites(write: &Command, lost: &Command) -> bool {
    let access = &write.access;
    let stores_number = access.assignments.iter().any(|(column, assignment)| {
        *assignment == Assignment::Number && lost.access.assignments.contains_key(column)
    });
    write.has_changed_books()
        && access.target == lost.access.target
        && (access.verb == Verb::Set || (stores_number && !access.assigns(Assignment::Relative)))
}
