//! Held: the in-memory copy of a Raft group's log and vote.
//!
//! Only [`Change`]s modify this copy, and the disk contains the same changes. So at
//! startup, the store rebuilds the copy by applying the changes from the disk again.
//!
//! A log file is removed when all of its entries are purged. So the oldest remaining file might not
//! be the first file of the log. Each file except the first starts with the id of the last entry in
//! the earlier files ([`Change::Begin`]). If the earlier files are gone, all entries up to that
//! entry's index are treated as purged. If a later change replaces one of these purged entries, the
//! change is ignored.
//!
//! ```text
//!   frame body   change · change · …
//!   change       kind 1 · length 4 · bytes (Protocol Buffers, see `codec`)
//! ```

use std::collections::{VecDeque, vec_deque};
use std::mem;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use bytes::Bytes;
use dui_managers::state::format::{BadRecord, whole};
use prost::Message;

use crate::codec::{decode_entry, log_id_in, log_id_out, proto, vote_in, vote_out};
use crate::record::Record;
use crate::types::{Entry, LogId, Vote};

/// The size of the header of a change: 1 byte for the kind, and 4 bytes for the length.
const CHANGE_HEAD_BYTES: usize = 5;

/// A step from one state of the log to the next.
#[derive(Clone, Debug)]
pub(super) enum Change {
    Vote(Vote),
    /// A record, and its decoded form if that is at hand.
    Append(Record, Option<Arc<Entry>>),
    /// Removes the entries after this index. `None` removes all entries.
    TruncateAfter(Option<u64>),
    /// Removes all entries up to and including this id, because a snapshot contains them.
    Purge(LogId),
    Committed(Option<LogId>),
    /// Marks the start of a file. The value is the id of the last entry in the earlier
    /// files.
    Begin(LogId),
}

/// An encoded change. It shares the bytes of its record.
#[derive(Debug)]
pub(super) struct Encoded {
    head: [u8; CHANGE_HEAD_BYTES],
    body: Bytes,
}

impl Encoded {
    fn new(kind: u8, body: Bytes) -> Self {
        // The length of a queued change always fits into a `u32`, because the module
        // `shared` refuses larger changes.
        let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
        let mut head = [kind; CHANGE_HEAD_BYTES];
        head[1..].copy_from_slice(&length.to_le_bytes());
        Self { head, body }
    }

    pub(super) fn len(&self) -> usize {
        CHANGE_HEAD_BYTES + self.body.len()
    }

    pub(super) fn pieces(&self) -> [&[u8]; 2] {
        [&self.head, &self.body]
    }
}

impl Change {
    /// Appends an entry. It is encoded now, unless it was `received` in encoded form.
    pub(super) fn append(entry: Entry, received: Option<Record>) -> Self {
        let record = received.unwrap_or_else(|| Record::encode(&entry));
        Self::Append(record, Some(Arc::new(entry)))
    }

    /// Appends the encoding of this change to `out`.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        for piece in self.encoded().pieces() {
            out.extend_from_slice(piece);
        }
    }

    pub(super) fn encoded(&self) -> Encoded {
        let (kind, bytes) = match self {
            Self::Vote(vote) => (1, vote_out(vote).encode_to_vec()),
            Self::Append(record, _) => return Encoded::new(2, record.bytes.clone()),
            Self::TruncateAfter(None) => (3, Vec::new()),
            Self::TruncateAfter(Some(index)) => (3, index.to_le_bytes().to_vec()),
            Self::Purge(id) => (4, log_id_out(id).encode_to_vec()),
            Self::Committed(None) => (5, Vec::new()),
            Self::Committed(Some(id)) => (5, log_id_out(id).encode_to_vec()),
            Self::Begin(id) => (6, log_id_out(id).encode_to_vec()),
        };
        Encoded::new(kind, bytes.into())
    }

    /// Decodes a frame. For each change, calls `take` with the change and its size in bytes.
    pub(super) fn decode_each(
        mut body: &[u8],
        mut take: impl FnMut(Self, usize) -> Result<(), &'static str>,
    ) -> Result<(), &'static str> {
        const SHORT: &str = "a change is cut short";

        while let Some((head, rest)) = body.split_first_chunk::<CHANGE_HEAD_BYTES>() {
            let [kind, length @ ..] = *head;
            let length = u32::from_le_bytes(length) as usize;
            let (bytes, rest) = rest.split_at_checked(length).ok_or(SHORT)?;
            take(Self::decode(kind, bytes)?, CHANGE_HEAD_BYTES + length)?;
            body = rest;
        }
        if body.is_empty() { Ok(()) } else { Err(SHORT) }
    }

    fn decode(kind: u8, bytes: &[u8]) -> Result<Self, &'static str> {
        let bad = |bad: BadRecord| bad.0;
        let unreadable = "a change that is not readable";
        let log_id = || {
            let id = whole::<proto::LogId>(bytes).map_err(bad)?;
            log_id_in(&id).map_err(bad)
        };
        Ok(match kind {
            1 => {
                let vote = whole::<proto::Vote>(bytes).map_err(bad)?;
                Self::Vote(vote_in(&vote).map_err(bad)?)
            }
            2 => {
                let bytes = Bytes::copy_from_slice(bytes);
                let entry = decode_entry(bytes.clone()).map_err(bad)?;
                let record = Record::of(&entry, bytes);
                Self::append(entry, Some(record))
            }
            3 if bytes.is_empty() => Self::TruncateAfter(None),
            3 => {
                let index = bytes.try_into().map_err(|_| unreadable)?;
                Self::TruncateAfter(Some(u64::from_le_bytes(index)))
            }
            4 => Self::Purge(log_id()?),
            5 if bytes.is_empty() => Self::Committed(None),
            5 => Self::Committed(Some(log_id()?)),
            6 => Self::Begin(log_id()?),
            _ => return Err(BadRecord::UNKNOWN.0),
        })
    }
}

