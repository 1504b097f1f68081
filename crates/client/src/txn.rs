//! Transactions: several operations on consistent entries that are executed atomically.

use serde::{Deserialize, Serialize};

use crate::binary::{Binary, split};
use crate::consistent_entry::ConsistentEntry;
use crate::entry::OperationKind;

/// A transaction: conditions, and operations that depend on these conditions. The
/// operations are executed atomically.
///
/// ```
/// use dui_client::{Compare, Txn, TxnOperation};
///
/// // Takes a job that nobody has taken.
/// let take = Txn {
///     compare: vec![Compare::version("jobs/7", 0)],
///     success: vec![TxnOperation::put("jobs/7", "ann")],
///     failure: vec![TxnOperation::get("jobs/7")],
/// };
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Txn {
    /// The conditions, at most 128. If the list is empty, the operations in `success` are executed.
    #[serde(default)]
    pub compare: Vec<Compare>,
    /// The operations to execute if all conditions are true, at most 128. Each operation
    /// sees the results of the earlier ones. A transaction must not write the same key
    /// twice.
    #[serde(default)]
    pub success: Vec<TxnOperation>,
    /// The operations to execute if at least one condition is false.
    #[serde(default)]
    pub failure: Vec<TxnOperation>,
}

/// A condition about one key. Set exactly one of `revision`, `create_revision`, `version`, `lease`,
/// `value` and `value_base64`. If the key does not exist, its revisions and its version are 0, and
/// a test for an equal value is always false.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Compare {
    /// The key: 1 to 1,024 bytes of UTF-8.
    #[cfg_attr(feature = "openapi", schema(example = "config/limits"))]
    pub key: String,
    /// The comparison operator. The left operand is a field of the stored entry, such as its
    /// revision. The right operand is given in this condition.
    #[serde(default)]
    pub is: Comparison,
    /// The revision of the last change of the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The revision that created the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub create_revision: Option<u64>,
    /// Number of writes of the key since it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// The lease of the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<String>,
    /// The value as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value to compare with, in standard base64 with padding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<Binary>,
}

/// The comparison operator of a condition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub enum Comparison {
    /// The compared field of the entry is equal to the value in the condition.
    #[default]
    #[serde(rename = "=")]
    Equal,
    /// The compared field of the entry differs from the value in the condition.
    #[serde(rename = "!=")]
    NotEqual,
    /// The compared field of the entry is greater than the value in the condition.
    #[serde(rename = ">")]
    Greater,
    /// The compared field of the entry is less than the value in the condition.
    #[serde(rename = "<")]
    Less,
}

impl Compare {
    /// Creates the condition that the key was last modified at this revision. Revision
    /// 0 means that the key does not exist.
    pub fn revision(key: impl Into<String>, revision: u64) -> Self {
        Self {
            revision: Some(revision),
            ..Self::of(key)
        }
    }

    /// Creates the condition that the key was created at this revision. Revision 0
    /// means that the key does not exist.
    pub fn create_revision(key: impl Into<String>, revision: u64) -> Self {
        Self {
            create_revision: Some(revision),
            ..Self::of(key)
        }
    }

    /// Creates the condition that the key was written `version` times since it was
    /// created. Version 0 means that the key does not exist.
    pub fn version(key: impl Into<String>, version: u64) -> Self {
        Self {
            version: Some(version),
            ..Self::of(key)
        }
    }

    /// A condition: the key has this lease.
    pub fn lease(key: impl Into<String>, lease: impl Into<String>) -> Self {
        Self {
            lease: Some(lease.into()),
            ..Self::of(key)
        }
    }

    /// A condition: the key has this value.
    pub fn value(key: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        let (value, value_base64) = split(value.into());
        Self {
            value,
            value_base64,
            ..Self::of(key)
        }
    }

    /// Sets the comparison operator. The default is `Equal`.
    #[must_use]
    pub fn is(mut self, is: Comparison) -> Self {
        self.is = is;
        self
    }

    fn of(key: impl Into<String>) -> Self {
        Self {
            key: key.into(),
            ..Self::default()
        }
    }
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TxnOperation {
    /// `put`, `get` or `delete`.
    pub op: OperationKind,
    /// The key: 1 to 1,024 bytes of UTF-8.
    #[cfg_attr(feature = "openapi", schema(example = "config/limits"))]
    pub key: String,
    /// For a get or delete: use all keys that begin with `key`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prefix: bool,
    /// For a put: the value as text. Set either this or `value_base64`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// For a put: the value in standard base64 with padding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<Binary>,
    /// For a put: the lease of the entry. The entry is deleted when the lease ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<String>,
}

impl TxnOperation {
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

    /// For a get or delete: treats the key as a prefix.
    #[must_use]
    pub fn prefix(mut self) -> Self {
        self.prefix = true;
        self
    }

    /// For a put: attaches the entry to this lease. The entry is deleted when the lease ends.
    #[must_use]
    pub fn lease(mut self, lease: impl Into<String>) -> Self {
        self.lease = Some(lease.into());
        self
    }

    fn of(op: OperationKind, key: impl Into<String>) -> Self {
        Self {
            op,
            key: key.into(),
            prefix: false,
            value: None,
            value_base64: None,
            lease: None,
        }
    }
}

/// The result of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TxnResult {
    /// Whether all conditions were true. If so, the operations in `success` were executed.
    /// Otherwise the operations in `failure` were executed.
    pub succeeded: bool,
    /// The revision of the consistent entries after the transaction.
    pub revision: u64,
    /// The results of the executed operations, in the order of execution.
    pub results: Vec<TxnOperationResult>,
}

/// The result of one operation in a transaction. For a put, it is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TxnOperationResult {
    /// For a get: the entries, at most 1,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entries: Option<Vec<ConsistentEntry>>,
    /// For a get: whether more entries match than `entries` contains.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
    /// For a delete: the number of deleted entries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted: Option<u64>,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    #[test]
    fn a_transaction_reads_as_documented() {
        let txn = Txn {
            compare: vec![
                Compare::revision("a", 7),
                Compare::value("b", "x").is(Comparison::NotEqual),
            ],
            success: vec![
                TxnOperation::put("a", vec![0xff]).lease("2a"),
                TxnOperation::get("c/").prefix(),
            ],
            failure: Vec::new(),
        };
        let expected = json!({
            "compare": [
                {"key": "a", "is": "=", "revision": 7},
                {"key": "b", "is": "!=", "value": "x"},
            ],
            "success": [
                {"op": "put", "key": "a", "value_base64": "/w==", "lease": "2a"},
                {"op": "get", "key": "c/", "prefix": true},
            ],
            "failure": [],
        });
        assert_eq!(serde_json::to_value(&txn).unwrap(), expected);
        assert_eq!(serde_json::from_value::<Txn>(expected).unwrap(), txn);
    }

    #[test]
    fn a_misspelt_condition_is_refused() {
        for bad in [
            r#"{"compare":[{"key":"a","revison":7}]}"#,
            r#"{"compare":[{"key":"a","revision":7,"is":"=="}]}"#,
            r#"{"compares":[]}"#,
        ] {
            serde_json::from_str::<Txn>(bad).unwrap_err();
        }
    }
}
