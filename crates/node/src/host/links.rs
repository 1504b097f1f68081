//! Links: what the kernel knows about each network interface.
//!
//! The request RTM_GETLINK of rtnetlink(7) returns the interfaces in the network namespace of this
//! process. `/sys/class/net` is not used, because it can show the interfaces of another namespace.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::AsRawFd;

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};

/// A network interface.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) index: u32,
    pub(crate) name: String,
    /// Other names of the interface (`ip link property add … altname`).
    pub(crate) altnames: Vec<String>,
    /// The kind of the interface, such as `bridge` or `veth`. Empty for hardware.
    pub(crate) kind: String,
    /// The index of the bridge or bond that the interface belongs to; 0 if there is none.
    pub(crate) master: u32,
}

impl Link {
    /// Whether `name` is one of the interface's names, or its index.
    pub(crate) fn is_called(&self, name: &str) -> bool {
        self.name == name
            || self.altnames.iter().any(|other| other == name)
            || name.parse() == Ok(self.index)
    }
}

/// All interfaces of this network namespace.
///
/// # Errors
/// If the netlink request to the kernel fails.
pub(crate) fn links() -> io::Result<Vec<Link>> {
    let netlink = socket(
        AddressFamily::Netlink,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::NetlinkRoute,
    )?;
    send(netlink.as_raw_fd(), &question(), MsgFlags::empty())?;
    let (mut links, mut buffer) = (Vec::new(), vec![0; BUFFER_BYTES]);
    loop {
        let length = match recv(netlink.as_raw_fd(), &mut buffer, MsgFlags::empty()) {
            Err(nix::errno::Errno::EINTR) => continue,
            other => other?,
        };
        if !read_answer(&buffer[..length], &mut links)? {
            return Ok(links);
        }
    }
}

/// The indices of all bridges without member interfaces. Such bridges are not connected to
/// anything yet.
pub(crate) fn empty_bridges(links: &[Link]) -> BTreeSet<u32> {
    let masters: BTreeSet<u32> = links.iter().map(|link| link.master).collect();
    let bridges = links.iter().filter(|link| link.kind == "bridge");
    let indices = bridges.map(|link| link.index);
    indices.filter(|index| !masters.contains(index)).collect()
}

/// The size of the receive buffer. The kernel splits its response into parts, and each part fits
/// into this buffer.
const BUFFER_BYTES: usize = 1 << 16;

// Constants from `linux/netlink.h`, `linux/rtnetlink.h` and `linux/if_link.h`.
const HEADER_BYTES: usize = 16;
const LINK_BYTES: usize = 16;
const REQUEST_DUMP: u16 = 0x1 | 0x300;
const ERROR: u16 = 2;
const DONE: u16 = 3;
const NEW_LINK: u16 = 16;
const GET_LINK: u16 = 18;
const IFNAME: u16 = 3;
const MASTER: u16 = 10;
const LINKINFO: u16 = 18;
const INFO_KIND: u16 = 1;
const PROP_LIST: u16 = 52;
const ALT_IFNAME: u16 = 53;
/// The bit mask for the type field of a netlink attribute. The upper two bits of the field are
/// flags.
const TYPE_MASK: u16 = 0x3fff;

/// The request RTM_GETLINK for all interfaces: a header, and an `ifinfomsg` of
/// zeros.
fn question() -> [u8; HEADER_BYTES + LINK_BYTES] {
    let mut message = [0; HEADER_BYTES + LINK_BYTES];
    message[..4].copy_from_slice(&((HEADER_BYTES + LINK_BYTES) as u32).to_ne_bytes());
    message[4..6].copy_from_slice(&GET_LINK.to_ne_bytes());
    message[6..8].copy_from_slice(&REQUEST_DUMP.to_ne_bytes());
    message
}

/// Parses one part of the kernel's netlink response into `links`. Returns `false` after the last
/// part.
fn read_answer(mut bytes: &[u8], links: &mut Vec<Link>) -> io::Result<bool> {
    let cut = || io::Error::new(io::ErrorKind::InvalidData, "netlink's answer is cut short");
    loop {
        let length = u32_at(bytes, 0).ok_or_else(cut)? as usize;
        let body = bytes.get(HEADER_BYTES..length).ok_or_else(cut)?;
        match u16_at(bytes, 4) {
            Some(NEW_LINK) => links.extend(link(body)),
            // Both begin with 0 or a negative error number.
            Some(ERROR | DONE) => {
                return match u32_at(body, 0).unwrap_or(0).cast_signed() {
                    0 => Ok(false),
                    error => Err(io::Error::from_raw_os_error(error.wrapping_neg())),
                };
            }
            _ => {}
        }
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        if bytes.is_empty() {
            return Ok(true);
        }
    }
}

