//! LAN: sends one packet to every node on the network, by multicast or broadcast.
//!
//! There are two sockets. The receiving socket is bound to the address of the multicast group, or
//! to the broadcast address. All nodes of a host share this address, and the kernel gives each of
//! them a copy of every packet. The sending socket is bound to the address of the interface, so
//! that receivers see the real sender. The receiving socket cannot be used for sending, because it
//! is bound to the group's address. Both sockets select their interface explicitly, so no route is
//! needed.
//!
//! A host can lose its membership in a multicast group. This happens if a network switch does not
//! receive the membership reports of the host, or if the interface goes down. To renew the
//! membership, both sockets are opened again every minute, and after each change of the network. On
//! loopback this is not needed.

use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use tokio::time::{Instant, Sleep, sleep};

use super::provider::{Find, Provider};
use super::receiver::Receiver;
use super::state::Line;
use crate::host::host_ip::{HostIp, without_zone};
use crate::host::interfaces::Interface;

/// The IPv4 multicast group for beacons. It has administrative scope: routers do not forward its
/// packets out of the site.
pub(super) const GROUP_V4: Ipv4Addr = Ipv4Addr::new(239, 255, 77, 91);

/// The IPv6 multicast group for beacons. It is a temporary group with link-local scope.
pub(super) const GROUP_V6: Ipv6Addr = Ipv6Addr::new(0xff12, 0, 0, 0, 0, 0, 0, 0x7791);

const REOPEN_INTERVAL: Duration = Duration::from_secs(60);

/// The size of the socket's receive buffer, in bytes. The buffer must be large, because a hundred
/// nodes on one host may send beacons at the same time.
const RECEIVE_BUFFER_BYTES: usize = 1 << 20;

/// The ways to reach all nodes of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Multicast,
    Broadcast,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Multicast => "multicast",
            Self::Broadcast => "broadcast",
        }
    }

    /// Describes for the user where this kind of provider sends its packets.
    pub(super) fn detail(self, here: HostIp, port: u16) -> String {
        let group = match (self, here.ip()) {
            (Self::Broadcast, _) => "everybody on this network".into(),
            (Self::Multicast, IpAddr::V4(_)) => GROUP_V4.to_string(),
            (Self::Multicast, IpAddr::V6(_)) => GROUP_V6.to_string(),
        };
        format!("{group}, port {port}, at {here}")
    }
}

/// Sends and receives multicast or broadcast packets on one interface.
#[derive(Debug)]
pub(super) struct Lan {
    kind: Kind,
    here: HostIp,
    port: u16,
    /// The open sockets; `None` if they cannot be opened now.
    sockets: Option<Sockets>,
    /// When to open the sockets again; `None` on loopback.
    reopen: Option<Pin<Box<Sleep>>>,
    line: Line,
}

#[derive(Debug)]
struct Sockets {
    hears: Receiver,
    speaks: UdpSocket,
    spoken_from: SocketAddr,
    to: SocketAddr,
}

impl Lan {
    /// Opens the sockets on the interface that has this address. If that fails, the
    /// error is reported, and the node tries again later.
    pub(super) fn open(kind: Kind, here: HostIp, port: u16, line: Line) -> Self {
        let mut lan = Self {
            kind,
            here,
            port,
            sockets: None,
            reopen: (!here.ip().is_loopback()).then(|| Box::pin(sleep(REOPEN_INTERVAL))),
            line,
        };
        lan.reopen();
        lan
    }

    fn reopen(&mut self) {
        // Close the old sockets first, so that the host leaves the multicast group. The kernel then
        // sends a new membership report when the new socket joins the group.
        self.sockets = None;
        match Sockets::open(self.kind, self.here, self.port) {
            Ok(sockets) => {
                self.sockets = Some(sockets);
                self.line.works();
            }
            Err(error) => self.line.fails(error.to_string()),
        }
    }

    fn poll_reopen(&mut self, context: &mut Context<'_>) {
        let mut due = false;
        if let Some(timer) = &mut self.reopen {
            while timer.as_mut().poll(context).is_ready() {
                timer.as_mut().reset(Instant::now() + REOPEN_INTERVAL);
                due = true;
            }
        }
        if due {
            self.reopen();
        }
    }
}

impl Provider for Lan {
    fn announce(&mut self, beacon: &[u8]) {
        let Some(sockets) = &self.sockets else {
            return;
        };
        match sockets.speaks.send_to(beacon, sockets.to) {
            Ok(_) => self.line.works(),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => self
                .line
                .fails(format!("cannot send to {}: {error}", sockets.to)),
        }
    }

    fn network_changed(&mut self) {
        if self.reopen.is_some() {
            self.reopen();
        }
    }

    fn moved(&mut self, here: HostIp) {
        self.here = here;
        self.line.looks_at(self.kind.detail(here, self.port));
        self.reopen();
    }

