//! Options: the settings with which a node starts.
//!
//! `dui run` documents the default of every field.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use dui_core::{ClusterName, Keyring, NodeName, Role};

use crate::host::place::{self, Place};
use crate::own::tags::Tags;

/// A port number, and whether an operator has set this number. If the node runs on loopback and its
/// default port is in use, the node takes the next free port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Port {
    /// The number of the port. If the number is 0, the kernel chooses a free port.
    pub number: u16,
    /// `true` if the port was set by a flag, an environment variable or a configuration file.
    pub asked: bool,
}

/// A discovery method, which finds the addresses of other nodes. All selected methods run in
/// parallel until the node stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Provider {
    /// Sends beacons to the multicast group 239.255.77.91. If the node has an IPv6 address, the
    /// group is ff12::7791.
    Multicast,
    /// Sends beacons to the IPv4 broadcast address. Not used on loopback, where
    /// multicast reaches all nodes.
    Broadcast,
    /// Contacts a fixed list of addresses, at startup and then periodically. Host names are looked
    /// up again for each attempt.
    Static(Vec<PeerPlace>),
    /// Uses all addresses that a DNS name resolves to. The name is looked up every second while the
    /// node knows no other nodes, and every ten seconds otherwise. The time to live of the answers
    /// is ignored.
    Dns(PeerPlace),
    /// Reads addresses from a file, one per line. A `#` starts a comment. The file is read again
    /// when it changes. The limits for the file are 1 MiB and 1,024 addresses.
    File(PathBuf),
}

/// The address of another node: `HOST[:PORT]`. The default port is 7781.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerPlace {
    /// The host of the node.
    pub host: Host,
    /// The peer port of the node.
    pub port: u16,
}

/// A host, given by its address or by its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host {
    /// An IP address.
    Address(IpAddr),
    /// A link-local address, and the local interface through which it is reached. This node's own
    /// address must be on the same interface.
    LinkLocal {
        /// The address, from fe80::/10.
        address: Ipv6Addr,
        /// A name of the interface, or its index.
        interface: String,
    },
    /// A name that has to be looked up. It consists of letters, digits, `-`, `_` and `.`. The
    /// limits are 253 characters in total, and 63 characters between two dots.
    Name(String),
}

/// The default peer port.
const PEER_PORT: u16 = 7781;
/// The maximum length of a host name, in bytes (RFC 1035, section 2.3.4).
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// The string is not a valid [`PeerPlace`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "'{0}' is not a valid peer address: give HOST or HOST:PORT, such as 10.0.0.7, [fd00::7]:7781 or seed.example"
)]
pub struct PlaceError(String);

impl std::str::FromStr for PeerPlace {
    type Err = PlaceError;

    fn from_str(text: &str) -> Result<Self, PlaceError> {
        let problem = || PlaceError(text.chars().take(NAME_BYTES_MAX).collect());
        let (bare, port) = split_port(text).ok_or_else(problem)?;
        let at = |host| Ok(Self { host, port });
        if let Ok(ip) = bare.parse::<IpAddr>() {
            return at(Host::Address(ip.to_canonical()));
        }
        if let Some((address, interface)) = place::link_local(bare) {
            return at(Host::LinkLocal { address, interface });
        }
        if bare == "localhost" {
            return at(Host::Address(Ipv4Addr::LOCALHOST.into()));
        }
        if text.starts_with('[') || !is_host_name(bare) {
            return Err(problem());
        }
        at(Host::Name(bare.into()))
    }
}

/// Splits `HOST[:PORT]` into the host and the port. Returns `None` if the text after the host is
/// not a valid port.
fn split_port(text: &str) -> Option<(&str, u16)> {
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => {
            let (host, rest) = rest.split_once(']')?;
            let port = (!rest.is_empty()).then(|| rest.strip_prefix(':'));
            (host, port.map(|port| port.unwrap_or_default()))
        }
        // An IPv6 address without brackets cannot have a port.
        None if text.matches(':').count() > 1 => (text, None),
        None => match text.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    let port = port.map_or(Some(PEER_PORT), |port| port.parse().ok())?;
    (port != 0).then_some((host, port))
}

/// Whether name servers accept this name (RFC 1035, section 2.3.4). `_` is allowed
/// as well, because Docker uses it in the names of its services.
pub(crate) fn is_host_name(name: &str) -> bool {
    // A name can end with a dot, which means that no search domain is added. Ignore this dot for
    // the check.
    let name = name.strip_suffix('.').unwrap_or(name);
    let label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && !label.starts_with('-')
            && label
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
    };
    name.len() <= NAME_BYTES_MAX
        && name.split('.').all(label)
        // Refuse a name that has only digits and dots, because it is probably a mistyped IP
        // address.
        && !name.bytes().all(|b| b.is_ascii_digit() || b == b'.')
}

