//! Held: the in-memory form of an entry. Tombstones and stubs (the markers for deleted and expired
//! values) are stored in a compact form.
//!
//! A store can contain many more tombstones than values. For example, if programs write and delete
//! entries all day, the store holds all tombstones of the last month.
//!
//! A tombstone contains its full key. A hash is not enough, because the format on disk contains the
//! key, and the previous version of dui also needs the key.
//!
//! There are many tombstones, but only a few nodes write them. So the id of each writing node (the
//! *origin*) is stored once in a table, and a tombstone contains only an index into this table.
//!
//! Listings never show tombstones. So tombstones are sorted only by name (a hash of key and
//! version), and not by key.
//!
//! ```text
//! in the tree   name 24 │ kind, number of the origin, pointer, length 24
//! behind it     timestamp 8 │ ttl in ms 8, only of a stub │ key
//! ```

use std::collections::BTreeMap;
use std::ops::{Add, Sub};

use crate::clock::Timestamp;
use crate::entry::{Entry, HEAD, Kind, Version, Write};
use crate::id::NodeId;

/// The memory overhead of a value, in bytes. The overhead is the space that the value needs in the
/// two trees of the store, plus the allocator's bookkeeping. It excludes the encoded entry and the
/// second copy of the key. Measured with a million values of 133 bytes
/// (`bench/entries_memory.py`): each value takes 304 bytes in total, or 330 after loading.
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
    Value(Entry),
    Gone(Gone),
}

/// A tombstone, or a stub. A stub is the marker that replaces an expired value.
#[derive(Clone, Debug)]
pub(crate) struct Gone {
    kind: Kind,
    origin: u32,
    packed: Box<[u8]>,
}

#[cfg(target_pointer_width = "64")]
const _: () = assert!(size_of::<Held>() == 24, "a tombstone is counted so");

/// A table that assigns a small index to each node that wrote tombstones or stubs. An
/// index is reused when the last tombstone with this index is gone. So there are never
/// more indexes than tombstones.
#[derive(Debug, Default)]
pub(crate) struct Origins {
    by_id: BTreeMap<NodeId, u32>,
    /// For each index: the node id, and the number of stored tombstones and stubs that
    /// use the index.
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
        let gone = match self {
            Held::Value(entry) => return entry.clone(),
            Held::Gone(gone) => gone,
        };
        let version = Version {
            timestamp: gone.timestamp(),
            origin: origins.id(gone.origin),
        };
        let key = str::from_utf8(gone.key_bytes()).unwrap_or_default();
        match gone.kind {
            Kind::Expired => Entry::expired_of(key, version, gone.ttl_ms()),
            Kind::Value | Kind::Tombstone => Entry::tombstone(key, version),
        }
    }

    pub(crate) fn key_bytes(&self) -> &[u8] {
        match self {
            Held::Value(entry) => entry.key_bytes(),
            Held::Gone(gone) => gone.key_bytes(),
        }
    }

    /// The time at which the store must next change this entry, in ms of the hybrid clock. For a
    /// value with a ttl, this is the expiry time. A tombstone or stub (the marker of an expired
    /// value) must be dropped when it is `life_ms` old.
    pub(crate) fn due_ms(&self, life_ms: u64) -> Option<u64> {
        match self {
            Held::Value(entry) => entry.expires_ms(),
            Held::Gone(gone) => {
                let gone_ms = gone.timestamp().ms().saturating_add(gone.ttl_ms());
                Some(gone_ms.saturating_add(life_ms))
            }
        }
    }
}

impl Gone {
    fn timestamp(&self) -> Timestamp {
        Timestamp(self.u64_at(0))
    }

    /// The ttl of an expired value, or 0 for a tombstone.
    fn ttl_ms(&self) -> u64 {
        match self.kind {
            Kind::Expired => self.u64_at(8),
            Kind::Value | Kind::Tombstone => 0,
        }
    }

    fn key_bytes(&self) -> &[u8] {
        &self.packed[times_bytes(self.kind)..]
    }

    fn u64_at(&self, place: usize) -> u64 {
        let bytes = self.packed[place..].first_chunk::<8>();
        u64::from_be_bytes(*bytes.expect("what is gone was packed here"))
    }
}

/// The length in bytes of the time fields that come before the key. A tombstone has a timestamp. A
/// stub (the marker of an expired value) has a timestamp and a ttl.
const fn times_bytes(kind: Kind) -> usize {
    match kind {
        Kind::Expired => 16,
        Kind::Value | Kind::Tombstone => 8,
    }
}

impl Origins {
    /// Packs an entry for the tree.
    pub(crate) fn hold(&mut self, entry: Entry) -> Held {
        let kind = entry.kind();
        if kind == Kind::Value {
            return Held::Value(entry);
        }
        let Version { timestamp, origin } = entry.version();
        let key = entry.key_bytes();
        let mut packed = Vec::with_capacity(times_bytes(kind) + key.len());
        packed.extend(timestamp.0.to_be_bytes());
        if kind == Kind::Expired {
            packed.extend(entry.ttl_ms().to_be_bytes());
        }
        packed.extend(key);
        Held::Gone(Gone {
            kind,
            origin: self.take(origin),
            packed: packed.into(),
        })
    }

    /// Unpacks an entry that was removed from the store, and releases its reference to the writing
    /// node in this table.
    pub(crate) fn release(&mut self, held: &Held) -> Entry {
        let entry = held.entry(self);
        if let Held::Gone(gone) = held {
            self.give_back(gone.origin);
        }
        entry
    }

    /// Memory of the table of origins.
    pub(crate) fn bytes(&self) -> u64 {
        self.by_id.len() as u64 * ORIGIN_BYTES
    }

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
