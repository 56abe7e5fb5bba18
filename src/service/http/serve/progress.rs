//! Detects idle connections without reading the clock for each request.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

/// Records whether a connection is doing useful work. Clones share the same state.
///
/// Reads do not count, so a client cannot appear busy by sending a request slowly. Relaxed ordering
/// is sufficient, because only the connection's task uses the flags.
#[derive(Clone, Default)]
pub(super) struct Progress(Arc<Flags>);

/// What a connection waits for while no handler runs. A new one waits for headers.
#[derive(Clone, Copy, PartialEq, Eq, strum::FromRepr)]
#[repr(u8)]
pub(crate) enum Phase {
    Headers,
    Body,
    /// The client does not read its response.
    Blocked,
    /// No byte of the next request has arrived.
    Waiting,
}

#[derive(Default)]
struct Flags {
    phase: AtomicU8,
    is_handling: AtomicBool,
    has_advanced: AtomicBool,
    has_abandoned_body: AtomicBool,
}

impl Progress {
    pub(super) fn phase(&self) -> Phase {
        Phase::from_repr(self.0.phase.load(Ordering::Relaxed)).unwrap_or(Phase::Headers)
    }

    pub(super) fn enter(&self, phase: Phase) {
        self.0.phase.store(phase as u8, Ordering::Relaxed);
    }

    pub(super) fn bytes_read(&self) {
        if self.phase() == Phase::Waiting {
            self.enter(Phase::Headers);
        }
    }

    pub(super) fn handler_started(&self) {
        self.0.is_handling.store(true, Ordering::Relaxed);
    }

    pub(super) fn handler_finished(&self) {
        self.0.is_handling.store(false, Ordering::Relaxed);
        self.0.has_advanced.store(true, Ordering::Relaxed);
    }

    pub(super) fn body_abandoned(&self) {
        self.0.has_abandoned_body.store(true, Ordering::Relaxed);
    }

    /// Returns whether a request was refused while its client may still be sending the body.
    pub(super) fn has_abandoned_body(&self) -> bool {
        self.0.has_abandoned_body.load(Ordering::Relaxed)
    }

    pub(super) fn bytes_written(&self) {
        if self.phase() == Phase::Blocked {
            self.enter(Phase::Waiting);
        }
        self.0.has_advanced.store(true, Ordering::Relaxed);
    }

    /// Returns whether no handler ran and nothing was written since the previous call.
    pub(super) fn check_idle(&self) -> bool {
        let has_advanced = self.0.has_advanced.swap(false, Ordering::Relaxed);
        !has_advanced && !self.0.is_handling.load(Ordering::Relaxed)
    }
}
