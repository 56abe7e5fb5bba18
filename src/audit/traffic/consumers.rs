//! Follows which processes read from queues, and whether a message is on its way.

use std::collections::{BTreeSet, HashMap};

use flashlock_lab::proxy::recorder::Action;
use tokio::time::Instant;

use crate::history::Role;
use crate::statement::QueueRead;

/// The start of the names that RabbitMQ gives to temporary queues, and to that of direct replies.
const GENERATED_PREFIX: &str = "amq.";

#[derive(Default)]
pub(crate) struct Consumers {
    /// The AMQP queues that the shop has declared or read.
    pub amqp_queues: BTreeSet<String>,
    /// The queues that have a consumer, and those that have delivered a message.
    pub(super) subscribed: BTreeSet<String>,
    pub(super) delivering: BTreeSet<String>,
    /// The AMQP queues that end with their consumers. They carry replies and a framework's own messages.
    pub(super) temporary: BTreeSet<String>,
    pub message: Message,
    /// The Redis key from which a message was last delivered, and the last command that acknowledged one.
    pub redis_queue: String,
    pub redis_acknowledgement: Vec<String>,
    /// The consumers that have met a fault or a restart, and when.
    pub disturbed: HashMap<usize, Instant>,
    /// The connections that wait for messages.
    waiting: HashMap<u64, Waiting>,
    /// The unanswered reads of Redis queues, with their connections.
    reads: HashMap<u64, (u64, QueueRead)>,
    /// When each process has last asked for a message.
    asked_at: HashMap<usize, Instant>,
}

/// The state of the latest message.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Message {
    #[default]
    Settled,
    Published,
    /// It has been delivered, and not acknowledged.
    Delivered,
}

struct Waiting {
    process: usize,
    unacknowledged: BTreeSet<String>,
}

impl Consumers {
    /// Returns whether `process` waits for a message, or has asked for one after `since`.
    pub(crate) fn is_active(&self, process: usize, since: Instant) -> bool {
        self.waiting.values().any(|it| it.process == process)
            || self.asked_at.get(&process).is_some_and(|at| *at > since)
    }

    /// Returns the AMQP queues with unacknowledged messages, which no purge can remove.
    pub(crate) fn unacknowledged(&self) -> BTreeSet<String> {
        self.waiting
            .values()
            .flat_map(|it| it.unacknowledged.clone())
            .collect()
    }

    /// Returns the queues whose consumers have never received a message.
    pub(crate) fn silent_queues(&self) -> BTreeSet<String> {
        let mut silent = &(&self.subscribed - &self.delivering) - &self.temporary;
        silent.retain(|it| !it.starts_with(GENERATED_PREFIX));
        silent
    }

    pub(crate) fn have_temporary_queues(&self) -> bool {
        !self.temporary.is_empty()
    }

    /// Forgets the connections of a process that has been restarted.
    pub(crate) fn restart(&mut self, process: usize) {
        self.waiting.retain(|_, it| it.process != process);
        self.disturb(process);
    }

    pub(super) fn wait(
        &mut self,
        connection: u64,
        process: usize,
        unacknowledged: BTreeSet<String>,
    ) {
        self.waiting.insert(
            connection,
            Waiting {
                process,
                unacknowledged,
            },
        );
        self.asked_at.insert(process, Instant::now());
    }

    pub(super) fn begin_read(&mut self, id: u64, connection: u64, process: usize, read: QueueRead) {
        self.wait(connection, process, BTreeSet::new());
        self.reads.insert(id, (connection, read));
    }

    /// Returns the connection and the queue if the command `id` has received a message.
    pub(super) fn end_read(&mut self, id: u64, strings: usize) -> Option<(u64, String)> {
        let (connection, read) = self.reads.remove(&id)?;
        self.waiting.remove(&connection);
        read.has_delivered(strings).then(|| {
            self.redis_queue.clone_from(&read.queue);
            (connection, read.queue)
        })
    }

    pub(super) fn follow(&mut self, process: usize, role: Role, action: Action) {
        let takes_effect = matches!(action, Action::Forward | Action::LoseReply);
        self.message = match (role, self.message) {
            (Role::Publish, Message::Settled) if takes_effect => Message::Published,
            (Role::Deliver, _) => Message::Delivered,
            (Role::Acknowledge, _) if takes_effect => Message::Settled,
            (_, unchanged) => unchanged,
        };
        if action != Action::Forward {
            self.disturb(process);
        }
    }

    pub(super) fn close(&mut self, connection: u64) {
        self.waiting.remove(&connection);
        self.reads.retain(|_, (other, _)| *other != connection);
    }

    fn disturb(&mut self, process: usize) {
        if self.asked_at.contains_key(&process) {
            self.disturbed.insert(process, Instant::now());
        }
    }
}
