//! What a run records about a server or a machine.

use std::collections::BTreeMap;

/// The version, settings and counters that a server reports, under its own names for them.
pub type Facts = BTreeMap<String, String>;

/// The fields of the section `machine` that name this program. A stored run can lack the version,
/// and its commit is then that of whichever repository it was in.
pub const VERSION_FIELD: &str = "harness_version";
pub const COMMIT_FIELD: &str = "commit";