fn link(body: &[u8]) -> Option<Link> {
    let mut link = Link {
        index: u32_at(body, 4)?,
        ..Link::default()
    };
    for (kind, value) in attributes(body.get(LINK_BYTES..)?) {
        match kind {
            IFNAME => link.name = text(value),
            MASTER => link.master = u32_at(value, 0)?,
            LINKINFO => {
                let mut info = attributes(value);
                let kind = info.find(|(kind, _)| *kind == INFO_KIND);
                link.kind = kind.map(|(_, value)| text(value)).unwrap_or_default();
            }
            PROP_LIST => {
                let names = attributes(value).filter(|(kind, _)| *kind == ALT_IFNAME);
                link.altnames = names.map(|(_, value)| text(value)).collect();
            }
            _ => {}
        }
    }
    Some(link)
}

/// Parses netlink attributes. Each attribute consists of a 2-byte length, a 2-byte type and a
/// value. The value is padded to a multiple of four bytes.
fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = usize::from(u16_at(bytes, 0)?);
        let kind = u16_at(bytes, 2)? & TYPE_MASK;
        let value = bytes.get(4..length)?;
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((kind, value))
    })
}

/// Reads a NUL-terminated string.
fn text(value: &[u8]) -> String {
    let text = value.split(|byte| *byte == 0).next().unwrap_or_default();
    String::from_utf8_lossy(text).into_owned()
}

fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(bytes.get(at..at + 2)?.try_into().ok()?))
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn this_machine_has_loopback_which_is_no_bridge() {
        let links = links().unwrap();
        let lo = links.iter().find(|link| link.is_called("lo")).unwrap();
        assert!(lo.index > 0 && lo.is_called(&lo.index.to_string()));
        assert!(!empty_bridges(&links).contains(&lo.index));
    }

    #[test]
    fn a_bridge_is_empty_until_it_has_a_member() {
        let link = |index, kind: &str, master| Link {
            index,
            kind: kind.into(),
            master,
            ..Link::default()
        };
        let mut links = vec![link(1, "", 0), link(2, "bridge", 0), link(3, "bridge", 0)];
        assert_eq!(empty_bridges(&links), [2, 3].into());
        links.push(link(4, "veth", 3));
        assert_eq!(empty_bridges(&links), [2].into());
    }

    #[test]
    fn an_error_is_not_the_end_of_the_list() {
        let last = |kind: u16, error: i32| {
            let mut message = question();
            message[4..6].copy_from_slice(&kind.to_ne_bytes());
            message[HEADER_BYTES..][..4].copy_from_slice(&(-error).to_ne_bytes());
            read_answer(&message, &mut Vec::new()).map_err(|it| it.raw_os_error())
        };
        assert_eq!(last(DONE, 0), Ok(false));
        assert_eq!(
            [last(DONE, 90), last(ERROR, 13)],
            [Err(Some(90)), Err(Some(13))]
        );
    }

    #[test]
    fn an_answer_that_is_cut_short_is_an_error() {
        let mut links = Vec::new();
        let mut message = question().to_vec();
        message[4..6].copy_from_slice(&NEW_LINK.to_ne_bytes());
        for length in 0..message.len() {
            assert!(
                read_answer(&message[..length], &mut links).is_err(),
                "{length}"
            );
        }
        // Test an attribute whose length is larger than the message, and an attribute with the
        // length 0.
        for claimed in [200_u16, 0] {
            let mut message = message.clone();
            message.extend(claimed.to_ne_bytes());
            message.extend(IFNAME.to_ne_bytes());
            let length = message.len() as u32;
            message[..4].copy_from_slice(&length.to_ne_bytes());
            read_answer(&message, &mut links).unwrap();
            assert_eq!(links.pop(), Some(Link::default()), "{claimed}");
        }
    }
}
