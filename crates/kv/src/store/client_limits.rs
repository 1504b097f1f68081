//! Client limits: how much of the store and of the sessions one client may have.
//!
//! A client may hold 15 times what stays free. So alone it gets 15/16, the next one 15/16 of the
//! rest, and nothing ever becomes full. For an ordinary write, a client holds all keys that it may
//! write. For a lease, a session or a lock, it holds only what hangs on its own leases, so it can
//! still lock if another client has filled the keys that both may write.
//!
//! The leader decides before it proposes, and from the store alone. So a new leader needs no memory.

use prost::Message;

use super::usage::{bytes_of, session_count, spaced};
use super::{ITEM_BYTES, Store, item_bytes};
use crate::auth::{KeySet, Rights, Span};
use crate::consul::{ROW_BYTES, Request, SESSIONS_MAX, Verb};
use crate::request::{Change, Operation, PutRequest, TxnRequest};
use crate::txn;

pub const SHARE: u64 = 15;
/// A larger write is no lock.
const LOCK_BYTES_MAX: u64 = 16 << 10;
/// A lock of Consul leaves its key behind. So a client's keys count a little even for a lock.
const KEYS_FOR_LOCK: u64 = 64;
/// The store does not list leases by owner, so a client's part is estimated from so many.
const SAMPLES: usize = 128;

/// A client that wants to write, and what the leader knows besides the store.
pub struct Claimant<'a> {
    pub rights: &'a Rights,
    /// The results of [`check`] for the changes that are not applied yet: its own, and all.
    pub pending_bytes: (u64, u64),
    /// Whether the leader would remove history to make room.
    pub compacts: bool,
    /// Whether the second lease counts against a request that uses the first.
    pub is_same_owner: &'a dyn Fn(i64, i64) -> bool,
}

/// The limit that a change would pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Exceeded {
    #[error(
        "this token's keys use {used} bytes, and its --quota is {quota}: delete some, or make a token with a larger quota"
    )]
    Quota { used: u64, quota: u64 },
    #[error(
        "the consistent entries are near their --quota-bytes, and the last {free} bytes are kept for other clients and for locks: delete some, and see \"dui top\""
    )]
    Store { free: u64 },
    #[error(
        "this client has about {own} of the {SESSIONS_MAX} sessions of a cluster, and the rest is kept for others: destroy some, and give new ones a TTL"
    )]
    Sessions { own: u64 },
}

/// Returns by how many bytes the change lets the store grow for good. A deletion always passes.
pub fn check(store: &Store, change: &Change, who: &Claimant) -> Result<u64, Exceeded> {
    let written = store.growth_bytes(change);
    if written == 0 || store.is_full() {
        return Ok(0);
    }
    let (added, keys) = (added_bytes(store, change), who.rights.writable());
    let (own_pending, all_pending) = who.pending_bytes;
    if let Some(quota) = who.rights.quota_bytes().filter(|_| added > 0) {
        let used = bytes_of(store, keys) + own_pending;
        if used + added > quota {
            return Err(Exceeded::Quota { used, quota });
        }
    }
    let (used, growth) = match who.compacts {
        true => (store.used() - store.history_bytes() + all_pending, added),
        false => (store.used() + all_pending, written),
    };
    let free = store.quota_bytes().saturating_sub(used);
    let refusal = Exceeded::Store { free };
    let most = free
        .checked_sub(written)
        .ok_or(refusal)?
        .saturating_mul(SHARE);
    if growth == 0 || used + growth <= most {
        return Ok(growth);
    }
    let mut own = share_bytes(store, keys, who.compacts);
    if let Some(lease) = lease_of(change).filter(|_| written <= LOCK_BYTES_MAX) {
        let leaves_key = Request::of(change).is_some_and(|it| it.session.is_none());
        own = if leaves_key { own / KEYS_FOR_LOCK } else { 0 };
        own += leased_bytes(store, |it| (who.is_same_owner)(lease, it));
    }
    (own + own_pending + growth <= most)
        .then_some(growth)
        .ok_or(refusal)
}

/// What a client holds that may write `keys`.
pub(super) fn share_bytes(store: &Store, keys: &KeySet, compacts: bool) -> u64 {
    let old = |it: &Span| store.versions.old_bytes_of(it.keys());
    match compacts {
        true => bytes_of(store, keys),
        false => bytes_of(store, keys) + keys.spans().iter().map(old).sum::<u64>(),
    }
}

