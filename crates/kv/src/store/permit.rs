//! Permit: decides whether a client's rights cover a request. All front ends rely on this check.
//!
//! The verdict does not depend on what a transaction would do: both branches count, at any depth.
//! Otherwise a refusal would tell the client something about the entries.

use std::sync::Arc;

use prost::Message;

use super::Store;
use crate::auth::{Auth, AuthChange, KeySet, Level, Rights};
use crate::error::Error;
use crate::keys::Keys;
use crate::kind::Kind;
use crate::request::{Change, DeleteRangeRequest, Operation, PutRequest, TxnRequest};
use crate::roster::{Patch, Roster};

impl Store {
    /// The users and roles. A change replaces the `Arc`.
    pub fn auth(&self) -> &Arc<Auth> {
        &self.auth
    }

    /// The same store with other users and roles.
    #[must_use]
    pub fn with_auth(self, auth: Auth) -> Self {
        let auth = auth.into();
        Self { auth, ..self }
    }

    /// Applies [`AuthChange::to_change`]. [`Auth::changed`] tells why a change is refused.
    pub(super) fn administer(&mut self, encoded: &[u8]) -> Result<(), Error> {
        let change = AuthChange::from_bytes(encoded);
        let changed = change.and_then(|change| self.auth.changed(&change).ok());
        self.auth = changed.ok_or(Error::EmptyKey)?.into();
        Ok(())
    }

    /// The tokens, invitations and hosts. A change replaces the `Arc`.
    #[doc(hidden)]
    pub fn roster(&self) -> &Arc<Roster> {
        &self.roster
    }

    /// Applies [`Patch::to_change`].
    pub(super) fn patch_roster(&mut self, encoded: &[u8]) -> Result<(), Error> {
        let patched = Patch::decode(encoded)
            .ok()
            .and_then(|it| self.roster.patched(it));
        self.roster = patched.ok_or(Error::EmptyKey)?.into();
        Ok(())
    }

    /// Whether a client with these rights may make this change.
    pub fn permits(&self, rights: &Rights, change: &Change) -> bool {
        let writes = rights.level() >= Level::Write;
        match change {
            _ if rights.level() == Level::Admin => true,
            _ if change.kind() != Kind::Plain => false,
            Change::Put(put) => self.permits_put(rights, put),
            Change::Delete(delete) => permits_delete(rights, delete),
            Change::Txn(txn) => self.permits_txn(rights, txn),
            // It ends the history and the watches of all keys.
            Change::Compact(_) => rights.writable().is_all(),
            Change::Grant(_) => writes,
            Change::Revoke(lease) => writes && self.is_lease_within(lease.id, rights.writable()),
            Change::KeepAlive(leases) => {
                let is_own = |id: &i64| self.is_lease_within(*id, rights.writable());
                writes && leases.ids.iter().all(is_own)
            }
            Change::Once(once) => once.change.iter().all(|it| self.permits(rights, it)),
            Change::Alarm(_)
            | Change::Expire(_)
            | Change::Sweep(_)
            | Change::Configure(_)
            | Change::Full(_) => false,
        }
    }

    /// Whether a client with these rights may run this transaction.
    pub fn permits_txn(&self, rights: &Rights, txn: &TxnRequest) -> bool {
        let reads = |key: &[u8], end: &[u8]| rights.readable().covers(Keys::new(key, end));
        let mut operations = txn.success.iter().chain(&txn.failure);
        txn.compare.iter().all(|it| reads(&it.key, &it.range_end))
            && operations.all(|operation| match &operation.request {
                Some(Operation::Range(range)) => reads(&range.key, &range.range_end),
                Some(Operation::Put(put)) => self.permits_put(rights, put),
                Some(Operation::Delete(delete)) => permits_delete(rights, delete),
                Some(Operation::Txn(nested)) => self.permits_txn(rights, nested),
                None => true,
            })
    }

    /// With its key on the lease of another client, a client could keep that one from revoking it.
    fn permits_put(&self, rights: &Rights, put: &PutRequest) -> bool {
        permits_write(rights, Keys::One(&put.key), put.prev_kv)
            && (put.lease == 0 || self.is_lease_within(put.lease, rights.writable()))
    }

    /// Whether all keys of a lease are in `keys`, also those that it holds as a session of Consul.
    /// The time grows with the ranges, not the keys.
    pub fn is_lease_within(&self, lease: i64, keys: &KeySet) -> bool {
        let mut from: &[u8] = &[];
        let next = |from| {
            let leased = self
                .versions
                .leased_from(lease, from)
                .next()
                .map(|it| it.key());
            leased
                .into_iter()
                .chain(self.consul.held(lease, from).next().map(|it| &*it.key))
                .min()
        };
        while !keys.is_all()
            && let Some(key) = next(from)
        {
            match keys.span_of(key) {
                Some(span) if span.end.is_empty() => break,
                Some(span) => from = &span.end,
                None => return false,
            }
        }
        true
    }
}

fn permits_delete(rights: &Rights, delete: &DeleteRangeRequest) -> bool {
    let keys = Keys::new(&delete.key, &delete.range_end);
    permits_write(rights, keys, delete.prev_kv)
}

fn permits_write(rights: &Rights, keys: Keys<'_>, prev_kv: bool) -> bool {
    rights.writable().covers(keys) && (!prev_kv || rights.readable().covers(keys))
}
