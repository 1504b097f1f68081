//! Snapshot: serializes a store in chunks (*parts*), to save it or to send it to another manager.
//!
//! The parts are generated one by one from a clone of the store, while writes continue.
//! Each part contains its offset, which is the number of items in all earlier parts. So an
//! interrupted transfer can continue at the offset [`Loading::place`]. The receiver also
//! uses the offset to detect duplicate parts.

use std::iter;
use std::sync::Arc;

use prost::Message;
use prost::bytes::Bytes;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};

use super::Store;
use crate::answers::{Answer, Answers};
use crate::auth::{Auth, Stored};
use crate::consul::{Delay, Note, Session, Tables};
use crate::leases::{Lease, Leases};
use crate::record::{Place, Record};
use crate::request::{AlarmMember, Settings};
use crate::roster::{Patch, Roster};
use crate::sequence::Sequence;
use crate::stamp::Callers;
use crate::versions::{Counts, Versions};

/// The target size of one part of a snapshot, in bytes. When a part reaches this size, no
/// further item is added to the part.
const PART_BYTES: usize = 256 * 1_024;
/// The numbers of the fields `current` and `older` of a [`Part`].
const RECORD_TAGS: [u32; 2] = [3, 4];

/// An iterator that serializes a store in chunks (*parts*).
#[derive(Debug)]
pub struct Snapshot {
    store: Store,
    place: u64,
}

/// Rebuilds a store from the chunks (*parts*) of a [`Snapshot`].
#[derive(Debug, Default)]
pub struct Loading {
    head: Option<Head>,
    place: u64,
    current: Vec<Record>,
    older: Vec<Record>,
    leases: Leases,
    answers: Answers,
    consul: Tables,
}

/// The bytes are not a valid snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no snapshot of consistent entries: {0}")]
pub struct BadSnapshot(pub &'static str);

impl BadSnapshot {
    /// The bytes hold something that this version would have to skip.
    pub const UNKNOWN: Self = Self("it holds something that this dui does not know");
}

#[derive(Clone, PartialEq, Message)]
struct Part {
    /// Number of items in all parts before this part. The `Head` counts as one item.
    #[prost(uint64, tag = "1")]
    place: u64,
    #[prost(message, optional, tag = "2")]
    head: Option<Head>,
    /// Current versions, sorted by key.
    #[prost(bytes = "bytes", repeated, tag = "3")]
    current: Vec<Bytes>,
    /// Replaced versions and deletions, sorted by key. For each key, the oldest comes first.
    #[prost(bytes = "bytes", repeated, tag = "4")]
    older: Vec<Bytes>,
    #[prost(message, repeated, tag = "5")]
    leases: Vec<Lease>,
    /// Cached responses for requests that clients might retry, sorted by `id.series`.
    #[prost(message, repeated, tag = "6")]
    answers: Vec<Answer>,
    #[prost(message, repeated, tag = "7")]
    notes: Vec<Note>,
    #[prost(message, repeated, tag = "8")]
    sessions: Vec<Session>,
    #[prost(message, repeated, tag = "9")]
    delays: Vec<Delay>,
}

impl Part {
    /// Number of items in this part.
    fn items(&self) -> u64 {
        let items = self.current.len() + self.older.len() + self.leases.len() + self.answers.len();
        let items = items + self.notes.len() + self.sessions.len() + self.delays.len();
        u64::from(self.head.is_some()) + items as u64
    }
}

#[derive(Clone, PartialEq, Message)]
struct Head {
    #[prost(message, required, tag = "1")]
    counts: Counts,
    #[prost(uint64, tag = "2")]
    leases: u64,
    #[prost(uint64, tag = "3")]
    now_ms: u64,
    #[prost(message, required, tag = "4")]
    settings: Settings,
    /// Whether the quota alarm is set.
    #[prost(bool, tag = "5")]
    is_full: bool,
    /// Timestamps in ms. `marks[i]` is the revision at the time `marks_ms[i]`.
    #[prost(uint64, repeated, tag = "6")]
    marks_ms: Vec<u64>,
    #[prost(int64, repeated, tag = "7")]
    marks: Vec<i64>,
    #[prost(uint64, tag = "8")]
    answers: u64,
    /// The alarms that clients have set, sorted.
    #[prost(message, repeated, tag = "9")]
    alarms: Vec<AlarmMember>,
    #[prost(message, optional, tag = "10")]
    auth: Option<Stored>,
    #[prost(message, optional, tag = "11")]
    roster: Option<Patch>,
    /// The number of notes, sessions and delays.
    #[prost(uint64, tag = "12")]
    consul_rows: u64,
    #[prost(uint64, tag = "13")]
    sessions_index: u64,
    #[prost(string, repeated, tag = "14")]
    callers: Vec<String>,
}

impl Store {
    /// Returns an iterator that serializes the whole store in chunks (*parts*).
    pub fn snapshot(&self) -> Snapshot {
        self.snapshot_from(0)
    }

    /// Returns an iterator over the parts, starting at the offset `place`. `place` comes from
    /// [`Loading::place`]. `self` must be a clone of the store that generated the earlier parts.
    pub fn snapshot_from(&self, place: u64) -> Snapshot {
        let store = self.clone();
        Snapshot { store, place }
    }

    /// All versions of all keys.
    #[doc(hidden)]
    pub fn records(&self) -> Vec<Record> {
        let lists = self.versions.lists().into_iter();
        lists.flat_map(|list| list.iter_from(0).cloned()).collect()
    }

    /// This store without its [records](Self::records). Its revision and its sizes stay.
    #[doc(hidden)]
    #[must_use]
    pub fn without_records(&self) -> Self {
        Self {
            versions: self.versions.without_records(),
            ..self.clone()
        }
    }

    fn head(&self) -> Head {
        let marks = self.marks.iter_from(0).copied();
        let (marks_ms, marks) = marks.unzip();
        Head {
            counts: self.versions.counts(),
            leases: self.leases.all().len() as u64,
            now_ms: self.now_ms,
            settings: self.settings,
            is_full: self.is_full,
            marks_ms,
            marks,
            answers: self.answers.all().len() as u64,
            alarms: self.alarms.iter_from(0).copied().collect(),
            auth: self.auth.stored(),
            roster: self.roster.stored(),
            consul_rows: self.consul.rows(),
            sessions_index: self.consul.index,
            callers: self.callers.names.iter().map(|it| it.to_string()).collect(),
        }
    }
}

impl Iterator for Snapshot {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        self.next_part(None)
    }
}

