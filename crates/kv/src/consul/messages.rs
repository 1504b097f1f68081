//! Messages: the requests for Consul's keys and sessions, and their answers. Numbers never change.

use prost::bytes::Bytes;
use prost::{Enumeration, Message};

use crate::auth::Span;
use crate::keys::Keys;
use crate::kind::Kind;
use crate::request::{Change, PutRequest, RangeRequest};
use crate::response::{Body, Response};

/// The most operations in a transaction, as in Consul.
pub const OPS_MAX: usize = 128;
pub const SESSIONS_MAX: usize = 100_000;
/// The most bytes that a transaction reads. Every manager builds its answer.
pub const TXN_ANSWER_BYTES_MAX: usize = 16 << 20;
/// What a pair needs besides its key and its value.
const PAIR_BYTES: usize = 128;

/// A transaction, or a new session.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Request {
    #[prost(message, repeated, tag = "1")]
    pub ops: Vec<Op>,
    #[prost(message, optional, tag = "2")]
    pub session: Option<Session>,
    /// The caller has room for so many bytes of what the transaction reads.
    #[prost(uint64, optional, tag = "3")]
    pub bytes_max: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Op {
    #[prost(enumeration = "Verb", tag = "1")]
    pub verb: i32,
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub value: Bytes,
    #[prost(uint64, tag = "4")]
    pub flags: u64,
    #[prost(uint64, tag = "5")]
    pub index: u64,
    /// The lease of a session, or 0.
    #[prost(int64, tag = "6")]
    pub session: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Verb {
    Get = 0,
    GetOrEmpty = 1,
    GetTree = 2,
    CheckIndex = 3,
    CheckSession = 4,
    CheckNotExists = 5,
    Set = 6,
    Cas = 7,
    Lock = 8,
    Unlock = 9,
    Delete = 10,
    DeleteCas = 11,
    DeleteTree = 12,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Session {
    #[prost(int64, tag = "1")]
    pub lease: i64,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, tag = "3")]
    pub node: String,
    /// A space and a mark of the node can follow. An older leader then knows the node by its name.
    #[prost(string, tag = "4")]
    pub node_id: String,
    /// Whether its end deletes the keys that it holds.
    #[prost(bool, tag = "5")]
    pub deletes: bool,
    /// As the client has written it.
    #[prost(string, tag = "6")]
    pub ttl: String,
    /// 0 if it has none.
    #[prost(uint64, tag = "7")]
    pub ttl_ms: u64,
    #[prost(uint64, tag = "8")]
    pub lock_delay_ns: u64,
    #[prost(string, repeated, tag = "9")]
    pub node_checks: Vec<String>,
    #[prost(string, repeated, tag = "10")]
    pub service_checks: Vec<String>,
    /// The store sets it.
    #[prost(uint64, tag = "11")]
    pub index: u64,
}

/// An entry, as Consul shows it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Pair {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    #[prost(uint64, tag = "3")]
    pub flags: u64,
    #[prost(uint64, tag = "4")]
    pub lock_index: u64,
    /// The lease of the holder, or 0.
    #[prost(int64, tag = "5")]
    pub session: i64,
    #[prost(uint64, tag = "6")]
    pub create_index: u64,
    #[prost(uint64, tag = "7")]
    pub modify_index: u64,
}

/// The result of a [`Request`]. If anything has failed, nothing has changed.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Outcome {
    #[prost(message, repeated, tag = "1")]
    pub pairs: Vec<Pair>,
    #[prost(message, repeated, tag = "2")]
    pub failed: Vec<Failed>,
    /// The lease of a new session.
    #[prost(int64, tag = "3")]
    pub session: i64,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Failed {
    /// Its place in the transaction.
    #[prost(uint32, tag = "1")]
    pub op: u32,
    #[prost(enumeration = "Fault", tag = "2")]
    pub fault: i32,
    /// Without the value.
    #[prost(message, optional, tag = "3")]
    pub found: Option<Pair>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Fault {
    /// The condition of the verb does not hold.
    Condition = 0,
    UnknownSession = 1,
    LockDelay = 2,
    /// The answer would be too large, or there are too many sessions.
    TooMany = 3,
}

/// The answer to a read.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Listing {
    /// It rises whenever the answer changes.
    #[prost(uint64, tag = "1")]
    pub index: u64,
    /// That of the whole store.
    #[prost(int64, tag = "2")]
    pub revision: i64,
    #[prost(message, repeated, tag = "3")]
    pub pairs: Vec<Pair>,
    #[prost(message, repeated, tag = "4")]
    pub sessions: Vec<Session>,
    /// The size of the answer, if it is left out because the caller has no room for it.
    #[prost(uint64, tag = "5")]
    pub withheld_bytes: u64,
    /// The keys whose changes change the answer.
    #[prost(message, repeated, tag = "6")]
    pub ranges: Vec<RangeRequest>,
}

impl Verb {
    pub fn puts(self) -> bool {
        matches!(self, Self::Set | Self::Cas | Self::Lock | Self::Unlock)
    }

    pub fn writes(self) -> bool {
        self.puts() || matches!(self, Self::Delete | Self::DeleteCas | Self::DeleteTree)
    }

    pub fn is_for_tree(self) -> bool {
        matches!(self, Self::GetTree | Self::DeleteTree)
    }
}

impl Op {
    pub(crate) fn with_keys<T>(&self, read: impl FnOnce(Keys<'_>) -> T) -> T {
        match self.verb().is_for_tree() {
            true => read(Span::prefix(&self.key).keys()),
            false => read(Keys::One(&self.key)),
        }
    }
}

impl Pair {
    pub fn bytes(&self) -> usize {
        self.key.len() + self.value.len() + PAIR_BYTES
    }

    pub(super) fn bare(&self) -> Self {
        Self {
            value: Bytes::new(),
            ..self.clone()
        }
    }
}

impl Request {
    pub fn writes(&self) -> bool {
        self.session.is_some() || self.ops.iter().any(|it| it.verb().writes())
    }

    /// The change for the log: a put without a key, which `prev_kv` tells from an adoption.
    pub fn to_change(&self) -> Change {
        Change::Put(PutRequest {
            value: self.encode_to_vec(),
            prev_kv: true,
            ..PutRequest::default()
        })
    }

    /// The inverse of [`Self::to_change`].
    pub fn of(change: &Change) -> Option<Self> {
        match change.kind() {
            Kind::Consul(encoded) => Self::decode(encoded).ok(),
            _ => None,
        }
    }
}

impl Change {
    #[doc(hidden)]
    pub fn is_consul(&self) -> bool {
        matches!(self.kind(), Kind::Consul(_))
    }
}

impl Outcome {
    /// [`Body`] cannot get a variant, so the response to a request has its outcome as bytes.
    pub(crate) fn to_body(&self) -> Body {
        Body::Repeated(self.encode_to_vec().into())
    }

    pub fn of(response: Response) -> Option<Self> {
        match response.body {
            Body::Repeated(bytes) => Self::decode(Bytes::from_owner(bytes)).ok(),
            _ => None,
        }
    }
}
