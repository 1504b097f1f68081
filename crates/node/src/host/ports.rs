//! Ports: opens the sockets of a node, and chooses another port if the default port is in use.
//!
//! The node can choose another port if two conditions are true: the node runs on loopback, and the
//! operator has not set the port. In that case, the node takes the next free port, so several nodes
//! can run on one host without flags. In all other cases, a port that is in use is an error,
//! because other nodes and clients expect the node at the configured port.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};

use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpStream;

use crate::error::StartError;
use crate::host::host_ip::HostIp;
use crate::options::Port;

/// How many ports are tried before the node gives up.
const MOVES_MAX: u16 = 2_000;

/// If the configured port is 0, the kernel chooses a port. This is the largest number of attempts
/// to get a port that is free for both UDP and TCP.
const DRAWS_MAX: usize = 64;

/// The largest number of new connections that can wait to be accepted. Many nodes may start at once
/// and connect to the same address.
const BACKLOG: i32 = 4_096;

/// The requested size of the socket's receive buffer: 1 MiB. The buffer stores packets that arrive
/// while the node is busy. `net.core.rmem_max` can reduce the actual size.
const RECEIVE_BUFFER_BYTES: usize = 1 << 20;

/// Binds a non-blocking TCP listener at an address of this machine. On loopback, if a default port
/// is in use, the next free port is taken. A port that the operator has set is never replaced.
///
/// # Errors
/// [`StartError::PortTaken`], [`StartError::PortsExhausted`],
/// [`StartError::AddressNotLocal`], [`StartError::PortForbidden`],
/// [`StartError::Socket`].
pub fn bind_tcp(ip: impl Into<HostIp>, port: Port) -> Result<TcpListener, StartError> {
    let mut spare = None;
    bind_moving(ip.into(), port, |address| listen(address, &mut spare))
}

/// Binds the peer sockets. UDP and TCP use the same port number.
///
/// # Errors
/// The same as for [`bind_tcp`].
pub(crate) fn bind_peer(ip: HostIp, port: Port) -> Result<(UdpSocket, TcpListener), StartError> {
    let (mut spare_udp, mut spare_tcp) = (None, None);
    bind_moving(ip, port, |address| {
        let udp = bind_udp(address, &mut spare_udp)?;
        let listener = listen(udp.local_addr()?, &mut spare_tcp)?;
        Ok((udp, listener))
    })
}

/// Calls `bind` with the port. If that port is in use, and the node is allowed to choose another
/// port, tries the following port numbers.
fn bind_moving<T>(
    ip: HostIp,
    port: Port,
    mut bind: impl FnMut(SocketAddr) -> io::Result<T>,
) -> Result<T, StartError> {
    let taken = |error: &io::Error| error.kind() == io::ErrorKind::AddrInUse;
    let first = port.number;
    if first == 0 {
        // The kernel chooses a free UDP port, but the same port number may be in use for TCP. In
        // that case, try again.
        let address = ip.at(0);
        for _ in 1..DRAWS_MAX {
            match bind(address) {
                Err(error) if taken(&error) => {}
                other => return other.map_err(|error| StartError::binding(address, error)),
            }
        }
        return bind(address).map_err(|error| StartError::binding(address, error));
    }
    if port.asked || !ip.ip().is_loopback() {
        let address = ip.at(first);
        return bind(address).map_err(|error| StartError::binding(address, error));
    }
    let last = first.saturating_add(MOVES_MAX);
    for number in first..=last {
        let address = ip.at(number);
        match bind(address) {
            Err(error) if taken(&error) => {}
            other => return other.map_err(|error| StartError::binding(address, error)),
        }
    }
    let ip = ip.ip();
    Err(StartError::PortsExhausted { ip, first, last })
}

fn listen(address: SocketAddr, spare: &mut Option<Socket>) -> io::Result<TcpListener> {
    let socket = bound(address, spare, || {
        let socket = socket(address, Type::STREAM, Protocol::TCP)?;
        // Without this option, a restarted node could not use its port while old connections are in
        // the state TIME_WAIT. The option does not allow two sockets to listen on the same port.
        socket.set_reuse_address(true)?;
        Ok(socket)
    })?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

fn bind_udp(address: SocketAddr, spare: &mut Option<Socket>) -> io::Result<UdpSocket> {
    let socket = bound(address, spare, || {
        let socket = socket(address, Type::DGRAM, Protocol::UDP)?;
        // Ignore errors, because the node also works with a smaller buffer. Even without an error,
        // the kernel can choose a smaller size.
        let _ = socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES);
        Ok(socket)
    })?;
    Ok(socket.into())
}

