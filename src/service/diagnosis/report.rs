//! The results of checking one server.

use std::fmt::{self, Display};

use flashlock_platform::minimum::{Minimum, numbers};

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Check {
    Connectivity,
    Version,
    Permissions,
    Schema,
    Writes,
    Durability,
    Replication,
    /// Whether nodes are independent of each other, or form one cluster, as their use requires.
    Topology,
    Routing,
    /// Whether the server has enough connections, memory or disk space.
    Capacity,
}

/// The result of a check, in ascending order of severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Status {
    Ok,
    /// The server does not reveal the setting.
    Unknown,
    /// The server works, but a fault could lose data.
    Warning,
    /// The server cannot do its job.
    Failed,
}

/// One result. Its text is public, so it must not contain a URL or credentials.
#[derive(Debug, Clone)]
pub struct Finding {
    pub check: Check,
    pub status: Status,
    pub message: String,
    pub remedy: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub struct Report {
    pub findings: Vec<Finding>,
    /// Identifies a server that no other configured address may lead to.
    pub(super) exclusive_id: Option<String>,
}

impl Report {
    /// Returns the warnings and failures as one line, if there are any.
    pub(super) fn problems(&self) -> Option<String> {
        let problems: Vec<String> = self
            .findings
            .iter()
            .filter(|finding| finding.status >= Status::Warning)
            .map(Finding::to_string)
            .collect();
        (!problems.is_empty()).then(|| problems.join("; "))
    }

    pub(super) fn has_connected(&self) -> bool {
        let mut findings = self.findings.iter();
        findings.any(|it| it.check == Check::Connectivity && it.status == Status::Ok)
    }

    pub(super) fn pass(&mut self, check: Check, message: impl Display) {
        self.add(check, Status::Ok, &message, None);
    }

    pub(super) fn unknown(&mut self, check: Check, message: impl Display) {
        self.add(check, Status::Unknown, &message, None);
    }

    pub(super) fn warn(&mut self, check: Check, problem: impl Display, remedy: &str) {
        self.add(check, Status::Warning, &problem, Some(remedy));
    }

    pub(super) fn fail(&mut self, check: Check, problem: impl Display, remedy: &str) {
        self.add(check, Status::Failed, &problem, Some(remedy));
    }

    pub(super) fn unreachable(&mut self, cause: impl Display) {
        self.fail(
            Check::Connectivity,
            format!("it is unavailable, so its settings are unknown ({cause})"),
            "check that it is running, and its address, credentials and TLS options",
        );
    }

    /// Compares the leading numbers of `version` with those of `minimum`.
    pub(super) fn version(&mut self, version: Option<&str>, minimum: Minimum) {
        let product = minimum.product;
        match version.filter(|version| !numbers(version).is_empty()) {
            None => self.unknown(Check::Version, "the server does not report it"),
            Some(version) if !minimum.is_met_by(version) => self.fail(
                Check::Version,
                format!(
                    "this is {product} {version}, and flashlock needs {} or newer",
                    minimum.version
                ),
                "upgrade the server",
            ),
            Some(version) => self.pass(Check::Version, format!("{product} {version}")),
        }
    }

    fn add(&mut self, check: Check, status: Status, message: &dyn Display, remedy: Option<&str>) {
        self.findings.push(Finding {
            check,
            status,
            message: message.to_string(),
            remedy: remedy.map(String::from),
        });
    }
}

impl Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.remedy {
            Some(remedy) => write!(f, "{}: {remedy}", self.message),
            None => f.write_str(&self.message),
        }
    }
}
