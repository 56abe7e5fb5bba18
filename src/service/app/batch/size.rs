//! Shrinks the batches that are too large for the database's statement timeout.

use std::time::Duration;

/// A batch that times out after this long may be too large for the statement timeout, which is longer
/// than the database's lock timeout.
const SLOW: Duration = Duration::from_secs(4);

/// The most items that the next batch may have.
#[derive(Debug, Clone, Copy)]
pub(in crate::app) struct BatchSize {
    max: usize,
    current: usize,
}

/// How a batch went.
#[derive(Debug, Clone, Copy)]
pub(in crate::app) struct BatchRun {
    pub items: usize,
    pub took: Duration,
    pub has_timed_out: bool,
}

impl BatchSize {
    pub(crate) fn new(max: usize) -> Self {
        Self { max, current: max }
    }

    pub(crate) fn get(self) -> usize {
        self.current
    }

    /// Halves the size after a slow batch, and lets it grow again while batches are quick.
    pub(crate) fn adapt(&mut self, run: BatchRun) {
        if run.has_timed_out && run.took > SLOW {
            self.current = run.items.div_ceil(2);
        } else if run.took < SLOW / 2 {
            self.current = self.current.max(self.max.min(2 * run.items));
        }
    }
}
