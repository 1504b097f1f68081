//! Record: an instance as its owner publishes it, in the shared entry `dui/catalog/NODE/SLOT`.
//!
//! One entry for each instance makes the cost of a change independent of the size of the catalog.
//! A deleted key leaves a tombstone for weeks, so the key has a *slot* and not the instance's id.
//! The owner reuses free slots, and so has no more keys than it once had instances.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::{EntryKey, NodeId};
use prost::{Enumeration, Message};
use serde::{Deserialize, Serialize};

/// The keys of all instances begin with this.
pub const PREFIX: &str = "dui/catalog/";
/// An entry expires unless its owner renews it, so a node that never returns leaves nothing behind.
pub const ENTRY_LIFE: Duration = Duration::from_secs(24 * 3_600);
/// More than the largest record that an owner writes. It bounds what decoding allocates.
const RECORD_BYTES_MAX: usize = 64 << 10;
/// A check of a node is kept as an instance without a name. Its id begins with this, as no other can.
pub(crate) const OF_NODE: char = '\n';

/// The number of an instance at its node.
pub(crate) type Slot = u16;

/// How well a check or an instance is. A better status is greater.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Enumeration, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// It must get no requests.
    Critical = 0,
    /// It works, but not well.
    Warning = 1,
    /// It works.
    Passing = 2,
}

impl Status {
    /// `critical`, `warning` or `passing`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Passing => "passing",
        }
    }

    /// The reverse of [`Self::as_str`].
    pub fn parse(word: &str) -> Option<Self> {
        let all = [Self::Critical, Self::Warning, Self::Passing];
        all.into_iter().find(|it| it.as_str() == word)
    }
}

/// What all nodes know about an instance.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
#[non_exhaustive]
pub struct Instance {
    /// The name of the service, as it was registered.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Unique on its node.
    #[prost(string, tag = "2")]
    pub id: String,
    /// An IP address or a host name. Empty for the address of the node.
    #[prost(string, tag = "3")]
    pub address: String,
    /// At most 65,535.
    #[prost(uint32, tag = "4")]
    pub port: u32,
    /// Words by which lookups can select it.
    #[prost(string, repeated, tag = "5")]
    pub tags: Vec<String>,
    /// Any further facts.
    #[prost(btree_map = "string, string", tag = "6")]
    pub meta: BTreeMap<String, String>,
    /// Its share of the requests.
    #[prost(uint32, tag = "7")]
    pub weight: u32,
    /// Its share while a check warns.
    #[prost(uint32, tag = "8")]
    pub warning_weight: u32,
    /// The state of each check, also of those of its node.
    #[prost(message, repeated, tag = "9")]
    pub checks: Vec<CheckResult>,
    /// The reason, while the instance is in maintenance.
    #[prost(string, optional, tag = "10")]
    pub maintenance: Option<String>,
    /// The reason, while its whole node is in maintenance.
    #[prost(string, optional, tag = "11")]
    pub node_maintenance: Option<String>,
    /// Whether its node has restarted, and does not know yet if its holder is still there.
    #[prost(bool, tag = "12")]
    pub awaits_holder: bool,
    /// Further addresses, by their purpose.
    #[prost(btree_map = "string, message", tag = "13")]
    #[doc(hidden)]
    pub tagged_addresses: BTreeMap<String, TaggedAddress>,
    /// When it was first registered, in ms since 1970 by its node's clock. 0 from an older node.
    #[prost(uint64, tag = "14")]
    #[doc(hidden)]
    pub created_ms: u64,
    /// When its definition last changed.
    #[prost(uint64, tag = "15")]
    #[doc(hidden)]
    pub modified_ms: u64,
    /// Consul's flag. It is only shown.
    #[prost(bool, tag = "16")]
    #[doc(hidden)]
    pub enable_tag_override: bool,
    /// That of its node, or empty.
    #[prost(string, tag = "17")]
    pub(crate) zone: String,
}

/// A further address of an instance. It is only shown, so it can be any text.
#[derive(Clone, PartialEq, Eq, Hash, Message, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
#[doc(hidden)]
pub struct TaggedAddress {
    /// A host or a URL.
    #[prost(string, tag = "1")]
    pub address: String,
    /// A port, or 0.
    #[prost(uint32, tag = "2")]
    pub port: u32,
}

/// The published state of one check.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
#[non_exhaustive]
pub struct CheckResult {
    /// Unique on its node.
    #[prost(string, tag = "1")]
    pub id: String,
    /// `http`, `tcp`, `grpc`, `ttl` or `command`.
    #[prost(string, tag = "2")]
    pub kind: String,
    /// A [`Status`]. An unknown value counts as critical.
    #[prost(enumeration = "Status", tag = "3")]
    pub status: i32,
    /// Why it does not pass.
    #[prost(string, tag = "4")]
    pub reason: String,
    /// What people call it, or empty.
    #[prost(string, tag = "5")]
    #[doc(hidden)]
    pub name: String,
    /// More about it, for people.
    #[prost(string, tag = "6")]
    #[doc(hidden)]
    pub notes: String,
    /// The better [`Status`] that it would have if it had not failed so often.
    #[prost(enumeration = "Status", optional, tag = "7")]
    #[doc(hidden)]
    pub held_back: Option<i32>,
    /// Whether it is a check of the node, which counts for all of its instances.
    #[prost(bool, tag = "8")]
    #[doc(hidden)]
    pub is_of_node: bool,
}

impl CheckResult {
    pub(crate) fn unheld_status(&self) -> Status {
        self.status().max(self.held_back())
    }
}

/// The value of an entry. Tag 2 is kept for the owner's signature over the key and these bytes.
#[derive(Message)]
struct Envelope {
    #[prost(bytes = "vec", tag = "1")]
    instance: Vec<u8>,
}

