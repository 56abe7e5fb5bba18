//! Token buckets in Redis, called in batches and behind a circuit breaker.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use redis::Script;

use super::Decision;
use crate::app::batch::Batcher;
use crate::app::timer::Timer;
use crate::domain::activity::Rate;
use crate::gate::{GateError, Redis};
use crate::metric;

const BATCH_SIZE: usize = 256;
const WORKERS: usize = 2;
/// How often an unavailable Redis is tried again.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

static SCRIPT: LazyLock<Script> =
    LazyLock::new(|| Script::new(include_str!("../../lua/rate_limit.lua")));

#[derive(Debug)]
pub(super) struct SharedBuckets {
    key_prefix: String,
    /// Each request is the keys of its buckets. Without Redis, it has no decision.
    requests: Batcher<Vec<String>, Option<Decision>>,
}

/// Calls the script. After a failure, no request waits for Redis until a probe has succeeded.
pub(super) struct Client {
    redis: Redis,
    has_failed: AtomicBool,
    next_probe: Timer,
}

impl SharedBuckets {
    pub(crate) fn new(client: Arc<Client>, activity: &str, limit: &str, rate: Rate) -> Self {
        Self {
            key_prefix: format!("flashlock:{{{activity}}}:rate:{limit}:"),
            requests: Batcher::new("rate_limit", BATCH_SIZE, WORKERS, move |requests| {
                let client = Arc::clone(&client);
                async move {
                    let count = requests.len();
                    Ok(match client.decide(rate, requests).await {
                        Some(decisions) => decisions.into_iter().map(Some).collect(),
                        None => vec![None; count],
                    })
                }
            }),
        }
    }

    /// Takes one token from each of the named buckets, or from none. Returns `None` while Redis is
    /// unavailable or cannot keep up.
    pub(crate) async fn take(&self, names: &[&str]) -> Option<Decision> {
        let keys = names
            .iter()
            .map(|name| format!("{}{name}", self.key_prefix));
        let decision = self.requests.submit(keys.collect()).await.ok().flatten();
        if decision.is_none() {
            metrics::counter!(metric::RATE_LIMIT_FALLBACKS).increment(1);
        }
        decision
    }
}

impl Client {
    pub(crate) fn new(redis: Redis) -> Arc<Self> {
        Arc::new(Self {
            redis,
            has_failed: AtomicBool::new(false),
            next_probe: Timer::expired(),
        })
    }

    async fn decide(
        self: Arc<Self>,
        rate: Rate,
        requests: Vec<Vec<String>>,
    ) -> Option<Vec<Decision>> {
        if !self.has_failed.load(Ordering::Relaxed) {
            return self.call(rate, requests).await.ok();
        }
        if !self.next_probe.is_pending() {
            self.next_probe.set(PROBE_INTERVAL);
            tokio::spawn(self.call(rate, requests));
        }
        None
    }

    async fn call(
        self: Arc<Self>,
        rate: Rate,
        requests: Vec<Vec<String>>,
    ) -> Result<Vec<Decision>, GateError> {
        let mut call = SCRIPT.prepare_invoke();
        call.arg(rate.rate_per_s).arg(rate.burst);
        for keys in &requests {
            call.key(keys).arg(keys.len());
        }
        let waits_ms = call.invoke_async::<Vec<u64>>(&mut self.redis.clone()).await;
        self.has_failed.store(waits_ms.is_err(), Ordering::Relaxed);
        Ok(waits_ms?.into_iter().map(decision).collect())
    }
}

fn decision(wait_ms: u64) -> Decision {
    match wait_ms {
        0 => Decision::Admitted,
        _ => Decision::RetryAfter(Duration::from_millis(wait_ms)),
    }
}
