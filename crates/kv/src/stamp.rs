//! Stamp: when a version was written, by whom, and what Consul knew of the version before it.
//!
//! The leader wraps a change in a [`Stamped`]. Each record that the change makes then holds the
//! stamp itself, so it lasts exactly as long as its version, with no index to sweep:
//!
//! ```text
//!   time in ms · caller << 4 | bits · flags, unless 0 · name, if the caller is 0
//! ```
//!
//! Flags and holder are those of the *replaced* version. So they are also known for a version that
//! is older than all stamps.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;
use prost::encoding::{decode_varint, encode_varint};

use crate::consul::{Note, note_in};
use crate::history::Cause;
use crate::kind::Kind;
use crate::record::Record;
use crate::request::{Change, PutRequest};
use crate::sequence::Sequence;

/// A longer name is cut.
const NAME_BYTES_MAX: usize = 128;
/// The table never forgets a name. Further callers are spelled out in each record.
const CALLERS_MAX: usize = 1_023;
/// One byte holds the length.
pub(crate) const STAMP_BYTES_MAX: usize = 32 + NAME_BYTES_MAX;

const CAUSE: u64 = 0b11;
const WAS_HELD: u64 = 0b100;
const HAD_FLAGS: u64 = 0b1000;
const BITS: u32 = 4;

/// A change in the log, with the Unix time of the leader and the name of its caller.
#[derive(Clone, Message)]
pub(crate) struct Stamped {
    #[prost(uint64, tag = "1")]
    at_ms: u64,
    #[prost(oneof = "Change", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14")]
    pub(crate) change: Option<Change>,
    #[prost(string, tag = "15")]
    caller: String,
}

impl Change {
    /// Adds who and when, if this change can make a version.
    #[doc(hidden)]
    #[must_use]
    pub fn stamped(self, at_ms: u64, caller: impl FnOnce() -> String) -> Self {
        if self.cause().is_none() {
            return self;
        }
        let stamped = Stamped {
            at_ms,
            caller: cut(caller()),
            change: Some(self),
        };
        Change::Put(PutRequest {
            value: stamped.encode_to_vec(),
            prev_kv: true,
            ignore_value: true,
            ..PutRequest::default()
        })
    }

    fn cause(&self) -> Option<Cause> {
        match (self.kind(), self) {
            (Kind::Users(_) | Kind::Roster(_) | Kind::Stamped(_), _) => None,
            (_, Change::Put(_) | Change::Delete(_) | Change::Txn(_)) => Some(Cause::Write),
            (_, Change::Revoke(_)) => Some(Cause::LeaseRevoked),
            (_, Change::Expire(_)) => Some(Cause::LeaseExpired),
            (_, Change::Once(once)) => once.change.as_ref()?.cause(),
            _ => None,
        }
    }
}

fn cut(mut name: String) -> String {
    name.truncate(name.floor_char_boundary(NAME_BYTES_MAX));
    name
}

/// The names of callers, numbered from 1.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Callers {
    pub(crate) names: Vec<Arc<str>>,
    numbers: BTreeMap<Arc<str>, u64>,
}

impl Callers {
    pub(crate) fn of(names: &[String]) -> Self {
        let mut all = Self::default();
        names.iter().for_each(|it| _ = all.add(it));
        all
    }

    fn add(&mut self, name: &str) -> u64 {
        let (name, number) = (Arc::<str>::from(name), self.names.len() as u64 + 1);
        self.names.push(name.clone());
        self.numbers.insert(name, number);
        number
    }
}

/// Stamps the records of one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pen {
    at_ms: u64,
    cause: Cause,
    caller: u64,
    name: String,
    /// As they were before the command.
    notes: Sequence<Arc<Note>>,
}

impl Stamped {
    pub(crate) fn open(
        self,
        callers: &mut Arc<Callers>,
        notes: Sequence<Arc<Note>>,
    ) -> Option<(Pen, Change)> {
        let (at_ms, change, name) = (self.at_ms, self.change?, cut(self.caller));
        let cause = change.cause()?;
        let caller = match callers.numbers.get(&*name) {
            Some(number) => *number,
            None if callers.names.len() < CALLERS_MAX => Arc::make_mut(callers).add(&name),
            None => 0,
        };
        Some((
            Pen {
                at_ms,
                cause,
                caller,
                name,
                notes,
            },
            change,
        ))
    }
}

impl Pen {
    pub(crate) fn write<'a>(&self, key: &[u8], buffer: &'a mut [u8; STAMP_BYTES_MAX]) -> &'a [u8] {
        let (flags, session) =
            note_in(&self.notes, key).map_or((0, 0), |it| (it.flags, it.session));
        let bit = |is_set, bit| if is_set { bit } else { 0 };
        let bits = self.cause as u64 | bit(session != 0, WAS_HELD) | bit(flags != 0, HAD_FLAGS);
        let mut free = &mut buffer[..];
        encode_varint(self.at_ms, &mut free);
        encode_varint(self.caller << BITS | bits, &mut free);
        if flags != 0 {
            encode_varint(flags, &mut free);
        }
        if self.caller == 0 {
            prost::bytes::BufMut::put_slice(&mut free, self.name.as_bytes());
        }
        let length = STAMP_BYTES_MAX - free.len();
        &buffer[..length]
    }
}

/// What a [`Pen`] has written.
pub(crate) struct Stamp<'a> {
    pub(crate) at_ms: u64,
    pub(crate) cause: Cause,
    pub(crate) old_flags: u64,
    pub(crate) was_held: bool,
    caller: u64,
    name: &'a [u8],
}

impl Record {
    pub(crate) fn stamp(&self) -> Option<Stamp<'_>> {
        Stamp::read(self.stamp_bytes())
    }
}

impl<'a> Stamp<'a> {
    fn read(mut bytes: &'a [u8]) -> Option<Self> {
        bytes.first()?;
        let mut next = || decode_varint(&mut bytes).ok();
        let (at_ms, bits) = (next()?, next()?);
        let old_flags = if bits & HAD_FLAGS == 0 { 0 } else { next()? };
        Some(Self {
            at_ms,
            cause: ((bits & CAUSE) as i32).try_into().ok()?,
            old_flags,
            was_held: bits & WAS_HELD != 0,
            caller: bits >> BITS,
            name: bytes,
        })
    }

    pub(crate) fn caller(&self, callers: &Callers) -> String {
        match (self.caller as usize)
            .checked_sub(1)
            .and_then(|it| callers.names.get(it))
        {
            Some(name) => name.to_string(),
            None => String::from_utf8_lossy(self.name).into(),
        }
    }
}
