//! Record: one version of a key, stored in the encoding in which it is sent to clients.
//!
//! ```text
//!   number in its transaction · STAMP, length and stamp, if it has one · KeyValue
//! ```
//!
//! This encoding is etcd's Protobuf message `KeyValue`. To build a response, the store copies the
//! bytes of the record. It does not encode them again. All indexes point to the same record, so
//! each version is in memory only once. The record of a deletion has only the key and the revision.

use std::borrow::Cow;
use std::sync::Arc;
use std::{fmt, iter};

use prost::bytes::{BufMut, Bytes};
use prost::encoding::{decode_varint, encode_varint, encoded_len_varint};

/// The memory overhead that is counted for each version, in addition to its own bytes. All
/// managers must count the same number of bytes, so this number never changes.
const OVERHEAD_BYTES: u64 = 64;
/// An upper bound for the total encoded size of the integers in a record.
pub(crate) const NUMBERS_BYTES_MAX: usize = 80;

/// The Protobuf tags of the fields of `KeyValue`. Each tag is `field number << 3 | wire type`.
const KEY: u8 = 0x0a;
const CREATE_REVISION: u8 = 0x10;
const MOD_REVISION: u8 = 0x18;
const VERSION: u8 = 0x20;
const VALUE: u8 = 0x2a;
const LEASE: u8 = 0x30;
/// Any byte but `KEY`, with which each message begins.
const STAMP: u8 = 0x3a;

/// One version of a key, or its deletion. A clone costs nothing.
#[derive(Clone, Eq)]
pub struct Record(Arc<[u8]>);

/// The content of a [`Record`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyValue<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The revision at which the key was created. 0 for a deletion.
    pub create_revision: i64,
    /// The revision at which this version was written.
    pub mod_revision: i64,
    /// The version number. It is 1 for a new key, and increases by 1 with each change. It
    /// is 0 for a deletion.
    pub version: i64,
    /// The value.
    pub value: &'a [u8],
    /// The lease of the key. The key is deleted when this lease expires or is revoked. 0 if
    /// the key has no lease.
    pub lease: i64,
}

/// The sort key of a change: its revision, and its index within its transaction.
pub(crate) type Place = (i64, u64);

impl Record {
    /// Creates a record. `number` is the index of the change within its transaction.
    pub(crate) fn new(number: u64, version: KeyValue<'_>) -> Self {
        Self::stamped(number, &[], version)
    }

    pub(crate) fn stamped(number: u64, stamp: &[u8], version: KeyValue<'_>) -> Self {
        let head: &[u8] = if stamp.is_empty() {
            &[]
        } else {
            &[STAMP, stamp.len() as u8]
        };
        let length = encoded_len_varint(number) + head.len() + stamp.len() + version.encoded_len();
        // Written in place, because an `Arc` cannot take over the memory of a `Vec`.
        let mut bytes: Arc<[u8]> = iter::repeat_n(0, length).collect();
        let mut out = Arc::make_mut(&mut bytes);
        encode_varint(number, &mut out);
        out.put_slice(head);
        out.put_slice(stamp);
        version.encode(&mut out);
        Self(bytes)
    }

