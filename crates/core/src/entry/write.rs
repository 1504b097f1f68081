//! Write: the types for write requests to shared entries, and for their results.

use std::time::Duration;

use super::{EntryKey, KEY_BYTES_MAX, VALUE_BYTES_MAX, Version};
use crate::id::NodeId;

/// The configuration of shared entries.
#[derive(Clone, Debug)]
pub struct SharedConfig {
    /// Maximum memory for values, in bytes, including overhead. Default 256 MiB. A put
    /// that does not fit is refused with [`WriteError::Full`]. For values that come from
    /// peers, the limit is 25% higher.
    pub bytes_max: u64,
    /// Maximum memory for tombstones, including the future tombstones of values with a ttl. Default
    /// 128 MiB, which is enough for 1.2 million keys of 32 bytes. If the tombstone of a write does
    /// not fit, the write is refused with [`WriteError::TombstonesFull`]. For tombstones that come
    /// from peers, another limit applies: all entries together can use up to
    /// `5/4 * bytes_max + 2 * tombstone_bytes_max` bytes.
    pub tombstone_bytes_max: u64,
    /// How long a tombstone is kept. If two nodes have no contact for this
    /// time, an operator has to decide which entries stay. Default 30 days.
    pub tombstone_life: Duration,
    /// The limit for how far a clock can be ahead of the other clocks. Default 60 s. This node uses
    /// the limit in two checks: it compares its own clock with the median of its peers' clocks, and
    /// it checks each received timestamp. The value must be a few seconds larger than the
    /// differences between the clocks in the cluster.
    pub ahead_max: Duration,
    /// The time of the last exchange of entries with each peer, as persisted before the restart.
    /// The times are in ms of the hybrid clock.
    pub contacts: Vec<(NodeId, u64)>,
    /// The current time in ms, computed from the [reckoning](crate::Record::reckoning) that the
    /// node persisted before its restart. Set this field only if a monotonic clock kept running
    /// while the node was stopped. Default `None`.
    pub reckoned_ms: Option<u64>,
}

impl Default for SharedConfig {
    fn default() -> Self {
        Self {
            bytes_max: 256 << 20,
            tombstone_bytes_max: 128 << 20,
            tombstone_life: Duration::from_secs(30 * 24 * 3_600),
            ahead_max: Duration::from_secs(60),
            contacts: Vec::new(),
            reckoned_ms: None,
        }
    }
}

/// A request to set or delete a value.
#[derive(Clone, Debug)]
pub enum Write<'a> {
    /// Sets the value of a key.
    Put {
        /// The key.
        key: &'a EntryKey,
        /// The value: up to 1 MiB of any bytes.
        value: &'a [u8],
        /// The content type: up to 254 bytes. Readers get it unchanged.
        content_type: Option<&'a [u8]>,
        /// The time to live of the value, at least 1 ms. With `None`, the value exists
        /// until it is deleted or replaced.
        ttl: Option<Duration>,
    },
    /// Deletes the value of a key.
    Delete {
        /// The key.
        key: &'a EntryKey,
    },
}

impl<'a> Write<'a> {
    /// A put without content type or ttl.
    pub fn put(key: &'a EntryKey, value: &'a [u8]) -> Self {
        Self::Put {
            key,
            value,
            content_type: None,
            ttl: None,
        }
    }

    /// The key that this write sets or deletes.
    pub fn key(&self) -> &'a EntryKey {
        match self {
            Write::Put { key, .. } | Write::Delete { key } => key,
        }
    }
}

/// How many members must store a write durably before the writer gets an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Acks {
    /// Only this node.
    #[default]
    Here,
    /// This number of members, including this node. If the cluster has fewer members, the write is
    /// never acknowledged.
    Count(usize),
    /// All members that are alive now.
    All,
}

/// The acknowledgements that a caller needs, and how long it waits for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// How many members have to store the write.
    pub acks: Acks,
    /// The timeout. If the acks have not arrived within this time, the caller gets
    /// [`Output::Unacknowledged`](crate::Output::Unacknowledged).
    pub within: Duration,
}

impl From<Acks> for Wanted {
    /// Uses a timeout of 5 minutes.
    fn from(acks: Acks) -> Self {
        let within = Duration::from_secs(300);
        Self { acks, within }
    }
}

/// The id of a write. The id is in use until the caller of the write gets an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// An accepted write. Later the core returns
/// [`Output::Written`](crate::Output::Written) with the same ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingWrite {
    /// Identifies the write.
    pub ticket: Ticket,
    /// The version of the write.
    pub version: Version,
}

/// A finished write. The write is durable on this node, and on as many other nodes as the caller
/// requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// The version of the write.
    pub version: Version,
    /// Whether the key had a value before the write.
    pub existed: bool,
    /// Number of members that are known to have stored the write, including
    /// this node.
    pub acked: usize,
}

