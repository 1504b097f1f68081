//! Local: finds the nodes on this host, for commands that were given no address.
//!
//! The first node on a host uses the default client port, and each further node uses a higher port.
//! If no node listens on the default port, this module looks for higher ports that are in use. It
//! finds them in the kernel's socket tables. If a port is also bound for UDP, it is skipped. Such a
//! port carries traffic between nodes, not client requests.

use std::collections::BTreeSet;
use std::fs::{File, read_to_string};
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpStream};
use std::time::Duration;

use dui::host::home::Home;
use dui_client::with_port;

use crate::stderr;
use crate::text::Text;

/// The size of the port range in which to look for a local node. The range begins just above the
/// default client port. Ports above this range probably belong to other programs.
const PORTS_MAX: u16 = 32;
/// How long to wait for a connection on this host. Normally, connecting takes much less time.
const ANSWER_MAX: Duration = Duration::from_millis(200);

/// The address of the node that has the default client port.
pub(crate) fn usual() -> String {
    let port = enrolled_port().unwrap_or_else(client_port);
    format!("http://{}:{port}", own_ip(port))
}

/// 127.0.0.1, unless the only listener at `port` is an enrolled node with another loopback address.
fn own_ip(port: u16) -> Ipv4Addr {
    if answers(port) {
        return Ipv4Addr::LOCALHOST;
    }
    // The kernel lists the listeners first, and a busy host has many connections.
    let rows = File::open("/proc/net/tcp").into_iter();
    let rows = rows.flat_map(|it| BufReader::new(it).lines().skip(1).map_while(Result::ok));
    let listeners = rows.map_while(|it| listener(&it));
    let here = listeners.filter(|it| it.port() == port && is_local(it));
    match Vec::from_iter(here)[..] {
        [only] if Home::at(Some(only.into())).is_some() => *only.ip(),
        _ => Ipv4Addr::LOCALHOST,
    }
}

/// The port of this host's enrolled node, if the default port has no node.
fn enrolled_port() -> Option<u16> {
    let home = (port("DUI_CLIENT_PORT", 0) == 0).then(|| Home::at(None))??;
    Some(home.address.port()).filter(|it| *it == client_port() || !answers(client_port()))
}

fn answers(port: u16) -> bool {
    let to = (Ipv4Addr::LOCALHOST, port).into();
    // If nothing listens, a connection can reach itself.
    let from = TcpStream::connect_timeout(&to, ANSWER_MAX).and_then(|it| it.local_addr());
    from.is_ok_and(|from| from != to)
}

/// The node of `dui init` or `dui join` at this address, if it runs on this host.
pub(crate) fn home(url: &str) -> Option<Home> {
    let address = url
        .rsplit("//")
        .next()?
        .trim_end_matches('/')
        .replace("localhost", "127.0.0.1");
    Home::at(Some(
        address
            .parse()
            .ok()
            .filter(|it: &SocketAddr| it.ip().is_loopback())?,
    ))
}

/// The address of the health port of the local node.
pub(crate) fn health() -> String {
    format!("http://{}:{}", own_ip(client_port()), health_port())
}

/// Completes an address that a user has given with the default client port.
pub(crate) fn client(given: &str) -> String {
    with_port(given, client_port())
}

/// Completes an address that a user has given with the default health port.
pub(crate) fn health_at(given: &str) -> String {
    with_port(given, health_port())
}

/// The address of a node on this host. If nothing listens on the default port, returns
/// the address of another local node, and writes a notice to stderr.
pub(crate) fn any() -> String {
    let usual = enrolled_port().unwrap_or_else(client_port);
    if answers(usual) {
        return address(usual);
    }
    let ip = own_ip(usual);
    if ip == Ipv4Addr::LOCALHOST
        && let Some(moved) = others(usual).first()
    {
        let line = format!("dui: no node listens on port {usual}; asking the node at port {moved}");
        stderr::write(Text::line(line).as_str());
        return address(*moved);
    }
    format!("http://{ip}:{usual}")
}

/// The addresses at which nodes on this host might listen. Some addresses might belong to other
/// programs, because the kernel's socket tables do not show whether a port belongs to a node.
pub(crate) fn all() -> Vec<String> {
    let usual = client_port();
    let ports = [usual].into_iter().chain(others(usual));
    ports.map(address).collect()
}

fn address(port: u16) -> String {
    format!("http://{}:{port}", Ipv4Addr::LOCALHOST)
}

fn health_port() -> u16 {
    port("DUI_HEALTH_PORT", 8888)
}

fn client_port() -> u16 {
    port("DUI_CLIENT_PORT", 7777)
}

