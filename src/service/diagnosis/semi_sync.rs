//! Checks whether the semi-synchronous replication of MariaDB or MySQL protects confirmed orders.

use super::durability::Settings;
use super::report::{Check, Report};
use super::standby;

/// A primary that waits at least this long for a replica leaves an operator time to react.
const TIMEOUT_MIN_MS: u64 = 3_600_000;

pub(super) const REMEDY: &str =
    "use semi-synchronous replication with the settings in docs/deployment.md";

/// The settings, under the names that this server uses for the primary.
pub(super) struct SemiSync<'a> {
    settings: &'a Settings,
    primary: &'static str,
}

impl<'a> SemiSync<'a> {
    /// Returns `None` unless semi-synchronous replication is enabled.
    pub(super) fn of(settings: &'a Settings) -> Option<Self> {
        let mut names = ["master", "source"].into_iter();
        let primary =
            names.find(|name| settings.is_on(&format!("rpl_semi_sync_{name}_enabled")))?;
        Some(Self { settings, primary })
    }

    fn variable(&self, name: &str) -> Option<&str> {
        self.settings
            .get(&format!("rpl_semi_sync_{}_{name}", self.primary))
    }

    fn status(&self, name: &str) -> Option<&str> {
        self.settings
            .get(&format!("Rpl_semi_sync_{}_{name}", self.primary))
    }

    pub(super) fn check(&self, report: &mut Report) {
        let check = Check::Replication;
        let timeout_ms: u64 = self
            .variable("timeout")
            .and_then(|ms| ms.parse().ok())
            .unwrap_or(0);
        let waits_alone = ["wait_no_slave", "wait_no_replica"]
            .iter()
            .all(|name| self.variable(name) != Some("OFF"));
        let falls_back = timeout_ms < TIMEOUT_MIN_MS || !waits_alone;
        // Only MySQL can wait for more than one replica.
        let needed: u64 = ["wait_for_slave_count", "wait_for_replica_count"]
            .iter()
            .find_map(|name| self.variable(name)?.parse().ok())
            .unwrap_or(1);
        let connected: u64 = self
            .status("clients")
            .and_then(|count| count.parse().ok())
            .unwrap_or(needed);

        if self.status("status") != Some("ON") || (falls_back && connected < needed) {
            return report.warn(
                check,
                "semi-synchronous replication has no replica that keeps up, so a failover can lose confirmed orders",
                "restore a replica",
            );
        }
        if connected < needed {
            let problem = match connected {
                0 => "commits wait for a replica, and none is connected".to_string(),
                _ => format!("commits wait for {needed} replicas, but the server has {connected}"),
            };
            return report.fail(check, problem, "restore a replica");
        }

        let is_visible_early = self.variable("wait_point") != Some("AFTER_SYNC");
        if falls_back {
            let problem = "replication becomes asynchronous if the replica is slow or absent";
            report.warn(check, problem, REMEDY);
        }
        if is_visible_early {
            let problem =
                "an order is visible before a replica has it, so a retry can confirm it too early";
            report.warn(check, problem, REMEDY);
        }
        if self.settings.has_blocked_commits || (!falls_back && !is_visible_early) {
            standby::check_progress(self.settings, report);
        }
    }
}