/// A write that could not be made durable. No other node has received the write, and nothing has
/// changed. The caller can try again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the write could not be stored: {reason}")]
pub struct Lost {
    /// A human-readable description of the disk error.
    pub reason: String,
    /// `true` if the disk is full. `false` if the disk has failed or is gone.
    pub full: bool,
}

/// Why a write was refused. After an error, nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The value is too large.
    #[error("a value can have at most {max} bytes, this one has {got}")]
    TooLarge {
        /// Limit in bytes.
        max: usize,
        /// Size in bytes.
        got: usize,
    },
    /// The content type is too long.
    #[error("a content type can have at most {max} bytes, this one has {got}")]
    ContentType {
        /// Limit in bytes.
        max: usize,
        /// Length in bytes.
        got: usize,
    },
    /// The memory budget for values is full. Tombstones do not count toward this budget.
    #[error(
        "shared entries take {bytes} of {max} bytes: delete some, or give all nodes more memory for them"
    )]
    Full {
        /// Memory in use, in bytes.
        bytes: u64,
        /// Limit in bytes.
        max: u64,
    },
    /// There is no memory left for the tombstone. A delete creates a tombstone at once. A
    /// value with a ttl creates a tombstone when the value expires.
    #[error(
        "tombstones (markers for deleted and expired entries) take {bytes} of {max} bytes, and this write would add one more: give all nodes more memory for tombstones, or shorten their lifetime"
    )]
    TombstonesFull {
        /// Memory in use, in bytes, including the future tombstones of values with a ttl.
        bytes: u64,
        /// Limit in bytes.
        max: u64,
    },
    /// This node's clock is too far ahead. This node's writes would win against all other writes.
    #[error(
        "this node's clock is {} s ahead of its peers', and at most {} s are allowed: correct \
         the clock",
        ahead.as_secs(), max.as_secs()
    )]
    ClockAhead {
        /// How far the clock is ahead.
        ahead: Duration,
        /// The limit.
        max: Duration,
    },
    /// Too many writes are waiting for acknowledgements of other members.
    #[error(
        "{waiting} writes wait for acknowledgements: try again when some of them have finished"
    )]
    Busy {
        /// Number of writes that are waiting.
        waiting: usize,
    },
    /// The node is leaving the cluster.
    #[error("this node is leaving the cluster")]
    Leaving,
}

/// How an entry has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The key has a new value.
    Put,
    /// The value was deleted.
    Deleted,
    /// The value has expired. Each node detects and reports the expiry independently.
    Expired,
}

impl Change {
    /// `put`, `deleted` or `expired`.
    pub fn as_str(self) -> &'static str {
        match self {
            Change::Put => "put",
            Change::Deleted => "deleted",
            Change::Expired => "expired",
        }
    }
}

/// A summary of the shared entries.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct SharedInfo {
    /// Number of entries with a value.
    pub entries: usize,
    /// Number of markers for deleted and expired values (tombstones and stubs).
    pub tombstones: usize,
    /// Memory of values, including overhead.
    pub bytes: u64,
    /// The limit of `bytes`.
    pub bytes_max: u64,
    /// Memory of tombstones, including the future tombstones of values with a ttl.
    pub tombstone_bytes: u64,
    /// The limit of `tombstone_bytes`.
    pub tombstone_bytes_max: u64,
    /// A hash of all entries. Two nodes with the same entries have the same hash.
    pub fingerprint: u64,
    /// How far this node's clock is ahead of the median of its peers' clocks. It is
    /// `None` if the clock is not ahead, or if no peer has sent its time.
    pub clock_ahead: Option<Duration>,
    /// Members that were out of contact for longer than the lifetime of a tombstone. This node
    /// exchanges no entries with them.
    pub parted: Vec<NodeId>,
    /// Number of entries that are not durable yet.
    pub unstored: usize,
}

const _: () = assert!(KEY_BYTES_MAX <= u16::MAX as usize && VALUE_BYTES_MAX <= u32::MAX as usize);

/// The operator's choice of which entries to keep, after a network partition that lasted longer
/// than the lifetime of a tombstone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SharedChoice {
    /// Keeps the entries from both sides of the partition. If only one side has deleted an entry,
    /// that entry reappears.
    Keep,
    /// This side of the partition drops its own entries, and uses the entries from the other side.
    Discard,
}

/// An error: an operator has chosen which entries to keep after a partition, but no choice is
/// needed. This node already exchanges entries with every member that it has met. Nothing has
/// changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("nothing to recover: this node exchanges shared entries with every member that it has met")]
pub struct NotParted;
