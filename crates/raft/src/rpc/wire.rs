//! Wire: the Protobuf fields of the Raft library's requests and responses. A field number is never
//! reused for another meaning. The field numbers that are missing here are used by `dui-managers`.

use bytes::Bytes;
use prost::Message;

use crate::codec::proto::{LogId, StoredMembership, Vote};

#[derive(Clone, PartialEq, Message)]
pub(super) struct Request {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) cluster: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    pub(super) append: Option<Append>,
    #[prost(message, optional, tag = "3")]
    pub(super) vote: Option<VoteFor>,
    #[prost(message, optional, tag = "4")]
    pub(super) pre_vote: Option<VoteFor>,
    #[prost(message, optional, tag = "5")]
    pub(super) snapshot: Option<Snapshot>,
    #[prost(message, optional, tag = "6")]
    pub(super) transfer: Option<Transfer>,
    #[prost(message, optional, tag = "11")]
    pub(super) snapshot_part: Option<SnapshotPart>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Append {
    #[prost(message, optional, tag = "1")]
    pub(super) vote: Option<Vote>,
    #[prost(message, optional, tag = "2")]
    pub(super) prev: Option<LogId>,
    #[prost(message, optional, tag = "3")]
    pub(super) commit: Option<LogId>,
    /// The records, with the same encoding as in the log.
    #[prost(bytes = "bytes", repeated, tag = "4")]
    pub(super) entries: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct VoteFor {
    #[prost(message, optional, tag = "1")]
    pub(super) vote: Option<Vote>,
    #[prost(message, optional, tag = "2")]
    pub(super) last: Option<LogId>,
    #[prost(bool, tag = "3")]
    pub(super) transfer: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Snapshot {
    #[prost(message, optional, tag = "1")]
    pub(super) vote: Option<Vote>,
    #[prost(message, optional, tag = "2")]
    pub(super) last: Option<LogId>,
    #[prost(message, optional, tag = "3")]
    pub(super) membership: Option<StoredMembership>,
    #[prost(bytes = "vec", tag = "4")]
    pub(super) bytes: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SnapshotPart {
    /// The metadata of the whole snapshot, and the data of this part (in `snapshot.bytes`).
    #[prost(message, optional, tag = "1")]
    pub(super) snapshot: Option<Snapshot>,
    #[prost(uint64, tag = "2")]
    pub(super) sending: u64,
    #[prost(uint64, tag = "3")]
    pub(super) offset: u64,
    #[prost(bool, tag = "4")]
    pub(super) last: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Transfer {
    #[prost(message, optional, tag = "1")]
    pub(super) from: Option<Vote>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) to: Vec<u8>,
    #[prost(message, optional, tag = "3")]
    pub(super) last: Option<LogId>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Response {
    /// The result of an append request: 1 means success, and 2 means conflict.
    #[prost(uint32, tag = "1")]
    pub(super) append: u32,
    #[prost(message, optional, tag = "2")]
    pub(super) partial: Option<Partial>,
    #[prost(message, optional, tag = "3")]
    pub(super) higher: Option<Vote>,
    #[prost(message, optional, tag = "4")]
    pub(super) vote: Option<Voted>,
    #[prost(message, optional, tag = "5")]
    pub(super) snapshot: Option<Vote>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Partial {
    #[prost(message, optional, tag = "1")]
    pub(super) last: Option<LogId>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Voted {
    #[prost(message, optional, tag = "1")]
    pub(super) vote: Option<Vote>,
    #[prost(bool, tag = "2")]
    pub(super) granted: bool,
    #[prost(message, optional, tag = "3")]
    pub(super) last: Option<LogId>,
    #[prost(uint64, tag = "4")]
    pub(super) election_timeout_ms: u64,
}
