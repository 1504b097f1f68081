//! Wire: the JSON of etcd's gateway, as far as a migration reads and writes it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::etcd_json::{bytes, number};

/// The id of a cluster, and its revision.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct Header {
    #[serde(default)]
    pub(super) cluster_id: String,
    #[serde(default, deserialize_with = "number")]
    pub(super) revision: i64,
}

/// One version of a key. Its value is still encoded as base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    #[serde(deserialize_with = "bytes")]
    pub(super) key: Vec<u8>,
    pub(super) value: String,
    #[serde(deserialize_with = "number")]
    pub(super) lease: i64,
    #[serde(deserialize_with = "number")]
    pub(super) create_revision: i64,
    #[serde(deserialize_with = "number")]
    pub(super) mod_revision: i64,
    /// 0 for a deletion.
    #[serde(deserialize_with = "number")]
    pub(super) version: i64,
}

/// The state of a lease.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Lease {
    #[serde(rename = "ID", deserialize_with = "number")]
    pub(super) id: i64,
    /// The remaining seconds, rounded down. -1 if the lease has ended.
    #[serde(rename = "TTL", deserialize_with = "number")]
    pub(super) left: i64,
    #[serde(rename = "grantedTTL", deserialize_with = "number")]
    pub(super) ttl: i64,
    /// Its keys, encoded as base64.
    pub(super) keys: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Leases {
    pub(super) leases: Vec<Lease>,
}

/// The response to a range.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Ranged {
    pub(super) header: Header,
    pub(super) kvs: Vec<Entry>,
    pub(super) more: bool,
    #[serde(deserialize_with = "number")]
    pub(super) count: i64,
}

/// The response to a transaction.
#[derive(Deserialize)]
pub(super) struct Transacted {
    pub(super) header: Header,
    #[serde(default)]
    pub(super) succeeded: bool,
    #[serde(default)]
    responses: Vec<Outcome>,
}

#[derive(Deserialize)]
struct Outcome {
    response_range: Option<Ranged>,
}

impl Entry {
    /// The deletion of `key`.
    pub(super) fn deletion(key: Vec<u8>) -> Self {
        Self {
            key,
            ..Self::default()
        }
    }

    /// The operation of a transaction that writes this entry with new revisions.
    pub(super) fn as_operation(&self) -> Value {
        let (key, value, lease) = (encoded(&self.key), &self.value, self.lease.to_string());
        match self.version {
            0 => json!({"request_delete_range": {"key": key}}),
            _ => json!({"request_put": {"key": key, "value": value, "lease": lease}}),
        }
    }

    /// This entry as a part of an adoption.
    pub(super) fn as_adopted(&self) -> Value {
        json!({
            "key": encoded(&self.key), "value": self.value, "lease": self.lease.to_string(),
            "create_revision": self.create_revision, "mod_revision": self.mod_revision,
            "version": self.version,
        })
    }
}

impl Lease {
    /// This lease as a part of an adoption. The remaining time is rounded up: a lock must not end
    /// before its holder expects it.
    pub(super) fn as_adopted(&self) -> Value {
        json!({"ID": self.id.to_string(), "TTL": self.ttl, "left": self.left + 1})
    }
}

impl Transacted {
    /// The entries that the ranges of the transaction have found.
    pub(super) fn found(self) -> impl Iterator<Item = Entry> {
        let ranges = self.responses.into_iter();
        ranges
            .filter_map(|it| it.response_range)
            .flat_map(|it| it.kvs)
    }
}

pub(super) fn encoded(bytes: impl AsRef<[u8]>) -> String {
    STANDARD.encode(bytes)
}

pub(super) fn decoded(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_entry_of_etcd_is_adopted_with_all_its_numbers() {
        let text = r#"{"key":"YQ==","create_revision":"2","mod_revision":"7","version":"3",
            "value":"MQ==","lease":"7587883422317413890"}"#;
        let entry: Entry = serde_json::from_str(text).unwrap();
        let expected = json!({
            "key": "YQ==", "create_revision": 2, "mod_revision": 7, "version": 3,
            "value": "MQ==", "lease": "7587883422317413890",
        });
        assert_eq!(entry.as_adopted(), expected);
    }

    #[test]
    fn a_lease_in_its_last_second_still_has_a_second() {
        let lease: Lease = serde_json::from_str(r#"{"ID":"7","grantedTTL":"60"}"#).unwrap();
        assert_eq!(lease.as_adopted(), json!({"ID": "7", "TTL": 60, "left": 1}));
    }
}
