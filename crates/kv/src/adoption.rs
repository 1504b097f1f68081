//! Adoption: entries and leases of another store, which this store takes over as they are.
//!
//! A put would give an entry new revisions. That breaks running programs: a waiter for a lock looks
//! for keys that were created before its own, finds none, and takes the lock from its holder.
//!
//! An adopted entry has no history here. It looks like an entry that was written before the last
//! compaction, and no watch reports it.

use prost::Message;

use crate::error::Error;
use crate::kind::Kind;
use crate::limits::Limits;
use crate::record::KeyValue;
use crate::request::{Change, PutRequest, TxnRequest};

/// The highest revision that a store adopts. A recovery begins above it, and nodes refuse leader
/// news from 2^52 on.
pub const ADOPTED_REVISION_MAX: i64 = 4_000_000_000_000_000;

/// A change that takes over entries and leases.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Adoption {
    /// Afterwards the store's revision is higher than this one, which is compacted. So are the
    /// revisions of `entries`.
    #[prost(int64, tag = "1")]
    pub above: i64,
    /// The entries. One with version 0 removes its key.
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<Entry>,
    /// The leases. Each replaces a lease with the same id, and keeps the keys of that lease.
    #[prost(message, repeated, tag = "3")]
    pub leases: Vec<AdoptedLease>,
    /// Nothing is adopted unless the conditions of this transaction hold. It runs afterwards, and
    /// its response is that of the adoption.
    #[prost(message, required, tag = "4")]
    pub txn: TxnRequest,
}

/// One version of a key: etcd's message `KeyValue`. See [`KeyValue`] for the fields.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Entry {
    /// The key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The revision at which the key was created.
    #[prost(int64, tag = "2")]
    pub create_revision: i64,
    /// The revision at which this version was written.
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    /// The version number; 0 for a deletion.
    #[prost(int64, tag = "4")]
    pub version: i64,
    /// The value.
    #[prost(bytes = "vec", tag = "5")]
    pub value: Vec<u8>,
    /// The lease of the key, or 0.
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

/// A lease: etcd's stored message `Lease`.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct AdoptedLease {
    /// The id.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// The time to live after a renewal, in seconds.
    #[prost(int64, tag = "2")]
    pub ttl: i64,
    /// The remaining time, in seconds. 0 stands for `ttl`.
    #[prost(int64, tag = "3")]
    pub left: i64,
}

impl Adoption {
    /// The change that makes this adoption.
    ///
    /// Programs match on [`Change`] exhaustively, so it cannot get a variant. An adoption is a put
    /// without a key. Every release refuses such a put, so no older log has one.
    pub fn into_change(self) -> Change {
        Change::Put(PutRequest {
            value: self.encode_to_vec(),
            ..PutRequest::default()
        })
    }

    /// Refuses an invalid adoption.
    ///
    /// # Errors
    /// [`Error`]. [`Error::FutureRevision`] stands for revisions that no store can have.
    pub fn check(&self, limits: Limits) -> Result<(), Error> {
        if !self.txn.nests_within(0) || self.entries.len() + self.leases.len() > limits.parts() {
            return Err(Error::TooManyOperations);
        }
        self.txn.check_within(limits)?;
        self.entries.iter().try_for_each(Entry::check)?;
        if !(0..=ADOPTED_REVISION_MAX).contains(&self.above) {
            return Err(Error::FutureRevision);
        }
        // The largest entry must fit, together with its revisions and the transaction.
        match self.encoded_len() > limits.message_bytes() {
            true => Err(Error::TooLarge),
            false => Ok(()),
        }
    }
}

impl Entry {
    /// Refuses an entry that no store can have.
    ///
    /// # Errors
    /// [`Error::EmptyKey`], or [`Error::FutureRevision`] for impossible numbers.
    pub fn check(&self) -> Result<(), Error> {
        let is_possible = (1..=ADOPTED_REVISION_MAX).contains(&self.version)
            && (1..=self.mod_revision).contains(&self.create_revision);
        match self.mod_revision <= ADOPTED_REVISION_MAX && (self.version == 0 || is_possible) {
            _ if self.key.is_empty() => Err(Error::EmptyKey),
            true => Ok(()),
            false => Err(Error::FutureRevision),
        }
    }

    /// The fields, borrowed.
    pub fn fields(&self) -> KeyValue<'_> {
        KeyValue {
            key: &self.key,
            create_revision: self.create_revision,
            mod_revision: self.mod_revision,
            version: self.version,
            value: &self.value,
            lease: self.lease,
        }
    }
}

impl From<KeyValue<'_>> for Entry {
    fn from(fields: KeyValue<'_>) -> Self {
        Self {
            key: fields.key.into(),
            create_revision: fields.create_revision,
            mod_revision: fields.mod_revision,
            version: fields.version,
            value: fields.value.into(),
            lease: fields.lease,
        }
    }
}

impl Change {
    /// Whether this change comes from [`Adoption::into_change`].
    pub fn is_adoption(&self) -> bool {
        matches!(self.kind(), Kind::Adoption(_))
    }
}
