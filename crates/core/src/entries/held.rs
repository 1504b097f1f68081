//! Held: the in-memory form of an entry. Small values, tombstones and stubs (the markers for deleted
//! and expired values) are *packed*, which saves about 45 bytes. A reader gets a copy of a packed
//! entry, and shares a larger value with the store.
//!
//! A store can contain many more tombstones than values. For example, if programs write and delete
//! entries all day, the store holds all tombstones of the last month.
//!
//! A tombstone contains its full key. A hash is not enough, because the format on disk contains the
//! key, and the previous version of dui also needs the key.
//!
//! There are many entries, but only a few nodes write them. So the id of each writing node (the
//! *origin*) is stored once in a table, and a packed entry contains only its index.
//!
//! Listings never show tombstones. So tombstones are sorted only by name (a hash of key and
//! version), and not by key.
//!
//! ```text
//! in the tree   name 24 │ shape, number of the origin, pointer, lengths 24
//! behind it     timestamp 8 │ ttl in ms 8, if it has one │ key │ content type │ value
//! ```

use std::collections::BTreeMap;
use std::ops::{Add, Sub};

use crate::clock::Timestamp;
use crate::entry::{Entry, HEAD, Kind, Version, Write};
use crate::id::NodeId;

/// The size of the largest encoded entry whose value is packed.
const PACKED_BYTES_MAX: usize = 256;

/// The bytes that a value counts in addition to its encoded entry and a second copy of its key. A
/// small value needs less. But all releases must count alike, or older nodes would refuse entries
/// that newer nodes have accepted.
const VALUE_OVERHEAD_BYTES: u64 = 160;

/// The memory that a tombstone needs in addition to its key, in bytes. This memory holds the
/// timestamp, the ttl, the tombstone's tree node, and the allocator's bookkeeping. Measured in
/// `entries/store/tests.rs`.
const TOMBSTONE_OVERHEAD_BYTES: u64 = 80;

/// The memory, in bytes, for one writing node (origin) in the `Origins` table.
const ORIGIN_BYTES: u64 = 96;

/// The in-memory form of one entry in the store; see the [module](self).
#[derive(Clone, Debug)]
pub(crate) enum Held {
    Large(Entry),
    Packed(Packed),
}

/// A small value, a tombstone or a stub.
#[derive(Clone, Debug)]
pub(crate) struct Packed {
    shape: Shape,
    /// The length of the content type plus 1, or 0 if there is none.
    type_len: u8,
    key_len: u16,
    origin: u32,
    bytes: Box<[u8]>,
}

/// The kind of an entry, and whether it has a ttl, in one byte.
#[derive(Clone, Copy, Debug)]
enum Shape {
    Value,
    ValueWithTtl,
    Tombstone,
    Stub,
}

#[cfg(target_pointer_width = "64")]
const _: () = assert!(size_of::<Held>() == 24, "a tombstone is counted so");

/// The nodes that wrote the packed entries. Each budget pays for its own table.
#[derive(Debug, Default)]
pub(crate) struct Origins {
    of_values: Table,
    of_tombstones: Table,
}

/// Assigns a small index to each origin. An index is reused when the last entry with this index is
/// gone. So there are never more indexes than entries.
#[derive(Debug, Default)]
struct Table {
    by_id: BTreeMap<NodeId, u32>,
    /// For each index: the node id, and the number of entries that use the index.
    known: Vec<(NodeId, u32)>,
    free: Vec<u32>,
}

/// Memory of entries. Values and tombstones have separate budgets, so that
/// tombstones never prevent a write of a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cost {
    /// Memory of values.
    pub(crate) values: u64,
    /// The memory for tombstones, in bytes. This number includes a reserve for each value with a
    /// ttl. When such a value expires, it becomes a tombstone, even if memory is full.
    pub(crate) tombstones: u64,
}

impl Held {
    /// Unpacks the entry.
    pub(crate) fn entry(&self, origins: &Origins) -> Entry {
        match self {
            Held::Large(entry) => entry.clone(),
            Held::Packed(packed) => packed.entry(origins),
        }
    }