/// Returns a socket that is bound to `address`. If `bind` fails, the socket is stored in `spare`
/// and reused in the next attempt. This saves time on a host with hundreds of nodes, where hundreds
/// of ports might have to be tried.
fn bound(
    address: SocketAddr,
    spare: &mut Option<Socket>,
    new: impl FnOnce() -> io::Result<Socket>,
) -> io::Result<Socket> {
    let socket = spare.take().map_or_else(new, Ok)?;
    match socket.bind(&address.into()) {
        Ok(()) => Ok(socket),
        Err(error) => {
            *spare = Some(socket);
            Err(error)
        }
    }
}

fn socket(address: SocketAddr, kind: Type, protocol: Protocol) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, Some(protocol))?;
    socket.set_nonblocking(true)?;
    if address.is_ipv6() {
        // Restrict the socket to IPv6. So no IPv4 peer can appear with an IPv4-mapped IPv6 address.
        socket.set_only_v6(true)?;
    }
    Ok(socket)
}

/// Refuses a connection to itself. The kernel makes one if nothing listens on a port of this host,
/// and it happens to choose that port as the source.
///
/// # Errors
/// [`io::ErrorKind::ConnectionRefused`], as from any other source port.
pub fn unless_looped(stream: TcpStream) -> io::Result<TcpStream> {
    let ends = stream.local_addr().ok().zip(stream.peer_addr().ok());
    if ends.is_some_and(|(own, other)| own == other) {
        // After an orderly close, the port would be taken for a minute.
        stream.set_zero_linger()?;
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    Ok(stream)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::net::IpAddr;

    use super::*;

    /// No other test uses this address, so the ports at this address are free.
    fn ip(last: u8) -> IpAddr {
        IpAddr::from([127, 0, 91, last])
    }

    fn default(number: u16) -> Port {
        Port {
            number,
            asked: false,
        }
    }

    fn asked(number: u16) -> Port {
        Port {
            number,
            asked: true,
        }
    }

    #[test]
    fn a_second_node_on_loopback_moves_to_the_next_port_with_both_sockets() {
        let (first, _keep) = bind_peer(ip(1).into(), default(7781)).unwrap();
        let (second, listener) = bind_peer(ip(1).into(), default(7781)).unwrap();
        assert_eq!(first.local_addr().unwrap().port(), 7781);
        assert_eq!(second.local_addr().unwrap().port(), 7782);
        assert_eq!(listener.local_addr().unwrap(), second.local_addr().unwrap());
    }

    #[test]
    fn a_port_taken_for_tcp_alone_is_passed_over_for_udp_too() {
        let _web_server = bind_tcp(ip(2), default(7781)).unwrap();
        let (udp, _listener) = bind_peer(ip(2).into(), default(7781)).unwrap();
        assert_eq!(udp.local_addr().unwrap().port(), 7782);
    }

    #[test]
    fn a_port_that_was_asked_for_never_moves() {
        let _holder = bind_peer(ip(3).into(), asked(7781)).unwrap();
        let error = bind_peer(ip(3).into(), asked(7781)).unwrap_err();
        let text = error.to_string();
        assert!(matches!(error, StartError::PortTaken { .. }), "{text}");
        assert!(
            text.contains("7781") && text.contains("127.0.91.3"),
            "{text}"
        );
    }

    #[test]
    fn the_kernel_may_choose_and_both_sockets_follow() {
        let (udp, listener) = bind_peer(ip(4).into(), asked(0)).unwrap();
        let port = udp.local_addr().unwrap().port();
        assert_ne!(port, 0);
        assert_eq!(listener.local_addr().unwrap().port(), port);
    }

    #[test]
    fn an_address_of_another_host_is_named() {
        let elsewhere = IpAddr::from([192, 0, 2, 7]);
        let error = bind_tcp(elsewhere, asked(7781)).unwrap_err();
        assert!(
            matches!(error, StartError::AddressNotLocal { ip } if ip == elsewhere),
            "{error}"
        );
    }
}
