//! Waits until the shop has finished its work after a race or a fault, and notes what it still repeats.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Run;
use crate::history::{Repetition, Role};
use crate::traffic::{Message, Sent};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A consumer may try a failed command again within this time.
const RETRY_DELAY_MAX: Duration = Duration::from_millis(2500);
/// A consumer that keeps failing gets at least this long, so that a few retries with a backoff can end.
const RETRYING_MIN: Duration = Duration::from_secs(5);
const REPETITIONS_MIN: usize = 3;

impl Run<'_> {
    /// Waits for the shop once, and ends the timeline. Returns when it was last disturbed.
    pub(super) async fn recover(&self) -> Result<Instant, String> {
        if let Some(since) = self.recovering_since.get() {
            return Ok(since);
        }
        if !self.behavior.has_consumer {
            self.testbed.wait_for_quiet().await;
        }
        self.restart_exited().await?;
        let mut since = Instant::now();
        self.recovering_since.set(Some(since));
        if self.behavior.has_consumer {
            since = self.wait_for_consumers(since).await?;
            self.recovering_since.set(Some(since));
        }
        self.end_timeline();
        Ok(since)
    }

    /// Returns when the last lease that is held now will have expired.
    pub(super) async fn end_of_leases(&self) -> Result<Instant, String> {
        let longest_ms = self.leases().await?.into_values().max();
        Ok(Instant::now() + Duration::from_millis(longest_ms.unwrap_or(0)))
    }

    async fn wait_for_consumers(&self, mut since: Instant) -> Result<Instant, String> {
        let testbed = self.testbed;
        let recorded = self.recording_since.get().unwrap_or(since);
        let end_of_leases = self.end_of_leases().await?;
        let mut restarts = 0;
        loop {
            sleep(POLL_INTERVAL).await;
            if restarts < REPETITIONS_MIN && self.restart_exited().await? {
                restarts += 1;
                since = Instant::now();
            }
            let sent = testbed.traffic.sent_since(recorded);
            let is_quiet = testbed.is_quiet(since);
            let is_unsettled = self.behavior.acknowledges()
                && testbed
                    .traffic
                    .consumers(|it| it.message == Message::Delivered);
            let is_failing = (is_unsettled || !is_quiet || !self.behavior.acknowledges())
                && open_failure(&sent).is_some();
            let deadline = if is_failing {
                since + testbed.patience().max(RETRYING_MIN)
            } else if is_unsettled || !is_quiet {
                // The consumer may be waiting for an abandoned lock.
                let end_of_wait = if is_quiet { since } else { end_of_leases };
                end_of_wait.max(since) + testbed.patience()
            } else {
                return Ok(since);
            };
            if Instant::now() > deadline {
                self.observation.borrow_mut().repetition =
                    repetition(&sent, self.actors.borrow().len());
                return Ok(since);
            }
        }
    }
}

/// Returns the last failed command, if it is recent and has not succeeded since.
fn open_failure(sent: &[Sent]) -> Option<&Sent> {
    let index = sent.iter().rposition(Sent::has_failed)?;
    let failed = &sent[index];
    let has_succeeded = sent[index + 1..]
        .iter()
        .any(|it| it.statement.shape == failed.statement.shape && it.result.is_some());
    (failed.at.elapsed() < RETRY_DELAY_MAX && !has_succeeded).then_some(failed)
}

/// Returns the command that keeps failing, or else the last one for a message that keeps returning.
fn repetition(sent: &[Sent], buyers: usize) -> Option<Repetition> {
    let command = open_failure(sent).or_else(|| {
        let delivery = sent
            .iter()
            .rposition(|it| it.statement.role == Role::Deliver)?;
        let is_work =
            |it: &&Sent| !it.statement.role.is_consumption() && it.statement.role != Role::Commit;
        let work = sent[..delivery]
            .iter()
            .rfind(is_work)
            .filter(|it| it.at.elapsed() < RETRY_DELAY_MAX);
        work.or(Some(&sent[delivery]).filter(|it| it.at.elapsed() < RETRY_DELAY_MAX))
    })?;
    let is_copy =
        |it: &&Sent| it.statement.shape == command.statement.shape && it.result == command.result;
    let count = sent.iter().filter(is_copy).count();
    // Each buyer causes the same commands once.
    let count_min = REPETITIONS_MIN + if command.has_failed() { 0 } else { buyers };
    (count >= count_min).then(|| Repetition {
        command: command.statement.text.clone(),
        result: command.result.clone().map(String::from),
        count,
    })
}