    pub(crate) fn key_bytes(&self) -> &[u8] {
        match self {
            Held::Large(entry) => entry.key_bytes(),
            Held::Packed(packed) => packed.key_and_rest().0,
        }
    }

    pub(crate) fn is_value(&self) -> bool {
        match self {
            Held::Large(_) => true,
            Held::Packed(packed) => packed.kind() == Kind::Value,
        }
    }

    pub(crate) fn timestamp(&self) -> Timestamp {
        match self {
            Held::Large(entry) => entry.version().timestamp,
            Held::Packed(packed) => packed.timestamp(),
        }
    }

    /// The time at which the store must next change this entry, in ms of the hybrid clock. For a
    /// value with a ttl, this is the expiry time. A tombstone or stub (the marker of an expired
    /// value) must be dropped when it is `life_ms` old.
    pub(crate) fn due_ms(&self, life_ms: u64) -> Option<u64> {
        let packed = match self {
            Held::Large(entry) => return entry.expires_ms(),
            Held::Packed(packed) => packed,
        };
        let kept_ms = match packed.shape {
            Shape::Value => return None,
            Shape::ValueWithTtl => packed.ttl_ms(),
            Shape::Tombstone | Shape::Stub => packed.ttl_ms().saturating_add(life_ms),
        };
        Some(packed.timestamp().ms().saturating_add(kept_ms))
    }
}

impl Packed {
    fn of(entry: &Entry, origin: u32) -> Self {
        let (shape, content_type) = match entry.kind() {
            Kind::Value if entry.ttl_ms() == 0 => (Shape::Value, entry.content_type()),
            Kind::Value => (Shape::ValueWithTtl, entry.content_type()),
            Kind::Tombstone => (Shape::Tombstone, None),
            Kind::Expired => (Shape::Stub, None),
        };
        let times = [entry.version().timestamp.0, entry.ttl_ms()].map(u64::to_be_bytes);
        let times = &times.as_flattened()[..shape.times_bytes()];
        let key = entry.key_bytes();
        let parts = [times, key, content_type.unwrap_or_default(), entry.value()];
        Self {
            shape,
            type_len: content_type.map_or(0, |it| it.len() as u8 + 1),
            key_len: key.len() as u16,
            origin,
            bytes: parts.concat().into(),
        }
    }

    fn entry(&self, origins: &Origins) -> Entry {
        let kind = self.kind();
        let version = Version {
            timestamp: self.timestamp(),
            origin: origins.table(kind).id(self.origin),
        };
        let (key, rest) = self.key_and_rest();
        let (content_type, value) = rest.split_at(self.type_len.saturating_sub(1).into());
        let content_type = (self.type_len > 0).then_some(content_type);
        Entry::lay_out(kind, key, version, self.ttl_ms(), content_type, value)
    }

    fn kind(&self) -> Kind {
        match self.shape {
            Shape::Value | Shape::ValueWithTtl => Kind::Value,
            Shape::Tombstone => Kind::Tombstone,
            Shape::Stub => Kind::Expired,
        }
    }

    fn timestamp(&self) -> Timestamp {
        Timestamp(self.u64_at(0))
    }

    /// The ttl, or 0 if there is none.
    fn ttl_ms(&self) -> u64 {
        match self.shape {
            Shape::ValueWithTtl | Shape::Stub => self.u64_at(8),
            Shape::Value | Shape::Tombstone => 0,
        }
    }

    fn key_and_rest(&self) -> (&[u8], &[u8]) {
        self.bytes[self.shape.times_bytes()..].split_at(self.key_len.into())
    }

    fn u64_at(&self, place: usize) -> u64 {
        let bytes = self.bytes[place..].first_chunk::<8>();
        u64::from_be_bytes(*bytes.expect("the times were packed here"))
    }
}

impl Shape {
    /// The length in bytes of the timestamp and the ttl, which come before the key.
    fn times_bytes(self) -> usize {
        match self {
            Shape::ValueWithTtl | Shape::Stub => 16,
            Shape::Value | Shape::Tombstone => 8,
        }
    }
}

