//! Derives the connection limit from the process's file descriptor limit.

use std::sync::Arc;

use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

/// Bounds memory use, because even an idle connection needs tens of KiB.
const CONNECTIONS_MAX: usize = 20_000;

/// The maximum number of open client connections. Clones share the same limit.
#[derive(Debug, Clone)]
pub struct ConnectionLimit {
    permits: Arc<Semaphore>,
    max: usize,
}

impl ConnectionLimit {
    /// Raises the process's open file limit to its hard limit, and allows three quarters of it as
    /// client connections, up to 20,000. The rest is left for outgoing connections and files.
    pub fn of_process() -> Self {
        let mut open_files = getrlimit(Resource::Nofile);
        open_files.current = open_files.maximum;
        if let Err(error) = setrlimit(Resource::Nofile, open_files) {
            tracing::warn!(%error, "failed to raise the open file limit");
        }

        let files = getrlimit(Resource::Nofile)
            .current
            .and_then(|files| usize::try_from(files).ok())
            .unwrap_or(usize::MAX);
        let max = (files / 4 * 3).clamp(1, CONNECTIONS_MAX);
        grow_file_table(max);
        Self {
            permits: Arc::new(Semaphore::new(max)),
            max,
        }
    }

    /// Returns a limit for concurrent API requests that leaves connections free for health probes
    /// and metrics.
    pub fn requests_max(&self) -> usize {
        self.max - self.reserve()
    }

    /// Waits until another connection is allowed. Cancel safe.
    pub(super) async fn acquire(&self) -> Result<OwnedSemaphorePermit, AcquireError> {
        Arc::clone(&self.permits).acquire_owned().await
    }

    /// Returns whether idle connections should be closed to make room for new ones.
    pub(super) fn is_nearly_reached(&self) -> bool {
        self.permits.available_permits() < self.reserve()
    }

    /// Returns the number of connections that the server tries to keep free.
    fn reserve(&self) -> usize {
        self.max / 8
    }
}

/// Linux doubles a process's table of open files on demand, and with several threads each doubling
/// blocks for 10 ms or more. A spike would meet them all while its connections are opened.
fn grow_file_table(files: usize) {
    let _closed_again = rustix::io::fcntl_dupfd_cloexec(std::io::stderr(), files as i32);
}
