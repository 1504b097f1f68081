//! Peer socket: sends and receives packets, and reads error reports about them.
//!
//! If the send buffer is full, the packet is dropped. The protocol tolerates the loss of any
//! packet. The node does not wait until the socket is writable, because waiting for that event
//! would wake the node after each sent packet.
//!
//! With `IP_RECVERR`, the kernel stores the ICMP errors for a socket. The error *port unreachable*
//! can show that no process uses the port any more. The node uses this error only if it comes from
//! the host to which the packet was sent. All other errors are ignored, because they concern the
//! route: for example, they come from a router or a firewall. The sender address of an ICMP message
//! can be forged. But the message quotes a part of the original packet. This module passes the
//! quoted bytes to the core, which checks that this node really sent that packet.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::{AsRawFd, RawFd};

use nix::sys::socket::{
    ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::host::host_ip::{HostIp, without_zone};

/// The size limit for a received packet, in bytes. Nodes never send larger packets.
pub(crate) const PACKET_BYTES_MAX: usize = 1_500;

/// An ICMP error contains a copy of the packet that caused the error. This is the maximum number of
/// bytes that are read from the copy. Only the packet's header is needed, and the header has at
/// most 24 bytes.
const QUOTED_BYTES_MAX: usize = 64;

/// The maximum number of attempts to send a packet. Several attempts can be needed, because a send
/// call can fail with the error of an earlier packet. In that case, the new packet was not sent.
const SENDS_MAX: usize = 8;

/// A buffer for [`PeerSocket::receive`]. The buffer is one byte larger than the largest valid
/// packet, so that oversized packets can be detected.
pub(crate) fn receive_buffer() -> Box<[u8]> {
    vec![0; PACKET_BYTES_MAX + 1].into_boxed_slice()
}

/// Registers a non-blocking socket with the tokio runtime. Only the events in `interest` are
/// watched.
///
/// # Errors
/// If there is no tokio runtime.
#[expect(
    deprecated,
    reason = "its successor asks for a promise about types whose descriptor may change; those of \
              std own theirs and keep it"
)]
pub(crate) fn watched<T: AsRawFd>(socket: T, interest: Interest) -> io::Result<AsyncFd<T>> {
    AsyncFd::with_interest(socket, interest)
}

/// The result of reading from a queue of the kernel.
#[derive(Debug)]
pub(crate) enum Look<T> {
    Found(T),
    /// An item was read and discarded, for example an oversized packet. If the caller limits the
    /// number of reads in a loop, discarded items must count towards that limit. Otherwise, the
    /// loop might never end.
    Useless,
    Empty,
}

/// A packet was sent to a port, and the destination host has reported that no process uses this
/// port.
#[derive(Debug)]
pub(crate) struct PortUnreachable {
    /// The address to which the packet was sent. The report comes from the same
    /// host.
    pub(crate) peer: SocketAddr,
    quoted: [u8; QUOTED_BYTES_MAX],
    quoted_bytes: usize,
}

impl PortUnreachable {
    /// The first bytes of the original packet, as quoted in the ICMP error.
    pub(crate) fn quoted(&self) -> &[u8] {
        &self.quoted[..self.quoted_bytes]
    }
}

/// The UDP socket of a node. The socket is unconnected, so it can exchange packets with any peer.
#[derive(Debug)]
pub(crate) struct PeerSocket {
    socket: UdpSocket,
    here: HostIp,
}

impl AsRawFd for PeerSocket {
    fn as_raw_fd(&self) -> RawFd {
        self.socket.as_raw_fd()
    }
}

impl PeerSocket {
    /// Wraps `socket`, which must be non-blocking and bound to `here`.
    ///
    /// # Errors
    /// If the kernel does not support `IP_RECVERR`.
    pub(crate) fn new(socket: UdpSocket, here: HostIp) -> io::Result<Self> {
        if socket.local_addr()?.is_ipv4() {
            setsockopt(&socket, sockopt::Ipv4RecvErr, &true)?;
        } else {
            setsockopt(&socket, sockopt::Ipv6RecvErr, &true)?;
        }
        Ok(Self { socket, here })
    }

