//! Owner: keeps apart what no key protects: leases without keys, and stored answers.
//!
//! The store does not know who has granted a lease. So an id that the leader chooses tells it:
//!
//! ```text
//!   0 · mark 19 bits · random 32 bits · hash of these and of the owner 12 bits
//! ```
//!
//! A lease without the mark has no owner. Its client, an older release or etcd has chosen the id.

use dui_kv::{Auth, AuthError, Change, Operation, Rights, Store, TxnRequest};

use super::identity::{Granted, Identity};
use crate::service::error::Error;

const HASH_BITS: u32 = 12;
const RANDOM_BITS: u32 = 32;
const MARK: i64 = 0x6_d15e;

/// The caller of a change.
#[derive(Clone, Copy)]
pub(in crate::service) struct Owner<'a> {
    name: &'a str,
    is_user: bool,
}

impl<'a> Owner<'a> {
    pub(in crate::service) fn of(granted: &'a Granted, identity: &'a Identity) -> Self {
        Self {
            name: granted
                .name
                .as_deref()
                .or(identity.name())
                .unwrap_or_default(),
            is_user: granted.is_user,
        }
    }

    /// A repeated request gets the stored answer, whatever keys that shows. So the ids of each
    /// limited client are moved to where no other client's ids are.
    pub(in crate::service) fn series(self, series: u64, auth: &Auth) -> u64 {
        // Only a namesake differs from older leaders, so that a repetition survives an upgrade.
        self.hash(series, !self.is_user && auth.user(self.name).is_ok())
    }

    pub(in crate::service) fn new_lease(self, store: &Store) -> Result<i64, Error> {
        loop {
            let random = getrandom::u64().map_err(|error| {
                Error::internal(format!("the system gives no random numbers: {error}"))
            })?;
            let id = self.lease(MARK << RANDOM_BITS | (random >> (64 - RANDOM_BITS)) as i64);
            if store.granted_ms(id).is_none() {
                return Ok(id);
            }
        }
    }

    /// Refuses a change that takes another client's lease, if no key of the lease decides.
    pub(in crate::service) fn check(
        self,
        store: &Store,
        rights: &Rights,
        change: &Change,
    ) -> Result<(), AuthError> {
        let is_foreign = |id| self.is_foreign(store, id);
        // With its own key on the lease, a client could revoke it. One that cannot list the lease
        // has got the id from its owner, unless it is a session, which each of its keys shows.
        let is_taken =
            |id| (rights.readable().is_all() || store.session(id).is_some()) && is_foreign(id);
        let takes = match change {
            Change::Revoke(lease) => is_foreign(lease.id),
            Change::Put(put) => is_taken(put.lease),
            Change::Txn(txn) => puts_on(txn, &is_taken),
            Change::Once(once) => {
                return once
                    .change
                    .iter()
                    .try_for_each(|it| self.check(store, rights, it));
            }
            _ => false,
        };
        match takes {
            true => Err(AuthError::Forbidden),
            false => Ok(()),
        }
    }

    /// Whether the lease is another client's, and has no key that would say who may use it.
    pub(in crate::service) fn is_foreign(self, store: &Store, id: i64) -> bool {
        id >> (RANDOM_BITS + HASH_BITS) == MARK
            && id != self.lease(id >> HASH_BITS)
            && store.granted_ms(id).is_some()
            && store.lease_key_count(id) + store.held_count(id) == 0
    }

    /// The id of this owner that begins with `head`.
    fn lease(self, head: i64) -> i64 {
        let hash = self.hash(head as u64, !self.is_user);
        head << HASH_BITS | (hash >> (64 - HASH_BITS)) as i64
    }

    fn hash(self, number: u64, is_apart: bool) -> u64 {
        // No name has this byte.
        let apart: &[u8] = if is_apart { &[0xff] } else { &[] };
        let hash = blake3::hash(&[&number.to_be_bytes(), self.name.as_bytes(), apart].concat());
        let [a, b, c, d, e, f, g, h, ..] = *hash.as_bytes();
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}

fn puts_on(txn: &TxnRequest, lease: &impl Fn(i64) -> bool) -> bool {
    let mut operations = txn.success.iter().chain(&txn.failure);
    operations.any(|operation| match &operation.request {
        Some(Operation::Put(put)) => lease(put.lease),
        Some(Operation::Txn(nested)) => puts_on(nested, lease),
        _ => false,
    })
}
