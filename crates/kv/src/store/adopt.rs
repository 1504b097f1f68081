//! Adopt: takes over the entries and leases of another store.

use std::collections::BTreeMap;

use super::{ITEM_BYTES, Store, item_bytes};
use crate::adoption::{AdoptedLease, Adoption, Entry};
use crate::error::Error;
use crate::record::NUMBERS_BYTES_MAX;
use crate::response::Response;
use crate::txn;
use crate::versions::Versions;

impl Store {
    /// Creates a store without history. `entries` maps each key to its entry, whose own field `key`
    /// is ignored.
    ///
    /// # Errors
    /// [`Error`], for an entry or a lease that no store at `revision` can have.
    pub fn of(
        revision: i64,
        entries: BTreeMap<Vec<u8>, Entry>,
        leases: &[AdoptedLease],
    ) -> Result<Self, Error> {
        let mut store = Self::default();
        for lease in leases {
            store.leases.adopt(lease, 0)?;
        }
        let mut checked = Ok(());
        let entries = entries.into_iter().map(|(key, it)| Entry { key, ..it });
        let entries = entries.map_while(|entry| {
            checked = match entry.version != 0 && entry.mod_revision <= revision {
                true => entry.check(),
                false => Err(Error::FutureRevision),
            };
            checked.ok().map(|()| entry)
        });
        store.versions = Versions::of(revision.max(1), entries);
        checked.map(|()| store)
    }

    pub(super) fn adopt(&mut self, adoption: &Adoption) -> Result<Response, Error> {
        let Adoption {
            above,
            entries,
            leases,
            txn,
        } = adoption;
        self.admit(growth_bytes(adoption))?;
        // A refused request must change nothing, so the work is done on a clone.
        let mut next = self.clone();
        if txn.compare.iter().all(|it| txn::holds(&self.versions, it)) {
            for lease in leases {
                next.leases.adopt(lease, self.now_ms)?;
            }
            let lacks_lease = |it: &Entry| it.lease != 0 && next.leases.get(it.lease).is_none();
            if entries.iter().any(lacks_lease) {
                return Err(Error::LeaseNotFound);
            }
            next.versions.adopt(*above, entries);
            entries
                .iter()
                .for_each(|it| next.consul.remove_note(&it.key));
        }
        let response = txn::run(&mut next.versions, &next.leases, txn)?;
        *self = next;
        Ok(response)
    }
}

/// An upper bound for the bytes that an adoption writes.
pub(super) fn growth_bytes(adoption: &Adoption) -> u64 {
    let entries = adoption.entries.iter().filter(|entry| entry.version != 0);
    let of_entry = |it: &Entry| (it.key.len() + it.value.len() + NUMBERS_BYTES_MAX) as u64;
    entries.map(|it| of_entry(it) + ITEM_BYTES).sum::<u64>()
        + adoption.leases.len() as u64 * ITEM_BYTES
        + txn::written_bytes(&adoption.txn, item_bytes) as u64
}
