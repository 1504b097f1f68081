//! Interfaces: the addresses of this host, and notifications when they change.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{AsRawFd, OwnedFd};

use dui_core::diagnosis::Network;
use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::if_nametoindex;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, socket,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::host::host_ip::HostIp;
use crate::host::udp;

/// RTMGRP_LINK, RTMGRP_IPV4_IFADDR and RTMGRP_IPV6_IFADDR of rtnetlink(7).
const GROUPS: u32 = 0x1 | 0x10 | 0x100;

/// A network interface that has an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Interface {
    /// The kernel's index for the interface.
    pub(crate) index: u32,
    /// The broadcast address of the interface's IPv4 network. The value is `None` on loopback.
    pub(crate) broadcast: Option<Ipv4Addr>,
    /// The length of the network's prefix in bits.
    prefix: Option<u32>,
}

impl Interface {
    /// Finds the interface to which `address` is currently assigned.
    ///
    /// # Errors
    /// If no interface has this address, or the operating system cannot list the interfaces.
    pub(crate) fn of(address: HostIp) -> io::Result<Self> {
        let (address, interface) = (address.ip(), address.interface());
        for entry in getifaddrs()? {
            let Some(storage) = entry.address else {
                continue;
            };
            let v4 = storage.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
            let v6 = storage.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip()));
            if v4.or(v6) != Some(address) {
                continue;
            }
            let index = if_nametoindex(entry.interface_name.as_str())?;
            if interface != 0 && interface != index {
                continue;
            }
            let broadcast = entry.broadcast.filter(|_| !address.is_loopback());
            return Ok(Self {
                index,
                broadcast: broadcast.and_then(|to| Some(to.as_sockaddr_in()?.ip())),
                prefix: entry.netmask.and_then(|mask| {
                    let v4 = mask.as_sockaddr_in();
                    let v6 = mask.as_sockaddr_in6();
                    v4.map(|mask| mask.ip().to_bits().leading_ones())
                        .or(v6.map(|mask| mask.ip().to_bits().leading_ones()))
                }),
            });
        }
        Err(io::Error::new(
            io::ErrorKind::AddrNotAvailable,
            format!("no interface has the address {address}"),
        ))
    }

    /// The network of `address`, which must be an address of this interface.
    pub(crate) fn network(self, address: IpAddr) -> Option<Network> {
        let prefix = self.prefix?;
        Some(Network { address, prefix })
    }
}

/// All addresses of this machine, including the addresses of interfaces that are down.
pub fn own_addresses() -> BTreeSet<IpAddr> {
    let entries = getifaddrs().into_iter().flatten();
    let address = |entry: InterfaceAddress| {
        let storage = entry.address?;
        let v4 = storage.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
        v4.or(storage.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip())))
    };
    entries.filter_map(address).collect()
}

/// The link-local IPv6 address of an interface. `interface` is its name or its index.
pub(crate) fn link_local_on(interface: &str) -> Option<HostIp> {
    getifaddrs().ok()?.find_map(|entry| {
        let ip = entry.address?.as_sockaddr_in6()?.ip();
        let index = if_nametoindex(entry.interface_name.as_str()).ok()?;
        let named = entry.interface_name == interface || interface.parse() == Ok(index);
        (named && ip.is_unicast_link_local()).then(|| HostIp::new(ip.into(), index))
    })
}

/// Reports when the kernel adds or removes an interface or an address.
#[derive(Debug)]
pub(crate) struct Watch {
    netlink: AsyncFd<OwnedFd>,
}

impl Watch {
    /// Begins to listen for notifications from the kernel.
    ///
    /// # Errors
    /// If the netlink socket cannot be opened.
    pub(crate) fn new() -> io::Result<Self> {
        let netlink = socket(
            AddressFamily::Netlink,
            SockType::Raw,
            SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC,
            SockProtocol::NetlinkRoute,
        )?;
        bind(netlink.as_raw_fd(), &NetlinkAddr::new(0, GROUPS))?;
        Ok(Self {
            netlink: udp::watched(netlink, Interest::READABLE)?,
        })
    }

    /// Waits until an interface or an address has changed since the last call. The result does not
    /// say what has changed. Safe to cancel.
    pub(crate) async fn changed(&self) {
        loop {
            let Ok(mut ready) = self.netlink.readable().await else {
                // This error means that the runtime is shutting down, so there will be no more
                // notifications.
                return std::future::pending().await;
            };
            let mut any = false;
            let mut buffer = [0; 4_096];
            loop {
                match recv(self.netlink.as_raw_fd(), &mut buffer, MsgFlags::empty()) {
                    Ok(_) | Err(nix::errno::Errno::ENOBUFS) => any = true,
                    Err(nix::errno::Errno::EINTR) => {}
                    Err(_) => break,
                }
            }
            ready.clear_ready();
            if any {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn loopback_has_an_index_and_no_broadcast() {
        let here = IpAddr::V4(Ipv4Addr::LOCALHOST);
        assert!(own_addresses().contains(&here));
        let lo = Interface::of(here.into()).unwrap();
        assert!(lo.index > 0);
        assert_eq!(lo.broadcast, None);
        let gone: IpAddr = "192.0.2.1".parse().unwrap();
        let nowhere = Interface::of(gone.into()).unwrap_err();
        assert!(nowhere.to_string().contains("192.0.2.1"));
    }
}
