//! Chooses and creates the directory in which the servers keep their files.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use flashlock_platform::print_notice;

use super::platform;
use crate::server::SERVER_USER_ID;
use crate::server::named::is_closed_to_servers;

/// With less space, PostgreSQL cannot add a segment to its log.
const FREE_BYTES_MIN: u64 = 16 << 20;

/// Returns the directory that `TMPDIR` names, unless the servers could not use it.
pub fn named_directory() -> Option<PathBuf> {
    static NAMED: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
        let named = PathBuf::from(std::env::var_os("TMPDIR").filter(|dir| !dir.is_empty())?);
        let dir = named.canonicalize().unwrap_or(named);
        let Some(reason) = obstacle(&dir) else {
            return Some(dir);
        };
        print_notice(format_args!(
            "The servers' files are not in TMPDIR, {}, because {reason}.",
            dir.display()
        ));
        None
    });
    NAMED.clone()
}

fn obstacle(dir: &Path) -> Option<&'static str> {
    // Neither `LD_PRELOAD` nor the servers' own scripts can quote a path.
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+@".contains(c);
    if !dir.to_string_lossy().chars().all(is_plain) {
        return Some("its path has a space or a special character");
    }
    if platform::is_noexec(dir) {
        return Some("it is mounted with noexec");
    }
    is_closed_to_servers(dir).then_some("the servers do not run as root, and cannot enter it")
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Creates a directory that only this account and its servers can enter. Fails if `dir` exists.
pub(super) fn create_private(dir: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(dir)?;
    if !is_root() {
        return Ok(());
    }
    chown(dir, None, Some(SERVER_USER_ID))
        .and_then(|()| fs::set_permissions(dir, Permissions::from_mode(0o710)))
        .map_err(|error| {
            let _best_effort = fs::remove_dir(dir);
            io::Error::other(format!(
                "root's servers run as the user {SERVER_USER_ID}, who cannot be given access: {error}"
            ))
        })
}

/// Lets the servers that root starts read `path`, which is in a private directory, whatever the umask.
pub(super) fn share(path: &Path) -> io::Result<()> {
    if !is_root() {
        return Ok(());
    }
    let mode = if path.is_dir() { 0o755 } else { 0o644 };
    fs::set_permissions(path, Permissions::from_mode(mode))
}

/// Fails if the disk of `dir` is full. The servers would report that only in their logs.
pub fn ensure_space(dir: &Path) -> io::Result<()> {
    match rustix::fs::statvfs(dir) {
        // A file system without a limit reports no blocks.
        Ok(stat) if stat.f_blocks > 0 && stat.f_bavail * stat.f_frsize < FREE_BYTES_MIN => {
            Err(disk_full(dir))
        }
        _ => Ok(()),
    }
}

pub(super) fn disk_full(dir: &Path) -> io::Error {
    let message = format!(
        "the disk of {} is full; free some space, or point TMPDIR to another disk",
        dir.display()
    );
    io::Error::new(io::ErrorKind::StorageFull, message)
}