/// The in-memory copy of a Raft group's log and vote. See the [module](self).
#[derive(Clone, Debug, Default)]
pub(super) struct Held {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    /// After a repair: the record that the log must reach before the manager votes.
    pub(super) barrier: Option<LogId>,
    /// All entries after the purged ones, without a gap.
    entries: VecDeque<Kept>,
    /// The total size of the entries on disk, in bytes.
    entry_bytes: u64,
    /// The total size in bytes of all entries that this process has read or added,
    /// including entries that were removed later.
    appended_bytes: u64,
}

/// An entry, and its size on disk.
#[derive(Clone, Debug)]
pub(super) struct Kept {
    record: Record,
    /// The first reader takes this. Normally that is the state machine, and no other follows.
    decoded: Option<Arc<Entry>>,
    pub(super) bytes: usize,
}

/// An entry that was read from the log. It is decoded outside of the lock.
pub(super) enum Taken {
    Decoded(Arc<Entry>),
    Encoded(Bytes),
}

impl Taken {
    pub(super) fn decode(self) -> Result<Arc<Entry>, BadRecord> {
        match self {
            Self::Decoded(entry) => Ok(entry),
            Self::Encoded(bytes) => decode_entry(bytes).map(Arc::new),
        }
    }
}

impl Held {
    /// The empty log with which a repair begins. It follows no leader before that of the barrier.
    pub(super) fn behind(barrier: LogId) -> Self {
        let leader = barrier.leader_id;
        Self {
            vote: Some(Vote::new_committed(leader.term, leader.node_id)),
            barrier: Some(barrier),
            ..Self::default()
        }
    }

    /// Whether the log may lack records that the manager acknowledged before a repair.
    pub(super) fn is_repairing(&self) -> bool {
        self.last() < self.barrier
    }

    pub(super) fn vote(&self) -> Option<Vote> {
        self.vote
    }

    pub(super) fn committed(&self) -> Option<LogId> {
        self.committed
    }

    pub(super) fn purged(&self) -> Option<LogId> {
        self.purged
    }

    /// The id of the last entry. If the log has no entries, returns the id of the last purged
    /// entry.
    pub(super) fn last(&self) -> Option<LogId> {
        self.last_entry().or(self.purged)
    }

    /// The existing entries whose indices are in `range`.
    pub(super) fn entries(&mut self, range: impl RangeBounds<u64>) -> Vec<Taken> {
        let take = |kept: &mut Kept| match kept.decoded.take() {
            Some(entry) => Taken::Decoded(entry),
            None => Taken::Encoded(kept.record.bytes.clone()),
        };
        self.entries
            .range_mut(self.places(range))
            .map(take)
            .collect()
    }

    pub(super) fn records(&self, range: Range<u64>) -> impl Iterator<Item = &Record> {
        self.range(range).map(|kept| &kept.record)
    }

