//! Descriptors: divides the file descriptors of the process among the node's ports, to limit the
//! connections of each port.
//!
//! Up to a quarter of the file descriptors is reserved for the node itself: for its data directory,
//! its sockets, and the connections that it opens. So clients, health checks and other nodes cannot
//! prevent the node from using its disk.

use std::io;

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The largest number of file descriptors that are reserved for the node itself. This is more than
/// any node needs for its own files and sockets.
const OWN_MAX: usize = 1_024;
const PROBES_MAX: usize = 256;
/// The limit for client connections. Each connection takes tens of kilobytes of memory.
const CLIENTS_MAX: usize = 16_384;

/// How many connections each port may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Descriptors {
    /// The largest number of connections at the client port.
    pub clients: usize,
    /// The largest number of connections at the health port.
    pub probes: usize,
    /// The largest number of incoming TCP connections at the peer port.
    pub peers: usize,
}

impl Descriptors {
    /// The limits for this process, according to `ulimit -n`. Several nodes in one
    /// process share its descriptors, but each node computes its limits as if it
    /// were alone.
    pub fn of_process() -> Self {
        // If the system returns an error, assume the usual limit.
        let (soft, _) = getrlimit(Resource::RLIMIT_NOFILE).unwrap_or((1_024, 1_024));
        Self::of(usize::try_from(soft).unwrap_or(usize::MAX))
    }

    fn of(limit: usize) -> Self {
        let rest = limit - (limit / 4).min(OWN_MAX);
        let peers = rest / 3;
        let probes = (rest / 6).min(PROBES_MAX);
        Self {
            clients: (rest - peers - probes).min(CLIENTS_MAX),
            probes,
            peers,
        }
    }
}

/// Raises the soft limit of open files to the hard limit. Returns the previous soft limit. If you
/// start other programs, give them the previous limit. Programs that use `select` fail with
/// descriptors above 1,024.
///
/// # Errors
/// An error of the system. The limit is then unchanged.
pub fn raise_file_limit() -> io::Result<u64> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    if soft < hard {
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
    }
    Ok(soft)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarter_stays_for_the_node_and_every_port_has_some() {
        for limit in [64, 256, 1_024, 4_096, 20_000, 1 << 20, usize::MAX] {
            let Descriptors {
                clients,
                probes,
                peers,
            } = Descriptors::of(limit);
            assert!(clients + probes + peers <= limit - (limit / 4).min(OWN_MAX));
            assert!(probes >= 8 && peers >= 16 && clients >= 24, "{limit}");
        }
        let usual = Descriptors {
            clients: 384,
            probes: 128,
            peers: 256,
        };
        assert_eq!(Descriptors::of(1_024), usual);
        let large = Descriptors {
            clients: 16_384,
            probes: 256,
            peers: 174_421,
        };
        assert_eq!(Descriptors::of(524_288), large);
    }
}
