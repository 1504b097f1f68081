//! Owner: keeps apart what no key protects: leases without keys, and stored answers.
//!
//! The store does not know who has granted a lease. So an id that the leader chooses tells it:
//!
//! ```text
//!   0 · mark 19 bits · random 32 bits · hash of these and of the owner 12 bits
//! ```
//!
//! A lease without the mark has no owner. Its client, an older release or etcd has chosen the id.

use std::sync::Arc;

use dui_flow::client_shares::Consumer;
use dui_kv::{Auth, AuthError, Change, Operation, Rights, Store, TxnRequest};

use super::identity::Granted;
use crate::service::access::Service;
use crate::service::error::Error;

const HASH_BITS: u32 = 12;
const RANDOM_BITS: u32 = 32;
const MARK: i64 = 0x6_d15e;

/// The caller of a change.
pub(in crate::service) struct Owner {
    name: Arc<str>,
    is_user: bool,
}

impl From<&Consumer> for Owner {
    fn from(client: &Consumer) -> Self {
        let (name, is_user) = match client {
            Consumer::Named(name) => name
                .strip_prefix("user:")
                .map_or((name.clone(), false), |it| (it.into(), true)),
            Consumer::Host(ip) => (ip.to_string().into(), false),
        };
        Self { name, is_user }
    }
}

impl Owner {
    pub(in crate::service) fn of(granted: &Granted, service: &Service) -> Self {
        match granted
            .name
            .clone()
            .or_else(|| service.identity().name().map(Arc::from))
        {
            Some(name) => Self {
                name,
                is_user: granted.is_user,
            },
            None => (&service.caller()).into(),
        }
    }

    /// Whether a leader has made this id for this owner. One foreign id in 4,096 passes too.
    pub(in crate::service) fn has(&self, id: i64) -> bool {
        is_marked(id) && id == self.lease(id >> HASH_BITS)
    }

    /// A repeated request gets the stored answer, whatever keys that shows. So the ids of each
    /// limited client are moved to where no other client's ids are.
    pub(in crate::service) fn series(&self, series: u64, auth: &Auth) -> u64 {
        // Only a namesake differs from older leaders, so that a repetition survives an upgrade.
        self.hash(series, !self.is_user && auth.user(&self.name).is_ok())
    }

    pub(in crate::service) fn new_lease(&self, store: &Store) -> Result<i64, Error> {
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
        &self,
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
    pub(in crate::service) fn is_foreign(&self, store: &Store, id: i64) -> bool {
        is_marked(id)
            && !self.has(id)
            && store.granted_ms(id).is_some()
            && store.lease_key_count(id) + store.held_count(id) == 0
    }

    /// The id of this owner that begins with `head`.
    fn lease(&self, head: i64) -> i64 {
        let hash = self.hash(head as u64, !self.is_user);
        head << HASH_BITS | (hash >> (64 - HASH_BITS)) as i64
    }

    fn hash(&self, number: u64, is_apart: bool) -> u64 {
        // No name has this byte.
        let apart: &[u8] = if is_apart { &[0xff] } else { &[] };
        let hash = blake3::hash(&[&number.to_be_bytes(), self.name.as_bytes(), apart].concat());
        let [a, b, c, d, e, f, g, h, ..] = *hash.as_bytes();
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}

pub(in crate::service) fn is_marked(id: i64) -> bool {
    id >> (RANDOM_BITS + HASH_BITS) == MARK
}

fn puts_on(txn: &TxnRequest, lease: &impl Fn(i64) -> bool) -> bool {
    let mut operations = txn.success.iter().chain(&txn.failure);
    operations.any(|operation| match &operation.request {
        Some(Operation::Put(put)) => lease(put.lease),
        Some(Operation::Txn(nested)) => puts_on(nested, lease),
        _ => false,
    })
}
