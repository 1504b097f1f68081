//! Consistent entries: data on which a majority of the managers agrees.
//!
//! Each change has a revision, which is one higher than the revision of the previous change. Every
//! node sees the changes in the order of their revisions.

use serde::{Deserialize, Serialize};

use crate::binary::EntryValue;
use crate::entry::ChangeKind;

/// A consistent entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConsistentEntry {
    /// The key. A client of etcd's API may have written a key that is not UTF-8.
    /// Then each invalid byte is U+FFFD and two hex digits.
    #[cfg_attr(feature = "openapi", schema(example = "config/limits"))]
    pub key: String,
    /// The value: arbitrary bytes, at most 1.5 MiB. In JSON it is `value` or `value_base64`.
    #[serde(flatten)]
    pub value: EntryValue,
    /// The revision of the last change of the entry.
    pub revision: u64,
    /// The revision that created the entry. If the entry is a lock, this is the
    /// fencing token.
    pub create_revision: u64,
    /// The version of the entry. It starts at 1, and increases by 1 with each change.
    pub version: u64,
    /// The id of the entry's lease. When the lease ends, the entry is deleted. `null`: the
    /// entry has no lease.
    #[cfg_attr(feature = "openapi", schema(example = "694d81417acd4754"))]
    pub lease: Option<String>,
}

/// A page of consistent entries, in the order of their keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConsistentList {
    /// The entries, ordered by the bytes of their keys.
    pub entries: Vec<ConsistentEntry>,
    /// The revision of this listing. All pages show the entries at this revision. To
    /// receive all later changes, start a watch at `revision` + 1.
    pub revision: u64,
    /// The cursor of the next page. `null`: this is the last page.
    pub cursor: Option<String>,
}

/// A page of the versions of a key since it was last created.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct VersionList {
    /// The versions, newest first.
    pub versions: Vec<ConsistentEntry>,
    /// Whether older versions follow. To get them, pass the last `revision` as `before`.
    pub more: bool,
    /// Whether the versions before these were dropped. Only the last page can say so.
    pub compacted: bool,
}

/// A completed write of a consistent entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConsistentWritten {
    /// The key that was written or deleted.
    pub key: String,
    /// The revision of the write.
    pub revision: u64,
    /// The entry before the write, if the request asked for it and the entry
    /// existed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<ConsistentEntry>,
}

/// A change of a consistent entry, as a watch reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConsistentChange {
    /// `put` or `deleted`. An entry is also deleted when its lease ends.
    pub change: ChangeKind,
    /// The entry after the change. If the entry was deleted, the value is empty, and `revision` is
    /// the revision of the deletion.
    pub entry: ConsistentEntry,
}

/// A revision of the consistent entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Revision {
    /// The number of the revision. It begins at 1, and grows by one with each
    /// change.
    pub revision: u64,
}

impl ConsistentEntry {
    pub(crate) fn bytes(&self) -> usize {
        self.key.len() + self.value.as_bytes().len()
    }
}
