//! Runs an actor against the held one, and tells whether it has to wait.
//!
//! A shop's lock timeout may be a few seconds, so A has to be released promptly. Silence alone shows
//! nothing on a busy machine, so B counts as blocked only on the evidence of a server.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Run;
use crate::history::{Answer, Behavior, EventKind, Lane, Rival, Role, Verb};
use crate::script::{A, Actor, Wait};
use crate::testbed::TOO_MANY_REQUESTS;
use crate::traffic::Sent;

const POLL_INTERVAL: Duration = Duration::from_millis(15);
/// B has been waiting for a lock in Redis, or polling one, for at least this long.
const WAIT_MIN: Duration = Duration::from_millis(100);
/// A command that is sent this many more times than in an undisturbed flow polls a lock.
const EXTRA_REPEATS: usize = 2;
/// B has stalled after this long without a command. It may wait for a server that has no proxy.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// This covers a consumer that polls its queue every second.
const CONSUMER_SILENCE: Duration = Duration::from_millis(1500);
const LONG_HOLD_MAX: Duration = Duration::from_secs(5);
/// The part of its lease for which A may be held. It needs the rest to finish.
const LEASE_SHARE: f64 = 0.8;

impl Run<'_> {
    pub(super) async fn race(&self, actor: Actor, wait: Wait) -> Result<(), String> {
        // A later move waits for the rival before it.
        if self.running.borrow().iter().any(|other| *other != A) {
            return Ok(());
        }
        // A consumer may share its held connection to Redis or the broker with its process's requests.
        let is_lane_b_held = self.hold.borrow().as_ref().is_some_and(|hold| {
            hold.origin.lane == Lane::B && hold.origin.program.is_none() && !hold.site.role.is_sql()
        });
        let lane = if is_lane_b_held { Lane::A } else { Lane::B };
        self.update(actor, |buyer| {
            buyer.enter_race();
            buyer.process = lane as usize;
        });

        let started = Instant::now();
        let hold_max = self.hold_max(wait).await?;
        self.start(actor, None);
        let state = self.watch(actor, wait, started, hold_max).await?;
        let sent = self.rival_commands(started);
        match (state, sent.last()) {
            (Rival::Finished(_), _) => {
                self.observation.borrow_mut().is_reached = self.has_taken_part(actor, &sent)
            }
            (_, Some(last)) => self
                .testbed
                .traffic
                .note_at(&last.origin, EventKind::Blocked),
            (_, None) => self.testbed.traffic.note(lane, EventKind::Blocked),
        }
        self.observation.borrow_mut().rival = Some(state);
        Ok(())
    }

    /// A's own request must not time out.
    async fn hold_max(&self, wait: Wait) -> Result<Duration, String> {
        let limit = Duration::from_secs(self.testbed.file.timeout_s) / 2;
        if wait == Wait::Briefly {
            return Ok(limit);
        }
        let leases = self
            .leases()
            .await?
            .into_values()
            .map(|ms| Duration::from_millis(ms).mul_f64(LEASE_SHARE));
        Ok(leases.fold(limit.min(LONG_HOLD_MAX), Duration::min))
    }

    /// Returns once `actor` and its consumer have finished, or cannot finish while A is held.
    async fn watch(
        &self,
        actor: Actor,
        wait: Wait,
        started: Instant,
        hold_max: Duration,
    ) -> Result<Rival, String> {
        let mut was_waiting = false;
        let mut finished_at = None;
        let mut state = Rival::Stalled;
        while started.elapsed() < hold_max {
            sleep(POLL_INTERVAL).await;
            if !self.is_running(actor) {
                let answer = self.buyer(actor).attempt().answer;
                let may_have_queued = self.behavior.has_consumer && answer == Answer::Succeeded;
                if !may_have_queued
                    || self.has_consumed(started, *finished_at.get_or_insert_with(Instant::now))
                {
                    return Ok(Rival::Finished(answer));
                }
            }

            let is_waiting = self.waits_for_database(actor).await?;
            let sent = self.rival_commands(started);
            let silence = sent.last().map_or(started, |command| command.at).elapsed();
            let has_subscribed = sent
                .iter()
                .any(|it| it.statement.access.verb == Verb::Subscribe);
            if (is_waiting && was_waiting)
                || (has_subscribed && silence > WAIT_MIN)
                || is_polling(&sent, self.behavior)
            {
                state = Rival::Blocked;
            }
            // A command of an action bypasses the proxies, so it is silent however well it progresses.
            let has_stalled = silence > SILENCE_MAX && self.buyer(actor).is_http();
            if wait == Wait::Briefly && (state == Rival::Blocked || has_stalled) {
                break;
            }
            was_waiting = is_waiting;
        }
        Ok(state)
    }

    /// Returns whether the consumer of B's order has come to its end, or has been silent for long.
    fn has_consumed(&self, started: Instant, responded: Instant) -> bool {
        let sites = self
            .behavior
            .sites_of(self.observation.borrow().trial.rival_flow());
        let last = sites.iter().rfind(|it| {
            it.is_consumer && (it.role == Role::Acknowledge || it.effect.changes_data())
        });
        let sent = self.rival_commands(started);
        let has_ended = last.is_none_or(|last| {
            sent.iter()
                .any(|it| last.position.command.as_ref() == Some(&it.statement.shape))
        });
        let silence = if has_ended {
            self.testbed.silence.get()
        } else {
            CONSUMER_SILENCE
        };
        self.testbed.traffic.is_quiet(silence, responded)
    }

    async fn waits_for_database(&self, actor: Actor) -> Result<bool, String> {
        // The SQL and the commands of an action bypass the proxies.
        let is_unseen = !self.buyer(actor).is_http();
        let testbed = self.testbed;
        match &testbed.database {
            Some(database) if is_unseen || testbed.traffic.awaits_database(self.rival_lanes()) => {
                Ok(database.lock_waits().await? > testbed.idle_lock_waits.get())
            }
            _ => Ok(false),
        }
    }

    /// The consumer of B's order can run in either lane.
    fn rival_lanes(&self) -> &'static [Lane] {
        if self.behavior.has_consumer {
            &Lane::BOTH
        } else {
            &[Lane::B]
        }
    }

    fn rival_commands(&self, since: Instant) -> Vec<Sent> {
        let mut sent = self.testbed.traffic.sent_since(since);
        sent.retain(|command| self.rival_lanes().contains(&command.origin.lane));
        sent
    }

    /// Returns false if the shop has turned `actor` away before it came to the stock or the order, as
    /// when only A's process knows the session.
    fn has_taken_part(&self, actor: Actor, sent: &[Sent]) -> bool {
        let buyer = self.buyer(actor);
        let attempt = buyer.attempt();
        let has_touched_books = sent.iter().any(|it| it.statement.touches_books);
        let is_same_user = attempt.buyer == self.buyer(A).attempt().buyer;
        match attempt.answer {
            Answer::Succeeded | Answer::TimedOut => true,
            Answer::Refused if buyer.is_told_sold_out() || !buyer.is_http() => true,
            // Without any command, the other process cannot know of the user's first request.
            Answer::Refused if is_same_user => !sent.is_empty(),
            Answer::Refused => has_touched_books || buyer.status() != Some(TOO_MANY_REQUESTS),
            Answer::Failed if buyer.is_shut_out() => false,
            Answer::Failed if is_same_user => {
                sent.iter().any(|it| !it.statement.effect.is_session())
            }
            Answer::Failed => has_touched_books,
        }
    }
}

/// Returns whether the last command has been repeated more often than usual, with nothing new since.
fn is_polling(sent: &[Sent], behavior: &Behavior) -> bool {
    let Some(last) = sent.last() else {
        return false;
    };
    let sites = behavior.sites.values().flatten();
    let usual = sites
        .filter(|site| site.position.command.as_ref() == Some(&last.statement.shape))
        .count();
    let repeats = sent
        .iter()
        .filter(|command| command.statement.shape == last.statement.shape)
        .count();

    let is_new = |index: &usize| {
        sent[..*index]
            .iter()
            .all(|it| it.statement.shape != sent[*index].statement.shape)
    };
    let newest = (0..sent.len()).rev().find(is_new).unwrap_or(0);
    repeats >= usual.max(1) + EXTRA_REPEATS && last.at - sent[newest].at > WAIT_MIN
}
