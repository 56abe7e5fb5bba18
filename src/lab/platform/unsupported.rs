//! Stubs for systems other than Linux. [`ensure_supported`] fails before any process is started,
//! so the other functions are never reached.

use std::io;
use std::net::SocketAddrV4;
use std::path::Path;

pub(crate) fn ensure_supported() -> io::Result<()> {
    Err(io::Error::new(
        io::ErrorKind::Unsupported,
        "`flashlock lab`, `compare` and `faults` require Linux, because they use /proc and all of \
         127.0.0.0/8; docs/getting-started.md shows how to run them in a container",
    ))
}

pub(crate) fn is_tmpfs(_path: &Path) -> bool {
    false
}

pub(crate) fn is_noexec(_path: &Path) -> bool {
    false
}

pub(crate) fn free_bytes(_path: &Path) -> u64 {
    0
}

pub(crate) fn is_stopped(_pid: u32) -> bool {
    false
}

pub(crate) fn is_alive(_pid: u32) -> bool {
    false
}

pub(crate) fn process_tree(root: u32) -> Vec<u32> {
    vec![root]
}

pub(crate) fn cpu_time_ns(_pid: u32) -> u64 {
    0
}

pub(crate) fn is_listening(_pid: u32, _address: SocketAddrV4) -> bool {
    false
}

pub(crate) fn is_connected_from(_pid: u32, _address: SocketAddrV4) -> bool {
    false
}

pub(crate) fn find_peer(_own: SocketAddrV4, _remote: SocketAddrV4) -> io::Result<super::Peer> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn is_held_by_descendant(_peer: &super::Peer) -> bool {
    false
}

pub(crate) struct Timer;

impl Timer {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self)
    }

    pub(crate) async fn sleep_until(&self, deadline: std::time::Instant) -> io::Result<()> {
        tokio::time::sleep_until(deadline.into()).await;
        Ok(())
    }
}

pub(crate) fn ticks() -> Option<super::Ticks> {
    None
}
