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