impl Instance {
    /// The worst status of its checks, or critical in maintenance. Its node may still be down.
    pub fn status(&self) -> Status {
        self.worst(CheckResult::status)
    }

    /// The status that it would have if no check were held back.
    pub(crate) fn unheld_status(&self) -> Status {
        self.worst(CheckResult::unheld_status)
    }

    fn worst(&self, status: fn(&CheckResult) -> Status) -> Status {
        if self.maintenance.is_some() || self.node_maintenance.is_some() {
            return Status::Critical;
        }
        self.checks
            .iter()
            .map(status)
            .min()
            .unwrap_or(Status::Passing)
    }

    /// What its owner knows to be wrong with it.
    pub(crate) fn why(&self) -> Option<String> {
        let with = |what: &str, reason: &str| match reason {
            "" => what.to_owned(),
            reason => format!("{what}: {reason}"),
        };
        if let Some(reason) = &self.node_maintenance {
            return Some(with("its node is in maintenance", reason));
        } else if let Some(reason) = &self.maintenance {
            return Some(with("maintenance", reason));
        }
        let order = |it: &&CheckResult| (it.unheld_status(), it.status(), it.held_back.is_none());
        let worst = self.checks.iter().min_by_key(order)?;
        let check = match worst.is_of_node {
            true => format!("{} check of its node", worst.kind),
            false => format!("{} check", worst.kind),
        };
        let held = format!("it is held back after repeated failures of a {check}");
        match worst.held_back {
            Some(status) if status == worst.status => {
                Some(format!("{held}, but is the last resort"))
            }
            Some(_) => Some(held),
            None => (worst.status() != Status::Passing).then(|| with(&check, &worst.reason)),
        }
    }

    /// Whether it stands for a check of its node.
    pub(crate) fn is_of_node(&self) -> bool {
        self.name.is_empty() && self.id.starts_with(OF_NODE)
    }

    /// Whether it has this tag, in any case of its letters.
    pub fn has_tag(&self, tag: &str) -> bool {
        self.tags.iter().any(|own| own.eq_ignore_ascii_case(tag))
    }

    pub(crate) fn to_value(&self) -> Vec<u8> {
        let instance = self.encode_to_vec();
        Envelope { instance }.encode_to_vec()
    }

    /// Any member can write an entry, so the value is checked as input.
    pub(crate) fn from_value(value: &[u8]) -> Option<Self> {
        let value = Some(value).filter(|it| it.len() <= RECORD_BYTES_MAX)?;
        let it = Self::decode(&*Envelope::decode(value).ok()?.instance).ok()?;
        let numbers = [it.port, it.weight, it.warning_weight];
        let is_valid = (is_name(&it.name) || it.is_of_node())
            && (it.address.is_empty() || is_host(&it.address))
            && numbers.iter().all(|number| *number <= u16::MAX.into());
        is_valid.then_some(it)
    }
}

/// Whether the text can name a service. It has no `/`, because rights to a service are a prefix.
pub(crate) fn is_name(text: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte);
    let begins = text.starts_with(|first: char| first.is_ascii_alphanumeric());
    begins && text.len() <= 255 && text.bytes().all(fits)
}

/// Whether the text is one label of a DNS name. A leading `_` marks the names of RFC 2782.
fn is_label(text: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    (1..=63).contains(&text.len()) && text.bytes().all(fits) && !text.starts_with(['-', '_'])
}

/// Whether the text is an IP address or a host name.
pub(crate) fn is_host(text: &str) -> bool {
    let name = text.strip_suffix('.').unwrap_or(text);
    // No top-level domain is a number, so `10.0.0.256` is a wrong address and not a name.
    let last = name.rsplit('.').next().unwrap_or_default();
    let is_name = name.len() <= 253
        && name.split('.').all(is_label)
        && !(name.contains('.') && last.bytes().all(|byte| byte.is_ascii_digit()));
    is_name || text.parse::<std::net::IpAddr>().is_ok()
}

pub(crate) fn key_of(node: NodeId, slot: Slot) -> EntryKey {
    EntryKey::new(&format!("{PREFIX}{node}/{slot}")).expect("an id and a number make a key")
}

/// The reverse of [`key_of`]. Another spelling of the same place would escape its owner's repair.
pub(crate) fn place_of(key: &str) -> Option<(NodeId, Slot)> {
    let (node, slot) = key.strip_prefix(PREFIX)?.split_once('/')?;
    let (node, slot) = (node.parse().ok()?, slot.parse().ok()?);
    (key_of(node, slot).as_str() == key).then_some((node, slot))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_a_record_never_change_and_a_signature_is_skipped() {
        let instance = Instance {
            name: "web".into(),
            port: 80,
            ..Instance::default()
        };
        let value = b"\x0a\x07\x0a\x03web\x20\x50";
        assert_eq!(instance.to_value(), value);
        let signed = [value, &b"\x12\x02ab"[..]].concat();
        assert_eq!(Instance::from_value(&signed), Some(instance));
    }

    #[test]
    fn a_record_that_no_owner_writes_is_ignored() {
        for (name, address, port) in [
            ("a/b", "", 1),
            ("", "", 1),
            ("a", "a b", 1),
            ("a", "", 65_536),
        ] {
            let instance = Instance {
                name: name.into(),
                address: address.into(),
                port,
                ..Instance::default()
            };
            assert_eq!(Instance::from_value(&instance.to_value()), None);
        }
        let key = key_of(NodeId(7), 3).to_string();
        assert_eq!(place_of(&key), Some((NodeId(7), 3)));
        assert_eq!(place_of(&key.replace("/3", "/03")), None);
    }
}
