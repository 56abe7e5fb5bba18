//! Finds the `flashlock` executable, which the lab starts as the service under test.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

static IS_REGISTERED: AtomicBool = AtomicBool::new(false);

/// Declares that the current executable is the `flashlock` program, whatever its file name.
pub fn register() {
    IS_REGISTERED.store(true, Ordering::Relaxed);
}

/// Returns the current executable, unless it is another program that uses this library.
pub(super) fn path() -> Option<PathBuf> {
    std::env::current_exe()
        .ok()
        .filter(|path| IS_REGISTERED.load(Ordering::Relaxed) || path.ends_with("flashlock"))
}

/// Replaces this process with one that lacks `PGOPTIONS`, if that is set.
///
/// sqlx applies the variable to every connection, but it describes the user's database and not the
/// lab's. A process with several threads cannot safely remove it from its own environment.
pub fn restart_without_pgoptions() -> std::io::Result<()> {
    use std::os::unix::process::CommandExt;

    const VARIABLE: &str = "PGOPTIONS";
    if std::env::var_os(VARIABLE).is_none() {
        return Ok(());
    }
    let mut command = std::process::Command::new(std::env::current_exe()?);
    Err(command
        .args(std::env::args_os().skip(1))
        .env_remove(VARIABLE)
        .exec())
}
