//! Finds the `flashlock` executable, which the lab starts as the service under test.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

static IS_REGISTERED: AtomicBool = AtomicBool::new(false);

/// Declares that the current executable is the `flashlock` program, whatever its file name.
pub(crate) fn register() {
    IS_REGISTERED.store(true, Ordering::Relaxed);
}

/// Returns the current executable, unless it is another program that uses this library.
pub(super) fn path() -> Option<PathBuf> {
    std::env::current_exe()
        .ok()
        .filter(|path| IS_REGISTERED.load(Ordering::Relaxed) || path.ends_with("flashlock"))
}