impl Snapshot {
    /// Returns each part as the field `tag` of an outer Protobuf message. Unlike wrapping the parts
    /// afterwards, this copies the entries only once.
    pub fn in_field(mut self, tag: u32) -> impl Iterator<Item = Vec<u8>> {
        iter::from_fn(move || self.next_part(Some(tag)))
    }

    fn next_part(&mut self, tag: Option<u32>) -> Option<Vec<u8>> {
        let store = &self.store;
        let head = (self.place == 0).then(|| store.head());
        // `self.place` is the number of items sent so far, including the `Head`. Subtract 1,
        // because the lists below do not contain the `Head`.
        let mut sent = self.place.saturating_sub(1) as usize;
        let mut room = PART_BYTES;
        let size = |record: &Record| record.bytes().len();
        let records = store
            .versions
            .lists()
            .map(|list| items(list, &mut sent, &mut room, size));
        let leases = store.leases.all();
        let leases = items(leases, &mut sent, &mut room, |_| size_of::<Lease>());
        let answers = store.answers.all();
        let answers = items(answers, &mut sent, &mut room, |answer| answer.size());
        let front = Part {
            place: self.place,
            head,
            ..Part::default()
        };
        let back = Part {
            leases: leases.into_iter().copied().collect(),
            answers: answers.into_iter().map(|it| Answer::clone(it)).collect(),
            notes: rows(&store.consul.notes, &mut sent, &mut room),
            sessions: rows(&store.consul.sessions, &mut sent, &mut room),
            delays: rows(&store.consul.delays, &mut sent, &mut room),
            ..Part::default()
        };
        let count = front.items() + records.iter().flatten().count() as u64 + back.items();
        self.place += count;
        (count > 0).then(|| encode(tag, &front, &records, &back))
    }
}

/// Encodes one [`Part`] from its fields before the records, its records, and the fields after them.
/// Putting the records into a `Part` would cost an allocation for each.
fn encode(tag: Option<u32>, front: &Part, records: &[Vec<&Record>; 2], back: &Part) -> Vec<u8> {
    let field_bytes = |length: usize| 1 + encoded_len_varint(length as u64) + length;
    let lengths = records
        .iter()
        .flatten()
        .map(|it| field_bytes(it.bytes().len()));
    let length = front.encoded_len() + lengths.sum::<usize>() + back.encoded_len();
    let mut out = Vec::with_capacity(tag.map_or(0, key_len) + field_bytes(length));
    let begin = |tag, length: usize, out: &mut Vec<u8>| {
        encode_key(tag, WireType::LengthDelimited, out);
        encode_varint(length as u64, out);
    };
    if let Some(tag) = tag {
        begin(tag, length, &mut out);
    }
    out.extend(front.encode_to_vec());
    for (tag, records) in RECORD_TAGS.into_iter().zip(records) {
        for record in records {
            begin(tag, record.bytes().len(), &mut out);
            out.extend_from_slice(record.bytes());
        }
    }
    out.extend(back.encode_to_vec());
    out
}

fn rows<T: Message + Clone>(list: &Sequence<Arc<T>>, sent: &mut usize, room: &mut usize) -> Vec<T> {
    let rows = items(list, sent, room, |row| row.encoded_len());
    rows.into_iter().map(|row| T::clone(row)).collect()
}

