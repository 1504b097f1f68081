//! Entry: one item of shared data, and the order of its writes.
//!
//! Each write has a [`Version`]: a timestamp from the hybrid logical clock, and the id of the
//! writing node. If a key has two writes, the write with the higher version wins, regardless of
//! which write arrives first. So merging is commutative, associative and idempotent. A delete is a
//! write, too. It leaves a tombstone. The tombstone is kept for as long as some node might still
//! hold an older write.
//!
//! An entry is stored in one allocation, with the same layout as on disk. All clones share this
//! allocation.
//!
//! ```text
//! layout 1 │ kind 1 │ timestamp 8 │ origin 16 │ ttl ms 8 │ key length 2 │ type length 1 │ key │ type │ value
//! ```

mod write;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::clock::Timestamp;
use crate::id::{NodeId, hex};
use crate::reconcile;
pub use write::{
    Acks, Change, Lost, NotParted, PendingWrite, SharedChoice, SharedConfig, SharedInfo, Ticket,
    Wanted, Write, WriteError, Written,
};

/// Maximum length of a key in bytes.
pub const KEY_BYTES_MAX: usize = 1_024;
/// Maximum length of a value in bytes.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
/// Maximum length of a content type in bytes.
pub const CONTENT_TYPE_BYTES_MAX: usize = 254;

/// The version number of the byte layout of an entry. It is stored in the entry's first
/// byte.
const LAYOUT: u8 = 1;
/// The length in bytes of an entry's header, which comes before the key.
pub(crate) const HEAD: usize = 37;
/// The length, in bytes, of the first part of an entry's name. This part is a hash of the key. The
/// rest of the name is a hash of the version.
const NAME_OF_KEY: usize = 16;

/// The key of an entry: 1 to 1,024 bytes of UTF-8, ordered by its bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct EntryKey(Box<str>);

/// The version of a write. If a key has two writes, the write with the higher version wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Version {
    /// The time of the write, by the writer's hybrid clock.
    pub timestamp: Timestamp,
    /// The node that made the write. If two timestamps are equal, the write with the higher node id
    /// wins.
    pub origin: NodeId,
}

/// The formatted strings sort in the same order as the versions, because each string
/// begins with the timestamp as sixteen hexadecimal digits.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = hex(self.timestamp.0.to_be_bytes());
        f.write_str(str::from_utf8(digits.as_flattened()).unwrap_or_default())?;
        write!(f, "-{}", self.origin)
    }
}

/// The kind of an entry: a value, a tombstone, or the stub of an expired value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// The key has a value.
    Value = 0,
    /// The key was deleted. This tombstone is kept for as long as an older write could come back.
    Tombstone = 1,
    /// The value has expired. The entry is now a *stub*: it has the key and the version
    /// of the original write, but no value.
    Expired = 2,
}

/// An entry: the result of one write to one key. Cloning is cheap.
#[derive(Clone, PartialEq, Eq)]
pub struct Entry(Arc<[u8]>);

/// The lowest and the highest name that an entry with this key can have. A name is a hash of the
/// key, followed by a hash of the version.
pub(crate) fn names_of(key: &[u8]) -> (reconcile::Key, reconcile::Key) {
    let hash = blake3::hash(key);
    let within = |mut name: reconcile::Key| {
        name[..NAME_OF_KEY].copy_from_slice(&hash.as_bytes()[..NAME_OF_KEY]);
        name
    };
    (within(reconcile::LOWEST), within(reconcile::HIGHEST))
}

impl EntryKey {
    /// Makes a key from bytes.
    ///
    /// # Errors
    /// See [`KeyProblem`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KeyProblem> {
        let text = std::str::from_utf8(bytes).map_err(|_| KeyProblem::NotUtf8)?;
        Self::new(text)
    }

    /// Makes a key from a string.
    ///
    /// # Errors
    /// See [`KeyProblem`].
    pub fn new(text: &str) -> Result<Self, KeyProblem> {
        match text.len() {
            0 => Err(KeyProblem::Empty),
            1..=KEY_BYTES_MAX => Ok(Self(text.into())),
            got => Err(KeyProblem::TooLong { got }),
        }
    }

    /// The key as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for EntryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// Why a string or a byte slice is not a valid key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyProblem {
    /// The key is empty.
    #[error("a key must have 1 to {KEY_BYTES_MAX} bytes, this one has none")]
    Empty,
    /// The key is too long.
    #[error("a key must have 1 to {KEY_BYTES_MAX} bytes, this one has {got}")]
    TooLong {
        /// The length of the key in bytes.
        got: usize,
    },
    /// The bytes are not UTF-8.
    #[error("a key must be UTF-8: encode binary data, for example as base64")]
    NotUtf8,
}

