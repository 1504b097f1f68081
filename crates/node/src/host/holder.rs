//! Holder: finds the process that uses a port.
//!
//! `/proc/net` lists the sockets of this network namespace with their inodes. `/proc/PID/fd` lists
//! the inodes that each process uses. The search fails if this node has no permission to read these
//! lists.

use std::fs;
use std::net::SocketAddr;

/// The process that uses a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// This process itself already uses the port for another socket.
    Ourselves,
    /// Another process, such as `python3 (pid 42)`.
    Process(String),
    /// An unknown process. It is not visible to this node, because it belongs to another user or
    /// runs in a container.
    Unknown,
}

impl Holder {
    /// Finds the process that uses this port.
    pub(crate) fn of(address: SocketAddr) -> Self {
        match process(address) {
            Some(pid) if pid == std::process::id() => Self::Ourselves,
            Some(pid) => {
                let name = fs::read_to_string(format!("/proc/{pid}/comm"));
                name.map_or(Self::Unknown, |name| {
                    Self::Process(format!("{} (pid {pid})", name.trim()))
                })
            }
            None => Self::Unknown,
        }
    }

    /// The name of the process, if it is known.
    pub(crate) fn name(&self) -> Option<String> {
        match self {
            Self::Process(name) => Some(name.clone()),
            Self::Ourselves | Self::Unknown => None,
        }
    }

    /// Describes which process uses the port, and what the operator can do. The text continues a
    /// sentence that begins with "port 7777 is taken".
    pub(crate) fn remedy(&self, port: u16) -> String {
        match self {
            Self::Ourselves => {
                "by this process itself, which was given the same number for two of \
                                its ports: choose another one for one of them"
                    .into()
            }
            Self::Process(name) => format!("by {name}: stop it, or choose another port"),
            Self::Unknown => format!(
                "by another program: `ss -lntup sport = :{port}` shows it (as root); stop it, or \
                 choose another port"
            ),
        }
    }
}

fn process(address: SocketAddr) -> Option<u32> {
    let inodes = inodes(address);
    let mut processes: Vec<u32> = fs::read_dir("/proc")
        .ok()?
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .collect();
    processes.sort_unstable();
    processes.into_iter().find(|pid| holds(*pid, &inodes))
}

/// The inodes of all sockets that prevent a new socket from listening at `address`.
fn inodes(address: SocketAddr) -> Vec<String> {
    let mut found = Vec::new();
    for table in ["tcp", "tcp6", "udp", "udp6"] {
        let Ok(text) = fs::read_to_string(format!("/proc/net/{table}")) else {
            continue;
        };
        found.extend(text.lines().filter_map(|line| inode(line, table, address)));
    }
    found
}

fn inode(line: &str, table: &str, address: SocketAddr) -> Option<String> {
    const LISTENS: &str = "0A";
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (local, state, inode) = (fields.get(1)?, fields.get(3)?, fields.get(9)?);
    let (ip, port) = local.split_once(':')?;
    let listens = table.starts_with("udp") || *state == LISTENS;
    let everywhere = ip.bytes().all(|digit| digit == b'0');
    // A socket on the same port normally causes a conflict. The exception is a socket that is bound
    // to a different IPv4 address of this host.
    let here = everywhere || table.ends_with('6') || Some(ip) == hex(address).as_deref();
    let same_port = u16::from_str_radix(port, 16) == Ok(address.port());
    (listens && here && same_port).then(|| format!("socket:[{inode}]"))
}

/// An IPv4 address in the format of `/proc/net`: a number in the machine's byte order.
fn hex(address: SocketAddr) -> Option<String> {
    match address {
        SocketAddr::V4(v4) => Some(format!("{:08X}", u32::from_ne_bytes(v4.ip().octets()))),
        SocketAddr::V6(_) => None,
    }
}

fn holds(pid: u32, inodes: &[String]) -> bool {
    let Ok(open) = fs::read_dir(format!("/proc/{pid}/fd")) else {
        return false;
    };
    open.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok())
        .any(|target| {
            inodes
                .iter()
                .any(|inode| target.as_os_str() == inode.as_str())
        })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::net::{TcpListener, UdpSocket};

    use super::*;

    #[test]
    fn the_process_that_has_a_port_is_named_unless_it_is_this_one() {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = UdpSocket::bind("0.0.0.0:0").unwrap();
        let port = udp.local_addr().unwrap().port();
        for taken in [
            tcp.local_addr().unwrap(),
            SocketAddr::from(([127, 0, 0, 1], port)),
        ] {
            assert_eq!(process(taken), Some(std::process::id()));
            assert_eq!(Holder::of(taken), Holder::Ourselves);
        }
        let told = Holder::Ourselves.remedy(port);
        assert!(told.contains("two of its ports"), "{told}");
    }

    #[test]
    fn a_free_port_has_no_holder() {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = tcp.local_addr().unwrap();
        drop(tcp);
        assert_eq!(process(address), None);
        assert_eq!(Holder::of(address), Holder::Unknown);
    }
}
