//! UDP: a socket that answers from the address at which it was asked.
//!
//! If a socket is bound to all addresses, the kernel chooses the source by the route. A client
//! ignores an answer from another address than it has asked, such as a virtual one.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::SocketAddr;
use std::os::fd::AsRawFd;

use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt,
    sockopt,
};
use tokio::io::Interest;
use tokio::net::UdpSocket;

#[derive(Debug)]
pub(crate) struct Udp(UdpSocket);

/// Who has asked, and at which of our addresses.
#[derive(Clone, Copy)]
pub(crate) struct Asker {
    pub(crate) from: SocketAddr,
    v4: Option<in_pktinfo>,
    v6: Option<in6_pktinfo>,
}

impl Udp {
    /// Opens the socket. [`Self::of`] then joins it to a runtime.
    pub(crate) fn bind(at: SocketAddr) -> io::Result<std::net::UdpSocket> {
        let socket = std::net::UdpSocket::bind(at)?;
        match at {
            SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
            SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
        }
        socket.set_nonblocking(true)?;
        Ok(socket)
    }

    pub(crate) fn of(socket: std::net::UdpSocket) -> io::Result<Self> {
        UdpSocket::from_std(socket).map(Self)
    }

    pub(crate) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, Asker)> {
        let receive = || {
            let (mut parts, mut control) =
                ([IoSliceMut::new(buffer)], nix::cmsg_space!(in6_pktinfo));
            let got = recvmsg::<SockaddrStorage>(
                self.0.as_raw_fd(),
                &mut parts,
                Some(&mut control),
                MsgFlags::empty(),
            )?;
            let from = got.address.and_then(|it| {
                let v4 = it.as_sockaddr_in().map(|it| SocketAddr::from(*it));
                v4.or_else(|| it.as_sockaddr_in6().map(|it| SocketAddr::from(*it)))
            });
            let from = from.ok_or(io::ErrorKind::InvalidData)?;
            let mut asker = Asker {
                from,
                v4: None,
                v6: None,
            };
            // Without an interface, the routes decide where the answer leaves.
            match got.cmsgs()?.next() {
                Some(ControlMessageOwned::Ipv4PacketInfo(it)) => {
                    asker.v4 = Some(in_pktinfo {
                        ipi_ifindex: 0,
                        ..it
                    })
                }
                Some(ControlMessageOwned::Ipv6PacketInfo(it)) => {
                    asker.v6 = Some(in6_pktinfo {
                        ipi6_ifindex: 0,
                        ..it
                    })
                }
                _ => {}
            }
            Ok((got.bytes, asker))
        };
        self.0.async_io(Interest::READABLE, receive).await
    }

    /// An answer that finds no room in the socket is lost, as any datagram can be.
    pub(crate) fn send(&self, answer: &[u8], Asker { from, v4, v6 }: &Asker) {
        let source = v4
            .as_ref()
            .map(ControlMessage::Ipv4PacketInfo)
            .or(v6.as_ref().map(ControlMessage::Ipv6PacketInfo));
        let (parts, to) = ([IoSlice::new(answer)], SockaddrStorage::from(*from));
        _ = sendmsg(
            self.0.as_raw_fd(),
            &parts,
            source.as_slice(),
            MsgFlags::empty(),
            Some(&to),
        );
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[tokio::test]
    async fn the_answer_comes_from_the_address_that_was_asked() {
        let socket = Udp::bind(([0, 0, 0, 0], 0).into()).unwrap();
        let asked = SocketAddr::from(([127, 0, 0, 2], socket.local_addr().unwrap().port()));
        let (server, client) = (
            Udp::of(socket).unwrap(),
            UdpSocket::bind("127.0.0.1:0").await.unwrap(),
        );
        client.send_to(b"?", asked).await.unwrap();
        server.send(b"!", &server.receive(&mut [0]).await.unwrap().1);
        assert_eq!(client.recv_from(&mut [0]).await.unwrap().1, asked);
    }
}
