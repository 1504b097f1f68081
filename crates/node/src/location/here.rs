//! Here: the addresses of this machine, and how suitable each of them is for a
//! node.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;

use crate::host::host_ip::HostIp;
use crate::host::links::{Link, empty_bridges, links};

/// An address to which sockets can be bound. Its interface is up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    /// The interface that has the address.
    pub(super) link: Link,
    pub(super) address: IpAddr,
    /// The network mask of an IPv4 address.
    pub(super) netmask: Option<Ipv4Addr>,
    pub(super) rank: Rank,
    /// Whether the interface seems to be local: it connects only to containers or virtual machines
    /// of this host.
    pub(super) inside: bool,
}

/// Ranks addresses by their expected lifetime. A smaller rank means a longer lifetime.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Stable,
    /// A temporary address for privacy, which is replaced within a day (RFC 8981).
    Temporary,
    /// A deprecated address, which expires soon. It must not be used for new connections
    /// (RFC 4862, section 5.5.4).
    Deprecated,
    /// A self-assigned address (RFC 3927). The machine stops using such an address when the network
    /// assigns a regular address.
    LinkLocal,
}

impl Candidate {
    /// The address with its interface.
    pub(super) fn ip(&self) -> HostIp {
        HostIp::new(self.address, self.link.index)
    }

    /// Whether `address` is a broadcast address of this candidate's network. The broadcast address
    /// is the last address of the network. Some hosts also use the first address for broadcasts, as
    /// old standards allowed. So the result is `true` for both addresses.
    pub(super) fn is_for_all(&self, address: IpAddr) -> bool {
        let (IpAddr::V4(own), IpAddr::V4(it)) = (self.address, address) else {
            return false;
        };
        let mask = self.netmask.map_or(u32::MAX, Ipv4Addr::to_bits);
        let same = own.to_bits() & mask == it.to_bits() & mask;
        let host = it.to_bits() & !mask;
        same && mask.count_zeros() > 1 && (host == 0 || host == !mask)
    }

    /// How suitable this address is for a node. Smaller values are better. IPv4 is preferred,
    /// because other nodes must be able to reach this node. Their configuration often contains only
    /// IPv4 addresses.
    pub(super) fn worth(&self) -> (bool, bool, bool, Rank) {
        let made_up = self.rank == Rank::LinkLocal;
        (self.inside, made_up, self.address.is_ipv6(), self.rank)
    }

    /// Whether this address can be selected automatically. Link-local IPv6 addresses are excluded,
    /// because every interface gets one as soon as it is up. If a node selected such an address,
    /// the node would keep it even after a better address appeared.
    pub(super) fn usable(&self) -> bool {
        !matches!(self.address, IpAddr::V6(v6) if v6.is_unicast_link_local())
    }
}

/// All addresses of interfaces that are up. An address is left out if the kernel is still checking
/// it for duplicates (duplicate address detection).
///
/// # Errors
/// If the operating system cannot list the addresses.
pub(super) fn candidates() -> io::Result<Vec<Candidate>> {
    // Without `/proc`, all addresses count as stable. That is correct for most addresses.
    let flags = ipv6_flags(&std::fs::read_to_string("/proc/net/if_inet6").unwrap_or_default());
    // If the interfaces cannot be listed, continue without the list. The list only adds details.
    // For example, it has alternative interface names, and it shows which bridges are empty.
    let links = links().unwrap_or_default();
    let empty = empty_bridges(&links);
    let ways_out = [ANYWHERE_V4, ANYWHERE_V6].map(source_toward);
    let up = getifaddrs()?.filter(|entry| entry.flags.contains(InterfaceFlags::IFF_UP));
    let candidates = up.filter_map(|entry| {
        let storage = entry.address?;
        let v4 = storage.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
        let v6 = || storage.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip()));
        let address = v4.or_else(v6)?;
        let rank = match address {
            IpAddr::V4(v4) if v4.is_link_local() => Rank::LinkLocal,
            IpAddr::V4(_) => Rank::Stable,
            IpAddr::V6(v6) => rank(flags.get(&v6).copied().unwrap_or(0))?,
        };
        // `interface_name` can be the label of an IPv4 address, such as `eth0:1`. The part before
        // the colon is the name of the interface.
        let device = entry.interface_name.split(':').next().unwrap_or_default();
        let link = links.iter().find(|link| link.name == device);
        let link = link.cloned().unwrap_or_else(|| Link {
            name: device.into(),
            ..Link::default()
        });
        let way_out = ways_out.iter().flatten().any(|ip| ip.ip() == address);
        Some(Candidate {
            inside: !way_out && (empty.contains(&link.index) || is_for_guests(&link.name)),
            address,
            netmask: entry
                .netmask
                .and_then(|mask| Some(mask.as_sockaddr_in()?.ip())),
            rank,
            link,
        })
    });
    Ok(candidates.collect())
}