/// Returns the port number from the environment variable `variable`, or else `default`. If this
/// process runs in the container of a node, it has the same environment variables as the node. In
/// that case, the result is the port that the node uses.
fn port(variable: &str, default: u16) -> u16 {
    let port = std::env::var(variable).ok();
    port.and_then(|port| port.parse().ok()).unwrap_or(default)
}

/// Returns the client ports of the local nodes that do not use the default port `usual`, in
/// ascending order.
fn others(usual: u16) -> Vec<u16> {
    let near = usual.saturating_add(1)..=usual.saturating_add(PORTS_MAX);
    // If these files cannot be read, only the default port is tried.
    let bound = |file: &str| ports(&read_to_string(file).unwrap_or_default());
    let (tcp, udp) = (bound("/proc/net/tcp"), bound("/proc/net/udp"));
    let clients = tcp.difference(&udp).copied();
    clients.filter(|port| near.contains(port)).collect()
}

/// Parses a socket table such as `/proc/net/tcp`. Returns the ports that are open on loopback.
fn ports(table: &str) -> BTreeSet<u16> {
    let open = table.lines().filter_map(listener).filter(is_local);
    open.map(|it| it.port()).collect()
}

/// The address in one row of such a table, unless that is a connection.
fn listener(row: &str) -> Option<SocketAddrV4> {
    /// The socket states `TCP_LISTEN` and `TCP_CLOSE`. The kernel reports an unconnected UDP socket
    /// as `TCP_CLOSE`.
    const STATES: [&str; 2] = ["0A", "07"];
    let mut fields = row.split_whitespace().skip(1);
    let (ip, port) = fields.next()?.split_once(':')?;
    fields.nth(1).filter(|it| STATES.contains(it))?;
    // The kernel prints the address as an integer in native byte order.
    let ip = Ipv4Addr::from(u32::from_str_radix(ip, 16).ok()?.to_ne_bytes());
    Some(SocketAddrV4::new(ip, u16::from_str_radix(port, 16).ok()?))
}

fn is_local(address: &SocketAddrV4) -> bool {
    address.ip().is_loopback() || address.ip().is_unspecified()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::net::{TcpListener, UdpSocket};

    use super::*;

    #[test]
    fn an_address_without_a_port_gets_the_default() {
        for (given, whole) in [
            ("10.0.0.7", "10.0.0.7:7777"),
            ("https://a.example/", "https://a.example:7777"),
            ("fd00::7", "[fd00::7]:7777"),
            ("http://[::1]", "http://[::1]:7777"),
        ] {
            assert_eq!(with_port(given, 7777), whole);
        }
        for kept in ["a:1", "http://[::1]:1/", "a/v1", "7778", ""] {
            assert_eq!(with_port(kept, 7777), kept);
        }
    }

    #[test]
    fn listeners_are_told_from_connections_and_addresses_of_other_hosts() {
        let ip = |ip: [u8; 4]| format!("{:08X}", u32::from_ne_bytes(ip));
        let (here, any, lan) = (ip([127, 0, 0, 1]), ip([0; 4]), ip([10, 0, 0, 7]));
        let table = format!(
            "  sl  local_address rem_address   st tx_queue rx_queue\n\
             \u{20}  0: {here}:1E61 {any}:0000 0A 00000000:00000000\n\
             \u{20}  1: {any}:1E62 {any}:0000 0A 00000000:00000000\n\
             \u{20}  2: {lan}:1E63 {any}:0000 0A 00000000:00000000\n\
             \u{20}  3: {here}:1E64 {here}:A050 01 00000000:00000000\n"
        );
        assert_eq!(ports(&table), BTreeSet::from([7777, 7778]));
        assert_eq!(ports(""), BTreeSet::new());
    }

    #[test]
    fn a_node_that_has_moved_is_found_and_its_peer_port_is_not_taken_for_it() {
        let (client, peer) = loop {
            let client = TcpListener::bind("127.0.0.1:0").unwrap();
            let port = client.local_addr().unwrap().port();
            let at = |port| (Ipv4Addr::LOCALHOST, port);
            let alone = UdpSocket::bind(at(port)).is_ok();
            let next = at(port.saturating_add(1));
            let peer = (TcpListener::bind(next), UdpSocket::bind(next));
            if let (true, (Ok(tcp), Ok(udp))) = (alone, peer) {
                break (client, (tcp, udp));
            }
        };
        let port = client.local_addr().unwrap().port();
        let found = others(port - 1);
        assert!(found.contains(&port), "{found:?}");
        assert!(!found.contains(&(port + 1)), "{found:?}");
        drop(peer);
    }
}
