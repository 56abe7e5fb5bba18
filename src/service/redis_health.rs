//! Monitors every configured Redis.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::lock::redis::Master;
use crate::service::diagnosis::{Check, Monitor, RedisProbe, RedisUse, Status};

/// Redis normally responds within a millisecond. After this time it counts as unavailable.
pub(crate) const REDIS_TIMEOUT: Duration = Duration::from_secs(1);

/// The monitor of all configured Redis servers. Clones share their warnings.
#[derive(Debug, Clone, Default)]
pub struct AllRedis {
    pub(crate) monitor: Monitor,
}

// These traits are part of the released API, but the monitor's trait objects do not imply them.
impl std::panic::UnwindSafe for AllRedis {}
impl std::panic::RefUnwindSafe for AllRedis {}

impl AllRedis {
    /// Adds a standalone server, with the option that configured it.
    pub fn add(&mut self, option: &str, server: Master) {
        self.add_as(option, server, RedisUse::Standalone, None);
    }

    pub(crate) fn add_as(
        &mut self,
        option: &str,
        server: Master,
        usage: RedisUse,
        stream_max: Option<u64>,
    ) {
        let address = server.info.addr().to_string();
        self.monitor.add(
            option,
            &address,
            Arc::new(RedisProbe {
                server,
                usage,
                stream_max,
            }),
        );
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