/// An IPv4 and an IPv6 destination, used to find the source address of the default route. Both
/// addresses are reserved for documentation (RFC 5737, RFC 3849), so normally only the default
/// route matches them.
const ANYWHERE_V4: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 9);
const ANYWHERE_V6: SocketAddr = SocketAddr::new(
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
    9,
);

/// Whether `name` looks like the name of an interface for local containers or virtual machines.
fn is_for_guests(name: &str) -> bool {
    const NAMES: [&str; 16] = [
        "cali",
        "cilium",
        "cni",
        "docker",
        "flannel",
        "incusbr",
        "kube-",
        "lxcbr",
        "lxdbr",
        "nodelocaldns",
        "podman",
        "vboxnet",
        "veth",
        "virbr",
        "vmnet",
        "weave",
    ];
    // The name of a Docker bridge is `br-` followed by twelve hex digits of the network's id.
    let of_docker = |id: &str| id.len() == 12 && id.bytes().all(|b| b.is_ascii_hexdigit());
    NAMES.iter().any(|prefix| name.starts_with(prefix))
        || name.strip_prefix("br-").is_some_and(of_docker)
}

/// Returns the rank of an IPv6 address with these flags (see `linux/if_addr.h`). Returns `None` if
/// no socket can be bound to the address yet.
fn rank(flags: u8) -> Option<Rank> {
    const TEMPORARY: u8 = 0x01;
    const OPTIMISTIC: u8 = 0x04;
    const DAD_FAILED: u8 = 0x08;
    const DEPRECATED: u8 = 0x20;
    const TENTATIVE: u8 = 0x40;
    match flags {
        _ if flags & DAD_FAILED != 0 => None,
        _ if flags & TENTATIVE != 0 && flags & OPTIMISTIC == 0 => None,
        _ if flags & DEPRECATED != 0 => Some(Rank::Deprecated),
        _ if flags & TEMPORARY != 0 => Some(Rank::Temporary),
        _ => Some(Rank::Stable),
    }
}

/// Reads the flags of each address from `/proc/net/if_inet6`. Its columns are:
/// address, index, prefix length, scope, flags (hexadecimal), interface.
fn ipv6_flags(table: &str) -> BTreeMap<Ipv6Addr, u8> {
    let line = |line: &str| {
        let mut fields = line.split_ascii_whitespace();
        let address = u128::from_str_radix(fields.next()?, 16).ok()?;
        let flags = u8::from_str_radix(fields.nth(3)?, 16).ok()?;
        Some((Ipv6Addr::from(address), flags))
    };
    table.lines().filter_map(line).collect()
}

/// The source address that the kernel would use to reach `peer`. Nothing is sent.
pub(super) fn source_toward(peer: SocketAddr) -> Option<HostIp> {
    let any: IpAddr = match peer {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(peer).ok()?;
    Some(socket.local_addr().ok()?.into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn this_machine_has_a_loopback_address_and_sends_from_it_to_itself() {
        let here = candidates().unwrap();
        assert!(here.iter().any(|candidate| candidate.address.is_loopback()));
        let itself = "127.0.0.1:9".parse().unwrap();
        let source = source_toward(itself).unwrap();
        assert_eq!(source.ip(), "127.0.0.1".parse::<IpAddr>().unwrap());
    }

    #[test]
    fn interfaces_for_guests_are_known_by_their_names() {
        for name in [
            "docker0",
            "docker_gwbridge",
            "br-0123456789ab",
            "virbr0",
            "veth1a2b3c4",
            "cni0",
        ] {
            assert!(is_for_guests(name), "{name}");
        }
        for name in [
            "eth0",
            "br0",
            "br-lan",
            "vmbr0",
            "bond0",
            "wg0",
            "tailscale0",
        ] {
            assert!(!is_for_guests(name), "{name}");
        }
    }

    #[test]
    fn what_the_kernel_says_of_an_ipv6_address_ranks_it() {
        let table = "\
            fd770000000000000000000000000007 02 40 00 80     eth0\n\
            fd770000000000001111222233334444 02 40 00 01     eth0\n\
            fd770000000000000000000000000008 02 40 00 a0     eth0\n\
            fd770000000000000000000000000009 02 40 00 c0     eth0\n\
            garbage\n";
        let flags = ipv6_flags(table);
        let rank = |text: &str| rank(flags[&text.parse().unwrap()]);
        assert_eq!(rank("fd77::7"), Some(Rank::Stable));
        assert_eq!(rank("fd77::1111:2222:3333:4444"), Some(Rank::Temporary));
        assert_eq!(rank("fd77::8"), Some(Rank::Deprecated));
        assert_eq!(rank("fd77::9"), None, "tentative");
        assert_eq!(flags.len(), 4);
    }
}
