//! Wire: the Protobuf fields of requests and responses. A field number is never
//! reused for another meaning.

use dui_core::NodeId;
use prost::Message;

use crate::state::format::ids_out;
use crate::state::format::proto::{Ids, View};
use crate::status::LogEnd;

pub(super) fn ids(ids: &[NodeId]) -> Ids {
    Ids {
        ids: ids_out(ids.iter().copied()),
    }
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Request {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) cluster: Vec<u8>,
    #[prost(message, optional, tag = "7")]
    pub(super) proposal: Option<Proposal>,
    #[prost(bool, tag = "8")]
    pub(super) status: bool,
    #[prost(uint64, optional, tag = "9")]
    pub(super) views_after: Option<u64>,
    #[prost(message, optional, tag = "10")]
    pub(super) operate: Option<Operate>,
    #[prost(bool, tag = "20")]
    pub(super) backup: bool,
    #[prost(bool, tag = "21")]
    pub(super) origins: bool,
    #[prost(bool, tag = "30")]
    pub(super) news: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Proposal {
    #[prost(message, optional, tag = "1")]
    pub(super) voters: Option<Ids>,
    #[prost(uint32, tag = "2")]
    pub(super) message: u32,
    /// Whether the sender has a data directory. 0: unknown, 1: yes, 2: no.
    #[prost(uint32, tag = "3")]
    pub(super) disk: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Operate {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) manager: Vec<u8>,
    #[prost(uint32, tag = "2")]
    pub(super) what: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Response {
    #[prost(bool, tag = "6")]
    pub(super) done: bool,
    #[prost(message, optional, tag = "7")]
    pub(super) status: Option<Status>,
    #[prost(message, optional, tag = "8")]
    pub(super) views: Option<Views>,
    #[prost(message, optional, tag = "9")]
    pub(super) refused: Option<Refused>,
    #[prost(bytes = "vec", optional, tag = "20")]
    pub(super) backup: Option<Vec<u8>>,
    /// The ids of the cluster's predecessors, concatenated. Each id has 16 bytes.
    #[prost(bytes = "vec", optional, tag = "21")]
    pub(super) origins: Option<Vec<u8>>,
    /// The leader news, in the same encoding as in gossip packets. Empty if there is no news.
    #[prost(bytes = "vec", optional, tag = "30")]
    pub(super) news: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Status {
    #[prost(uint32, tag = "1")]
    pub(super) expect: u32,
    #[prost(bool, tag = "2")]
    pub(super) fresh: bool,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) member: Vec<u8>,
    #[prost(message, optional, tag = "4")]
    pub(super) sees: Option<Ids>,
    #[prost(bool, tag = "5")]
    pub(super) ephemeral: bool,
    #[prost(message, optional, tag = "9")]
    pub(super) log: Option<LogEnd>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Views {
    #[prost(message, repeated, tag = "1")]
    pub(super) next: Vec<View>,
    #[prost(message, optional, tag = "2")]
    pub(super) whole: Option<View>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Refused {
    #[prost(string, tag = "1")]
    pub(super) code: String,
    #[prost(string, tag = "2")]
    pub(super) why: String,
}
