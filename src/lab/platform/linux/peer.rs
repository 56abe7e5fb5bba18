//! Finds the socket at the other end of a loopback connection, as sock_diag(7) describes.
//!
//! The query takes microseconds. Reading `/proc/net/tcp` would take milliseconds, and can skip rows.

use std::io;
use std::net::SocketAddrV4;

use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

use crate::platform::Peer;

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const AF_INET: u8 = 2;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;

/// A `nlmsghdr` and an `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// A `nlmsghdr` and an `inet_diag_msg`.
const RESPONSE_BYTES: usize = 88;

// Offsets in a response.
const TYPE: usize = 4;
const STATE: usize = 17;
const USER_ID: usize = 80;
const INODE: usize = 84;

/// Returns the socket that is connected from `remote` to `own`. Fails if no process has it open.
pub(crate) fn find_peer(own: SocketAddrV4, remote: SocketAddrV4) -> io::Result<Peer> {
    let kernel = net::socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        Some(netlink::SOCK_DIAG),
    )?;
    net::send(&kernel, &request(remote, own), SendFlags::empty())?;
    let mut response = [0; RESPONSE_BYTES];
    net::recv(&kernel, &mut response, RecvFlags::DONTWAIT)?;

    let number = |at: usize| u32::from_ne_bytes(std::array::from_fn(|index| response[at + index]));
    let peer = Peer {
        user_id: number(USER_ID),
        inode: number(INODE),
    };
    // A socket that its process has closed has no inode, and seems to be root's. For a socket that is
    // gone, the kernel may return a listener on the same port.
    let is_found = response[TYPE..].starts_with(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    if is_found && peer.inode != 0 && response[STATE] != TCP_LISTEN {
        Ok(peer)
    } else {
        Err(io::ErrorKind::NotFound.into())
    }
}

fn request(source: SocketAddrV4, destination: SocketAddrV4) -> Vec<u8> {
    const SEQUENCE_AND_SENDER: [u8; 8] = [0; 8];
    const ANY_STATE: [u8; 4] = [0xff; 4];
    const REST_OF_ADDRESS: [u8; 12] = [0; 12];
    const ANY_INTERFACE: [u8; 4] = [0; 4];
    const NO_COOKIE: [u8; 8] = [0xff; 8];
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &SEQUENCE_AND_SENDER,
        &[AF_INET, IPPROTO_TCP, 0, 0],
        &ANY_STATE,
        &source.port().to_be_bytes(),
        &destination.port().to_be_bytes(),
        &source.ip().octets(),
        &REST_OF_ADDRESS,
        &destination.ip().octets(),
        &REST_OF_ADDRESS,
        &ANY_INTERFACE,
        &NO_COOKIE,
    ]
    .concat()
}
