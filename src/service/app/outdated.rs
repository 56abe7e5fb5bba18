//! Tells all parts of a loaded sale that its settings have changed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A flag that the first part to notice sets. The others then refuse their work without a request, so that it
/// moves to the reloaded sale. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct Outdated(Arc<AtomicBool>);

impl Outdated {
    pub(super) fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
