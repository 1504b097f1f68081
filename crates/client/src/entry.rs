//! Entries: shared data that every node stores, and that any client may write.
//!
//! If a key is written twice, every node keeps the write with the higher `version`.
//! Versions are strings. The version of a later write sorts higher.

use serde::{Deserialize, Serialize};

use crate::binary::{Binary, EntryValue, split};
use crate::problem::Problem;

/// A shared entry, as the responding node has stored it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Entry {
    /// The key: 1 to 1,024 bytes of UTF-8.
    #[cfg_attr(feature = "openapi", schema(example = "config/limits"))]
    pub key: String,
    /// The value: arbitrary bytes, at most 1 MiB. In JSON it is `value` or `value_base64`.
    #[serde(flatten)]
    pub value: EntryValue,
    /// The content type from the request that wrote the value. `null`: there was
    /// none.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(example = "application/json"))]
    pub content_type: Option<String>,
    /// Identifies this write. If a key is written several times, nodes keep the write with
    /// the highest version. Compare versions as text.
    #[cfg_attr(
        feature = "openapi",
        schema(example = "0001a2165ca61b70-7f3a9c0d5e6b41829d10c4a7e2f80b35")
    )]
    pub version: String,
    /// The time of the write, from the node's hybrid logical clock. The upper 48 bits are
    /// milliseconds since the Unix epoch. The lower 16 bits are a counter within one
    /// millisecond. To read this field exactly, you need 64-bit integers. If your JSON
    /// parser uses doubles, use `version` and `at`.
    pub timestamp: u64,
    /// `timestamp` as an RFC 3339 string in UTC, with millisecond precision.
    #[cfg_attr(feature = "openapi", schema(format = DateTime))]
    pub at: String,
    /// The id of the node that made the write: 32 hexadecimal digits.
    pub updated_by: String,
    /// Time until the entry expires, in milliseconds. `null`: it never expires.
    pub ttl_ms: Option<u64>,
}

/// A completed write. The requested number of members has stored the write. If the
/// responding node has a data directory, the write is durable there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Written {
    /// The key that was written or deleted.
    pub key: String,
    /// Identifies this write.
    #[cfg_attr(
        feature = "openapi",
        schema(example = "0001a2165ca61b70-7f3a9c0d5e6b41829d10c4a7e2f80b35")
    )]
    pub version: String,
    /// The time of the write, in the same format as the `timestamp` of an entry.
    pub timestamp: u64,
    /// `timestamp` as an RFC 3339 string in UTC, with millisecond precision.
    #[cfg_attr(feature = "openapi", schema(format = DateTime))]
    pub at: String,
    /// The id of the responding node, which made the write.
    pub updated_by: String,
    /// Number of members that have stored the write durably, including the responding node. The
    /// node responds as soon as the requested number is reached, so more members may store the
    /// write later.
    pub acked: u64,
}

/// A page of entries, in the order of their keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EntryList {
    /// The entries, ordered by the bytes of their keys.
    pub entries: Vec<Entry>,
    /// The cursor of the next page. `null`: this is the last page.
    pub cursor: Option<String>,
}

/// The kind of an operation in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum OperationKind {
    /// Sets the value of a key.
    Put,
    /// Reads a key.
    Get,
    /// Deletes a key.
    Delete,
}

/// One operation of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// `put`, `get` or `delete`.
    pub op: OperationKind,
    /// The key: 1 to 1,024 bytes of UTF-8.
    #[cfg_attr(feature = "openapi", schema(example = "config/limits"))]
    pub key: String,
    /// For a put: the value as text. Set either this or `value_base64`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// For a put: the value in standard base64 with padding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<Binary>,
    /// For a put: the content type, at most 254 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// For a put: the time to live in milliseconds. Without it, the entry never
    /// expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
}

impl Operation {
    /// Sets the value of a key.
    pub fn put(key: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        let (value, value_base64) = split(value.into());
        Self {
            value,
            value_base64,
            ..Self::of(OperationKind::Put, key)
        }
    }

    /// Reads a key.
    pub fn get(key: impl Into<String>) -> Self {
        Self::of(OperationKind::Get, key)
    }

    /// Deletes a key.
    pub fn delete(key: impl Into<String>) -> Self {
        Self::of(OperationKind::Delete, key)
    }

    fn of(op: OperationKind, key: impl Into<String>) -> Self {
        Self {
            op,
            key: key.into(),
            value: None,
            value_base64: None,
            content_type: None,
            ttl_ms: None,
        }
    }
}

/// Many operations in one request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Batch {
    /// 1 to 1,000 operations. The node first executes all writes in the given order, and
    /// stores them durably together. Then the node executes the reads, so the reads return
    /// the new values. One operation can fail while the others succeed.
    #[cfg_attr(feature = "openapi", schema(min_items = 1, max_items = 1000))]
    pub operations: Vec<Operation>,
}

/// The results of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BatchResults {
    /// The results, in the order of the operations.
    pub results: Vec<BatchResult>,
}

/// The result of one operation. It contains the same data as the response to a separate request for
/// this operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BatchResult {
    /// The HTTP status for this operation.
    pub status: u16,
    /// For a get: the entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<Entry>,
    /// For a put or delete: the result of the write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<Written>,
    /// If the operation has failed: the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
}

/// How an entry has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ChangeKind {
    /// The entry has a new value, or the watch reports it for the first time.
    Put,
    /// The entry was deleted.
    Deleted,
    /// The time to live of the entry has ended.
    Expired,
}

/// A change of a shared entry, as a watch reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SharedChange {
    /// The kind of the change.
    pub change: ChangeKind,
    /// The entry after the change. If the entry was deleted or has expired, the value is empty, and
    /// `version` identifies the write that removed the entry.
    pub entry: Entry,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_entry_reads_as_documented() {
        let text = r#"{"key":"a/b","value_base64":"/wA=","version":"01-02","timestamp":1,
            "at":"2026-11-23T02:16:26.123Z","updated_by":"02","ttl_ms":null,"weather":"fine"}"#;
        let entry: Entry = serde_json::from_str(text).unwrap();
        assert_eq!(entry.value.as_bytes(), [0xff, 0]);
        assert_eq!((entry.content_type.as_deref(), entry.ttl_ms), (None, None));
        let back = serde_json::to_value(&entry).unwrap();
        assert!(back["ttl_ms"].is_null() && back["content_type"].is_null());
        assert_eq!(back["value_base64"], "/wA=");
    }

    #[test]
    fn an_operation_says_what_it_needs_and_no_more() {
        let put = serde_json::to_value(Operation::put("a", b"1".to_vec())).unwrap();
        assert_eq!(
            put,
            serde_json::json!({"op": "put", "key": "a", "value": "1"})
        );
        let bytes = serde_json::to_value(Operation::put("a", vec![0xff])).unwrap();
        assert_eq!(bytes["value_base64"], "/w==");
        let strange = r#"{"op":"get","key":"a","colour":"red"}"#;
        serde_json::from_str::<Operation>(strange).unwrap_err();
    }
}
