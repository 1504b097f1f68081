//! Reach: checks whether a node can send to an address, and explains the reason if it
//! cannot.
//!
//! A node uses one address family and one interface. If an operator has given an address that the
//! node cannot use, the node reports the problem and the remedy. Without this check, the node would
//! retry forever without success.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use crate::host::host_ip::HostIp;
use crate::host::interfaces::own_addresses;
use crate::host::links::links;
use crate::options::{Host, PeerPlace};

/// Determines from a node's own address which peer addresses the node can reach.
pub(crate) struct Reach {
    here: HostIp,
    /// The other addresses of this host, if the node is bound to loopback. The node can reach these
    /// addresses too. The set is empty if the node is not bound to loopback.
    own: BTreeSet<IpAddr>,
}

impl Reach {
    pub(crate) fn of(here: HostIp) -> Self {
        let loopback = here.ip().is_loopback();
        let own = loopback.then(own_addresses).unwrap_or_default();
        Self { here, own }
    }

    /// Returns the socket address of `place`, or an error if this node cannot use that
    /// address. Returns `None` if `place` has a host name and no IP address.
    pub(crate) fn literal(&self, place: &PeerPlace) -> Option<Result<SocketAddr, String>> {
        let ip = match &place.host {
            Host::Name(_) => return None,
            Host::Address(ip) => *ip,
            Host::LinkLocal { address, interface } => {
                if !self.is_on(interface) {
                    return Some(Err(format!(
                        "{place}: this node is at {}, which is not on interface '{interface}'; \
                         bind it there, or name the peer by another address",
                        self.here
                    )));
                }
                (*address).into()
            }
        };
        let address = SocketAddr::new(ip, place.port);
        Some(match self.why_not(ip) {
            Some(why) => Err(format!("{place}: {why}")),
            None => Ok(address),
        })
    }

    /// Why packets of this node cannot arrive at `ip`; `None` if they can.
    pub(crate) fn why_not(&self, ip: IpAddr) -> Option<String> {
        let here = self.here;
        if ip.is_ipv4() != here.ip().is_ipv4() {
            let (theirs, ours) = if ip.is_ipv4() {
                ("IPv4", "IPv6")
            } else {
                ("IPv6", "IPv4")
            };
            return Some(format!(
                "this node is at {here} and does not speak {theirs}; name an {ours} address of \
                 that peer, or bind this node to an {theirs} one"
            ));
        }
        let beyond = here.ip().is_loopback() && !ip.is_loopback() && !self.own.contains(&ip);
        beyond.then(|| {
            format!(
                "this node is at {here}, which can reach only this host; pass --bind with an \
                 address of this host on that network, or auto"
            )
        })
    }

    fn is_on(&self, interface: &str) -> bool {
        let ours = self.here.interface();
        let links = links().unwrap_or_default();
        let mut named = links.iter().filter(|link| link.is_called(interface));
        ours == 0 || named.any(|link| link.index == ours)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn what_this_node_cannot_send_to_is_told_with_the_remedy() {
        let told = |here: &str, place: &str| {
            let here: IpAddr = here.parse().unwrap();
            let here = HostIp::new(here, 1);
            let place: PeerPlace = place.parse().unwrap();
            Reach::of(here).literal(&place).unwrap()
        };
        let fine = [
            ("10.0.0.7", "10.0.0.8"),
            ("fd00::7", "fd00::8"),
            ("fd00::7", "fe80::8%lo"),
            ("127.0.0.1", "127.0.0.9"),
        ];
        for (here, place) in fine {
            let address = told(here, place).unwrap();
            assert_eq!(address.port(), 7781, "{here} {place}");
        }
        for (here, place, remedy) in [
            ("10.0.0.7", "fd00::8", "name an IPv4 address"),
            ("fd00::7", "10.0.0.8", "name an IPv6 address"),
            ("fe80::7", "fe80::8%nowhere0", "not on interface 'nowhere0'"),
            ("127.0.0.1", "192.0.2.8", "pass --bind"),
        ] {
            let told = told(here, place).unwrap_err();
            assert!(told.contains(remedy) && told.contains(here), "{told}");
        }
    }
}
