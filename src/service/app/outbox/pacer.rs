//! Adapts the number of events in flight to the receiver's capacity, by additive increase and
//! multiplicative decrease.
//!
//! The window shrinks on high latency, well before requests time out. A receiver usually still
//! processes a request that has timed out, so retrying it would add load and create a duplicate.

use std::time::{Duration, Instant};

use crate::sink::{Failure, Scope, SendError};

const INITIAL_WINDOW: f64 = 2.0;
/// Below this latency the window doubles with each round trip. Above it, the window grows by one.
const LOW_LATENCY: Duration = Duration::from_millis(500);
/// Above this latency the window is halved.
const HIGH_LATENCY: Duration = Duration::from_secs(5);
/// For a receiver that is slow even without load, both thresholds rise to this multiple of its
/// unloaded latency. They rise only so far, because that latency may include queueing caused by
/// other processes.
const LATENCY_TOLERANCE: f64 = 1.25;
const PROBE_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// This many consecutive failures are attributed to the receiver rather than to single events, and
/// pause all delivery.
const OUTAGE_THRESHOLD: u32 = 8;
const OUTAGE_PAUSE_MIN: Duration = Duration::from_millis(100);
const OUTAGE_PAUSE_MAX: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(super) struct Pacer {
    /// Whether only failures limit the window.
    pub ignores_latency: bool,
    window: f64,
    window_max: usize,
    in_flight: usize,
    /// The latency of the last request that had no other ahead of it.
    unloaded_latency: Duration,
    /// Requests sent before the last decrease reflect the old window, and do not change it again.
    decreased_at: Instant,
    last_sent_or_finished: Instant,
    probe_interval: Duration,
    consecutive_failures: u32,
    paused_until: Instant,
}

/// What may be sent now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Allowance {
    Events(usize),
    /// The window is full and nothing has finished for a while. One extra event shows whether the
    /// receiver is overloaded, or hangs only on the events in flight.
    Probe,
    Nothing,
}

/// A request in flight.
#[derive(Debug)]
pub(crate) struct Ticket {
    sent_at: Instant,
    /// The number of requests in flight when it was sent, including itself.
    concurrency: usize,
    is_probe: bool,
}

impl Pacer {
    pub(super) fn new(window_max: usize, now: Instant) -> Self {
        Self {
            ignores_latency: false,
            window: INITIAL_WINDOW,
            window_max,
            in_flight: 0,
            unloaded_latency: Duration::ZERO,
            decreased_at: now,
            last_sent_or_finished: now,
            probe_interval: PROBE_INTERVAL_MIN,
            consecutive_failures: 0,
            paused_until: now,
        }
    }

    pub(super) fn allowance(&self, now: Instant) -> Allowance {
        if now < self.paused_until || self.in_flight >= self.window_max {
            return Allowance::Nothing;
        }
        match (self.window as usize).saturating_sub(self.in_flight) {
            0 if now - self.last_sent_or_finished >= self.probe_interval => Allowance::Probe,
            0 => Allowance::Nothing,
            free => Allowance::Events(free),
        }
    }

    pub(super) fn start(&mut self, now: Instant) -> Ticket {
        self.in_flight += 1;
        self.last_sent_or_finished = now;
        let is_probe = self.in_flight > self.window as usize;
        if is_probe {
            self.probe_interval *= 2;
        }
        Ticket {
            sent_at: now,
            concurrency: self.in_flight,
            is_probe,
        }
    }

    pub(super) fn finish(&mut self, ticket: &Ticket, result: &Result<(), SendError>, now: Instant) {
        self.in_flight -= 1;
        self.last_sent_or_finished = now;
        match result {
            Ok(())
            | Err(SendError {
                kind: Failure::Rejected,
                ..
            }) => self.on_response(ticket, now),
            // The events of a failed partition must not slow the others, or fill a small window.
            Err(error) if error.scope == Scope::Partition => {
                self.consecutive_failures = 0;
                self.probe_interval = PROBE_INTERVAL_MIN;
                self.increase(ticket, 1.0);
            }
            Err(error) => {
                self.decrease(ticket, now);
                self.consecutive_failures = self.consecutive_failures.saturating_add(1);
                if self.consecutive_failures >= OUTAGE_THRESHOLD {
                    // Any other Retry-After may concern only its own event.
                    let pause = error
                        .retry_after
                        .filter(|_| error.kind == Failure::RateLimited)
                        .unwrap_or_default()
                        .clamp(OUTAGE_PAUSE_MIN, OUTAGE_PAUSE_MAX);
                    self.paused_until = self.paused_until.max(now + pause);
                }
            }
        }
    }

    fn on_response(&mut self, ticket: &Ticket, now: Instant) {
        let latency = now - ticket.sent_at;
        self.consecutive_failures = 0;
        self.probe_interval = PROBE_INTERVAL_MIN.max(2 * latency);
        if ticket.concurrency == 1 {
            self.unloaded_latency = latency;
        }

        let latency = if self.ignores_latency {
            Duration::ZERO
        } else {
            latency
        };
        let tolerated = self.unloaded_latency.mul_f64(LATENCY_TOLERANCE);
        if latency > tolerated.clamp(HIGH_LATENCY, 2 * HIGH_LATENCY) {
            return self.decrease(ticket, now);
        }
        if ticket.sent_at < self.decreased_at {
            return;
        }

        let step = match latency <= tolerated.clamp(LOW_LATENCY, HIGH_LATENCY / 2) {
            true if ticket.is_probe => f64::INFINITY,
            true => 1.0,
            false => 1.0 / self.window,
        };
        self.increase(ticket, step);
    }

