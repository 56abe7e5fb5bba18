//! Monitors the version, persistence and eviction policy of every Redis.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use redis::{AsyncConnectionConfig, RedisResult};

use crate::lock::redis::Master;

/// Redis normally responds within a millisecond. After this time it counts as unavailable.
pub(crate) const REDIS_TIMEOUT: Duration = Duration::from_secs(1);
/// The check repeats, because a server may come back or be replaced.
const INTERVAL: Duration = Duration::from_secs(10);
/// The gate's scripts use flags that older versions do not support.
const MAJOR_MIN: u32 = 7;

/// The monitor of all configured Redis servers. Clones share their warnings.
#[derive(Debug, Clone, Default)]
pub struct AllRedis {
    /// The key is the option and the address.
    servers: BTreeMap<String, Master>,
    warnings: Arc<Mutex<BTreeMap<String, String>>>,
}

impl AllRedis {
    /// Adds a server, with the option that configured it.
    pub fn add(&mut self, option: &str, server: Master) {
        self.servers
            .insert(format!("{option} {}", server.info.addr()), server);
    }

    /// Returns the current warnings by server. A setting that cannot be read also causes a warning.
    pub fn warnings(&self) -> BTreeMap<String, String> {
        self.warnings
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Updates the warnings. Fails if a server is too old, but not if one is unavailable.
    pub async fn check(&self) -> Result<(), String> {
        let replies = self
            .servers
            .iter()
            .map(async |(name, server)| (name, info(server).await));
        let mut result = Ok(());
        for (name, reply) in join_all(replies).await {
            let warning = match &reply {
                Ok(info) => warning_for(info),
                Err(error) => Some(format!("its version and settings are unknown: {error}")),
            };
            if let (Some(warning), Ok(info)) = (&warning, &reply)
                && major(info).is_some_and(|major| major < MAJOR_MIN)
            {
                result = Err(format!("{name}: {warning}"));
            }
            self.warn(name, warning);
        }
        result
    }

    /// Repeats [`Self::check`] until the future is dropped.
    pub async fn watch(self) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let _warned = self.check().await;
        }
    }

    /// Stores a server's warning, and logs it if it has changed.
    fn warn(&self, name: &String, warning: Option<String>) {
        let mut warnings = self.warnings.lock().unwrap_or_else(PoisonError::into_inner);
        if warnings.get(name) == warning.as_ref() {
            return;
        }
        match warning {
            Some(warning) => {
                tracing::warn!(server = name, "{warning}");
                warnings.insert(name.clone(), warning);
            }
            None => {
                tracing::info!(server = name, "its version and settings are now correct");
                warnings.remove(name);
            }
        }
    }
}

async fn info(server: &Master) -> RedisResult<HashMap<String, String>> {
    let limits = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(REDIS_TIMEOUT))
        .set_response_timeout(Some(REDIS_TIMEOUT));
    let mut connection = server.connect(&limits).await?;
    let info: String = redis::cmd("INFO").query_async(&mut connection).await?;
    let facts = info.lines().filter_map(|line| line.split_once(':'));
    Ok(facts
        .map(|(name, value)| (name.to_string(), value.to_string()))
        .collect())
}

fn major(info: &HashMap<String, String>) -> Option<u32> {
    info.get("redis_version")?.split('.').next()?.parse().ok()
}

fn warning_for(info: &HashMap<String, String>) -> Option<String> {
    let field = |name: &str| info.get(name).map_or("unknown", String::as_str);
    match (major(info), field("maxmemory_policy"), field("aof_enabled")) {
        (None, ..) => Some("its version is unknown".to_string()),
        (Some(major), ..) if major < MAJOR_MIN => Some(format!(
            "this is Redis {major}, and flashlock needs {MAJOR_MIN} or newer"
        )),
        (_, "noeviction", "1") => None,
        (_, "noeviction", "0") => {
            Some("it loses locks when it restarts: set appendonly to yes".to_string())
        }
        (_, "noeviction", _) => Some("its appendonly is unknown, and has to be yes".to_string()),
        (_, "unknown", _) => {
            Some("its maxmemory-policy is unknown, and has to be noeviction".to_string())
        }
        (_, policy, _) => Some(format!(
            "it evicts locks and stock counts: set maxmemory-policy {policy} to noeviction"
        )),
    }
}
