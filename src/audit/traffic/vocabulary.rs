//! Learns what a shop's tables and keys are for, from the occasions on which it uses them.

use std::collections::{BTreeSet, HashSet};

use crate::history::{Effect, Role, Verb};
use crate::secrets::is_sensitive;
use crate::statement::{QueueRead, ReadKind, Statement, key_shape};

/// What causes the shop's current commands.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    #[default]
    Start,
    /// Only background jobs run.
    Idle,
    /// The stock is set, or the books are read.
    Books,
    Login,
    Win,
    Refusal,
    /// Nothing more is learned.
    Trials,
}

/// Each set of names holds tables and the shapes of keys.
#[derive(Default)]
pub(crate) struct Vocabulary {
    pub phase: Phase,
    /// The names in the file's own commands for the stock and the books.
    declared: BTreeSet<String>,
    /// The names that the `stock` steps write to, and those that they delete from.
    stocked: BTreeSet<String>,
    cleared: BTreeSet<String>,
    /// Whether the shop takes no part in setting the stock or reading the books, so that its commands
    /// meanwhile belong to background jobs.
    pub is_bypassed: bool,
    sessions: BTreeSet<String>,
    leases: BTreeSet<String>,
    /// Secrets without digits would survive in the shape of a key.
    pub secrets: Vec<String>,
    pub has_seen_redis: bool,
    pub(super) idle_shapes: HashSet<String>,
    /// The names that the shop uses for the stock and the books.
    observed: BTreeSet<String>,
    /// The keys that a successful purchase changes, and a refused one does not.
    won: BTreeSet<String>,
    queues: BTreeSet<String>,
}

impl Vocabulary {
    pub(crate) fn book_names(&self) -> BTreeSet<String> {
        &self.declared | &self.observed
    }

    pub(crate) fn key_shape(&self, key: &str) -> String {
        self.without_secrets(key_shape(key))
    }

    /// Learns from a command of the file itself.
    pub(crate) fn declare(&mut self, statement: &Statement) {
        match self.phase {
            Phase::Books => {
                self.declared.extend(statement.access.names.iter().cloned());
                self.learn_stock(statement);
            }
            Phase::Login => self.learn(statement),
            _ => {}
        }
    }

    /// Returns whether `read` belongs to a consumer. A request may also pop a list, of units or of a
    /// lock's signals.
    pub(super) fn is_queue(&mut self, read: &QueueRead) -> bool {
        let shape = self.key_shape(&read.queue);
        if read.kind == ReadKind::Stream || matches!(self.phase, Phase::Start | Phase::Idle) {
            self.queues.insert(shape.clone());
        }
        self.queues.contains(&shape)
    }

    /// Learns from `statement`, and adds what is known about it.
    pub(super) fn apply(&mut self, statement: &mut Statement) {
        if !statement.role.is_sql() {
            statement.shape = self.without_secrets(std::mem::take(&mut statement.shape));
            statement
                .access
                .rename(|it| self.without_secrets(it.to_string()));
        }
        self.has_seen_redis |= statement.role == Role::Redis;
        self.learn(statement);

        let names = &statement.access.names;
        let is_in = |set| !names.is_disjoint(set);
        if is_in(&self.sessions) && names.is_subset(&self.sessions) && !is_in(&self.declared) {
            statement.effect = match statement.effect {
                Effect::None => Effect::SessionRead,
                _ => Effect::SessionChange,
            };
            return;
        }
        statement.touches_books |=
            is_in(&self.declared) || is_in(&self.observed) || is_in(&self.won);
        statement.access.touches_stock = is_in(&self.stocked);
        if statement.role == Role::Redis {
            self.apply_to_redis(statement);
        }
        statement.touches_books |= statement.effect == Effect::Lock
            || (statement.effect == Effect::Routine
                && (statement.role == Role::Read || statement.access.names.is_empty()));
    }

    fn apply_to_redis(&self, statement: &mut Statement) {
        let is_in = |set| !statement.access.names.is_disjoint(set);
        let verb = statement.access.verb;
        match verb {
            Verb::Push if is_in(&self.queues) => statement.role = Role::Publish,
            Verb::Settle if !self.queues.is_empty() => {
                statement.role = Role::Acknowledge;
                statement.effect = Effect::None;
            }
            _ if is_in(&self.leases) && !is_in(&self.declared) && !is_in(&self.observed) => {
                statement.effect = Effect::Lock
            }
            _ => {}
        }
        // A script may compute its keys, and a counter may also fall on a refusal.
        statement.touches_books |= statement.role != Role::Redis
            || statement.effect == Effect::Routine
            || matches!(verb, Verb::Decrement | Verb::Exec);
    }

    fn learn(&mut self, statement: &Statement) {
        let is_redis = statement.role == Role::Redis;
        let changes_keys = is_redis && statement.effect != Effect::None;
        let names = statement.access.names.iter().cloned();
        if self.idle_shapes.contains(&statement.shape) {
            return;
        }
        match self.phase {
            Phase::Idle => drop(self.idle_shapes.insert(statement.shape.clone())),
            Phase::Books if !self.is_bypassed => {
                self.observed.extend(names);
                self.learn_stock(statement);
            }
            Phase::Login => self
                .sessions
                .extend(names.filter(|name| changes_keys || is_sensitive(name))),
            Phase::Win if changes_keys => self.won.extend(names),
            Phase::Refusal if changes_keys => self
                .won
                .retain(|name| !statement.access.names.contains(name)),
            Phase::Start | Phase::Books | Phase::Win | Phase::Refusal | Phase::Trials => {}
        }
    }

    fn learn_stock(&mut self, statement: &Statement) {
        let target = statement.access.target.clone();
        if statement.access.verb == Verb::Delete {
            self.cleared.extend(target);
        } else if statement.effect.changes_data() {
            self.stocked.extend(target);
        }
    }

    /// Returns the names in the books that the `stock` steps leave alone.
    pub(crate) fn order_names(&self) -> BTreeSet<String> {
        &self.book_names() - &(&self.stocked | &self.cleared)
    }

    /// Marks the keys of the shape `name` as locks, which hold no stock.
    pub(crate) fn add_lease(&mut self, name: &str) {
        self.observed.remove(name);
        self.leases.insert(name.to_string());
    }

    fn without_secrets(&self, shape: String) -> String {
        self.secrets
            .iter()
            .fold(shape, |shape, secret| shape.replace(secret, "?"))
    }
}
