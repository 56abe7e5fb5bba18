//! Fits the load to this process's limit of open files.

use flashlock_platform::facts::Facts;
use flashlock_service::http::ConnectionLimit;
use rustix::process::{Resource, getrlimit};

use crate::run_directory::{CONNECTIONS_FIELD, OPEN_FILES_FIELD};

/// No sale has more concurrent requests, whatever the limit.
const CONNECTIONS_MAX: usize = 8000;
/// An allowance for the proxies, page requests and other files.
const OTHER_FILES: usize = 512;
/// The control needs concurrent clients to oversell.
const CONNECTIONS_MIN: usize = 16;

/// Raises the soft limit to the hard limit, as the service does. The servers and services inherit it.
pub fn raise_limit() {
    ConnectionLimit::of_process();
}

pub fn limit() -> usize {
    let files = getrlimit(Resource::Nofile).current;
    files
        .and_then(|files| files.try_into().ok())
        .unwrap_or(usize::MAX)
}

/// Returns the number of files that the buyers' connections may take.
pub(crate) fn for_buyers() -> usize {
    limit().saturating_sub(OTHER_FILES).max(2 * CONNECTIONS_MIN)
}

/// Returns the most concurrent requests that the limit allows. As many connections may be idle,
/// because those to one process stay open while another is busy.
pub fn requests_max() -> usize {
    for_buyers() / 2
}

/// Returns the number of connections that the buyers of a sale share, as they would behind a gateway.
pub fn connections_max() -> usize {
    requests_max().min(CONNECTIONS_MAX)
}

pub(super) fn restricts_load() -> bool {
    requests_max() < CONNECTIONS_MAX
}

/// Returns the fields of `environment.json` that record a restriction of the load.
pub fn describe() -> Facts {
    if !restricts_load() {
        return Facts::new();
    }
    Facts::from([
        (OPEN_FILES_FIELD.to_string(), limit().to_string()),
        (CONNECTIONS_FIELD.to_string(), requests_max().to_string()),
    ])
}
