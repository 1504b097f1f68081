//! Holders: finds out whose leases these are. An id only confirms an [`Owner`], and does not name one.

use dui_flow::client_shares::Consumer;

use crate::service::rights::owner::Owner;

/// How many leases stand for all.
pub(super) const SAMPLES: usize = 512;

/// The sum of the weights for each candidate that has some of `leases`, the largest first.
pub(super) fn holders(
    mut leases: Vec<(i64, u64)>,
    candidates: impl IntoIterator<Item = Consumer>,
) -> Vec<(Consumer, u64)> {
    let mut all = Vec::from_iter(candidates.into_iter().map(|it| (Owner::from(&it), it)));
    // An id can confirm a wrong owner too. So those with many leases take theirs first.
    all.sort_by_cached_key(|(owner, _)| leases.iter().filter(|it| owner.has(it.0)).count());
    let sums = all.into_iter().rev().map(|(owner, client)| {
        let own = leases.extract_if(.., |it| owner.has(it.0));
        (client, own.map(|it| it.1).sum())
    });
    sums.filter(|it| it.1 > 0).collect()
}
