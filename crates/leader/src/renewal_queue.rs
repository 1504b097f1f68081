//! Renewal queue: combines calls that renew leases into one command.
//!
//! A thousand clients may renew their leases within a second. With one command for each renewal,
//! each manager's disk would need a thousand syncs in this second.
//!
//! A lease is *spared* from the arrival of its renewal until that is applied, has failed, or is given
//! up before its turn. So no wait in this queue can cost a client its lease.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex};

use dui_core::mutex::lock;
use dui_flow::allowance::Allowance;
use dui_flow::client_shares::Consumer;
use dui_flow::turns::{Turn, Turns};
use dui_kv::LeaseTtl;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::error::Error;

/// No further call gets its turn while so many renewals are under way. They need 640 KiB.
const LEASES_MAX: usize = 65_536;
/// So many renewals of one client can be under way. They are ahead of the others' requests.
const OWN_MAX: usize = LEASES_MAX / 4;
/// So many commands can be under way: those of 5 s. A renewal that had to wait for an earlier one
/// would need one more sync of a slow disk.
const BATCHES_MAX: usize = 250;

/// The time to live of each lease of one call.
pub(crate) type Renewed = Result<Vec<i64>, Error>;

/// The renewals that are under way.
#[derive(Debug)]
pub(crate) struct RenewalQueue {
    own: Allowance,
    /// Keeps a flood of renewals from delaying those of other clients.
    turns: Turns,
    pub(crate) batches: Arc<Semaphore>,
    waiting: Mutex<Waiting>,
    spared: Arc<Mutex<Counts>>,
}

/// For each lease, how many calls renew it now.
type Counts = BTreeMap<i64, usize>;

/// The calls that have had their turn, and wait for the next command.
#[derive(Debug, Default)]
struct Waiting {
    calls: Vec<Call>,
    /// Whether a task is writing the batches.
    is_served: bool,
}

/// A call keeps its turn until it is applied, even if its client gives up.
#[derive(Debug)]
struct Call {
    leases: Spared,
    reply: oneshot::Sender<Renewed>,
    _turn: (Option<OwnedSemaphorePermit>, Turn),
}

/// These leases do not expire until this is dropped.
#[derive(Debug)]
struct Spared {
    ids: Vec<i64>,
    counts: Arc<Mutex<Counts>>,
}

/// The calls of one command.
#[derive(Debug)]
pub(crate) struct Batch(Vec<Call>);

impl RenewalQueue {
    pub(crate) fn new() -> Self {
        Self {
            own: Allowance::new(OWN_MAX),
            turns: Turns::new(LEASES_MAX as u64),
            batches: Semaphore::new(BATCHES_MAX).into(),
            waiting: Mutex::default(),
            spared: Arc::default(),
        }
    }

    /// Adds renewals when it is the turn of `client`. Returns `true` if the caller must start the
    /// task that writes the [batches](Self::next).
    pub(crate) async fn add(
        &self,
        client: Option<Consumer>,
        ids: Vec<i64>,
    ) -> (oneshot::Receiver<Renewed>, bool) {
        let (count, leases) = (ids.len(), Spared::new(ids, self.spared.clone()));
        let own = self.own.take(client.as_ref(), count).await;
        let _turn = (own, self.turns.take(client, count as u64).await);
        let (reply, renewed) = oneshot::channel();
        let mut waiting = lock(&self.waiting);
        waiting.calls.push(Call {
            leases,
            reply,
            _turn,
        });
        (renewed, !std::mem::replace(&mut waiting.is_served, true))
    }

    /// Takes the waiting calls; the turns bound their leases. Returns `None` if no call waits. Then
    /// the task that writes the batches can end.
    pub(crate) fn next(&self) -> Option<Batch> {
        let mut waiting = lock(&self.waiting);
        waiting.is_served = !waiting.calls.is_empty();
        waiting
            .is_served
            .then(|| Batch(std::mem::take(&mut waiting.calls)))
    }

    /// Whether a client is renewing this lease now.
    pub(crate) fn spares(&self, lease: i64) -> bool {
        lock(&self.spared).contains_key(&lease)
    }
}

impl Spared {
    fn new(ids: Vec<i64>, counts: Arc<Mutex<Counts>>) -> Self {
        let mut all = lock(&counts);
        ids.iter().for_each(|id| *all.entry(*id).or_default() += 1);
        drop(all);
        Self { ids, counts }
    }
}

impl Drop for Spared {
    fn drop(&mut self) {
        let mut all = lock(&self.counts);
        for id in &self.ids {
            if let Entry::Occupied(mut count) = all.entry(*id) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
    }
}

impl Batch {
    /// The ids of the leases to renew. An id appears once for each request to renew that lease.
    pub(crate) fn leases(&self) -> Vec<i64> {
        let calls = self.0.iter();
        calls.flat_map(|it| &it.leases.ids).copied().collect()
    }

    /// Sends each result to the caller that requested the renewal.
    pub(crate) fn answer(self, renewed: Result<Vec<LeaseTtl>, Error>) {
        let mut ttls = renewed.iter().flatten().map(|lease| lease.ttl);
        for Call { leases, reply, .. } in self.0 {
            let renewed = match &renewed {
                Ok(_) => Ok(leases
                    .ids
                    .iter()
                    .map(|_| ttls.next().unwrap_or(0))
                    .collect()),
                Err(failure) => Err(failure.clone()),
            };
            // This fails only if the caller has stopped waiting.
            let _ = reply.send(renewed);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_lease_is_spared_while_its_renewal_waits_and_giving_up_frees_no_turn() {
        let (queue, client) = (RenewalQueue::new(), Consumer::Named("ann".into()));
        let add = |ids| queue.add(Some(client.clone()), ids).boxed();
        assert!(add(vec![1; OWN_MAX]).now_or_never().is_some());
        let mut waiting = add(vec![1, 2]);
        assert!((&mut waiting).now_or_never().is_none());
        assert_eq!([1, 2, 3].map(|it| queue.spares(it)), [true, true, false]);
        drop(waiting);
        assert_eq!([1, 2, 3].map(|it| queue.spares(it)), [true, false, false]);
        drop(queue.next());
        assert!(lock(&queue.spared).is_empty() && add(vec![2]).now_or_never().is_some());
    }
}
