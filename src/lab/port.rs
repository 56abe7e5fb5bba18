//! Keeps the lab's servers away from the ports that other programs use.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use super::Variable;
use crate::program;
use crate::server::USUAL_PORTS;

/// These are below the ports of outgoing connections, so none is taken before a server binds it.
/// They are above those of the lab's Erlang nodes.
const PORTS: std::ops::Range<u16> = 25_000..32_000;

/// A TCP port that no other lab on this machine takes until this is dropped.
///
/// The port itself is unbound while a server is set up or restarted. A lab that chose it in that
/// time would send its requests to the wrong server.
#[derive(Debug)]
pub struct Port {
    pub number: u16,
    /// The UDP port with the same number is the lock, and leaves the TCP port to the server.
    _lock: UdpSocket,
}

impl Port {
    pub fn reserve_any() -> io::Result<Self> {
        (0..100)
            .map(|_| rand::random_range(PORTS))
            .filter(|number| USUAL_PORTS.iter().all(|(_, usual)| usual != number))
            .find_map(|number| Self::reserve(number).ok())
            .ok_or_else(|| io::Error::other("no port is free"))
    }

    fn reserve(number: u16) -> io::Result<Self> {
        let _lock = UdpSocket::bind((Ipv4Addr::LOCALHOST, number))?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, number))?;
        Ok(Self { number, _lock })
    }
}

/// The replacements for the usual ports on which another program listens on all addresses.
///
/// All nodes and proxies of a lab share them, so that they still differ only in their IP addresses.
#[derive(Debug)]
pub(super) struct Ports(BTreeMap<u16, Port>);

impl Ports {
    /// Tests each usual port by binding it at `unused`, which sends nothing to its owner.
    ///
    /// A program that uses this library keeps the usual ports, because it knows a node only by
    /// `ServerKind::port`, and would send its requests to that owner.
    pub(super) fn choose(unused: Ipv4Addr) -> io::Result<Self> {
        let mut replacements = BTreeMap::new();
        for (_, usual) in USUAL_PORTS {
            if program::path().is_some() && TcpListener::bind((unused, usual)).is_err() {
                replacements.insert(usual, Port::reserve_any()?);
            }
        }
        Ok(Self(replacements))
    }

    pub(super) fn get(&self, usual: u16) -> u16 {
        self.0.get(&usual).map_or(usual, |port| port.number)
    }

    pub(super) fn variables(&self) -> impl Iterator<Item = Variable> {
        USUAL_PORTS
            .iter()
            .map(|&(name, usual)| (name, self.get(usual).to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_reserved_before_its_server_binds_it() {
        let port = Port::reserve_any().unwrap();
        let refusal = Port::reserve(port.number).err().map(|error| error.kind());
        assert_eq!(refusal, Some(io::ErrorKind::AddrInUse));
    }
}
