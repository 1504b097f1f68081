//! Host IP: an address of this machine, with its interface.
//!
//! A link-local address such as `fe80::1` can exist on each interface of a host. So a socket with
//! such an address also needs the index of the interface (the zone of RFC 4007). This index has no
//! meaning on other hosts, so packets and member lists do not contain it. A node uses only one
//! interface, and reaches all link-local peers through that interface. The node adds the index of
//! that interface to each link-local address that it passes to a socket. The node removes the index
//! from each address that a socket returns.

use std::fmt;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, SocketAddrV6, UdpSocket};

/// An IP address of this machine, with its interface.
#[derive(Clone, Copy, Debug)]
pub struct HostIp {
    ip: IpAddr,
    /// The index of the interface. The value is 0 if the index is unknown and not needed.
    interface: u32,
}

impl HostIp {
    pub(crate) fn new(ip: IpAddr, interface: u32) -> Self {
        Self { ip, interface }
    }

    /// The address without its interface. This form is advertised to other nodes.
    pub fn ip(self) -> IpAddr {
        self.ip
    }

    /// Whether no socket can be bound to the address now: the machine lacks it, or it is tentative.
    #[doc(hidden)]
    pub fn is_absent(self) -> bool {
        UdpSocket::bind(self.at(0)).is_err_and(|it| it.kind() == ErrorKind::AddrNotAvailable)
    }

    pub(crate) fn interface(self) -> u32 {
        self.interface
    }

    /// Combines this IP address with `port`, in the form needed to bind a socket.
    pub(crate) fn at(self, port: u16) -> SocketAddr {
        self.toward(SocketAddr::new(self.ip, port))
    }

    /// Returns the address of `peer` in the form that a local socket needs: a link-local address
    /// gets the index of our interface.
    pub(crate) fn toward(self, peer: SocketAddr) -> SocketAddr {
        match peer {
            SocketAddr::V6(to) if to.ip().is_unicast_link_local() => {
                SocketAddrV6::new(*to.ip(), to.port(), 0, self.interface).into()
            }
            other => other,
        }
    }
}

/// Removes the interface index from the sender address of a packet or a connection. Member lists
/// store addresses without this index.
pub(crate) fn without_zone(from: SocketAddr) -> SocketAddr {
    SocketAddr::new(from.ip(), from.port())
}

/// Two addresses are equal if a socket can use one in place of the other.
impl PartialEq for HostIp {
    fn eq(&self, other: &Self) -> bool {
        self.at(0) == other.at(0)
    }
}

impl Eq for HostIp {}

impl From<IpAddr> for HostIp {
    fn from(ip: IpAddr) -> Self {
        Self::new(ip, 0)
    }
}

impl From<SocketAddr> for HostIp {
    fn from(bound: SocketAddr) -> Self {
        match bound {
            SocketAddr::V4(at) => Self::new((*at.ip()).into(), 0),
            SocketAddr::V6(at) => Self::new((*at.ip()).into(), at.scope_id()),
        }
    }
}

/// Formats the address as `10.0.0.7` or `fe80::1%2`. The number after `%` is the interface index.
impl fmt::Display for HostIp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.at(0) {
            SocketAddr::V6(at) if at.scope_id() != 0 => write!(f, "{}%{}", self.ip, at.scope_id()),
            _ => write!(f, "{}", self.ip),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_link_local_addresses_have_a_zone() {
        let at = |text: &str, interface| HostIp::new(text.parse().unwrap(), interface);
        let (local, global) = (at("fe80::1", 2), at("fd00::1", 2));
        assert_eq!(local.to_string(), "fe80::1%2");
        assert_eq!(global.to_string(), "fd00::1");
        assert_ne!(local, at("fe80::1", 3));
        assert_eq!(global, at("fd00::1", 3));
        assert_eq!(HostIp::from(local.at(7)), local);

        let peer = "[fe80::2]:7781".parse().unwrap();
        assert_eq!(global.toward(peer).to_string(), "[fe80::2%2]:7781");
        assert_eq!(without_zone(global.toward(peer)), peer);
        let elsewhere = "[fd00::2]:7781".parse().unwrap();
        assert_eq!(local.toward(elsewhere), elsewhere);
    }
}
