//! What a script can do to a held actor, and to the shop meanwhile.

use std::collections::BTreeMap;
use std::time::Duration;

use flashlock_lab::proxy::recorder::Action;
use tokio::time::{Instant, sleep};

use super::Run;
use crate::cache::Key;
use crate::deployment::Deployment;
use crate::history::{Answer, Event, EventKind, Lane, Role, Verb};
use crate::script::{A, Fault};
use crate::traffic::{Hold, Origin, wait_until};

const NOT_HELD: &str = "the script needs a held actor";
/// The time in which a statement that has been sent comes to its first write.
const STATEMENT_START: Duration = Duration::from_millis(200);
/// A consumer that has sent nothing for this long has abandoned its lease.
const ABANDONED_AFTER: Duration = Duration::from_millis(500);
const QUIET_WAIT_MAX: Duration = Duration::from_secs(2);

impl Run<'_> {
    fn take_hold(&self) -> Result<Hold, String> {
        Ok(self.hold.take().ok_or(NOT_HELD)?)
    }

    fn held_process(&self) -> Result<Origin, String> {
        Ok(self.hold.borrow().as_ref().ok_or(NOT_HELD)?.origin.clone())
    }

    fn deployment(&self) -> Result<&Deployment, String> {
        Ok(self.testbed.deployment.as_ref().ok_or(NOT_HELD)?)
    }

    pub(super) async fn release(&self) -> Result<(), String> {
        let traffic = &self.testbed.traffic;
        if let Some(hold) = self.hold.take() {
            traffic.note_at(&hold.origin, EventKind::Released);
            hold.resume(Action::Forward);
        } else {
            sleep(STATEMENT_START).await;
            traffic.note(Lane::A, EventKind::Released);
        }
        self.is_paused.set(false);
        self.unlock_tables().await
    }

    pub(super) async fn lock_tables(&self) -> Result<(), String> {
        let traffic = &self.testbed.traffic;
        let hold = self.take_hold()?;
        if let Some(database) = &self.testbed.database {
            self.has_locked_tables.set(true);
            // Preparing a statement inside a transaction already locks its tables.
            if !database
                .lock_tables(&traffic.vocabulary(|it| it.book_names()))
                .await?
            {
                self.observation.borrow_mut().is_reached = false;
                self.has_ended.set(true);
                hold.resume(Action::Forward);
                return self.finish(A).await;
            }
        }
        traffic.note_at(&hold.origin, EventKind::TablesLocked);
        hold.resume(Action::Forward);
        Ok(())
    }

    pub(super) async fn unlock_tables(&self) -> Result<(), String> {
        match &self.testbed.database {
            Some(database) if self.has_locked_tables.take() => database.unlock_tables().await,
            _ => Ok(()),
        }
    }

    pub(super) async fn inject(&self, fault: Fault) -> Result<(), String> {
        let hold = self.take_hold()?;
        self.deployment()?
            .faulted
            .borrow_mut()
            .insert(hold.origin.process);
        let (event, action) = match fault {
            Fault::LostReply => (EventKind::ReplyLost, Action::LoseReply),
            Fault::Error => (EventKind::RequestFailed, Action::Reject),
            Fault::Kill => return self.kill(hold).await,
            Fault::Redelivery => return self.redeliver(hold).await,
        };
        self.testbed.traffic.note_at(&hold.origin, event);
        hold.resume(action);
        Ok(())
    }

    /// A consumer restarts immediately, because its buyer may be waiting for it.
    async fn kill(&self, hold: Hold) -> Result<(), String> {
        let leases = self.leases().await?;
        self.testbed
            .traffic
            .note_at(&hold.origin, EventKind::Killed);
        let unsent = EventKind::Command(hold.command.clone());
        self.testbed.traffic.note_at(&hold.origin, unsent);
        self.deployment()?.processes[hold.origin.process].kill();
        self.killed.set(Some(hold.origin.process));
        hold.resume(Action::Drop);
        self.expire(&leases).await?;
        if self.behavior.has_consumer {
            self.restart_exited().await?;
        }
        Ok(())
    }

    async fn redeliver(&self, hold: Hold) -> Result<(), String> {
        let traffic = &self.testbed.traffic;
        let started = Instant::now();
        traffic.note_at(&hold.origin, EventKind::Requeued);
        let (command, queue) =
            traffic.consumers(|it| (it.redis_acknowledgement.clone(), it.redis_queue.clone()));
        let is_redis = hold.site.verb == Verb::Settle;
        if let Some(cache) = self.testbed.cache().filter(|_| is_redis) {
            cache.requeue(&command, &queue).await?;
        }
        hold.resume(Action::Requeue);

        let is_delivered = || {
            traffic
                .sent_since(started)
                .iter()
                .any(|it| it.statement.role == Role::Deliver)
        };
        let is_reached = wait_until(self.testbed.patience(), is_delivered).await;
        self.observation.borrow_mut().is_reached = is_reached;
        Ok(())
    }

    pub(super) async fn restart_others(&self) -> Result<(), String> {
        let held = self.held_process()?;
        self.testbed.traffic.note_at(&held, EventKind::Held);
        let others = self
            .deployment()?
            .processes
            .iter()
            .enumerate()
            .filter(|(index, _)| *index != held.process);
        let one_of_each: BTreeMap<_, _> = others.map(|(index, it)| (&it.program, index)).collect();
        self.restart(&Vec::from_iter(one_of_each.into_values()))
            .await?;
        self.testbed.wait_for_quiet().await;
        Ok(())
    }

    /// Restarts the processes that have ended, as a supervisor would. Returns whether there were any.
    pub(super) async fn restart_exited(&self) -> Result<bool, String> {
        let Some(deployment) = &self.testbed.deployment else {
            return Ok(false);
        };
        let killed = self.killed.take();
        let exited: Vec<_> = (0..deployment.processes.len())
            .filter(|it| deployment.processes[*it].has_exited())
            .collect();
        for &process in exited.iter().filter(|it| Some(**it) != killed) {
            self.note_exit(&deployment.origin(process));
        }
        self.restart(&exited).await?;
        Ok(!exited.is_empty())
    }

    /// A crash belongs to the timeline even if that has ended.
    fn note_exit(&self, origin: &Origin) {
        self.testbed.traffic.note_at(origin, EventKind::Exited);
        if self.recording_since.get().is_none() {
            let events = &mut self.observation.borrow_mut().events;
            let end_ms = events.last().map_or(0, |it| it.at_ms);
            let later = self.testbed.traffic.take_events().into_iter();
            events.extend(
                later
                    .filter(|it| it.kind == EventKind::Exited)
                    .map(|it| Event {
                        at_ms: end_ms + it.at_ms,
                        ..it
                    }),
            );
        }
    }

    async fn restart(&self, processes: &[usize]) -> Result<(), String> {
        let deployment = self.deployment()?;
        for &process in processes {
            self.testbed
                .traffic
                .note_at(&deployment.origin(process), EventKind::Restarted);
        }
        deployment.restart(processes).await
    }

    /// Returns the leases that are held now, with their time to live in milliseconds.
    pub(super) async fn leases(&self) -> Result<BTreeMap<Key, u64>, String> {
        if self.behavior.leases.is_empty() {
            return Ok(BTreeMap::new());
        }
        let mut keys = self.testbed.expiring_keys().await?;
        keys.retain(|key, _| {
            self.behavior
                .leases
                .contains_key(&self.testbed.key_shape(key))
        });
        Ok(keys)
    }

    pub(super) async fn expire_leases(&self) -> Result<(), String> {
        let leases = self.leases().await?;
        if !leases.is_empty() {
            self.testbed
                .traffic
                .note_at(&self.held_process()?, EventKind::LeaseExpired);
        }
        self.expire(&leases).await
    }

    pub(super) async fn expire_abandoned_leases(&self) -> Result<(), String> {
        let testbed = self.testbed;
        let has_ended = self
            .observation
            .borrow()
            .attempts
            .iter()
            .all(|it| it.answer != Answer::TimedOut);
        let is_possible = has_ended && !self.behavior.leases.is_empty();
        let silence = if self.behavior.has_consumer {
            ABANDONED_AFTER
        } else {
            testbed.silence.get()
        };
        let started = Instant::now();
        if is_possible
            && wait_until(QUIET_WAIT_MAX, || {
                testbed.traffic.is_quiet(silence, started)
            })
            .await
        {
            self.expire(&self.leases().await?).await?;
        }
        Ok(())
    }

    async fn expire(&self, leases: &BTreeMap<Key, u64>) -> Result<(), String> {
        if let Some(cache) = self.testbed.cache() {
            for key in leases.keys() {
                cache.expire(key).await?;
            }
        }
        Ok(())
    }
}
