//! History: the messages that ask who changed what and when, and what was there before. Nodes send
//! them to each other, so their numbers never change.

use prost::bytes::Bytes;
use prost::{Enumeration, Message, Oneof};

use crate::auth::Span;
use crate::keys::Keys;

/// The most versions on a page.
pub const LIMIT_MAX: u32 = 1_000;

/// The flags by which Consul's clients mark their locks and semaphores. A semaphore lists its
/// holders in a key that no session holds.
const FLAGS_OF_LOCKS: [u64; 2] = [0x2ddc_cbc0_58a5_0c18, 0xe0f6_9a2b_aa41_4de0];

pub fn marks_a_lock(flags: u64) -> bool {
    FLAGS_OF_LOCKS.contains(&flags)
}

#[derive(Clone, Message)]
pub struct Ask {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(bool, tag = "2")]
    pub is_prefix: bool,
    /// Asks for the entries of that moment, by key. Without it: for all changes, newest first.
    #[prost(oneof = "Moment", tags = "3, 4, 5")]
    pub at: Option<Moment>,
    /// Where the page begins. With `at`, that is a key.
    #[prost(bytes = "vec", tag = "6")]
    pub cursor: Vec<u8>,
    #[prost(uint32, tag = "7")]
    pub limit: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Oneof)]
pub enum Moment {
    /// 0 is the newest.
    #[prost(int64, tag = "3")]
    Revision(i64),
    #[prost(uint64, tag = "4")]
    UnixMs(u64),
    /// By the clock of the leader, which has also made the stamps.
    #[prost(uint64, tag = "5")]
    AgoMs(u64),
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Page {
    #[prost(message, repeated, tag = "1")]
    pub versions: Vec<Version>,
    /// That of the moment. The newest, if there is none or a gap.
    #[prost(int64, tag = "2")]
    pub revision: i64,
    /// Empty on the last page.
    #[prost(bytes = "vec", tag = "3")]
    pub cursor: Vec<u8>,
    /// The first revision that can be read.
    #[prost(int64, tag = "4")]
    pub oldest: i64,
    /// The first time that can be found.
    #[prost(uint64, optional, tag = "5")]
    pub oldest_ms: Option<u64>,
    #[prost(enumeration = "Gap", optional, tag = "6")]
    pub gap: Option<i32>,
}

/// Why a moment cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Gap {
    Past = 0,
    Future = 1,
    /// Around that time, a later change has an earlier stamp.
    Clocks = 2,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Version {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    #[prost(int64, tag = "3")]
    pub revision: i64,
    #[prost(int64, tag = "4")]
    pub create_revision: i64,
    /// 0 for a deletion.
    #[prost(int64, tag = "5")]
    pub version: i64,
    #[prost(int64, tag = "6")]
    pub lease: i64,
    /// Consul's. Unknown if the version was replaced without a stamp.
    #[prost(uint64, optional, tag = "7")]
    pub flags: Option<u64>,
    /// Whether it has a lease, or is a part of a lock of Consul.
    #[prost(bool, tag = "8")]
    pub is_held: bool,
    #[prost(uint64, optional, tag = "9")]
    pub at_ms: Option<u64>,
    #[prost(string, tag = "10")]
    pub caller: String,
    #[prost(enumeration = "Cause", tag = "11")]
    pub cause: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Cause {
    Write = 0,
    LeaseRevoked = 1,
    LeaseExpired = 2,
}

impl Ask {
    pub fn span(&self) -> Span {
        match self.is_prefix {
            true => Span::prefix(self.key.as_bytes()),
            false => Keys::One(self.key.as_bytes()).into(),
        }
    }
}

/// The cursor of the changes before the one with this number in this revision.
pub fn cursor_before(revision: i64, number: u64) -> Vec<u8> {
    [revision.to_be_bytes(), number.to_be_bytes()].concat()
}

pub fn place_of(cursor: &[u8]) -> Option<(i64, u64)> {
    let (revision, number) = cursor.split_first_chunk()?;
    Some((
        i64::from_be_bytes(*revision),
        u64::from_be_bytes(number.try_into().ok()?),
    ))
}
