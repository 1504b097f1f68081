//! etcd's JSON: the answers of etcd's API that `dui txn`, `export`, `import` and `migrate` read.
//!
//! Bytes are in base64, and 64-bit numbers are strings. A field that is empty or 0 is left out.

use dui_client::{Binary, ConsistentEntry};
use serde::de::Error;
use serde::{Deserialize, Deserializer};

/// The answer to a range, a put or a delete.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Answer {
    pub(crate) header: Header,
    #[serde(alias = "prev_kvs")]
    pub(crate) kvs: Vec<Kv>,
    pub(crate) prev_kv: Option<Kv>,
    pub(crate) more: bool,
    #[serde(alias = "deleted", deserialize_with = "number")]
    pub(crate) count: i64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Header {
    #[serde(deserialize_with = "number")]
    pub(crate) revision: i64,
}

/// A consistent entry.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Kv {
    #[serde(deserialize_with = "bytes")]
    pub(crate) key: Vec<u8>,
    #[serde(deserialize_with = "bytes")]
    pub(crate) value: Vec<u8>,
    #[serde(deserialize_with = "number")]
    pub(crate) lease: i64,
    #[serde(deserialize_with = "number")]
    mod_revision: i64,
    #[serde(deserialize_with = "number")]
    create_revision: i64,
    #[serde(deserialize_with = "number")]
    version: i64,
}

impl Kv {
    /// The id of the lease, as our commands show it.
    pub(crate) fn lease_id(&self) -> Option<String> {
        (self.lease != 0).then(|| format!("{:016x}", self.lease))
    }

    pub(crate) fn entry(self) -> ConsistentEntry {
        ConsistentEntry {
            lease: self.lease_id(),
            key: dui_api::key_text(&self.key),
            value: self.value.into(),
            revision: self.mod_revision.cast_unsigned(),
            create_revision: self.create_revision.cast_unsigned(),
            version: self.version.cast_unsigned(),
        }
    }
}

/// A lease, with the time until it ends. The time is -1 if the lease has ended.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Lease {
    #[serde(rename = "ID", deserialize_with = "number")]
    pub(crate) id: i64,
    #[serde(rename = "TTL", deserialize_with = "number")]
    pub(crate) seconds: i64,
}

/// The `key` and the `range_end` for all keys that begin with `prefix`.
pub(crate) fn prefix_range(prefix: &[u8]) -> (Binary, Binary) {
    let (key, end) = dui_node::kv::prefix_range(prefix);
    (Binary(key), Binary(end))
}

pub(crate) fn number<'de, D: Deserializer<'de>>(from: D) -> Result<i64, D::Error> {
    String::deserialize(from)?.parse().map_err(D::Error::custom)
}

pub(crate) fn bytes<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    Ok(Binary::deserialize(from)?.0)
}
