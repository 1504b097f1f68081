//! Place: the forms in which an operator can specify a node's address.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use dui_core::diagnosis::Network;

use crate::host::host_ip::HostIp;

/// The maximum length of a host name, in bytes (RFC 1035, section 2.3.4).
const NAME_BYTES_MAX: usize = 253;

/// The maximum length of an interface name in bytes: `ALTIFNAMSIZ` from `linux/if.h` without the
/// terminating NUL.
const INTERFACE_BYTES_MAX: usize = 127;

/// An address, or something from which the node can find its address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// A fixed address.
    Address(IpAddr),
    /// A fixed link-local address with its interface, such as `fe80::1%eth0`. The node can reach
    /// other nodes only through this interface.
    LinkLocal {
        /// The address, from fe80::/10.
        address: Ipv6Addr,
        /// A name of the interface, or its index.
        interface: String,
    },
    /// The address that this machine has in this network, such as `10.77.0.0/24`. If that address
    /// changes, the node switches to the new address.
    Subnet(Network),
    /// The address of the interface with this name. If that address changes, the node switches to
    /// the new address. For `--advertise`, the string can also be a host name, which the node
    /// resolves periodically.
    Named(String),
    /// The address that the rules of [`Options::locate`](crate::Options::locate) select. If the
    /// rules later select another address, the node switches to that address.
    Auto,
}

/// The string is not a valid [`Place`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "'{0}' is not a valid address: give an IP address, a subnet such as 10.77.0.0/24, an \
     interface name, a host name, or auto"
)]
pub struct NoPlace(String);

impl FromStr for Place {
    type Err = NoPlace;

    fn from_str(text: &str) -> Result<Self, NoPlace> {
        let bare = text
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        if let Ok(address) = bare.unwrap_or(text).parse::<IpAddr>() {
            // `to_canonical` converts an IPv4-mapped IPv6 address to the plain IPv4 address.
            return Ok(Self::Address(address.to_canonical()));
        }
        if let Some((address, interface)) = link_local(bare.unwrap_or(text)) {
            return Ok(Self::LinkLocal { address, interface });
        }
        let strange = |c: char| "/:%[]".contains(c) || c.is_whitespace() || c.is_control();
        // Refuse a name that has only digits and dots, because it is probably a mistyped IP
        // address.
        let digits = text.bytes().all(|b| b.is_ascii_digit() || b == b'.');
        let name = (1..=NAME_BYTES_MAX).contains(&text.len()) && !text.contains(strange) && !digits;
        match text {
            "auto" => Ok(Self::Auto),
            _ if name => Ok(Self::Named(text.into())),
            _ => subnet(text)
                .map(Self::Subnet)
                .ok_or_else(|| NoPlace(text.chars().take(NAME_BYTES_MAX).collect())),
        }
    }
}

/// Reads a link-local address and its interface, such as `fe80::1%eth0`.
pub(crate) fn link_local(text: &str) -> Option<(Ipv6Addr, String)> {
    let (address, interface) = text.split_once('%')?;
    let address: Ipv6Addr = address.parse().ok()?;
    let strange = |c: char| "/:%[]".contains(c) || c.is_whitespace() || c.is_control();
    let name = (1..=INTERFACE_BYTES_MAX).contains(&interface.len()) && !interface.contains(strange);
    (name && address.is_unicast_link_local()).then(|| (address, interface.into()))
}

/// Reads a network, such as `10.77.0.0/24`. The host bits of the address are ignored.
fn subnet(text: &str) -> Option<Network> {
    let (address, prefix) = text.split_once('/')?;
    let address: IpAddr = address.parse().ok()?;
    let prefix: u32 = prefix.parse().ok()?;
    let bits = if address.is_ipv4() { 32 } else { 128 };
    let plain = address.to_canonical() == address;
    (plain && prefix <= bits).then_some(Network { address, prefix })
}

impl From<IpAddr> for Place {
    fn from(address: IpAddr) -> Self {
        Self::Address(address)
    }
}

impl From<HostIp> for Place {
    fn from(at: HostIp) -> Self {
        match at.ip() {
            IpAddr::V6(address) if address.is_unicast_link_local() => Self::LinkLocal {
                address,
                interface: at.interface().to_string(),
            },
            ip => Self::Address(ip),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => write!(f, "{address}"),
            Self::LinkLocal { address, interface } => write!(f, "{address}%{interface}"),
            Self::Subnet(Network { address, prefix }) => write!(f, "{address}/{prefix}"),
            Self::Named(name) => f.write_str(name),
            Self::Auto => f.write_str("auto"),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_place_is_an_address_a_subnet_a_name_or_auto() {
        assert_eq!("auto".parse(), Ok(Place::Auto));
        assert_eq!("eth0".parse(), Ok(Place::Named("eth0".into())));
        let host = "db-1.example.org";
        assert_eq!(host.parse(), Ok(Place::Named(host.into())));
        assert!(matches!("::1".parse(), Ok(Place::Address(_))));
        assert_eq!("[::1]".parse::<Place>(), "::1".parse());
        assert_eq!("::ffff:10.0.0.7".parse::<Place>(), "10.0.0.7".parse());
        for text in [
            "10.77.0.0/24",
            "fd00::/64",
            "0.0.0.0/0",
            "fe80::1%eth0",
            "fe80::1%2",
        ] {
            let place: Place = text.parse().unwrap();
            assert!(matches!(place, Place::Subnet(_) | Place::LinkLocal { .. }));
            assert_eq!(place.to_string(), text);
        }
        for bad in [
            "",
            "10.0.0.1:7781",
            "10.0.0",
            "a/b",
            "a b",
            &"x".repeat(254),
            "10.77.0.0/33",
            "10.77.0.0/",
            "/24",
            "fe80::1%",
            "fe80::1%a/b",
            "fd00::1%eth0",
            "10.0.0.1%eth0",
            "[fd00::1",
        ] {
            assert!(bad.parse::<Place>().is_err(), "{bad}");
        }
    }
}
