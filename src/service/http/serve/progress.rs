//! Detects idle connections without reading the clock for each request.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Records whether a connection is doing useful work. Clones share the same state.
///
/// Reads do not count, so a client cannot appear busy by sending a request slowly. Relaxed ordering
/// is sufficient, because only the connection's task uses the flags.
#[derive(Clone, Default)]
pub(super) struct Progress(Arc<Flags>);

#[derive(Default)]
struct Flags {
    is_handling: AtomicBool,
    has_advanced: AtomicBool,
}

impl Progress {
    pub(super) fn handler_started(&self) {
        self.0.is_handling.store(true, Ordering::Relaxed);
    }

    pub(super) fn handler_finished(&self) {
        self.0.is_handling.store(false, Ordering::Relaxed);
        self.0.has_advanced.store(true, Ordering::Relaxed);
    }

    pub(super) fn bytes_written(&self) {
        self.0.has_advanced.store(true, Ordering::Relaxed);
    }

    /// Returns whether no handler ran and nothing was written since the previous call.
    pub(super) fn check_idle(&self) -> bool {
        let has_advanced = self.0.has_advanced.swap(false, Ordering::Relaxed);
        !has_advanced && !self.0.is_handling.load(Ordering::Relaxed)
    }
}
