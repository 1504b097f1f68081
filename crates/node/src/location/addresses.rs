//! Addresses: the addresses of a node, and the rule that has selected them.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use crate::host::host_ip::HostIp;

/// The addresses of a node, found by [`Options::locate`](crate::Options::locate).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    pub(super) bind: HostIp,
    pub(super) advertise: IpAddr,
    pub(super) rule: Rule,
    pub(super) skipped: Vec<String>,
    /// The address of the node's earlier run, if it is not this one.
    pub(super) last: Option<IpAddr>,
    /// The DNS answers behind this choice. Without them, the next look would choose otherwise.
    pub(super) answers: Answers,
}

/// The rule that has selected the advertised address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rule {
    Bind,
    Advertise,
    PodIp,
    OwnName,
    Source(SocketAddr),
    Only,
    Last,
}

impl Location {
    /// The address to which the sockets are bound.
    pub fn bind(&self) -> HostIp {
        self.bind
    }

    /// The address that is advertised to other nodes.
    pub fn advertise(&self) -> IpAddr {
        self.advertise
    }

    /// A human-readable description of the rule that selected the advertised address.
    pub fn reason(&self) -> String {
        self.rule.to_string()
    }

    /// The address selection rules that were tried without success. Each string describes why a
    /// rule found no address.
    pub fn skipped(&self) -> &[String] {
        &self.skipped
    }

    /// The address of the interface that the node uses. If the node is bound to all addresses,
    /// returns the advertised address.
    pub(crate) fn interface(&self) -> HostIp {
        if self.bind.ip().is_unspecified() {
            HostIp::new(self.advertise, self.bind.interface())
        } else {
            self.bind
        }
    }

    /// Whether `self` and `other` have the same addresses. Their rules may differ.
    pub(crate) fn is(&self, other: &Self) -> bool {
        (self.bind, self.advertise) == (other.bind, other.advertise)
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bind => f.write_str("it is bound"),
            Self::Advertise => f.write_str("--advertise"),
            Self::PodIp => f.write_str("POD_IP"),
            Self::OwnName => f.write_str("own address behind the discovery name"),
            Self::Source(peer) => write!(f, "source address toward {peer}"),
            Self::Only => f.write_str("the only plausible address"),
            Self::Last => f.write_str("the address of the earlier run"),
        }
    }
}

/// The most recent DNS answers for each host name.
pub(super) type Answers = BTreeMap<String, Vec<IpAddr>>;