    fn range(&self, range: impl RangeBounds<u64>) -> vec_deque::Iter<'_, Kept> {
        self.entries.range(self.places(range))
    }

    fn places(&self, range: impl RangeBounds<u64>) -> Range<usize> {
        let first = self.entries.front();
        let first = first.map_or(0, |kept| kept.record.id.index);
        let place = |index: u64| {
            let place = usize::try_from(index.saturating_sub(first)).unwrap_or(usize::MAX);
            place.min(self.entries.len())
        };
        let start = match range.start_bound() {
            Bound::Included(index) => place(*index),
            Bound::Excluded(index) => place(index.saturating_add(1)),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => place(index.saturating_add(1)),
            Bound::Excluded(index) => place(*index),
            Bound::Unbounded => self.entries.len(),
        };
        start..end.max(start)
    }

    /// The total size in bytes of all entries that this process has read or added,
    /// including entries that were removed later.
    pub(super) fn appended_bytes(&self) -> u64 {
        self.appended_bytes
    }

    /// Counts the entries that fit into `bytes`. Starts with the entry before the index `end`, and
    /// goes backwards.
    pub(super) fn count_within(&self, end: u64, bytes: u64) -> u64 {
        let before = self.range(..end);
        if self.entry_bytes <= bytes {
            return before.len() as u64;
        }
        let mut left = bytes;
        let fits = before.rev().take_while(|kept| {
            let rest = left.checked_sub(kept.bytes as u64);
            left = rest.unwrap_or(0);
            rest.is_some()
        });
        fits.count() as u64
    }

    /// Returns the first entries of `range`, up to a total size of `bytes`. The first entry is
    /// returned even if it is larger than `bytes`.
    pub(super) fn first_records(
        &self,
        range: Range<u64>,
        bytes: usize,
    ) -> impl Iterator<Item = &Record> {
        let mut total = 0;
        let first = self.range(range).take_while(move |kept| {
            total += kept.bytes;
            total <= bytes.max(kept.bytes)
        });
        first.map(|kept| &kept.record)
    }

    /// The total size of the entries on disk, in bytes.
    pub(super) fn entry_bytes(&self) -> u64 {
        self.entry_bytes
    }

    /// Checks that an entry with this index directly follows the last entry of the log.
    pub(super) fn fits(&self, index: u64) -> Result<(), &'static str> {
        // An empty log can begin with any index.
        match self.last() {
            Some(last) if last.index.checked_add(1) != Some(index) => {
                Err("an entry does not follow the one before it")
            }
            _ => Ok(()),
        }
    }

    /// Applies the change. `bytes` is the size of the change on disk. Returns the removed entries,
    /// so that the caller can free them later. One change can remove a million entries, and freeing
    /// so many entries is slow.
    pub(super) fn apply(
        &mut self,
        change: Change,
        bytes: usize,
    ) -> Result<VecDeque<Kept>, &'static str> {
        let mut gone = VecDeque::new();
        match change {
            Change::Vote(vote) => self.vote = Some(vote),
            Change::Committed(committed) => self.committed = committed,
            Change::Append(record, _) if self.has_purged(record.id.index) => {}
            Change::Append(record, decoded) => {
                self.fits(record.id.index)?;
                self.entry_bytes += bytes as u64;
                self.appended_bytes += bytes as u64;
                self.entries.push_back(Kept {
                    record,
                    decoded,
                    bytes,
                });
            }
            Change::TruncateAfter(index) => {
                let staying = index.map_or(0, |index| self.range(..=index).len());
                gone = self.entries.split_off(staying);
            }
            Change::Begin(id) => match self.last_entry() {
                None => self.note_purged(id),
                Some(last) if last == id => {}
                Some(_) => return Err("entries of the file before this one are missing"),
            },
            Change::Purge(id) => {
                self.note_purged(id);
                let purged = self.range(..=id.index).len();
                let rest = self.entries.split_off(purged);
                gone = mem::replace(&mut self.entries, rest);
            }
        }
        self.entry_bytes -= gone.iter().map(|kept| kept.bytes as u64).sum::<u64>();
        Ok(gone)
    }

    fn last_entry(&self) -> Option<LogId> {
        self.entries.back().map(|kept| kept.record.id)
    }

    fn has_purged(&self, index: u64) -> bool {
        self.purged.is_some_and(|purged| index <= purged.index)
    }

    /// Records that all entries up to `id` are purged. Does nothing if a later
    /// entry is already purged.
    fn note_purged(&mut self, id: LogId) {
        if self.purged.is_none_or(|purged| purged.index <= id.index) {
            self.purged = Some(id);
        }
    }

    /// Returns the initial contents of the next log file: the vote, the commit index and
    /// the id of the last entry. The result has no entries.
    pub(super) fn next_file(&self) -> Self {
        Self {
            vote: self.vote,
            committed: self.committed,
            purged: self.last(),
            ..Self::default()
        }
    }

    /// The changes that turn an empty log into this log.
    pub(super) fn changes(&self) -> impl Iterator<Item = Change> {
        let vote = self.vote.map(Change::Vote);
        let begin = self.purged.map(Change::Begin);
        let committed = Change::Committed(self.committed);
        let entries = self.entries.iter();
        let entries = entries.map(|kept| Change::Append(kept.record.clone(), None));
        vote.into_iter()
            .chain(begin)
            .chain([committed])
            .chain(entries)
    }
}