    fn increase(&mut self, ticket: &Ticket, step: f64) {
        // The window grows only as far as it has been tested, so a trickle of events does not open
        // it for a burst.
        let ceiling = (2 * ticket.concurrency).min(self.window_max) as f64;
        self.window = (self.window + step).min(ceiling).max(self.window);
    }

    fn decrease(&mut self, ticket: &Ticket, now: Instant) {
        if ticket.sent_at >= self.decreased_at {
            self.window = (self.window / 2.0).max(1.0);
            self.decreased_at = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const EVENTS: u32 = 1000;
    const TIMEOUT: Duration = Duration::from_secs(15);

    /// Simulates a receiver with a FIFO queue that also processes abandoned requests. Returns the
    /// number of posts and the simulated time that delivery took.
    fn simulate(processes: usize, workers: usize, service_time: Duration) -> (u32, Duration) {
        let mut random = StdRng::seed_from_u64(1);
        let start = Instant::now();
        let mut now = start;
        let mut pacers: Vec<_> = (0..processes).map(|_| Pacer::new(64, now)).collect();
        let mut free_at = vec![now; workers];
        let mut requests = Vec::new();
        let mut queued = EVENTS;
        let mut posts = 0;

        while (queued > 0 || !requests.is_empty()) && posts < 3 * EVENTS {
            for (process, pacer) in pacers.iter_mut().enumerate() {
                while queued > 0 && pacer.allowance(now) != Allowance::Nothing {
                    let worker = free_at.iter_mut().min().unwrap();
                    *worker =
                        now.max(*worker) + service_time.mul_f64(random.random_range(0.9..1.1));
                    requests.push((process, pacer.start(now), *worker));
                    queued -= 1;
                    posts += 1;
                }
            }
            now += service_time / 20;
            let is_over = |(_, ticket, done_at): &mut (usize, Ticket, Instant)| {
                now >= (ticket.sent_at + TIMEOUT).min(*done_at)
            };
            for (process, ticket, done_at) in requests.extract_if(.., is_over) {
                let timed_out = SendError {
                    kind: Failure::Unreachable,
                    scope: Scope::Destination,
                    message: String::new(),
                    retry_after: None,
                };
                let result = if done_at <= now {
                    Ok(())
                } else {
                    Err(timed_out)
                };
                queued += u32::from(result.is_err());
                pacers[process].finish(&ticket, &result, now);
            }
        }
        (posts, now - start)
    }

    #[test]
    fn only_a_persistent_rate_limit_delays_other_events_until_retry_after() {
        for (kind, failures, expected) in [
            (Failure::RateLimited, 8, Allowance::Nothing),
            (Failure::RateLimited, 7, Allowance::Events(1)),
            (Failure::Overloaded, 100, Allowance::Events(1)),
        ] {
            let now = Instant::now();
            let mut pacer = Pacer::new(64, now);
            let failure = Err(SendError {
                kind,
                scope: Scope::Destination,
                message: String::new(),
                retry_after: Some(Duration::from_secs(20)),
            });
            for _ in 0..failures {
                let ticket = pacer.start(now);
                pacer.finish(&ticket, &failure, now);
            }
            assert_eq!(pacer.allowance(now + Duration::from_secs(1)), expected);
            assert_eq!(
                pacer.allowance(now + Duration::from_secs(20)),
                Allowance::Events(1)
            );
        }
    }

    #[test]
    fn a_failed_partition_neither_pauses_delivery_nor_shrinks_the_window() {
        let now = Instant::now();
        let mut pacer = Pacer::new(64, now);
        let failure = Err(SendError {
            kind: Failure::Unreachable,
            scope: Scope::Partition,
            message: String::new(),
            retry_after: None,
        });
        for _ in 0..100 {
            let ticket = pacer.start(now);
            pacer.finish(&ticket, &failure, now);
        }
        assert_eq!(pacer.allowance(now), Allowance::Events(2));
    }

    #[test]
    fn a_backlog_drains_at_the_receivers_pace_with_few_repeats() {
        for (processes, workers, service_ms) in [
            (1, 1, 200),
            (8, 1, 200),
            (2, 1, 1000),
            (1, 1, 3000),
            (1, 8, 50),
            (1, 32, 2000),
            (2, 16, 6000),
        ] {
            let service_time = Duration::from_millis(service_ms);
            let (posts, elapsed) = simulate(processes, workers, service_time);
            let ideal = service_time * EVENTS / workers as u32;
            let context = format!(
                "{processes} processes, {workers} workers, {service_ms} ms: {posts} posts, \
                 {elapsed:?}"
            );
            assert!(posts < EVENTS * 11 / 10, "{context}");
            assert!(elapsed < ideal.mul_f64(1.3), "{context}");
        }
    }
}
