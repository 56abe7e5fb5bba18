//! Ports for the processes of a shop.

use std::io;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};

/// These are below the ports of outgoing connections, so none is taken before the shop binds it.
/// They are above those of the lab's Erlang nodes.
const PORTS: std::ops::Range<u16> = 25_000..32_000;

/// A TCP port that no other audit on this machine takes until this is dropped.
///
/// The port itself is unbound while a shop is set up or restarted. An audit that chose it in that
/// time would send its requests to the wrong shop.
pub(super) struct Port {
    pub number: u16,
    /// The UDP port with the same number is the lock, and leaves the TCP port to the shop.
    _lock: UdpSocket,
}

impl Port {
    pub(super) fn reserve_any() -> io::Result<Self> {
        (0..100)
            .find_map(|_| Self::reserve(rand::random_range(PORTS)).ok())
            .ok_or_else(|| io::Error::other("no port is free for the shop"))
    }

    fn reserve(number: u16) -> io::Result<Self> {
        let _lock = UdpSocket::bind((Ipv4Addr::LOCALHOST, number))?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, number))?;
        Ok(Self { number, _lock })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_reserved_before_the_shop_binds_it() {
        let port = Port::reserve_any().unwrap();
        let refusal = Port::reserve(port.number).err().map(|error| error.kind());
        assert_eq!(refusal, Some(io::ErrorKind::AddrInUse));
    }
}
