//! Leases: copies the leases and their keys.
//!
//! This happens once, when the programs have paused. Until then they renew their leases at the
//! source, and a copy at the destination would run out.

use std::collections::BTreeSet;
use std::mem;

use dui_client::Error;
use futures_util::future::try_join_all;

use super::batch::Batch;
use super::difference::Change;
use super::side::Side;
use super::wire::Entry;

/// How many leases are read at once.
const LEASES_AT_ONCE: usize = 32;
/// How many keys one transaction reads.
const KEYS_AT_ONCE: usize = 64;

/// What was copied.
#[derive(Default)]
pub(super) struct Copied {
    pub(super) leases: u64,
    pub(super) keys: u64,
    /// All leases that the source has listed.
    listed: BTreeSet<i64>,
}

/// Reads the leases of `from` with their keys, and passes them to `write` in batches.
pub(super) async fn copy(
    from: &Side,
    mut write: impl AsyncFnMut(Batch) -> Result<(), Error>,
) -> Result<Copied, Error> {
    let (ids, mut copied) = (from.leases().await?, Copied::default());
    for ids in ids.chunks(LEASES_AT_ONCE) {
        let leases = try_join_all(ids.iter().map(|id| from.lease(*id))).await?;
        let leases = leases.into_iter().flatten();
        // With a prefix, a lease without keys there belongs to other programs.
        let leases = leases.filter(|it| from.is_whole() || !it.keys.is_empty());
        let leases: Vec<_> = leases.collect();
        let mut batch = Batch::default();
        leases.iter().for_each(|lease| batch.add_lease(lease));
        let keys: Vec<_> = leases.iter().flat_map(|lease| &lease.keys).collect();
        for keys in keys.chunks(KEYS_AT_ONCE) {
            for entry in from.entries(keys).await? {
                // If a program has changed the key meanwhile, the final comparison reports it.
                let Some(lease) = leases.iter().find(|it| it.id == entry.lease) else {
                    continue;
                };
                if !batch.has_room([&entry]) {
                    write(mem::take(&mut batch)).await?;
                }
                // A lease may run out between two batches, so each batch has those of its keys.
                batch.add_lease(lease);
                batch.add(entry);
                copied.keys += 1;
            }
        }
        copied.leases += leases.len() as u64;
        if batch.leases().next().is_some() {
            write(batch).await?;
        }
    }
    copied.listed = ids.into_iter().collect();
    Ok(copied)
}

impl Copied {
    /// Whether the sides differ in `change` only because a lease has ended on one of them first.
    pub(super) async fn explains(
        &self,
        change: &Change,
        (from, to): (&Side, &Side),
    ) -> Result<bool, Error> {
        let is_listed = |entry: &Entry| self.listed.contains(&entry.lease);
        Ok(match change {
            Change::Extra(entry) if is_listed(entry) => from.lease(entry.lease).await?.is_none(),
            // If the lease has time left at the source, a program still renews it there.
            Change::Missing(entry) if is_listed(entry) => {
                to.lease(entry.lease).await?.is_none()
                    && from.lease(entry.lease).await?.is_none_or(|it| it.left == 0)
            }
            _ => false,
        })
    }
}
