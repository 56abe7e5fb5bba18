//! Detects that the run was suspended during a trial, as by Ctrl-Z or a paused virtual machine.
//!
//! A thread sleeps in short steps, and measures how long each one really took, as jHiccup does. The
//! load cannot delay that thread, so a stall of the system under test is never taken for a suspension.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use flashlock_document::progress::announce;
use flashlock_document::text::text;
use flashlock_lab::LabError;

use crate::journal::Suspension;
use crate::record::Record;

const HEARTBEAT: Duration = Duration::from_millis(25);
/// A busy scheduler or a CPU quota delays a thread by less than this.
const GAP_MAX: Duration = Duration::from_millis(250);
const ATTEMPTS_MAX: u32 = 3;
/// Sessions and leases may have expired, so the services get this time to reconnect.
const RECOVERY: Duration = Duration::from_secs(1);

/// Runs `trial`, and runs it again if the run was suspended meanwhile. Each call of `trial` must use a
/// new [`Record`].
///
/// A suspended attempt is discarded like a warm-up, and so is its error, because its deadlines passed
/// while nothing ran. If the last attempt is suspended too, its journal is marked as void. The report
/// states both from the journal of the returned record.
pub async fn repeat_if_suspended<F>(trial: impl FnMut() -> F) -> Result<Record, LabError>
where
    F: Future<Output = Result<Record, LabError>>,
{
    repeat(trial, |watch| watch.finish(GAP_MAX)).await
}

async fn repeat<F>(
    mut trial: impl FnMut() -> F,
    mut suspension_of: impl FnMut(Watch) -> Option<Duration>,
) -> Result<Record, LabError>
where
    F: Future<Output = Result<Record, LabError>>,
{
    let mut longest = None;
    let mut attempts = 0;
    loop {
        let watch = Watch::start()?;
        let result = Box::pin(trial()).await;
        let suspension = suspension_of(watch);
        longest = longest.max(suspension);
        attempts += 1;

        if suspension.is_none() || attempts == ATTEMPTS_MAX {
            let record = result?;
            if let Some(longest) = longest {
                let effect = suspension.map_or(Suspension::Repeated, |_| Suspension::Void);
                record.journal.add_suspension(effect, longest);
            }
            return Ok(record);
        }
        announce(&text!("progress-suspended"));
        tokio::time::sleep(RECOVERY).await;
    }
}

/// Measures the longest time for which this process does not run. Dropping it ends its thread.
pub(super) struct Watch {
    stop: Sender<()>,
    longest_gap: JoinHandle<Duration>,
}

impl Watch {
    pub(super) fn start() -> std::io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let mut last = Beat::now();
        let longest_gap = std::thread::Builder::new().spawn(move || {
            let mut longest = Duration::ZERO;
            loop {
                let wake_up = stopped.recv_timeout(HEARTBEAT);
                // The last step counts too, because a trial can end as soon as the process continues.
                let beat = Beat::now();
                longest = longest.max(beat.since(last));
                last = beat;
                if wake_up != Err(RecvTimeoutError::Timeout) {
                    return longest;
                }
            }
        })?;
        Ok(Self { stop, longest_gap })
    }

    /// Returns the longest suspension, unless it was within `tolerance`.
    pub(super) fn finish(self, tolerance: Duration) -> Option<Duration> {
        drop(self.stop);
        let gap = self.longest_gap.join().expect("the thread does not panic");
        (gap > tolerance).then_some(gap)
    }
}

/// The monotonic clock stops while a machine sleeps, but leases expire by the wall clock.
#[derive(Clone, Copy)]
struct Beat {
    monotonic: Instant,
    wall: SystemTime,
}

impl Beat {
    fn now() -> Self {
        Self {
            monotonic: Instant::now(),
            wall: SystemTime::now(),
        }
    }

    fn since(self, earlier: Self) -> Duration {
        let wall = self.wall.duration_since(earlier.wall).unwrap_or_default();
        wall.max(self.monotonic - earlier.monotonic)
    }
}

#[cfg(test)]
mod tests {
    use futures::future::ready;

    use super::*;
    use crate::definition::Trial;
    use crate::history::History;

    const TEN_S: Duration = Duration::from_secs(10);

    /// Runs a trial whose first attempts are `suspended`, and whose first attempts are `failing`. The
    /// block of the result is the number of its attempt.
    async fn run(suspended: usize, failing: u16) -> Result<Record, LabError> {
        let mut block = 0;
        let trial = || {
            block += 1;
            let record = Record::new(Trial {
                block,
                ..Trial::default()
            });
            record
                .journal
                .add("journal", crate::journal::EventKind::End);
            ready(if block > failing {
                Ok(record)
            } else {
                Err(LabError::other("timed out"))
            })
        };
        let mut suspensions = std::iter::repeat_n(TEN_S, suspended);
        repeat(trial, |_| suspensions.next()).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_suspended_trial_is_repeated_twice_and_then_void() {
        for (suspended, attempt, repeated, is_void) in [
            (0, 1, None, false),
            (1, 2, Some(TEN_S), false),
            (2, 3, Some(TEN_S), false),
            (9, 3, None, true),
        ] {
            let record = run(suspended, 0).await.unwrap();
            let events = record.journal.events();
            let history = History::new(&record.trial, &events);
            assert_eq!(record.trial.block, attempt);
            assert_eq!(history.suspension(Suspension::Repeated), repeated);
            assert_eq!(history.is_void(), is_void);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_suspension_excuses_an_error() {
        assert_eq!(run(1, 1).await.unwrap().trial.block, 2);
        assert!(run(0, 1).await.is_err());
        assert!(run(1, 2).await.is_err());
    }

    #[test]
    fn a_gap_counts_on_either_clock() {
        let start = Beat::now();
        let slept = Beat {
            wall: start.wall + TEN_S,
            ..start
        };
        let stopped_and_set_back = Beat {
            monotonic: start.monotonic + TEN_S,
            wall: start.wall - TEN_S,
        };
        assert_eq!(slept.since(start), TEN_S);
        assert_eq!(stopped_and_set_back.since(start), TEN_S);
    }
}
