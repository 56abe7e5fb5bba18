//! What the service has to know of every Redis: its version, and whether it keeps what it is given.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use redis::{AsyncConnectionConfig, RedisResult};

use super::REDIS_ANSWER_MAX;
use crate::lock::redis::Master;

/// A Redis is asked again after this: it may have been away, or be another one now.
const PAUSE: Duration = Duration::from_secs(10);
/// Older ones may forget the scripts of the gate while they run.
const MAJOR_MIN: u32 = 7;

#[derive(Debug, Clone, Default)]
pub struct AllRedis {
    /// By their options and addresses.
    servers: Vec<(String, Master)>,
    warnings: Arc<Mutex<BTreeMap<String, String>>>,
}

impl AllRedis {
    pub fn add(&mut self, option: &str, server: Master) {
        self.servers
            .push((format!("{option} {}", server.info.addr()), server));
    }

    /// What an operator should know of each. What a server does not say is unknown, and never taken as right.
    pub fn warnings(&self) -> BTreeMap<String, String> {
        self.warnings
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Asks each. `Err`: one answers that is too old. One that is away may come later.
    pub async fn check(&self) -> Result<(), String> {
        let answers = self
            .servers
            .iter()
            .map(async |(name, server)| (name, info(server).await));
        let mut result = Ok(());
        for (name, answer) in join_all(answers).await {
            let warning = match &answer {
                Ok(info) => judge(info),
                Err(error) => Some(format!("its version and settings are unknown: {error}")),
            };
            if let (Some(warning), Ok(info)) = (&warning, &answer)
                && major(info).is_some_and(|major| major < MAJOR_MIN)
            {
                result = Err(format!("{name}: {warning}"));
            }
            self.warn(name, warning);
        }
        result
    }

    pub async fn watch(self) {
        loop {
            tokio::time::sleep(PAUSE).await;
            let _warned = self.check().await;
        }
    }

    /// Logs what is new.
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
                tracing::info!(server = name, "its version and settings are right now");
                warnings.remove(name);
            }
        }
    }
}

async fn info(server: &Master) -> RedisResult<HashMap<String, String>> {
    let limits = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(REDIS_ANSWER_MAX))
        .set_response_timeout(Some(REDIS_ANSWER_MAX));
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

fn judge(info: &HashMap<String, String>) -> Option<String> {
    let says = |name: &str| info.get(name).map_or("unknown", String::as_str);
    match (major(info), says("maxmemory_policy"), says("aof_enabled")) {
        (None, ..) => Some("its version is unknown".to_string()),
        (Some(major), ..) if major < MAJOR_MIN => Some(format!(
            "this is Redis {major}, and flashlock needs {MAJOR_MIN} or newer"
        )),
        (_, "noeviction", "1") => None,
        (_, "noeviction", "0") => {
            Some("it forgets locks when it restarts: set appendonly to yes".to_string())
        }
        (_, "noeviction", _) => Some("its appendonly is unknown, and has to be yes".to_string()),
        (_, "unknown", _) => {
            Some("its maxmemory-policy is unknown, and has to be noeviction".to_string())
        }
        (_, policy, _) => Some(format!(
            "it drops locks and stock when it is full: set maxmemory-policy {policy} to noeviction"
        )),
    }
}
