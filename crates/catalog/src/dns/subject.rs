//! Subject: what a DNS name asks for.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use hickory_proto::rr::Name;

const ZONES: [&str; 2] = ["dui", "consul"];
/// Consul's names can have the datacenter before the zone.
const DATACENTER: &str = "dc1";

/// What a name in one of our zones stands for. Its texts are in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// The zone itself.
    Zone,
    /// A name without records, but with names below it. NXDOMAIN would deny those too (RFC 8020).
    Branch,
    /// The healthy instances of a service, with this tag if there is one.
    Service(String, Option<String>),
    /// The members with this name.
    Node(String),
    /// The address that the name spells.
    Address(IpAddr),
    /// The leader of this election.
    Leader(String),
    /// Nothing.
    Unknown,
}

/// The zone of a name, and its subject. `None` for a name of somebody else.
pub(super) fn of(name: &Name) -> Option<(&'static str, Subject)> {
    let labels: Vec<String> = name
        .iter()
        .map(|it| String::from_utf8_lossy(it).to_ascii_lowercase())
        .collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    let (last, labels) = labels.split_last()?;
    let zone = ZONES.into_iter().find(|zone| zone == last)?;
    let subject = match labels.strip_suffix(&[DATACENTER]).unwrap_or(labels) {
        [] if labels.is_empty() => Subject::Zone,
        [] | ["service" | "node" | "addr" | "leader"] => Subject::Branch,
        [protocol, "service"] if protocol.starts_with('_') => Subject::Branch,
        [name, tag, "service"] if name.starts_with('_') && tag.starts_with('_') => {
            let tag = Some(&tag[1..]).filter(|tag| !matches!(*tag, "tcp" | "udp"));
            Subject::Service(name[1..].into(), tag.map(Into::into))
        }
        [tag @ .., name, "service"] => {
            Subject::Service((*name).into(), (!tag.is_empty()).then(|| tag.join(".")))
        }
        [name @ .., "node"] => Subject::Node(name.join(".")),
        [name @ .., "leader"] => Subject::Leader(name.join(".")),
        [hex, "addr"] => address(hex).map_or(Subject::Unknown, Subject::Address),
        _ => Subject::Unknown,
    };
    Some((zone, subject))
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
