//! Checks whether the standbys that PostgreSQL's commits wait for are connected.

use super::durability::Settings;
use super::report::{Check, Report};
use crate::store::Requirement;

const REMEDY: &str = "start a standby whose application_name is in synchronous_standby_names, or \
                      correct that setting";

/// Checks a primary whose commits wait for synchronous standbys.
pub(super) fn check(settings: &Settings, report: &mut Report) {
    let check = Check::Replication;
    let setting = settings
        .get("synchronous_standby_names")
        .unwrap_or_default();
    let Some(requirement) = Requirement::parse(setting) else {
        return report.unknown(check, "synchronous_standby_names has an unknown syntax");
    };

    let connected = &settings.standbys;
    let needed = requirement.count;
    let matching = requirement.matching(connected);
    if connected.is_empty() {
        let problem = "commits wait for a synchronous standby, and none is connected";
        report.fail(check, problem, REMEDY);
    } else if matching < needed {
        let problem = format!(
            "commits wait for a synchronous standby that is not connected \
             (synchronous_standby_names is '{setting}', which needs {needed} and matches \
             {matching} of the connected standbys: {})",
            connected.join(", ")
        );
        report.fail(check, problem, REMEDY);
    } else {
        check_progress(settings, report);
    }
}

/// Checks a primary that has enough replicas connected. They may still be frozen or far behind.
pub(super) fn check_progress(settings: &Settings, report: &mut Report) {
    if settings.has_blocked_commits {
        report.fail(
            Check::Replication,
            "commits have been waiting for seconds for a replica that is connected",
            "restore the replica or its network, or replace it",
        );
    } else {
        report.pass(Check::Replication, "commits wait for a replica");
    }
}