impl Origins {
    /// Gives an entry its form for the tree.
    pub(crate) fn hold(&mut self, entry: &Entry) -> Held {
        if entry.kind() == Kind::Value && entry.as_bytes().len() > PACKED_BYTES_MAX {
            return Held::Large(entry.clone());
        }
        let origin = self.table_mut(entry.kind()).take(entry.version().origin);
        Held::Packed(Packed::of(entry, origin))
    }

    /// Releases the origin of an entry that was removed from the store. After that, the entry
    /// cannot be unpacked.
    pub(crate) fn release(&mut self, held: &Held) {
        if let Held::Packed(packed) = held {
            self.table_mut(packed.kind()).give_back(packed.origin);
        }
    }

    /// Memory of the origins of tombstones. The overhead of a value covers its origin.
    pub(crate) fn bytes(&self) -> u64 {
        self.of_tombstones.by_id.len() as u64 * ORIGIN_BYTES
    }

    fn table(&self, kind: Kind) -> &Table {
        match kind {
            Kind::Value => &self.of_values,
            Kind::Tombstone | Kind::Expired => &self.of_tombstones,
        }
    }

    fn table_mut(&mut self, kind: Kind) -> &mut Table {
        match kind {
            Kind::Value => &mut self.of_values,
            Kind::Tombstone | Kind::Expired => &mut self.of_tombstones,
        }
    }
}

impl Table {
    fn take(&mut self, id: NodeId) -> u32 {
        if let Some(number) = self.by_id.get(&id) {
            self.known[*number as usize].1 += 1;
            return *number;
        }
        let number = self.free.pop().unwrap_or_else(|| {
            self.known.push((id, 0));
            (self.known.len() - 1) as u32
        });
        self.known[number as usize] = (id, 1);
        self.by_id.insert(id, number);
        number
    }

    fn give_back(&mut self, number: u32) {
        let (id, count) = &mut self.known[number as usize];
        *count -= 1;
        if *count == 0 {
            self.by_id.remove(id);
            self.free.push(number);
        }
    }

    fn id(&self, number: u32) -> NodeId {
        self.known[number as usize].0
    }
}

impl Cost {
    /// The memory that an entry takes in the store.
    pub(crate) fn of(entry: &Entry) -> Self {
        let key_bytes = entry.key_bytes().len();
        match entry.kind() {
            Kind::Value => Self::of_value(key_bytes, entry.as_bytes().len(), entry.ttl().is_some()),
            Kind::Tombstone | Kind::Expired => Self::of_tombstone(key_bytes),
        }
    }

    /// The memory that the new entry of this write would take in the store.
    pub(crate) fn to_be(write: &Write<'_>) -> Self {
        let key_bytes = write.key().as_str().len();
        match write {
            Write::Put {
                value,
                content_type,
                ttl,
                ..
            } => {
                let type_bytes = content_type.map_or(0, <[u8]>::len);
                let bytes = HEAD + key_bytes + type_bytes + value.len();
                Self::of_value(key_bytes, bytes, ttl.is_some())
            }
            Write::Delete { .. } => Self::of_tombstone(key_bytes),
        }
    }

    fn of_value(key_bytes: usize, bytes: usize, has_ttl: bool) -> Self {
        let left = Self::of_tombstone(key_bytes).tombstones;
        Self {
            values: (bytes + key_bytes) as u64 + VALUE_OVERHEAD_BYTES,
            tombstones: if has_ttl { left } else { 0 },
        }
    }

    /// The memory of a tombstone, or of the stub of an expired value. A tombstone and a stub have
    /// the same cost. So replacing a stub with a tombstone, or the reverse, needs no extra memory.
    fn of_tombstone(key_bytes: usize) -> Self {
        Self {
            values: 0,
            tombstones: key_bytes as u64 + TOMBSTONE_OVERHEAD_BYTES,
        }
    }

    /// The memory of values plus the memory of tombstones.
    pub(crate) fn total(self) -> u64 {
        self.values.saturating_add(self.tombstones)
    }
}

impl Add for Cost {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            values: self.values + other.values,
            tombstones: self.tombstones + other.tombstones,
        }
    }
}

impl Sub for Cost {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            values: self.values - other.values,
            tombstones: self.tombstones - other.tombstones,
        }
    }
}
