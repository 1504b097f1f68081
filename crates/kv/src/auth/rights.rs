//! Rights: what one client may do.

use prost::{Enumeration, Message};

use super::key_set::{KeySet, Span};
use crate::keys::Keys;

/// What a client may do with the cluster. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum Level {
    /// Nothing.
    None = 0,
    /// Read.
    Read = 1,
    /// Also write, and use leases.
    Write = 2,
    /// Also give an operator's commands, and change users.
    Admin = 3,
}

impl Level {
    /// The name in flags and in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        }
    }
}

/// A level, and the keys to which it applies. Clones are cheap. The default allows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rights {
    level: Level,
    read: KeySet,
    write: KeySet,
    quota_bytes: Option<u64>,
}

#[derive(Message)]
struct Sent {
    #[prost(enumeration = "Level", tag = "1")]
    level: i32,
    #[prost(message, repeated, tag = "2")]
    read: Vec<Span>,
    #[prost(message, repeated, tag = "3")]
    write: Vec<Span>,
    #[prost(bool, tag = "4")]
    has_all_keys: bool,
    #[prost(uint64, optional, tag = "5")]
    quota_bytes: Option<u64>,
}

impl From<Level> for Rights {
    /// This level for all keys.
    fn from(level: Level) -> Self {
        Self::new(level, KeySet::ALL, KeySet::ALL)
    }
}

impl Rights {
    /// Everything.
    pub const ALL: Self = Self {
        level: Level::Admin,
        read: KeySet::ALL,
        write: KeySet::ALL,
        quota_bytes: None,
    };

    /// A set that `level` does not allow stays empty. A backup has all keys, so a limited client
    /// is no administrator.
    pub fn new(level: Level, read: KeySet, write: KeySet) -> Self {
        let from = |least, keys| {
            if level >= least {
                keys
            } else {
                KeySet::default()
            }
        };
        Self {
            level: match read.is_all() && write.is_all() {
                true => level,
                false => level.min(Level::Write),
            },
            read: from(Level::Read, read),
            write: from(Level::Write, write),
            quota_bytes: None,
        }
    }

    /// Limits the size of the consistent entries that the client may write.
    #[doc(hidden)]
    #[must_use]
    pub fn with_quota(self, quota_bytes: Option<u64>) -> Self {
        Self {
            quota_bytes,
            ..self
        }
    }

    #[doc(hidden)]
    pub fn quota_bytes(&self) -> Option<u64> {
        self.quota_bytes
    }

    /// The level.
    pub fn level(&self) -> Level {
        self.level
    }

    /// The keys that the client may read.
    pub fn readable(&self) -> &KeySet {
        &self.read
    }

    /// The keys that the client may write and delete.
    pub fn writable(&self) -> &KeySet {
        &self.write
    }

    /// Whether the level applies to all keys.
    pub fn has_all_keys(&self) -> bool {
        self.allow(self.level, Keys::ALL) && self.allow(self.level.min(Level::Read), Keys::ALL)
    }

    /// Whether the client may use `keys` at this level.
    pub fn allow(&self, level: Level, keys: Keys<'_>) -> bool {
        match level {
            Level::None => true,
            Level::Read => self.read.covers(keys),
            Level::Write => self.write.covers(keys),
            Level::Admin => self.level == Level::Admin,
        }
    }

    /// What both allow.
    #[must_use]
    pub fn within(&self, other: &Self) -> Self {
        Self {
            level: self.level.min(other.level),
            read: self.read.within(&other.read),
            write: self.write.within(&other.write),
            quota_bytes: self.quota_bytes.into_iter().chain(other.quota_bytes).min(),
        }
    }

    /// The form in which nodes send rights.
    pub fn encode(&self) -> Vec<u8> {
        let has_all_keys = self.has_all_keys();
        let spans = |keys: &KeySet| {
            if has_all_keys {
                Vec::new()
            } else {
                keys.spans()
            }
        };
        let sent = Sent {
            level: self.level.into(),
            read: spans(&self.read),
            write: spans(&self.write),
            has_all_keys,
            quota_bytes: self.quota_bytes,
        };
        sent.encode_to_vec()
    }

    /// The inverse of [`Self::encode`]. Other bytes allow nothing.
    pub fn decode(bytes: &[u8]) -> Self {
        let sent = Sent::decode(bytes).unwrap_or_default();
        match sent.has_all_keys {
            true => sent.level().into(),
            false => Self::new(
                sent.level(),
                sent.read.into_iter().collect(),
                sent.write.into_iter().collect(),
            )
            .with_quota(sent.quota_bytes),
        }
    }
}