    /// Reads a record of a snapshot. Returns `None` if the bytes are not a valid record.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (number, version) = read(bytes)?;
        let record = Self::stamped(number, parts(bytes)?.1, version);
        (version.mod_revision > 0 && record.bytes() == bytes).then_some(record)
    }

    /// The bytes of this record in a snapshot.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// The same as [`Self::bytes`], as an owned value. Nothing is copied.
    pub(crate) fn into_bytes(self) -> Bytes {
        Bytes::from_owner(self.0)
    }

    /// Number of bytes that this record needs in memory.
    pub(crate) fn size(&self) -> u64 {
        self.0.len() as u64 + OVERHEAD_BYTES
    }

    /// The encoded message `KeyValue`.
    pub fn message(&self) -> &[u8] {
        parts(&self.0).unwrap_or_default().2
    }

    pub(crate) fn stamp_bytes(&self) -> &[u8] {
        parts(&self.0).unwrap_or_default().1
    }

    /// The key.
    pub fn key(&self) -> &[u8] {
        // Each step of a search calls this. Mostly, the length has one byte.
        let message = self.message();
        if let [KEY, length @ ..0x80, rest @ ..] = message {
            return rest.get(..usize::from(*length)).unwrap_or_default();
        }
        let mut rest = message.get(1..).unwrap_or_default();
        let length = decode_varint(&mut rest).unwrap_or_default();
        rest.get(..length as usize).unwrap_or_default()
    }

    /// All fields.
    pub fn fields(&self) -> KeyValue<'_> {
        read(&self.0).unwrap_or_default().1
    }

    /// The revision at which this version was written.
    pub fn mod_revision(&self) -> i64 {
        self.fields().mod_revision
    }

    /// Whether this record is a deletion.
    pub fn is_deletion(&self) -> bool {
        self.fields().version == 0
    }

    /// Returns the key and the value that etcd's database file would contain for this
    /// version. The database key consists of the revision and the index of the change,
    /// followed by `t` for a deletion. The database value is the message `KeyValue`. For a
    /// deletion, this message has only its field `key`.
    pub fn as_stored(&self) -> (Vec<u8>, Cow<'_, [u8]>) {
        let (revision, number) = self.place();
        let mut place = [&revision.to_be_bytes()[..], b"_", &number.to_be_bytes()].concat();
        if !self.is_deletion() {
            return (place, Cow::Borrowed(self.message()));
        }
        place.push(b't');
        let deletion = KeyValue {
            key: self.key(),
            ..KeyValue::default()
        };
        let mut message = Vec::new();
        deletion.encode(&mut message);
        (place, Cow::Owned(message))
    }

    pub(crate) fn place(&self) -> Place {
        let (number, version) = read(&self.0).unwrap_or_default();
        (version.mod_revision, number)
    }
}

impl From<KeyValue<'_>> for Record {
    fn from(version: KeyValue<'_>) -> Self {
        Self::new(0, version)
    }
}

/// A stamp does not count, because the same answer lacks it if it comes from another node.
impl PartialEq for Record {
    fn eq(&self, other: &Self) -> bool {
        let [one, other] = [self, other].map(|it| parts(&it.0).map(|it| (it.0, it.2)));
        one == other
    }
}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fields().fmt(f)
    }
}

impl KeyValue<'_> {
    /// Encodes the message `KeyValue`.
    pub(crate) fn encode(&self, out: &mut impl BufMut) {
        for (tag, number, bytes) in self.on_the_wire() {
            out.put_u8(tag);
            encode_varint(number, out);
            out.put_slice(bytes);
        }
    }

    pub(crate) fn encoded_len(&self) -> usize {
        let fields = self.on_the_wire();
        let lengths = fields.map(|(_, number, bytes)| 1 + encoded_len_varint(number) + bytes.len());
        lengths.sum()
    }

    /// The fields as etcd writes them: in order, and without those that are 0 or empty. Each is a
    /// tag, a number or length, and the bytes that follow.
    fn on_the_wire(&self) -> impl Iterator<Item = (u8, u64, &[u8])> {
        let fields = [
            (KEY, self.key.len() as u64, self.key),
            (CREATE_REVISION, self.create_revision as u64, &[]),
            (MOD_REVISION, self.mod_revision as u64, &[]),
            (VERSION, self.version as u64, &[]),
            (VALUE, self.value.len() as u64, self.value),
            (LEASE, self.lease as u64, &[]),
        ];
        let is_written = |(tag, number, _): &(u8, u64, &[u8])| *number != 0 || *tag == KEY;
        fields.into_iter().filter(is_written)
    }
}

