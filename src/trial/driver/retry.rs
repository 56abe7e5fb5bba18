//! When a client repeats a request, and when it gives up.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::journal::now;

/// The outcome of one attempt at a request.
pub trait Retryable {
    fn is_retryable(&self) -> bool;

    fn retry_after(&self) -> Option<Duration> {
        None
    }
}

/// A retry policy.
#[derive(Debug, Clone, Copy)]
pub struct Retry {
    pub backoff: Backoff,
    pub give_up: GiveUp,
}

/// The pause before a retry. Jitter keeps clients that were refused together from returning together.
#[derive(Debug, Clone, Copy)]
pub enum Backoff {
    Fixed(Duration),
    /// Between half and one and a half times this pause.
    Jittered(Duration),
    /// Doubles from `first` to `max`, is at least the response's `Retry-After`, and adds up to half.
    Exponential {
        first: Duration,
        max: Duration,
    },
}

/// A deadline, and the point at which a client checks it. The first attempt is always sent.
#[derive(Debug, Clone, Copy)]
pub enum GiveUp {
    /// After a response that is later than the deadline.
    AfterResponse(Instant),
    /// Instead of a pause that would reach the deadline.
    BeforePause(Instant),
    /// After a pause that has reached the deadline.
    AfterPause(Instant),
}

impl Retry {
    /// Calls `send` with the number of earlier attempts, until the outcome is final or the client gives
    /// up. Returns the last outcome.
    pub async fn run<T: Retryable, F: Future<Output = T>>(self, send: impl Fn(usize) -> F) -> T {
        let mut retries = 0;
        loop {
            let outcome = send(retries).await;
            if !outcome.is_retryable() {
                return outcome;
            }

            let pause = self.backoff.pause(retries, outcome.retry_after());
            match self.give_up {
                GiveUp::AfterResponse(deadline) if Instant::now() > deadline => return outcome,
                GiveUp::BeforePause(deadline) if Instant::now() + pause >= deadline => {
                    return outcome;
                }
                _ => sleep(pause).await,
            }
            if matches!(self.give_up, GiveUp::AfterPause(deadline) if Instant::now() >= deadline) {
                return outcome;
            }
            retries += 1;
        }
    }
}

impl Backoff {
    fn pause(self, retries: usize, retry_after: Option<Duration>) -> Duration {
        match self {
            Self::Fixed(pause) => pause,
            Self::Jittered(pause) => pause.mul_f64(rand::random_range(0.5..1.5)),
            Self::Exponential { first, max } => {
                let doubled = first.saturating_mul(2u32.saturating_pow(retries as u32));
                let pause = doubled.min(max).max(retry_after.unwrap_or_default());
                pause.mul_f64(rand::random_range(1.0..1.5))
            }
        }
    }
}

/// Returns the time `patience` after `since`, which is on the clock of [`now`].
pub(crate) fn deadline(since: u64, patience: Duration) -> Instant {
    let waited = Duration::from_nanos(now().saturating_sub(since));
    Instant::now() + patience.saturating_sub(waited)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use futures::future::ready;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    struct Reply {
        is_busy: bool,
    }

    impl Retryable for Reply {
        fn is_retryable(&self) -> bool {
            self.is_busy
        }
    }

    /// Retries every two seconds while the first `refusals` replies are busy. Returns the second of each
    /// attempt, and the second in which the client stopped.
    async fn timeline(
        give_up: fn(Instant) -> GiveUp,
        deadline_s: u32,
        refusals: usize,
    ) -> (Vec<u64>, u64) {
        let start = Instant::now();
        let retry = Retry {
            backoff: Backoff::Fixed(2 * SECOND),
            give_up: give_up(start + deadline_s * SECOND),
        };
        let sent = RefCell::new(Vec::new());
        let send = |retries| {
            sent.borrow_mut().push(start.elapsed().as_secs());
            ready(Reply {
                is_busy: retries < refusals,
            })
        };
        retry.run(send).await;
        (sent.into_inner(), start.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_final_outcome_is_not_retried() {
        assert_eq!(timeline(GiveUp::AfterPause, 60, 0).await, (vec![0], 0));
        assert_eq!(timeline(GiveUp::AfterPause, 60, 1).await, (vec![0, 2], 2));
    }

    #[tokio::test(start_paused = true)]
    async fn each_rule_checks_the_deadline_at_its_own_point() {
        assert_eq!(
            timeline(GiveUp::AfterResponse, 3, 9).await,
            (vec![0, 2, 4], 4)
        );
        assert_eq!(timeline(GiveUp::BeforePause, 3, 9).await, (vec![0, 2], 2));
        assert_eq!(timeline(GiveUp::AfterPause, 3, 9).await, (vec![0, 2], 4));
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_client_still_sends_one_attempt() {
        assert_eq!(timeline(GiveUp::BeforePause, 0, 9).await, (vec![0], 0));
    }

    #[test]
    fn only_exponential_backoff_grows_and_honours_retry_after() {
        let exponential = Backoff::Exponential {
            first: SECOND,
            max: 8 * SECOND,
        };
        let minute = Some(60 * SECOND);
        for (backoff, retries, retry_after, expected_s) in [
            (Backoff::Fixed(SECOND), 5, minute, 1.0..=1.0),
            (Backoff::Jittered(SECOND), 5, minute, 0.5..=1.5),
            (exponential, 0, None, 1.0..=1.5),
            (exponential, 2, Some(SECOND), 4.0..=6.0),
            (exponential, 100, None, 8.0..=12.0),
            (exponential, 0, minute, 60.0..=90.0),
        ] {
            let pause = backoff.pause(retries, retry_after);
            assert!(
                expected_s.contains(&pause.as_secs_f64()),
                "{backoff:?}: {pause:?}"
            );
        }
    }
}