impl From<SocketAddr> for PeerPlace {
    fn from(address: SocketAddr) -> Self {
        Self {
            host: Host::Address(address.ip()),
            port: address.port(),
        }
    }
}

impl std::fmt::Display for PeerPlace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.host {
            Host::Address(ip) => write!(f, "{}", SocketAddr::new(*ip, self.port)),
            Host::LinkLocal { address, interface } => {
                write!(f, "[{address}%{interface}]:{}", self.port)
            }
            Host::Name(name) => write!(f, "{name}:{}", self.port),
        }
    }
}

/// The options with which a node starts.
#[derive(Clone, Debug)]
pub struct Options {
    /// The name of the cluster. Default `dui`.
    pub cluster: ClusterName,
    /// The name of the node. Default: the name of a computer pioneer and the first
    /// 4 hex digits of the node's id.
    pub name: Option<NodeName>,
    /// The role of the node. Default manager.
    pub role: Role,
    /// Key-value labels of the node, at most 64. A key must be 1 to 128 bytes long. A value must
    /// not exceed 1 KiB. Control characters are not allowed. Default: no tags.
    pub tags: Tags,
    /// The address of all sockets. Default 127.0.0.1. With an interface or `Auto`, the node
    /// switches to a new address when the host's addresses change. A fixed address never changes.
    pub bind: Place,
    /// If this is set, other nodes are told to use this address instead of the bound address. If
    /// the value resolves to a different address later, the node advertises the new address.
    pub advertise: Option<Place>,
    /// The address that an orchestrator has assigned to this node. In Kubernetes, this is
    /// status.podIP. The value is ignored if `bind` or `advertise` specifies an address. It is also
    /// ignored if this machine does not have the assigned address.
    pub pod_ip: Option<IpAddr>,
    /// The peer port, for UDP and TCP. Default 7781.
    pub peer_port: Port,
    /// The UDP port for beacons. All nodes of a host share it. Default 7791.
    pub discovery_port: Port,
    /// The discovery methods. Default: multicast and broadcast.
    pub discovery: Vec<Provider>,
    /// The directory for the id, the incarnation, the known peers, the shared entries, and the
    /// managers' log. If this is `None`, the node keeps these data only in memory.
    pub data_dir: Option<PathBuf>,
    /// The cluster keys. By default there are no keys, so the node can only use loopback.
    pub keys: Keyring,
    /// Allows the node to use a non-loopback address without a cluster key.
    pub insecure: bool,
    /// The longest time for leaving the cluster. Default 8 s, because Docker kills a stopping
    /// container after 10 s.
    pub leave_timeout: Duration,
    /// The memory limit for shared entries, in bytes. Overhead counts towards this limit, but
    /// tombstones are not counted. Default 256 MiB. A write that would exceed the limit is refused.
    /// Existing entries are never evicted. Every node stores all entries, so use the same value on
    /// all nodes.
    pub shared_bytes_max: u64,
    /// The memory limit for tombstones, in bytes. Overhead counts towards this limit. Default 128
    /// MiB. Each deleted or expired entry leaves a tombstone of about 100 bytes, which is kept for
    /// `tombstone_life`. If the limit is exceeded, writes are refused. Use the same value on all
    /// nodes.
    pub tombstone_bytes_max: u64,
    /// How long tombstones are kept. Default 30 days. If two nodes are separated for longer than
    /// this, they stop exchanging entries. They continue after an operator has decided which
    /// entries to keep.
    pub tombstone_life: Duration,
    /// How far this node's clock is allowed to be ahead of the median of its peers' clocks. If the
    /// clock is further ahead, the node refuses to write shared entries and to publish events. A
    /// wrong clock can also make an entry expire too early, by up to this duration. Default 60 s,
    /// at least 1 s.
    pub clock_ahead_max: Duration,
    /// The memory limit for requests from clients and other nodes, in bytes. It covers the request
    /// bodies, and the answers that have not been read yet. Default 64 MiB. Above this limit,
    /// requests are refused, and calls between nodes wait. As an exception, a request is always
    /// accepted if it is the only request in progress.
    pub request_bytes_max: u64,
    /// How many managers create the cluster together, including this manager: 1 to 15, preferably
    /// an odd number. Default `None`. With `None`, the first manager on loopback creates the
    /// cluster alone. On other addresses, a manager with `None` never creates a cluster: it can
    /// only join an existing cluster.
    pub expect: Option<u32>,
    /// Allows managers on non-loopback addresses to create a cluster together, even if they have no
    /// data directory. If all these managers fail at once, their replicated state is lost.
    pub ephemeral: bool,
    /// The highest number of managers that vote. The other managers are stand-bys: they can replace
    /// a voter. Default 5.
    pub voters_max: usize,
    /// The memory limit for the consistent entries with their history, in bytes. Default 2 GiB.
    /// Above this limit, only deletions and compactions are accepted. For `quota_bytes`,
    /// `manual_alarm` and `compaction`, only the current leader's values take effect. So use the
    /// same values on all managers.
    pub quota_bytes: u64,
    /// Whether a client must clear the quota alarm manually. This alarm is raised when the
    /// consistent entries exceed `quota_bytes`. Default `false`: the alarm is cleared when there is
    /// space again.
    pub manual_alarm: bool,
    /// Whether the leader removes old history of the consistent entries by itself.
    /// Default `true`.
    pub compaction: bool,
    /// Time between two probes. Default 1 s. `dui run` has no flag for it.
    pub probe_interval: Duration,
}

