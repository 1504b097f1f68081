//! Held: a Raft group's log and vote in memory. Of old records, it [keeps](super::kept) only the
//! spots on disk.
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

use std::collections::{BTreeSet, VecDeque, vec_deque};
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;
use std::{io, mem};

use bytes::Bytes;
use dui_managers::state::format::{BadRecord, whole};
use openraft::EntryPayload;
use prost::Message;

use super::kept::{Kept, Reader, Recent, Spot, Spots, Taken};
use crate::codec::{decode_entry, log_id_in, log_id_out, proto, vote_in, vote_out};
use crate::record::Record;
use crate::types::{Entry, LogId, Vote};

/// The size of the header of a change: 1 byte for the kind, and 4 bytes for the length.
const CHANGE_HEAD_BYTES: usize = 5;
/// The memory for recent records: twice what a leader admits uncommitted. Tests and simulations have
/// so little that they read most records from their disks.
const RECENT_BYTES: usize = match cfg!(any(test, feature = "simulation")) {
    true => 2 << 10,
    false => 32 << 20,
};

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
    /// Set if the change appends a record.
    id: Option<LogId>,
}

impl Encoded {
    fn new(kind: u8, body: Bytes) -> Self {
        // The length of a queued change always fits into a `u32`, because the module
        // `shared` refuses larger changes.
        let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
        let mut head = [kind; CHANGE_HEAD_BYTES];
        head[1..].copy_from_slice(&length.to_le_bytes());
        Self {
            head,
            body,
            id: None,
        }
    }

    /// The spots of the records among `changes`, which are the body of `frame`.
    pub(super) fn spots(changes: &[Self], frame: u64, spots: &mut Spots) -> Vec<Spot> {
        let mut end = 0;
        let spot = |change: &Self| {
            end += change.len();
            spots.at(change.id?, frame, end, change.body.len())
        };
        changes.iter().filter_map(spot).collect()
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
            Self::Append(record, _) => {
                return Encoded {
                    id: Some(record.id),
                    ..Encoded::new(2, record.bytes.clone())
                };
            }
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
    /// How many entries at the front [`Self::shed`] has passed.
    shed: usize,
    /// The memory of the entries after those.
    recent_bytes: usize,
    /// The index after the last record that was written to the disk.
    written: u64,
    /// The indexes of all records that change the managers, and perhaps of some others.
    memberships: BTreeSet<u64>,
    /// The total size of the entries on disk, in bytes.
    entry_bytes: u64,
    /// The total size in bytes of all entries that this process has read or added,
    /// including entries that were removed later.
    appended_bytes: u64,
}

/// The size of an entry on disk.
fn size(kept: &Kept) -> u64 {
    (CHANGE_HEAD_BYTES + kept.len()) as u64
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
        self.entries
            .range_mut(self.places(range))
            .map(Kept::take)
            .collect()
    }

    /// Some entries of `range`, among them all that change the managers.
    pub(super) fn memberships(&mut self, range: Range<u64>) -> Vec<Taken> {
        let indexes = self
            .memberships
            .iter()
            .filter(|index| range.contains(index));
        let indexes: Vec<u64> = indexes.copied().collect();
        indexes
            .into_iter()
            .flat_map(|at| self.entries(at..=at))
            .collect()
    }

    pub(super) fn range(&self, range: impl RangeBounds<u64>) -> vec_deque::Iter<'_, Kept> {
        self.entries.range(self.places(range))
    }

    fn places(&self, range: impl RangeBounds<u64>) -> Range<usize> {
        let first = self.entries.front();
        let first = first.map_or(0, |kept| kept.id().index);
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
            let rest = left.checked_sub(size(kept));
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
    ) -> impl Iterator<Item = LogId> {
        let mut total = 0;
        let first = self.range(range).take_while(move |kept| {
            total += size(kept);
            total <= size(kept).max(bytes as u64)
        });
        first.map(Kept::id)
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

    /// Notes where these records are on disk.
    pub(super) fn note_spots(&mut self, spots: Vec<Spot>) {
        for spot in spots {
            let id = spot.id();
            let kept = self
                .entries
                .range_mut(self.places(id.index..=id.index))
                .next();
            match kept.filter(|kept| kept.id() == id) {
                Some(Kept::Recent(recent)) => recent.spot = Some(spot),
                Some(Kept::Old(old)) => *old = spot,
                None => continue,
            }
            self.written = id.index.saturating_add(1);
        }
    }

    /// Frees the oldest durable records, until the rest fit into [`RECENT_BYTES`].
    pub(super) fn shed(&mut self) {
        while self.recent_bytes > RECENT_BYTES
            && let Some(kept) = self.entries.get_mut(self.shed)
            && kept.id().index < self.written
        {
            self.shed += 1;
            self.recent_bytes -= kept.memory();
            if let Kept::Recent(recent) = kept
                && let Some(spot) = recent.spot.take()
            {
                *kept = Kept::Old(spot);
            }
        }
    }

    /// Applies the change. Returns the removed entries, so that the caller can free them later. One
    /// change can remove a million entries, and freeing so many entries is slow.
    pub(super) fn apply(&mut self, change: Change) -> Result<VecDeque<Kept>, &'static str> {
        let mut gone = VecDeque::new();
        match change {
            Change::Vote(vote) => self.vote = Some(vote),
            Change::Committed(committed) => self.committed = committed,
            Change::Append(record, _) if self.has_purged(record.id.index) => {}
            Change::Append(record, decoded) => {
                let index = record.id.index;
                self.fits(index)?;
                if decoded
                    .as_ref()
                    .is_none_or(|it| matches!(it.payload, EntryPayload::Membership(_)))
                {
                    self.memberships.insert(index);
                }
                let kept = Kept::Recent(Box::new(Recent {
                    record,
                    decoded,
                    spot: None,
                }));
                self.entry_bytes += size(&kept);
                self.appended_bytes += size(&kept);
                self.recent_bytes += kept.memory();
                self.written = self.written.min(index);
                self.entries.push_back(kept);
                self.shed();
            }
            Change::TruncateAfter(index) => {
                let staying = index.map_or(0, |index| self.range(..=index).len());
                gone = self.entries.split_off(staying);
                self.forget(&gone, self.shed.saturating_sub(staying));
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
                self.forget(&gone, self.shed.min(purged));
                self.memberships.retain(|index| *index > id.index);
            }
        }
        Ok(gone)
    }

    /// Takes removed entries out of the counts. [`Self::shed`] had passed the first `shed` of them.
    fn forget(&mut self, gone: &VecDeque<Kept>, shed: usize) {
        self.shed -= shed;
        self.recent_bytes -= gone.range(shed..).map(Kept::memory).sum::<usize>();
        self.entry_bytes -= gone.iter().map(size).sum::<u64>();
    }

    fn last_entry(&self) -> Option<LogId> {
        self.entries.back().map(Kept::id)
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
    pub(super) fn changes(&self) -> impl Iterator<Item = io::Result<Change>> {
        let vote = self.vote.map(Change::Vote);
        let begin = self.purged.map(Change::Begin);
        let committed = Change::Committed(self.committed);
        let mut reader = Reader::default();
        let append = move |kept: &Kept| Ok(Change::Append(reader.record(kept.record())?, None));
        vote.into_iter()
            .chain(begin)
            .chain([committed])
            .map(Ok)
            .chain(self.entries.iter().map(append))
    }
}
