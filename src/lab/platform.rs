//! Inspects processes, sockets and file systems. All Linux-specific code of the lab is here.
//!
//! Other systems get stubs, so that the service and the lock library still compile there.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(not(target_os = "linux"))]
mod unsupported;

#[cfg(target_os = "linux")]
pub(super) use self::linux::*;
#[cfg(not(target_os = "linux"))]
pub(super) use self::unsupported::*;

/// The socket at the other end of a connection.
pub(crate) struct Peer {
    pub user_id: u32,
    pub inode: u32,
}

/// Clock ticks since boot, on the cores that this process may use.
#[derive(Default)]
pub(crate) struct Ticks {
    pub total: u64,
    pub busy: u64,
    pub steal: u64,
    /// The part of `busy` that this process and its descendants have used, including those that exited.
    pub own: u64,
}
