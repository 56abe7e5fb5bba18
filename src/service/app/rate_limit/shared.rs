//! Token buckets in Redis, called in batches and behind a circuit breaker.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use redis::Script;
use uuid::Uuid;

use super::Decision;
use crate::domain::activity::Rate;
use crate::domain::error::Refusal;
use crate::service::app::batch::Batcher;
use crate::service::app::deadline::Deadline;
use crate::service::gate::Redis;

const BATCH_SIZE: usize = 256;
const WORKERS: usize = 2;
/// How long Redis is bypassed after an error or a timeout.
const BYPASS_TIME: Duration = Duration::from_secs(5);

static SCRIPT: LazyLock<Script> =
    LazyLock::new(|| Script::new(include_str!("../../../../lua/rate_limit.lua")));

#[derive(Debug)]
pub(super) struct SharedBuckets {
    key_prefix: String,
    /// Each request is the keys of its buckets.
    requests: Batcher<Vec<String>, Option<Decision>>,
}

struct Caller {
    redis: Redis,
    rate: Rate,
    bypass: Deadline,
}

impl SharedBuckets {
    pub fn new(redis: Redis, activity: Uuid, limit: &str, rate: Rate) -> Self {
        let caller = Arc::new(Caller {
            redis,
            rate,
            bypass: Deadline::expired(),
        });
        Self {
            key_prefix: format!("flashlock:{{{activity}}}:rate:{limit}:"),
            requests: Batcher::new("rate_limit", BATCH_SIZE, WORKERS, move |requests| {
                let caller = Arc::clone(&caller);
                async move { Ok(caller.decide(&requests).await) }
            }),
        }
    }

    /// Takes one token from each of the named buckets, or from none. Returns `None` while Redis is
    /// unavailable.
    pub async fn take(&self, names: &[&str]) -> Result<Option<Decision>, Refusal> {
        let keys = names
            .iter()
            .map(|name| format!("{}{name}", self.key_prefix));
        self.requests.submit(keys.collect()).await
    }
}

impl Caller {
    async fn decide(&self, requests: &[Vec<String>]) -> Vec<Option<Decision>> {
        if !self.bypass.is_pending() {
            let mut call = SCRIPT.prepare_invoke();
            call.arg(self.rate.rate_per_s).arg(self.rate.burst);
            for keys in requests {
                call.key(keys).arg(keys.len());
            }
            match call.invoke_async::<Vec<u64>>(&mut self.redis.clone()).await {
                Ok(waits_ms) => return waits_ms.into_iter().map(decision).map(Some).collect(),
                Err(error) => tracing::warn!(%error, "rate limits are local until Redis responds"),
            }
            self.bypass.set(BYPASS_TIME);
        }
        metrics::counter!("flashlock_rate_limit_fallbacks_total").increment(requests.len() as u64);
        vec![None; requests.len()]
    }
}

fn decision(wait_ms: u64) -> Decision {
    match wait_ms {
        0 => Decision::Admitted,
        _ => Decision::RetryAfter(Duration::from_millis(wait_ms)),
    }
}
