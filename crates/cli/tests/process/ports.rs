//! Ports: reserves ports for one test.
//!
//! If tests shared their ports, a node of another test could take the port of a killed node, and
//! answer its peers and clients. The same can happen to a port that the kernel has chosen.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Above the default ports of nodes, and below the ports that the kernel chooses.
const ALL: Range<u16> = 12_800..32_768;
/// The size of a block. A gap of the same size follows it, because a command without an address
/// looks that far for a node.
const BLOCK: u16 = 32;

/// Reserves a block of free ports until this process ends.
pub(crate) fn block() -> Range<u16> {
    let reserve = |first: u16| {
        // Only one socket at a time can have this name.
        let name = SocketAddr::from_abstract_name(format!("dui-test/ports/{first}")).unwrap();
        std::mem::forget(UnixDatagram::bind_addr(&name).ok()?);
        let is_unused = (first..first + 2 * BLOCK).all(is_free);
        is_unused.then_some(first..first + BLOCK)
    };
    let found = ALL.step_by(usize::from(2 * BLOCK)).find_map(reserve);
    found.expect("a block of ports is free")
}

/// Reserves consecutive ports until this process ends.
pub(crate) fn reserved<const N: usize>() -> [u16; N] {
    first_free(block())
}

/// Cuts `ports` into rows of `N`, and returns the first row whose ports are all free.
pub(crate) fn first_free<const N: usize>(ports: Range<u16>) -> [u16; N] {
    let ports: Vec<u16> = ports.collect();
    let mut rows = ports.as_chunks::<N>().0.iter().copied();
    let found = rows.find(|row| row.iter().copied().all(is_free));
    found.expect("the block has enough free ports")
}

/// An address at which nothing listens.
pub(crate) fn nobody() -> String {
    format!("127.0.0.1:{}", block().start)
}

fn is_free(port: u16) -> bool {
    let address = (Ipv4Addr::LOCALHOST, port);
    TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
}
