//! Receives the commands from the proxies of one process.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use flashlock_lab::proxy::recorder::{Action, Command, Method, Observer, Reply};
use tokio::time::{Instant, sleep};

use super::{Origin, POLL_INTERVAL, Phase, Traffic};
use crate::history::Role;
use crate::statement::{QueueRead, ReadKind, Statement};

/// No recorded command has this id.
const IGNORED: (u64, Action) = (0, Action::Forward);
/// A delivery waits no longer for the response to its request, whose publisher confirm may be queued
/// behind it on the same connection.
const DEFERRAL_MAX: Duration = Duration::from_millis(300);

pub(super) struct ProcessObserver {
    pub traffic: Traffic,
    pub origin: Origin,
}

impl ProcessObserver {
    async fn admit(
        &self,
        connection: u64,
        mut statement: Statement,
        round_trips: u32,
    ) -> (u64, Action) {
        let Some(round_trips) =
            self.traffic
                .state()
                .classify(connection, &mut statement, round_trips)
        else {
            return IGNORED;
        };
        if statement.role == Role::Deliver {
            self.wait_for_response().await;
        }
        let action = self
            .traffic
            .pass(&self.origin, &statement, round_trips)
            .await;

        let mut state = self.traffic.state();
        state
            .consumers
            .follow(self.origin.process, statement.role, action);
        // The interpreter describes these, because they have no effect of their own.
        if action == Action::Drop || action == Action::Requeue {
            return (IGNORED.0, action);
        }
        (state.record(connection, &self.origin, statement), action)
    }

    /// Lets A's request end before its consumer starts, so that their positions have a fixed order.
    async fn wait_for_response(&self) {
        let deadline = Instant::now() + DEFERRAL_MAX;
        let is_requesting = || {
            self.traffic
                .state()
                .breakpoint
                .as_ref()
                .is_some_and(|it| it.is_requesting)
        };
        while is_requesting() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the decision for a Redis command that only waits for an element.
    fn follow_queues(&self, connection: u64, words: &[String]) -> Option<(u64, Action)> {
        let mut state = self.traffic.state();
        if ["XACK", "LREM"]
            .iter()
            .any(|it| words[0].eq_ignore_ascii_case(it))
        {
            state.consumers.redis_acknowledgement = words.to_vec();
        }
        let read = QueueRead::of(words)?;
        if !state.vocabulary.is_queue(&read) {
            return (read.kind == ReadKind::BlockingPop).then_some(IGNORED);
        }
        // A starting process may pop a list only to recover what it has left there.
        if read.kind != ReadKind::Pop || state.vocabulary.phase == Phase::Idle {
            let queue = state.vocabulary.key_shape(&read.queue);
            state.consumers.subscribed.insert(queue);
        }
        let id = state.next_id();
        state
            .consumers
            .begin_read(id, connection, self.origin.process, read);
        Some((id, Action::Forward))
    }
}

#[async_trait]
impl Observer for ProcessObserver {
    async fn request(&self, connection: u64, command: Command, round_trips: u32) -> (u64, Action) {
        if let Command::Redis(words) = &command
            && let Some(decision) = self.follow_queues(connection, words)
        {
            return decision;
        }
        if let Command::Amqp(Method::Deliver, queue) = &command {
            self.traffic
                .consumers(|it| it.delivering.insert(queue.clone()));
        }
        self.admit(connection, Statement::new(&command), round_trips)
            .await
    }

    async fn response(&self, id: u64, reply: Reply) -> Action {
        let delivery = self.traffic.state().consumers.end_read(id, reply.strings);
        let Some((connection, queue)) = delivery else {
            self.traffic.state().complete(id, reply);
            return Action::Forward;
        };
        let shape = self.traffic.vocabulary(|it| it.key_shape(&queue));
        self.traffic.consumers(|it| it.delivering.insert(shape));
        let (id, action) = self
            .admit(
                connection,
                Statement::of_message(Method::Deliver, &queue),
                0,
            )
            .await;
        self.traffic.state().complete(id, Reply::default());
        action
    }

    fn uses_queue(&self, name: &str) {
        self.traffic
            .state()
            .consumers
            .amqp_queues
            .insert(name.to_string());
    }

    fn declares_temporary(&self, queue: &str) {
        self.traffic
            .consumers(|it| it.temporary.insert(queue.to_string()));
    }

    fn subscribes(&self, queue: &str) {
        self.traffic
            .consumers(|it| it.subscribed.insert(queue.to_string()));
    }

    fn consumes(&self, connection: u64, unacknowledged: BTreeSet<String>) {
        self.traffic
            .state()
            .consumers
            .wait(connection, self.origin.process, unacknowledged);
    }

    fn closed(&self, connection: u64) {
        let mut state = self.traffic.state();
        state.transactions.remove(&connection);
        state.consumers.close(connection);
        state
            .outstanding
            .retain(|_, command| command.connection != connection);
    }
}
