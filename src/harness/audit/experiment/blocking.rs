//! Decides whether buyer B is waiting for buyer A.
//!
//! A shop's lock timeout may be a few seconds, so A has to be released promptly. Silence alone shows
//! nothing on a busy machine, so B counts as blocked only on the evidence of a server.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::harness::audit::history::{Answer, Behavior, Lane, Rival, Role};
use crate::harness::audit::testbed::Testbed;
use crate::harness::audit::traffic::Sent;

const POLL_INTERVAL: Duration = Duration::from_millis(15);
/// B has been waiting for a lock in Redis, or polling one, for at least this long.
const WAIT_MIN: Duration = Duration::from_millis(100);
/// A command that is sent this many more times than in an undisturbed flow polls a lock.
const EXTRA_REPEATS: usize = 2;
/// B has stalled after this long without a command. It may wait for a server that has no proxy.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// Returns once B has an `answer`, or cannot get one while A is held.
pub(super) async fn watch_rival(
    testbed: &Testbed,
    behavior: &Behavior,
    answer: &Cell<Option<Answer>>,
) -> Result<Rival, String> {
    let started = Instant::now();
    // A's own request must not time out.
    let hold_max = Duration::from_secs(testbed.file.timeout_s) / 2;
    let mut was_waiting = false;
    loop {
        sleep(POLL_INTERVAL).await;
        if let Some(answer) = answer.get() {
            return Ok(Rival::Finished(answer));
        }

        let is_waiting = match &testbed.database {
            Some(database) if testbed.traffic.awaits_database(Lane::B) => {
                database.has_lock_waits().await?
            }
            _ => false,
        };
        let mut sent = testbed.traffic.sent_since(started);
        sent.retain(|command| command.lane == Lane::B);
        let silence = sent.last().map_or(started, |command| command.at).elapsed();
        let has_subscribed = sent.iter().any(|it| {
            it.role == Role::Redis && it.shape.split(' ').next().is_some_and(is_subscription)
        });

        if (is_waiting && was_waiting)
            || (has_subscribed && silence > WAIT_MIN)
            || is_polling(&sent, behavior)
        {
            return Ok(Rival::Blocked);
        }
        if silence > SILENCE_MAX || started.elapsed() > hold_max {
            return Ok(Rival::Stalled);
        }
        was_waiting = is_waiting;
    }
}

fn is_subscription(name: &str) -> bool {
    ["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"].contains(&name)
}

/// Returns whether the last command has been repeated more often than usual, with nothing new since.
fn is_polling(sent: &[Sent], behavior: &Behavior) -> bool {
    let Some(last) = sent.last() else {
        return false;
    };
    let sites = behavior.sites.values().flatten();
    let usual = sites
        .filter(|site| site.position.command.as_ref() == Some(&last.shape))
        .count();
    let repeats = sent
        .iter()
        .filter(|command| command.shape == last.shape)
        .count();

    let is_new = |index: &usize| {
        sent[..*index]
            .iter()
            .all(|it| it.shape != sent[*index].shape)
    };
    let newest = (0..sent.len()).rev().find(is_new).unwrap_or(0);
    repeats >= usual.max(1) + EXTRA_REPEATS && last.at - sent[newest].at > WAIT_MIN
}