    fn poll_find(&mut self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<Find> {
        self.poll_reopen(context);
        let Some(sockets) = &mut self.sockets else {
            return Poll::Pending;
        };
        loop {
            let Poll::Ready((length, from)) = sockets.hears.poll_receive(context, buffer) else {
                return Poll::Pending;
            };
            // Ignore packets that this node has sent. Also ignore a packet that fills the buffer,
            // because it is too long for a beacon.
            if from != sockets.spoken_from && length < buffer.len() {
                return Poll::Ready(Find::Beacon {
                    provider: self.kind.name(),
                    from: without_zone(from),
                    length,
                });
            }
        }
    }
}

impl Sockets {
    fn open(kind: Kind, here: HostIp, port: u16) -> io::Result<Self> {
        let unsupported = |text| Err(io::Error::new(io::ErrorKind::Unsupported, text));
        let (hears, speaks, to) = match (kind, here.ip()) {
            (Kind::Multicast, IpAddr::V4(address)) => {
                let to = SocketAddr::from((GROUP_V4, port));
                let hears = hearer(to)?;
                hears.set_multicast_all_v4(false)?;
                hears.join_multicast_v4(&GROUP_V4, &address)?;
                let speaks = speaker(SocketAddr::from((address, 0)))?;
                speaks.set_multicast_if_v4(&address)?;
                speaks.set_multicast_ttl_v4(1)?;
                // With this option, other nodes of this host also receive the packets that this
                // node sends.
                speaks.set_multicast_loop_v4(true)?;
                (hears, speaks, to)
            }
            (Kind::Multicast, IpAddr::V6(address)) if address.is_loopback() => {
                return unsupported("IPv6 multicast does not work on loopback");
            }
            (Kind::Multicast, IpAddr::V6(_)) => {
                let index = Interface::of(here)?.index;
                let to = SocketAddr::V6(SocketAddrV6::new(GROUP_V6, port, 0, index));
                let hears = hearer(to)?;
                hears.set_multicast_all_v6(false)?;
                hears.join_multicast_v6(&GROUP_V6, index)?;
                let speaks = speaker(here.at(0))?;
                speaks.set_multicast_if_v6(index)?;
                speaks.set_multicast_hops_v6(1)?;
                speaks.set_multicast_loop_v6(true)?;
                (hears, speaks, to)
            }
            (Kind::Broadcast, IpAddr::V4(address)) => {
                let Some(everybody) = Interface::of(here)?.broadcast else {
                    return unsupported("this interface has no broadcast address");
                };
                let to = SocketAddr::from((everybody, port));
                let hears = hearer(to)?;
                let speaks = speaker(SocketAddr::from((address, 0)))?;
                speaks.set_broadcast(true)?;
                (hears, speaks, to)
            }
            (Kind::Broadcast, IpAddr::V6(_)) => {
                return unsupported("IPv6 has no broadcast, only multicast");
            }
        };
        let speaks: UdpSocket = speaks.into();
        Ok(Self {
            hears: Receiver::new(hears.into())?,
            spoken_from: speaks.local_addr()?,
            speaks,
            to,
        })
    }
}

/// Opens a socket that receives packets for the multicast or broadcast address `to`. Several nodes
/// on this host can bind the same address.
fn hearer(to: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(to), Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_nonblocking(true)?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(true)?;
    let _ = socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES);
    socket.bind(&to.into())?;
    Ok(socket)
}

fn speaker(from: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(from), Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_nonblocking(true)?;
    socket.bind(&from.into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::super::state::Board;
    use super::*;
    use crate::host::udp;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    fn lan(at: IpAddr, kind: Kind) -> (Lan, Board) {
        let board = Board::default();
        let line = board.add(kind.name(), String::new());
        (Lan::open(kind, at.into(), 17_796, line), board)
    }

    async fn next(lan: &mut Lan) -> Option<usize> {
        let mut buffer = udp::receive_buffer();
        let find = std::future::poll_fn(|context| lan.poll_find(context, &mut buffer));
        match tokio::time::timeout(Duration::from_secs(600), find).await {
            Ok(Find::Beacon { length, .. }) => Some(length),
            _ => None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_group_joined_anew_every_minute_is_still_heard() {
        let ((mut ann, _), (mut bo, _)) = (lan(HERE, Kind::Multicast), lan(HERE, Kind::Multicast));
        assert!(bo.reopen.is_none(), "loopback has no switch");
        bo.reopen = Some(Box::pin(sleep(REOPEN_INTERVAL)));

        assert_eq!(next(&mut bo).await, None, "ten minutes of silence");
        ann.announce(b"ann is here");
        assert_eq!(next(&mut bo).await, Some(11));
    }

    #[tokio::test]
    async fn what_does_not_work_here_says_why() {
        let v6 = "::1".parse().unwrap();
        let gone = "192.0.2.1".parse().unwrap();
        for (interface, kind, why) in [
            (v6, Kind::Multicast, "loopback"),
            (v6, Kind::Broadcast, "IPv6 has no broadcast"),
            (HERE, Kind::Broadcast, "no broadcast address"),
            (gone, Kind::Broadcast, "192.0.2.1"),
        ] {
            let (mut lan, board) = lan(interface, kind);
            lan.announce(b"nobody hears this");
            let error = board.read().remove(0).error.unwrap();
            assert!(error.contains(why), "{error}");
        }
    }
}