/// The lowest allowed value of `clock_ahead_max`. Even correctly synchronized clocks can differ by
/// almost this much.
pub(crate) const CLOCK_AHEAD_MAX_MIN: Duration = Duration::from_secs(1);

impl Default for Options {
    fn default() -> Self {
        let default = |number| Port {
            number,
            asked: false,
        };
        Self {
            cluster: "dui".parse().expect("the default cluster name is valid"),
            name: None,
            role: Role::default(),
            tags: Tags::new(),
            bind: Place::Address(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            advertise: None,
            pod_ip: None,
            peer_port: default(PEER_PORT),
            discovery_port: default(7791),
            discovery: vec![Provider::Multicast, Provider::Broadcast],
            data_dir: None,
            keys: Keyring::default(),
            insecure: false,
            leave_timeout: Duration::from_secs(8),
            shared_bytes_max: 256 << 20,
            tombstone_bytes_max: 128 << 20,
            tombstone_life: Duration::from_secs(30 * 24 * 3_600),
            clock_ahead_max: Duration::from_secs(60),
            request_bytes_max: 64 << 20,
            expect: None,
            ephemeral: false,
            voters_max: 5,
            quota_bytes: 2 << 30,
            manual_alarm: false,
            compaction: true,
            probe_interval: Duration::from_secs(1),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_place_gets_the_peer_port_unless_it_brings_one() {
        let shown = |text: &str| text.parse::<PeerPlace>().unwrap().to_string();
        assert_eq!(shown("10.0.0.7"), "10.0.0.7:7781");
        assert_eq!(shown("10.0.0.7:99"), "10.0.0.7:99");
        assert_eq!(shown("fd00::7"), "[fd00::7]:7781");
        assert_eq!(shown("[fd00::7]"), "[fd00::7]:7781");
        assert_eq!(shown("[fd00::7]:99"), "[fd00::7]:99");
        assert_eq!(shown("[::ffff:10.0.0.7]:99"), "10.0.0.7:99");
        assert_eq!(shown("localhost:99"), "127.0.0.1:99");
        assert_eq!(shown("tasks.web"), "tasks.web:7781");
        assert_eq!(shown("db_1.example:99"), "db_1.example:99");
        assert_eq!(shown("tasks.STACK_SERVICE."), "tasks.STACK_SERVICE.:7781");
        assert_eq!(shown("fe80::2%eth0"), "[fe80::2%eth0]:7781");
        assert_eq!(shown("[fe80::2%eth0]:99"), "[fe80::2%eth0]:99");
    }

    #[test]
    fn what_is_no_place_is_refused_with_an_example() {
        let long = "a".repeat(300);
        for text in [
            "",
            ":7781",
            "10.0.0.7:0",
            "10.0.0",
            "a b",
            "seed:http",
            "seed:0",
            "seed..example",
            ".",
            "-seed",
            &format!("{}.example", "a".repeat(64)),
            "[seed]",
            "[fd00::7]99",
            "[fd00::7",
            "fd00::7%eth0",
            "fe80::2%",
            "10.0.0.7%eth0",
            &long,
        ] {
            let error = text.parse::<PeerPlace>().unwrap_err().to_string();
            assert!(error.contains("such as 10.0.0.7"), "{text}: {error}");
        }
    }
}
