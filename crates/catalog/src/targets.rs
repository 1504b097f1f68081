//! Targets: the addresses at which a client may aim a check.
//!
//! A node sends the check, so without a limit any writer could make it probe its whole network, or
//! the metadata service of a cloud.

use std::net::{IpAddr, SocketAddr};

/// A subnet, such as `10.0.0.0/8`.
pub type Subnet = ipnet::IpNet;

/// Which addresses checks may reach, besides those of this host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Targets {
    /// The subnets that are allowed.
    pub subnets: Vec<Subnet>,
    /// The ports of this node. They trust a caller on this host, so they are refused.
    pub own_ports: Vec<u16>,
}

/// Why a check may not reach an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Forbidden {
    /// It is link-local or multicast.
    #[error("{0} is a link-local or multicast address, which no check may reach")]
    Special(IpAddr),
    /// It is a port of the node itself.
    #[error("{0} is a port of the node itself, which no check may reach")]
    OwnPort(SocketAddr),
    /// It is neither on this host nor in an allowed subnet.
    #[error(
        "{0} is not on the node's host: register at the node there, or add its subnet to --check-subnets"
    )]
    Elsewhere(IpAddr),
}

impl Targets {
    /// Decides about an address. `is_own` tells whether an interface of this host has it.
    ///
    /// # Errors
    /// [`Forbidden`].
    pub fn allow(
        &self,
        to: SocketAddr,
        is_own: impl FnOnce(IpAddr) -> bool,
    ) -> Result<(), Forbidden> {
        let ip = to.ip().to_canonical();
        let is_link_local = match ip {
            IpAddr::V4(ip) => ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_unicast_link_local(),
        };
        if is_link_local || ip.is_multicast() {
            return Err(Forbidden::Special(ip));
        }
        let is_here = ip.is_loopback() || ip.is_unspecified() || is_own(ip);
        if is_here && self.own_ports.contains(&to.port()) {
            return Err(Forbidden::OwnPort(to));
        }
        let is_allowed = is_here || self.subnets.iter().any(|subnet| subnet.contains(&ip));
        is_allowed.then_some(()).ok_or(Forbidden::Elsewhere(ip))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_this_host_and_the_named_subnets_are_allowed() {
        let targets = Targets {
            subnets: ["10.1.0.0/16", "169.254.0.0/16"]
                .map(|it| it.parse().unwrap())
                .into(),
            own_ports: vec![7777],
        };
        let allows = |to: &str| {
            targets
                .allow(to.parse().unwrap(), |ip| ip.to_string() == "10.9.0.1")
                .is_ok()
        };
        for to in ["127.0.0.1:80", "[::1]:80", "10.9.0.1:80", "10.1.2.3:7777"] {
            assert!(allows(to), "{to}");
        }
        for to in [
            "10.9.0.2:80",
            "169.254.1.1:80",
            "[::ffff:169.254.1.1]:80",
            "[fe80::1]:80",
            "224.0.0.1:80",
            "127.0.0.2:7777",
            "0.0.0.0:7777",
            "[::ffff:127.0.0.1]:7777",
            "10.9.0.1:7777",
        ] {
            assert!(!allows(to), "{to}");
        }
    }
}
