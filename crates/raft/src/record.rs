//! Record: a log record in its encoded form.
//!
//! The leader encodes a record once. Its disk and its requests to all followers share these bytes,
//! and a follower stores the bytes that it has received.

use bytes::Bytes;
use dui_managers::state::Command;
use dui_managers::version::ClusterVersion;
use openraft::EntryPayload;

use crate::codec::encode_entry;
use crate::types::{Entry, LogId, version_of};

/// An encoded [`Entry`]. Clones share the bytes.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) id: LogId,
    /// The first cluster version that can read it.
    pub(crate) version: ClusterVersion,
    /// Whether it changes users or roles.
    pub(crate) is_auth: bool,
    pub(crate) bytes: Bytes,
}

impl Record {
    pub(crate) fn encode(entry: &Entry) -> Self {
        Self::of(entry, encode_entry(entry).into())
    }

    /// `bytes` must be the encoding of `entry`.
    pub(crate) fn of(entry: &Entry, bytes: Bytes) -> Self {
        Self {
            id: entry.log_id,
            version: version_of(entry),
            is_auth: matches!(
                &entry.payload,
                EntryPayload::Normal(Command::Kv(it)) if it.change.iter().any(|it| it.is_auth())
            ),
            bytes,
        }
    }
}
