//! Errors: why a node did not start. Each error includes the value that caused it, and a remedy.
//!
//! All of these errors concern the configuration, and an operator can fix them. The node has not
//! joined a cluster. The failed start has changed nothing that could disturb a later start.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use dui_core::{Fatal, ManagersKeyError};
use dui_disk::{FILES_REMEDY, is_out_of_files};

use crate::host::holder::Holder;
use crate::host::place::Place;
use crate::own::tags::TagError;
use crate::storage::StorageError;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The data directory is a copy of that of a running node.
    #[error(transparent)]
    #[doc(hidden)]
    Copied(Fatal),
    /// The node can be reached from the network, but has no cluster key.
    #[error(
        "{address} is reachable from the network, and this node has no cluster key: make one with \
         \"dui keys generate\" and give it to every node with --key-file, or pass --insecure to \
         let everybody on that network read and join"
    )]
    NoKey {
        /// The non-loopback address that the node binds or advertises.
        address: IpAddr,
    },
    /// Several managers are configured to create a cluster together, but this manager has no data
    /// directory. Without data directories, the cluster would be lost when the managers stop.
    #[error(
        "{expect} managers create this cluster together, and each needs a disk for its votes: pass \
         --data-dir with a directory of its own; or pass --ephemeral to all of them (then the \
         cluster is lost if a majority of them is gone at the same time)"
    )]
    NoDisk {
        /// How many managers are expected.
        expect: u32,
    },
    /// [`Options::clock_ahead_max`](crate::Options::clock_ahead_max) is too
    /// small.
    #[error(
        "clock_ahead_max is {0:?}, but clocks normally differ by more: set it to at least 1 s; \
         60 s is usual"
    )]
    ClockAheadMax(Duration),
    /// The node's tags are invalid.
    #[error("{0}: fix the tags, or leave them out")]
    Tags(TagError),
    /// The node could not decide which address of this host to use.
    #[error(
        "bound to {bind}, this node does not know which address to use: {why}; pass an address \
         with --bind, or with --advertise if other nodes reach this node at a different address"
    )]
    AddressUnsettled {
        /// The configured value.
        bind: Place,
        /// Explains why no address could be selected, and lists the available addresses.
        why: String,
    },
    /// Other nodes cannot reach this node at the advertised address.
    #[error(
        "others cannot reach this node at {advertise} while it is bound to {bind}: {why}; pass \
         --advertise with an address of this host, or one that is translated to it, or leave it out"
    )]
    AdvertiseUnusable {
        /// The address that would be advertised to other nodes.
        advertise: IpAddr,
        /// The address to which the sockets are bound.
        bind: IpAddr,
        /// What is wrong with the address.
        why: &'static str,
    },
    /// The address does not identify a single host.
    #[error(
        "a node cannot bind to {bind}: {why}; pass --bind with an address of this host (`ip \
         address` lists them), an interface, or auto"
    )]
    BindUnusable {
        /// The configured address.
        bind: IpAddr,
        /// What is wrong with the address.
        why: &'static str,
    },
    /// Another program uses the port, or this program uses it twice.
    #[error("port {} of {} is taken {}", address.port(), address.ip(), by.remedy(address.port()))]
    PortTaken {
        /// The address of the socket.
        address: SocketAddr,
        /// The process that uses the port.
        by: Holder,
    },
    /// All ports in the allowed range are in use.
    #[error(
        "ports {first} to {last} of {ip} are all taken: stop some of the programs that hold them, \
         or choose a port elsewhere"
    )]
    PortsExhausted {
        /// The IP address on which the ports were tried.
        ip: IpAddr,
        /// The first port that was tried.
        first: u16,
        /// The last port that was tried.
        last: u16,
    },
    /// The address does not belong to this host.
    #[error("{ip} is not an address of this host (`ip address` lists them): pass another --bind")]
    AddressNotLocal {
        /// The configured address.
        ip: IpAddr,
    },
    /// The port is privileged, and this user cannot open it.
    #[error("this user is not allowed to listen at {address}: choose a port above 1023")]
    PortForbidden {
        /// The address of the socket.
        address: SocketAddr,
    },
    /// Any other error of a socket.
    #[error(
        "cannot open a socket at {address}: {source}{}",
        if is_out_of_files(source) { format!("; {FILES_REMEDY}") } else { String::new() }
    )]
    Socket {
        /// The address of the socket.
        address: SocketAddr,
        /// The error from the operating system.
        source: io::Error,
    },
    /// The system cannot create a timer.
    #[error(
        "cannot create a timer: {source}{}",
        if is_out_of_files(source) { format!("; {FILES_REMEDY}") } else { String::new() }
    )]
    Timer {
        /// The error from the operating system.
        source: io::Error,
    },
    /// The system returns no random bytes.
    #[error(
        "the system gives no random bytes ({0}): a node needs them for security; make \
         /dev/urandom or the getrandom system call available"
    )]
    Entropy(getrandom::Error),
    /// The node was not started within a tokio runtime.
    #[error(
        "a node runs on tokio: call Node::start within a tokio runtime with I/O and time enabled"
    )]
    NoRuntime,
    /// The data directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The managers' keys do not fit this node.
    #[error(transparent)]
    ManagersKey(#[from] ManagersKeyError),
}

impl StartError {
    /// The exit code that a program should use after this error. It is always 78 (`EX_CONFIG`).
    pub fn exit_code(&self) -> u8 {
        78
    }

    /// The error for a socket that cannot be bound to `address`.
    pub(crate) fn binding(address: SocketAddr, source: io::Error) -> Self {
        match source.kind() {
            io::ErrorKind::AddrInUse => Self::PortTaken {
                address,
                by: Holder::of(address),
            },
            io::ErrorKind::AddrNotAvailable => Self::AddressNotLocal { ip: address.ip() },
            io::ErrorKind::PermissionDenied => Self::PortForbidden { address },
            _ => Self::Socket { address, source },
        }
    }
}
