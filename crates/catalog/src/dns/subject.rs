//! Subject: what a DNS name asks for.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::num::NonZeroU16;
use std::sync::Arc;

use hickory_proto::rr::Name;

const ZONES: [&str; 2] = ["dui", "consul"];
/// The first label of the name of a zone's server.
const SERVER: &str = "ns";

/// What a server decides about its zones.
#[doc(hidden)]
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Zones {
    pub datacenter: Arc<str>,
    /// The most instances in one answer. Leaving out the others does not count as truncation.
    pub records_max: Option<NonZeroU16>,
}

impl Default for Zones {
    fn default() -> Self {
        Self {
            datacenter: "dc1".into(),
            records_max: None,
        }
    }
}

/// What a name in one of our zones stands for. Its texts are in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// The zone itself.
    Zone,
    /// The name server of the zone. Only the server knows its address.
    #[doc(hidden)]
    Server,
    /// A name without records, but with names below it. NXDOMAIN would deny those too (RFC 8020).
    Branch,
    /// The healthy instances of a service, with this tag if there is one. The end of the tag can
    /// also be the beginning of a name with dots.
    Service(String, Option<String>),
    /// The members with this name.
    Node(String),
    /// The address that the name spells.
    Address(IpAddr),
    /// The leader of this election.
    Leader(String),
    /// Nothing.
    Unknown,
    /// A service, after a tag if there is one, preferably in the zone of the server's node.
    #[doc(hidden)]
    Near(String),
}

/// The zone of a name, and its subject. `None` for a name of somebody else.
pub(super) fn of(name: &Name, datacenter: &str) -> Option<(&'static str, Subject)> {
    let labels: Vec<String> = name
        .iter()
        .map(|it| String::from_utf8_lossy(it).to_ascii_lowercase())
        .collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    let (last, labels) = labels.split_last()?;
    let zone = ZONES.into_iter().find(|zone| zone == last)?;
    // Consul's names can have the datacenter before the zone.
    let inner = labels
        .split_last()
        .filter(|(last, _)| last.eq_ignore_ascii_case(datacenter));
    let subject = match inner.map_or(labels, |(_, inner)| inner) {
        [] if labels.is_empty() => Subject::Zone,
        [SERVER] => Subject::Server,
        [] | ["service" | "near" | "node" | "addr" | "leader"] => Subject::Branch,
        [protocol, "service"] | [protocol] if protocol.starts_with('_') => Subject::Branch,
        [name, tag, "service"] | [name, tag] if name.starts_with('_') && tag.starts_with('_') => {
            let tag = Some(&tag[1..]).filter(|tag| !matches!(*tag, "tcp" | "udp"));
            Subject::Service(name[1..].into(), tag.map(Into::into))
        }
        [tag @ .., name, "service"] => {
            Subject::Service((*name).into(), (!tag.is_empty()).then(|| tag.join(".")))
        }
        [name @ .., "near"] => Subject::Near(name.join(".")),
        [name @ .., "node"] => Subject::Node(name.join(".")),
        [name @ .., "leader"] => Subject::Leader(name.join(".")),
        [hex, "addr"] => address(hex).map_or(Subject::Unknown, Subject::Address),
        _ => Subject::Unknown,
    };
    Some((zone, subject))
}

/// The name whose subject is [`Subject::Server`].
pub(super) fn server_of(zone: &str) -> Option<Name> {
    Name::from_labels([SERVER.as_bytes(), zone.as_bytes()]).ok()
}

/// The name whose subject is this address.
pub(super) fn name_of(ip: IpAddr, zone: &str) -> Option<Name> {
    let hex = match ip {
        IpAddr::V4(ip) => format!("{:08x}", ip.to_bits()),
        IpAddr::V6(ip) => format!("{:032x}", ip.to_bits()),
    };
    Name::from_labels([hex.as_bytes(), b"addr", zone.as_bytes()]).ok()
}

fn address(hex: &str) -> Option<IpAddr> {
    let bits = u128::from_str_radix(hex, 16)
        .ok()
        .filter(|_| !hex.starts_with('+'))?;
    match hex.len() {
        8 => Some(Ipv4Addr::from_bits(bits as u32).into()),
        32 => Some(Ipv6Addr::from_bits(bits).into()),
        _ => None,
    }
}
