//! Monitors every configured Redis.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::diagnosis::{Check, Monitor, RedisProbe, Status};

/// Redis normally responds within a millisecond. After this time it counts as unavailable.
pub(crate) const REDIS_TIMEOUT: Duration = Duration::from_secs(1);

/// The monitor of all configured Redis servers. Clones share their warnings.
#[derive(Debug, Clone, Default)]
pub struct AllRedis {
    pub monitor: Monitor,
}

impl AllRedis {
    /// Adds a server, with the option that configured it.
    pub fn add(&mut self, option: &str, probe: RedisProbe) {
        let address = probe.server.info.addr().to_string();
        self.monitor.add(option, &address, Arc::new(probe));
    }

    /// Returns the current warnings by server. A setting that cannot be read also causes a warning.
    pub fn warnings(&self) -> BTreeMap<String, String> {
        self.monitor.warnings()
    }

    /// Updates the warnings. Fails if a server is too old, but not if one is unavailable.
    pub async fn check(&self) -> Result<(), String> {
        for (name, report) in self.monitor.refresh().await {
            for finding in report.findings {
                if finding.check == Check::Version && finding.status == Status::Failed {
                    return Err(format!("{name}: {finding}"));
                }
            }
        }
        Ok(())
    }

    /// Repeats [`Self::check`] until the future is dropped.
    pub async fn watch(self) {
        self.monitor.watch().await;
    }
}