    /// Sends a packet, or drops it if the kernel cannot accept it now. Returns
    /// `false` if the firewall of this host blocks the packet.
    pub(crate) fn send(&self, to: SocketAddr, bytes: &[u8]) -> bool {
        let to = self.here.toward(to);
        for _ in 0..SENDS_MAX {
            let Err(error) = self.socket.send_to(bytes, to) else {
                return true;
            };
            tracing::trace!(target: "dui", event = "packet_not_sent", %to, %error);
            match error.kind() {
                io::ErrorKind::WouldBlock | io::ErrorKind::InvalidInput => return true,
                io::ErrorKind::PermissionDenied => return false,
                // Most likely, this error belongs to an earlier packet, possibly for another peer.
                // So try again to send the current packet. Errors of several earlier packets may
                // arrive, and each of them can make one attempt fail.
                _ => {}
            }
        }
        true
    }

    /// The length and the sender of the next packet. Returns `Useless` for a packet that is too
    /// long. Also returns `Useless` if the receive call fails. Such an error is about a packet that
    /// this node sent earlier, and does not mean that the socket is broken.
    pub(crate) fn receive(&self, buffer: &mut [u8]) -> Look<(usize, SocketAddr)> {
        match self.socket.recv_from(buffer) {
            Ok((length, from)) if length <= PACKET_BYTES_MAX => {
                Look::Found((length, without_zone(from)))
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Look::Empty,
            Ok(_) | Err(_) => Look::Useless,
        }
    }

    /// Reads the next error report. Returns the report if it is an ICMP *port unreachable* error.
    /// Returns `Useless` for any other report.
    pub(crate) fn refusal(&self) -> Look<PortUnreachable> {
        match self.next_error() {
            Ok(Some(refusal)) => Look::Found(refusal),
            Ok(None) => Look::Useless,
            Err(_) => Look::Empty,
        }
    }

    /// Reads one report from the error queue. Returns the report only if it is a *port unreachable*
    /// error from the host to which the packet was sent. Otherwise, returns `None`.
    fn next_error(&self) -> nix::Result<Option<PortUnreachable>> {
        let mut quoted = [0; QUOTED_BYTES_MAX];
        let mut iov = [IoSliceMut::new(&mut quoted)];
        let mut control = [0; 256];
        let message = recvmsg::<SockaddrStorage>(
            self.socket.as_raw_fd(),
            &mut iov,
            Some(&mut control),
            MsgFlags::MSG_ERRQUEUE | MsgFlags::MSG_DONTWAIT,
        )?;
        let Some(destination) = message.address.as_ref().and_then(socket_address) else {
            return Ok(None);
        };
        let refused = message.cmsgs()?.any(|control| match control {
            ControlMessageOwned::Ipv4RecvErr(error, Some(offender)) => {
                let offender = Ipv4Addr::from(u32::from_be(offender.sin_addr.s_addr));
                icmp::is_port_unreachable(error.ee_origin, error.ee_type, error.ee_code)
                    && destination.ip() == IpAddr::V4(offender)
            }
            ControlMessageOwned::Ipv6RecvErr(error, Some(offender)) => {
                let offender = Ipv6Addr::from(offender.sin6_addr.s6_addr);
                icmp::is_port_unreachable(error.ee_origin, error.ee_type, error.ee_code)
                    && destination.ip() == IpAddr::V6(offender)
            }
            _ => false,
        });
        let quoted_bytes = message.bytes.min(QUOTED_BYTES_MAX);
        Ok(refused.then_some(PortUnreachable {
            peer: destination,
            quoted,
            quoted_bytes,
        }))
    }
}

fn socket_address(address: &SockaddrStorage) -> Option<SocketAddr> {
    match (address.as_sockaddr_in(), address.as_sockaddr_in6()) {
        (Some(v4), _) => Some(SocketAddr::new(v4.ip().into(), v4.port())),
        (_, Some(v6)) => Some(SocketAddr::new(v6.ip().into(), v6.port())),
        _ => None,
    }
}

/// Constants from `linux/errqueue.h`, RFC 792 and RFC 4443.
mod icmp {
    const ORIGIN_V4: u8 = 2;
    const ORIGIN_V6: u8 = 3;
    const UNREACHABLE_V4: u8 = 3;
    const UNREACHABLE_V6: u8 = 1;
    const PORT_V4: u8 = 3;
    const PORT_V6: u8 = 4;