/// The number, the stamp and the message.
#[inline]
fn parts(mut bytes: &[u8]) -> Option<(u64, &[u8], &[u8])> {
    let number = match bytes {
        [..0x80, ..] => u64::from(*bytes.split_off_first()?),
        _ => decode_varint(&mut bytes).ok()?,
    };
    let (stamp, message) = match bytes {
        [STAMP, length, rest @ ..] => rest.split_at_checked(usize::from(*length))?,
        _ => (&[][..], bytes),
    };
    Some((number, stamp, message))
}

fn read(bytes: &[u8]) -> Option<(u64, KeyValue<'_>)> {
    let (place, _, mut rest) = parts(bytes)?;
    let mut version = KeyValue::default();
    while let Some((field, behind)) = rest.split_first() {
        rest = behind;
        let number = decode_varint(&mut rest).ok()?;
        match *field {
            KEY => (version.key, rest) = rest.split_at_checked(number as usize)?,
            CREATE_REVISION => version.create_revision = number as i64,
            MOD_REVISION => version.mod_revision = number as i64,
            VERSION => version.version = number as i64,
            VALUE => (version.value, rest) = rest.split_at_checked(number as usize)?,
            LEASE => version.lease = number as i64,
            _ => return None,
        }
    }
    Some((place, version))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message;

    use super::*;

    /// The message `KeyValue`, as the clients of etcd define it.
    #[derive(Clone, PartialEq, Message)]
    struct Theirs {
        #[prost(bytes = "vec", tag = "1")]
        key: Vec<u8>,
        #[prost(int64, tag = "2")]
        create_revision: i64,
        #[prost(int64, tag = "3")]
        mod_revision: i64,
        #[prost(int64, tag = "4")]
        version: i64,
        #[prost(bytes = "vec", tag = "5")]
        value: Vec<u8>,
        #[prost(int64, tag = "6")]
        lease: i64,
    }

    proptest! {
        #[test]
        fn a_record_is_the_message_that_clients_decode(
            key in prop::collection::vec(any::<u8>(), 1..200),
            value in prop::collection::vec(any::<u8>(), 0..400),
            (create_revision, mod_revision, version) in (0..i64::MAX, 1..i64::MAX, 0_i64..1_000),
            lease in any::<i64>(),
            number in 0_u64..300,
            stamp in prop_oneof![Just(vec![]), prop::collection::vec(any::<u8>(), 1..160)],
        ) {
            let (key, value) = (&key[..], &value[..]);
            let fields = KeyValue { key, create_revision, mod_revision, version, value, lease };
            let record = Record::stamped(number, &stamp, fields);
            prop_assert_eq!(record.fields(), fields);
            prop_assert_eq!((record.key(), record.place()), (key, (mod_revision, number)));
            prop_assert_eq!(record.is_deletion(), version == 0);
            let theirs = Theirs {
                key: key.into(),
                create_revision,
                mod_revision,
                version,
                value: value.into(),
                lease,
            };
            prop_assert_eq!(record.message(), theirs.encode_to_vec());
            prop_assert_eq!(Record::from_bytes(record.bytes()), Some(record));
        }

        #[test]
        fn other_bytes_are_refused_or_a_record(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
            if let Some(record) = Record::from_bytes(&bytes) {
                prop_assert_eq!(record.bytes(), &bytes[..]);
            }
        }
    }

    /// A record needs one allocation. It holds the record's bytes and the two reference counters of
    /// the `Arc`. Each index stores only a pointer and a length for each record.
    #[test]
    fn a_version_takes_little_more_than_its_key_and_value() {
        let (key, value) = ([b'k'; 39], [b'v'; 256]);
        let fields = KeyValue {
            key: &key,
            create_revision: 1_000_000,
            mod_revision: 1_000_000,
            version: 1,
            value: &value,
            lease: 0,
        };
        let record = Record::new(0, fields);
        assert_eq!(record.bytes().len(), key.len() + value.len() + 16);
        assert_eq!(size_of::<Record>(), 16);
    }
}
