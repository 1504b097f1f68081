//! Leases: if nobody renews a lease, its keys are deleted.
//!
//! The expiry time of a lease is measured on a clock that all managers agree on (see
//! [`Clock`](crate::Clock)). So a change of the leader does not change how much time a
//! lease has left.

use prost::Message;

use crate::adoption::AdoptedLease;
use crate::error::Error;
use crate::response::LeaseTtl;
use crate::sequence::Sequence;

/// The shortest time to live of a lease, in seconds. A lease must last longer than an
/// election. Etcd has the same limit.
const TTL_MIN_S: i64 = 2;
/// The longest time to live of a lease, in seconds. Etcd has the same limit.
pub(crate) const TTL_MAX_S: i64 = 9_000_000_000;

/// A lease. Snapshots store it in this form.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Lease {
    #[prost(int64, tag = "1")]
    pub(crate) id: i64,
    /// The time to live, in seconds.
    #[prost(int64, tag = "2")]
    pub(crate) ttl: i64,
    /// The time at which the lease expires, on the managers' common `Clock`.
    #[prost(uint64, tag = "3")]
    pub(crate) ends_ms: u64,
    /// The time at which the lease was granted, on the managers' common `Clock`.
    #[prost(uint64, tag = "4")]
    pub(crate) granted_ms: u64,
}

/// All leases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Leases {
    /// The leases, sorted by id.
    all: Sequence<Lease>,
    /// The expiry time and the id of each lease, sorted by expiry time.
    ends: Sequence<(u64, i64)>,
}

impl Leases {
    // --- getters ---

    /// All leases, sorted by id.
    pub(crate) fn all(&self) -> &Sequence<Lease> {
        &self.all
    }

    /// The lease with this id.
    pub(crate) fn get(&self, id: i64) -> Option<Lease> {
        let lease = self.all.get(self.place(id)).copied();
        lease.filter(|lease| lease.id == id)
    }

    /// The expiry time and the id of each lease. The lease that expires first comes first.
    pub(crate) fn ends(&self) -> impl Iterator<Item = (u64, i64)> {
        self.ends.iter_from(0).copied()
    }

    /// A copy of all leases. In the copy, each lease is reset to its full time to live.
    pub(crate) fn renewed(&self, now_ms: u64) -> Self {
        let mut renewed = Self::default();
        for lease in self.all.iter_from(0) {
            renewed.add(Lease {
                ends_ms: end(lease.ttl, now_ms),
                ..*lease
            });
        }
        renewed
    }

    fn place(&self, id: i64) -> usize {
        self.all.partition_point(|lease| lease.id < id)
    }

    // --- changes ---

    /// Creates a lease, and returns its time to live.
    pub(crate) fn grant(&mut self, id: i64, ttl: i64, now_ms: u64) -> Result<LeaseTtl, Error> {
        if id == 0 {
            return Err(Error::LeaseNotFound);
        }
        if ttl > TTL_MAX_S {
            return Err(Error::LeaseTtlTooLarge);
        }
        if self.get(id).is_some() {
            return Err(Error::LeaseExists);
        }
        let ttl = ttl.max(TTL_MIN_S);
        self.add(Lease {
            id,
            ttl,
            ends_ms: end(ttl, now_ms),
            granted_ms: now_ms,
        });
        Ok(LeaseTtl { id, ttl })
    }

    /// Takes over a lease of another store. It replaces a lease with the same id, but never ends
    /// earlier than that one: its holder may have renewed it here.
    pub(crate) fn adopt(&mut self, adopted: &AdoptedLease, now_ms: u64) -> Result<(), Error> {
        let AdoptedLease { id, ttl, left } = *adopted;
        let promised_ms = self.get(id).map_or(0, |own| own.ends_ms);
        self.remove(id);
        let LeaseTtl { ttl, .. } = self.grant(id, ttl, now_ms)?;
        let left = if (1..ttl).contains(&left) { left } else { ttl };
        self.remove(id);
        self.add(Lease {
            id,
            ttl,
            ends_ms: end(left, now_ms).max(promised_ms),
            granted_ms: now_ms,
        });
        Ok(())
    }

    /// Adds a lease. Its id must not be in use.
    pub(crate) fn add(&mut self, lease: Lease) {
        self.all.insert(self.place(lease.id), lease);
        let end = (lease.ends_ms, lease.id);
        self.ends.insert(self.place_of_end(end), end);
    }

    /// Resets a lease to its full time to live. This also works for an expired lease that was not
    /// removed yet. Such a lease still has its keys. The renewal is accepted because the delay
    /// might not be the client's fault: a slow disk can delay a renewal that was sent in time.
    pub(crate) fn keep_alive(&mut self, id: i64, now_ms: u64) -> LeaseTtl {
        let Some(lease) = self.get(id) else {
            return LeaseTtl { id, ttl: 0 };
        };
        self.remove(id);
        self.add(Lease {
            ends_ms: end(lease.ttl, now_ms),
            ..lease
        });
        LeaseTtl { id, ttl: lease.ttl }
    }

    /// Removes a lease. Returns whether it existed.
    pub(crate) fn remove(&mut self, id: i64) -> bool {
        let Some(lease) = self.get(id) else {
            return false;
        };
        self.all.remove(self.place(id));
        let end = (lease.ends_ms, id);
        self.ends.remove(self.place_of_end(end));
        true
    }

    fn place_of_end(&self, end: (u64, i64)) -> usize {
        self.ends.partition_point(|other| *other < end)
    }
}

/// The expiry time of a lease that starts now.
fn end(ttl: i64, now_ms: u64) -> u64 {
    now_ms.saturating_add(ttl.unsigned_abs().saturating_mul(1_000))
}