/// Whether the client whose leases satisfy `is_own` may begin one more session.
pub fn check_session(store: &Store, is_own: impl Fn(i64) -> bool) -> Result<(), Exceeded> {
    let most = SESSIONS_MAX.saturating_sub(session_count(store)) as u64 * SHARE;
    if (session_count(store) as u64) < most {
        return Ok(());
    }
    let some = spaced(&store.consul.sessions, SAMPLES);
    let own = some.filter(|it| is_own(it.0.lease)).map(|it| it.1).sum();
    (own < most).then_some(()).ok_or(Exceeded::Sessions { own })
}

/// The growth of the newest state. A value that replaces one of its size adds nothing.
fn added_bytes(store: &Store, change: &Change) -> u64 {
    let above_old = |key: &[u8], value: &[u8]| {
        let old = store.versions.get(key)?;
        Some(value.len().saturating_sub(old.fields().value.len()))
    };
    let of_put = |put: &PutRequest| above_old(&put.key, &put.value).unwrap_or(item_bytes(put));
    match change {
        _ if let Some(Request {
            ops, session: None, ..
        }) = Request::of(change) =>
        {
            let puts = ops.iter().filter(|it| it.verb().puts()).map(|it| {
                let new = it.key.len() + it.value.len() + ITEM_BYTES as usize;
                above_old(&it.key, &it.value).unwrap_or(new) as u64
            });
            puts.sum()
        }
        Change::Put(put) if !put.key.is_empty() => of_put(put) as u64,
        Change::Txn(request) => txn::written_bytes(request, of_put) as u64,
        Change::Once(once) => once.change.as_ref().map_or(0, |it| added_bytes(store, it)),
        _ => store.growth_bytes(change),
    }
}

/// The lease on which all that a change adds would hang.
fn lease_of(change: &Change) -> Option<i64> {
    let mut leases = match change {
        _ if let Some(Request { ops, session, .. }) = Request::of(change) => {
            let puts = ops.iter().filter(|it| it.verb().puts());
            let holders = puts.map(|it| {
                if it.verb() == Verb::Lock {
                    it.session
                } else {
                    0
                }
            });
            holders.chain(session.map(|it| it.lease)).collect()
        }
        Change::Grant(grant) => vec![grant.id],
        Change::Put(put) => vec![put.lease],
        Change::Txn(request) => leases_in(request),
        Change::Once(once) => return lease_of(once.change.as_ref()?),
        _ => Vec::new(),
    };
    leases.dedup();
    leases
        .pop()
        .filter(|lease| *lease != 0 && leases.is_empty())
}

fn leases_in(txn: &TxnRequest) -> Vec<i64> {
    let operations = txn.success.iter().chain(&txn.failure);
    let leases = operations.flat_map(|it| match &it.request {
        Some(Operation::Put(put)) => vec![put.lease],
        Some(Operation::Txn(nested)) => leases_in(nested),
        _ => Vec::new(),
    });
    leases.collect()
}

/// About the size of some leases, with their sessions and keys.
fn leased_bytes(store: &Store, is_own: impl Fn(i64) -> bool) -> u64 {
    let size_of = |key: &[u8]| store.versions.get(key).map_or(0, |it| it.size());
    let leases = spaced(store.leases.all(), SAMPLES).map(|(it, times)| (it.id, ITEM_BYTES, times));
    let keys = spaced(store.versions.all_leased(), SAMPLES)
        .map(|(it, times)| (it.fields().lease, it.size(), times));
    let sessions = spaced(&store.consul.sessions, SAMPLES)
        .map(|(it, times)| (it.lease, it.encoded_len() as u64 + ROW_BYTES, times));
    let held = spaced(&store.consul.held, SAMPLES)
        .map(|(it, times)| (it.session, size_of(&it.key) + ROW_BYTES, times));
    let own = leases
        .chain(keys)
        .chain(sessions)
        .chain(held)
        .filter(|it| is_own(it.0));
    own.map(|(_, bytes, times)| bytes.min(LOCK_BYTES_MAX) * times)
        .sum()
}