/// Takes the next items of `list` for one part of a snapshot.
///
/// Skips the first `sent` items, and then takes items until their total size reaches `room`.
/// Subtracts that size from `room`. Subtracts the length of `list` from `sent`. The caller can then
/// use `room` and `sent` for the next list.
fn items<'a, T: Clone>(
    list: &'a Sequence<T>,
    sent: &mut usize,
    room: &mut usize,
    size: impl Fn(&T) -> usize,
) -> Vec<&'a T> {
    let mut items = Vec::new();
    for item in list.iter_from(*sent) {
        if *room == 0 {
            break;
        }
        *room = room.saturating_sub(size(item));
        items.push(item);
    }
    *sent = sent.saturating_sub(list.len());
    items
}

impl Loading {
    /// Number of items that were read. The next part must begin at this offset.
    pub fn place(&self) -> u64 {
        self.place
    }

    /// The revision of the store. `None` before the first part.
    pub fn revision(&self) -> Option<i64> {
        self.head.as_ref().map(|head| head.counts.revision)
    }

    /// Reads the next part.
    ///
    /// # Errors
    /// [`BadSnapshot`]. If the offset of the part is not the expected offset, `self` stays
    /// unchanged.
    pub fn read(&mut self, part: &[u8]) -> Result<(), BadSnapshot> {
        // Copy the part into one `Bytes` buffer. The decoded records are then slices of
        // this buffer.
        let part = Bytes::copy_from_slice(part);
        let length = part.len();
        let part = Part::decode(part).map_err(|_| BadSnapshot("not readable"))?;
        // The decoder skips unknown fields, at any depth. Then the part has become shorter.
        if part.encoded_len() < length {
            return Err(BadSnapshot::UNKNOWN);
        }
        if part.place != self.place || part.head.is_some() != (part.place == 0) {
            return Err(BadSnapshot("a part does not follow the one before it"));
        }
        self.place += part.items();
        self.head = self.head.take().or(part.head);
        add_all(&mut self.current, &part.current, |record| {
            (record.key(), None)
        })?;
        add_all(&mut self.older, &part.older, |record| {
            (record.key(), Some(record.place()))
        })?;
        for lease in part.leases {
            if self.leases.get(lease.id).is_some() {
                return Err(BadSnapshot("a lease comes twice"));
            }
            self.leases.add(lease);
        }
        for answer in part.answers {
            self.answers.insert(answer);
        }
        part.notes
            .into_iter()
            .for_each(|it| self.consul.set_note(it));
        part.sessions
            .into_iter()
            .for_each(|it| self.consul.add_session(it));
        part.delays
            .into_iter()
            .for_each(|it| self.consul.add_delay(it));
        Ok(())
    }

    /// Returns the store. Call this after the last part.
    ///
    /// # Errors
    /// [`BadSnapshot`]: parts are missing, or they come from different stores.
    pub fn finish(mut self) -> Result<Store, BadSnapshot> {
        let head = self.head.ok_or(BadSnapshot("it has no parts"))?;
        let items = (self.current.len() + self.older.len()) as u64;
        let (leases, answers) = (self.leases.all().len(), self.answers.all().len());
        let is_whole = (leases as u64, answers as u64) == (head.leases, head.answers);
        let is_whole = is_whole && self.consul.rows() == head.consul_rows;
        self.consul.index = head.sessions_index;
        if !is_whole || self.place != 1 + items + head.leases + head.answers + head.consul_rows {
            return Err(BadSnapshot("some parts are missing"));
        }
        let versions = Versions::restore(head.counts, self.current, self.older);
        Ok(Store {
            versions: versions.ok_or(BadSnapshot("its numbers do not match"))?,
            leases: self.leases,
            answers: self.answers,
            consul: self.consul,
            callers: Callers::of(&head.callers).into(),
            now_ms: head.now_ms,
            settings: head.settings,
            is_full: head.is_full,
            alarms: head.alarms.into_iter().collect(),
            marks: head.marks_ms.into_iter().zip(head.marks).collect(),
            auth: head.auth.map(Auth::restored).unwrap_or_default().into(),
            roster: Roster::default()
                .with(head.roster.unwrap_or_default())
                .into(),
        })
    }
}

/// Appends `records` to `list`, and checks their order. The records must be sorted by key.
/// If `order` also returns a `Place`, records with the same key must be sorted by that
/// `Place`.
fn add_all(
    list: &mut Vec<Record>,
    records: &[Bytes],
    order: fn(&Record) -> (&[u8], Option<Place>),
) -> Result<(), BadSnapshot> {
    for bytes in records {
        let record = Record::from_bytes(bytes).ok_or(BadSnapshot("a damaged record"))?;
        if list
            .last()
            .is_some_and(|last| order(last) >= order(&record))
        {
            return Err(BadSnapshot("records out of order"));
        }
        list.push(record);
    }
    Ok(())
}