/// The reason why bytes could not be decoded as an entry. Either the bytes are damaged, or a later
/// version of dui wrote them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an entry: its {0} is out of bounds")]
pub struct BadEntry(pub &'static str);

impl Entry {
    /// Makes an entry with a value. The caller checks the limits; see
    /// [`Write`].
    pub fn value_of(
        key: &str,
        version: Version,
        value: &[u8],
        content_type: Option<&[u8]>,
        ttl: Option<Duration>,
    ) -> Self {
        let ttl_ms = ttl.map_or(0, |ttl| (ttl.as_millis() as u64).max(1));
        Self::lay_out(
            Kind::Value,
            key.as_bytes(),
            version,
            ttl_ms,
            content_type,
            value,
        )
    }

    /// Makes the tombstone of a deleted key.
    pub fn tombstone(key: &str, version: Version) -> Self {
        Self::lay_out(Kind::Tombstone, key.as_bytes(), version, 0, None, &[])
    }

    /// Returns the stub that replaces this entry when it expires. The stub has the same
    /// key and version, but no value.
    pub fn expired(&self) -> Self {
        Self::expired_of(self.key(), self.version(), self.ttl_ms())
    }

    /// Creates a stub: the marker that replaces an expired value.
    pub(crate) fn expired_of(key: &str, version: Version, ttl_ms: u64) -> Self {
        Self::lay_out(Kind::Expired, key.as_bytes(), version, ttl_ms, None, &[])
    }

    /// The key must be UTF-8.
    pub(crate) fn lay_out(
        kind: Kind,
        key: &[u8],
        version: Version,
        ttl_ms: u64,
        content_type: Option<&[u8]>,
        value: &[u8],
    ) -> Self {
        assert!(
            (1..=KEY_BYTES_MAX).contains(&key.len()),
            "an EntryKey has 1 to 1,024 bytes: {}",
            key.len()
        );
        let content_type_len = content_type.map_or(0, |bytes| bytes.len() + 1);
        assert!(
            content_type_len <= CONTENT_TYPE_BYTES_MAX + 1,
            "writes check the length of content types: {content_type_len}"
        );
        let content_type = content_type.unwrap_or_default();
        let mut bytes = Vec::with_capacity(HEAD + key.len() + content_type.len() + value.len());
        bytes.extend([LAYOUT, kind as u8]);
        bytes.extend(version.timestamp.0.to_be_bytes());
        bytes.extend(version.origin.to_bytes());
        bytes.extend(ttl_ms.to_be_bytes());
        bytes.extend((key.len() as u16).to_be_bytes());
        bytes.push(content_type_len as u8);
        bytes.extend(key);
        bytes.extend(content_type);
        bytes.extend(value);
        Self(bytes.into())
    }

    /// Reads an entry from the bytes that [`as_bytes`](Self::as_bytes) has
    /// returned.
    ///
    /// # Errors
    /// [`BadEntry`] if the bytes are not exactly one entry.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BadEntry> {
        if bytes.len() < HEAD || bytes[0] != LAYOUT {
            return Err(BadEntry("layout"));
        }
        if bytes[1] > Kind::Expired as u8 {
            return Err(BadEntry("kind"));
        }
        let key_len = usize::from(u16::from_be_bytes([bytes[34], bytes[35]]));
        let type_len = usize::from(bytes[36]).saturating_sub(1);
        let key = bytes
            .get(HEAD..HEAD + key_len)
            .filter(|key| (1..=KEY_BYTES_MAX).contains(&key.len()) && str::from_utf8(key).is_ok());
        if key.is_none() {
            return Err(BadEntry("key"));
        }
        let Some(value_len) = bytes.len().checked_sub(HEAD + key_len + type_len) else {
            return Err(BadEntry("content type"));
        };
        if value_len > VALUE_BYTES_MAX || (value_len > 0 && bytes[1] != Kind::Value as u8) {
            return Err(BadEntry("value"));
        }
        Ok(Self(bytes.into()))
    }

    // --- getters ---

    /// The bytes of the entry, as on disk.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The key of the entry.
    pub fn key(&self) -> &str {
        // The bytes are valid UTF-8: every constructor has checked that.
        str::from_utf8(self.key_bytes()).unwrap_or_default()
    }

    /// The bytes of the key, for comparisons. The bytes sort in the same order as the
    /// string. A comparison of strings would need a UTF-8 validation, which takes longer
    /// than the comparison itself.
    pub(crate) fn key_bytes(&self) -> &[u8] {
        &self.0[HEAD..HEAD + self.key_len()]
    }

    /// The version of the write.
    pub fn version(&self) -> Version {
        Version {
            timestamp: Timestamp(self.u64_at(2)),
            origin: NodeId(u128::from(self.u64_at(10)) << 64 | u128::from(self.u64_at(18))),
        }
    }

    /// The kind of the entry: a value, a tombstone, or the marker of an expired value.
    pub fn kind(&self) -> Kind {
        match self.0[1] {
            0 => Kind::Value,
            1 => Kind::Tombstone,
            _ => Kind::Expired,
        }
    }

    /// The value. Empty if the entry was deleted or has expired.
    pub fn value(&self) -> &[u8] {
        &self.0[HEAD + self.key_len() + self.type_len()..]
    }

    /// The content type, exactly as the writer gave it.
    pub fn content_type(&self) -> Option<&[u8]> {
        let start = HEAD + self.key_len();
        (self.0[36] > 0).then(|| &self.0[start..start + self.type_len()])
    }

    /// The time to live of the value. Returns `None` if the value exists until it is
    /// deleted or replaced.
    pub fn ttl(&self) -> Option<Duration> {
        let ttl_ms = self.ttl_ms();
        (ttl_ms > 0).then(|| Duration::from_millis(ttl_ms))
    }

    /// When the value expires, in milliseconds of the hybrid clock.
    pub fn expires_ms(&self) -> Option<u64> {
        let ttl_ms = self.ttl_ms();
        (ttl_ms > 0).then(|| self.version().timestamp.ms().saturating_add(ttl_ms))
    }

    /// Whether the entry has a readable value at this time of the hybrid clock.
    pub fn is_live(&self, at_ms: u64) -> bool {
        self.kind() == Kind::Value && self.expires_ms().is_none_or(|expires| at_ms < expires)
    }

    /// Returns the *name* of this write: a hash that identifies it in
    /// [reconciliation](crate::reconcile). The first 16 bytes depend on the key, and the
    /// last 8 bytes depend on the version. So all writes of one key are adjacent in the
    /// order of names. Names are part of the wire format.
    pub fn name(&self) -> reconcile::Key {
        self.name_within(names_of(self.key_bytes()).0)
    }

    /// Returns the name of this write. This method is faster than [`Self::name`], because it copies
    /// the hash of the key from its argument. The argument can be any name for the same key, see
    /// [`names_of`].
    pub(crate) fn name_within(&self, mut name: reconcile::Key) -> reconcile::Key {
        let version = self.0[2..].first_chunk::<24>();
        let version = version.expect("an entry has 37 bytes at least");
        name[NAME_OF_KEY..].copy_from_slice(&reconcile::hash(version).to_be_bytes());
        name
    }

    /// Whether this write wins against `other`, a write of the same key. The order is total. Two
    /// different entries can have the same version only if somebody copied a data directory. In
    /// that case, this method compares their kinds, and then their bytes.
    pub fn beats(&self, other: &Entry) -> bool {
        let rank = |entry: &Entry| (entry.version(), entry.kind());
        match rank(self).cmp(&rank(other)) {
            std::cmp::Ordering::Equal => self.0 > other.0,
            order => order.is_gt(),
        }
    }

    // --- helpers ---

    fn key_len(&self) -> usize {
        usize::from(u16::from_be_bytes([self.0[34], self.0[35]]))
    }

    fn type_len(&self) -> usize {
        usize::from(self.0[36]).saturating_sub(1)
    }

    /// The ttl in ms, or 0 if there is none.
    pub(crate) fn ttl_ms(&self) -> u64 {
        self.u64_at(26)
    }

    fn u64_at(&self, place: usize) -> u64 {
        let bytes = self.0[place..].first_chunk::<8>();
        u64::from_be_bytes(*bytes.expect("an entry has 37 bytes at least"))
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Version { timestamp, origin } = self.version();
        let (kind, key, bytes) = (self.kind(), self.key(), self.value().len());
        write!(
            f,
            "{kind:?}({key:?}, {bytes} B, {} by {origin:?})",
            timestamp.0
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(ms: u64, origin: u128) -> Version {
        Version {
            timestamp: Timestamp::from_ms(ms),
            origin: NodeId(origin),
        }
    }

    #[test]
    fn an_entry_reads_back_what_was_written() {
        let ttl = Some(Duration::from_secs(7));
        let version = version(1_000, 3 << 80 | 9);
        let entry = Entry::value_of("a/ä", version, b"\0v", Some(b"x/\xff"), ttl);
        let read = Entry::from_bytes(entry.as_bytes()).expect("bytes of an entry");
        assert_eq!(read, entry);
        assert_eq!((read.key(), read.value()), ("a/ä", &b"\0v"[..]));
        assert_eq!((read.version(), read.kind()), (version, Kind::Value));
        assert_eq!(
            (read.content_type(), read.ttl()),
            (Some(&b"x/\xff"[..]), ttl)
        );
        assert!(read.is_live(7_999) && !read.is_live(8_000));
        let empty_type = Entry::value_of("a", version, b"", Some(b""), None);
        assert_eq!(empty_type.content_type(), Some(&b""[..]));
        assert_eq!(empty_type.expires_ms(), None);
    }

    #[test]
    fn damaged_bytes_are_no_entry() {
        let entry = Entry::value_of("key", version(1, 1), b"value", Some(b"text"), None);
        let good = entry.as_bytes();
        for cut in 0..HEAD + 7 {
            assert!(Entry::from_bytes(&good[..cut]).is_err(), "{cut}");
        }
        let spoilt = |place: usize, byte| {
            let mut bytes = good.to_vec();
            bytes[place] = byte;
            Entry::from_bytes(&bytes)
        };
        assert!(spoilt(0, 2).is_err(), "a later layout");
        assert!(spoilt(1, 1).is_err(), "a tombstone with a value");
        assert!(spoilt(1, 3).is_err());
        assert!(spoilt(35, 0).is_err(), "no key");
        assert!(spoilt(HEAD, 0xff).is_err(), "not UTF-8");
        assert!(spoilt(36, 255).is_err());
    }

    #[test]
    fn an_expired_entry_stands_for_the_write_that_it_was() {
        let entry = Entry::value_of(
            "k",
            version(5, 1),
            b"v",
            None,
            Some(Duration::from_millis(1)),
        );
        let expired = entry.expired();
        assert_eq!(expired.name(), entry.name());
        assert!(expired.beats(&entry) && !entry.beats(&expired));
        assert!(!expired.is_live(0) && expired.value().is_empty());
        let newer = Entry::value_of("k", version(5, 2), b"w", None, None);
        assert!(newer.beats(&expired));
        assert_ne!(newer.name(), entry.name());
    }

    #[test]
    fn keys_have_bounds() {
        assert!(EntryKey::new(&"k".repeat(1_024)).is_ok());
        assert_eq!(
            EntryKey::new(&"k".repeat(1_025)),
            Err(KeyProblem::TooLong { got: 1_025 })
        );
        assert_eq!(EntryKey::new(""), Err(KeyProblem::Empty));
        assert_eq!(EntryKey::from_bytes(b"\xff"), Err(KeyProblem::NotUtf8));
        assert!(EntryKey::from_bytes(b"a/../\0").is_ok());
    }
}