    pub(super) fn is_port_unreachable(origin: u8, kind: u8, code: u8) -> bool {
        matches!(
            (origin, kind, code),
            (ORIGIN_V4, UNREACHABLE_V4, PORT_V4) | (ORIGIN_V6, UNREACHABLE_V6, PORT_V6)
        )
    }

    #[cfg(test)]
    mod tests {
        use super::is_port_unreachable;

        #[test]
        fn what_a_router_or_a_firewall_says_is_no_evidence() {
            const PROHIBITED: u8 = 13;
            const HOST: u8 = 1;
            assert!(is_port_unreachable(2, 3, 3));
            assert!(is_port_unreachable(3, 1, 4));
            assert!(!is_port_unreachable(2, 3, PROHIBITED));
            assert!(!is_port_unreachable(2, 3, HOST));
            assert!(!is_port_unreachable(3, 1, 0), "no route");
            assert!(!is_port_unreachable(1, 3, 3), "a local error");
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    fn socket(ip: &str) -> PeerSocket {
        let socket = UdpSocket::bind((ip, 0)).unwrap();
        socket.set_nonblocking(true).unwrap();
        let here = socket.local_addr().unwrap().into();
        PeerSocket::new(socket, here).unwrap()
    }

    fn address(socket: &PeerSocket) -> SocketAddr {
        socket.socket.local_addr().unwrap()
    }

    /// Waits until the socket has a packet or an error report.
    async fn ready(socket: &PeerSocket, interest: Interest) {
        let watched = watched(socket.as_raw_fd(), interest).unwrap();
        let ready = timeout(Duration::from_secs(5), watched.ready(interest)).await;
        ready.unwrap().unwrap().retain_ready();
    }

    async fn next_refusal(socket: &PeerSocket) -> PortUnreachable {
        ready(socket, Interest::ERROR).await;
        let Look::Found(refusal) = socket.refusal() else {
            panic!("a report has come");
        };
        refusal
    }

    #[tokio::test]
    async fn a_closed_port_refuses_by_name_and_the_socket_lives_on() {
        for ip in ["127.0.0.1", "::1"] {
            let ours = socket(ip);
            let gone = address(&socket(ip));
            let alive = socket(ip);

            let packet: Vec<u8> = (0..200).collect();
            ours.send(gone, &packet);
            let refusal = next_refusal(&ours).await;
            assert_eq!(refusal.peer, gone);
            assert_eq!(refusal.quoted(), &packet[..QUOTED_BYTES_MAX]);
            ours.send(gone, &packet[..7]);
            assert_eq!(next_refusal(&ours).await.quoted(), &packet[..7]);

            ours.send(gone, b"still nobody?");
            ours.send(address(&alive), b"hello");
            ready(&alive, Interest::READABLE).await;
            let mut buffer = receive_buffer();
            let Look::Found((length, from)) = alive.receive(&mut buffer) else {
                panic!("a packet has come");
            };
            assert_eq!((&buffer[..length], from), (&b"hello"[..], address(&ours)));
        }
    }

    #[tokio::test]
    async fn an_oversized_packet_is_skipped_and_the_next_one_is_read() {
        let (ann, bo) = (socket("127.0.0.1"), socket("127.0.0.1"));
        ann.send(address(&bo), &[0; PACKET_BYTES_MAX + 1]);
        ann.send(address(&bo), &[7; PACKET_BYTES_MAX]);
        ready(&bo, Interest::READABLE).await;
        let mut buffer = receive_buffer();
        assert!(matches!(bo.receive(&mut buffer), Look::Useless));
        let next = bo.receive(&mut buffer);
        assert!(matches!(next, Look::Found((PACKET_BYTES_MAX, _))));
        assert_eq!(buffer[0], 7);
        assert!(matches!(bo.receive(&mut buffer), Look::Empty));
    }
}
