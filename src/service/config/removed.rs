//! Refuses environment variables that flashlock does not read, but that a deployment may rely on.
//!
//! An unknown flag is an error, but an unknown variable would go unnoticed. With `FLASHLOCK_CONFIG`,
//! the service would then start on a new, empty database.

use super::empty::is_set;

/// Each variable, and what to do instead.
const REMOVED: [(&str, &str); 8] = [
    (
        "FLASHLOCK_CONFIG",
        "set each option as a flag or a variable, such as FLASHLOCK_DATABASE_URL",
    ),
    (
        "FLASHLOCK_ZOOKEEPER",
        "rename it to FLASHLOCK_ZOOKEEPER_URL",
    ),
    ("FLASHLOCK_LOG", "rename it to RUST_LOG"),
    (
        "FLASHLOCK_ROLES",
        "unset it; a process runs all background jobs, or none with FLASHLOCK_WITHOUT_JOBS=true",
    ),
    (
        "FLASHLOCK_LIMITER",
        "unset it; rate limits are per process, unless an activity sets rate_limits.shared",
    ),
    (
        "FLASHLOCK_BODY_BYTES_MAX",
        "unset it; the limit is fixed at 16 KiB",
    ),
    (
        "FLASHLOCK_SHUTDOWN_S",
        "unset it; the time for requests in progress is fixed at 20 s",
    ),
    (
        "FLASHLOCK_ALARM_BEFORE_OPEN_S",
        "unset it; the time is fixed at 60 s",
    ),
];

/// Fails if any of these variables is set. The error has a line for each.
pub fn refuse_removed_variables() -> Result<(), String> {
    let errors: Vec<String> = REMOVED
        .into_iter()
        .filter(|(name, _)| is_set(name))
        .map(|(name, remedy)| format!("{name} is no longer supported: {remedy}"))
        .collect();
    if errors.is_empty() {
        Ok(())
    } else {
        Err(errors.join("\n"))
    }
}
