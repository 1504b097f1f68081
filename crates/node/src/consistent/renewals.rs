//! Renewals: combines calls that renew leases into one command.
//!
//! A thousand clients may renew their leases within a second. With one command for each renewal,
//! each manager's disk would need a thousand syncs in this second.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use dui_kv::LeaseTtl;
use tokio::sync::oneshot;

use super::failure::Failure;

/// The result of one renewal.
pub(super) type Renewed = Result<LeaseTtl, Failure>;

/// The renewals that wait for the next command.
#[derive(Debug, Default)]
pub(super) struct Renewals(Mutex<Queue>);

#[derive(Debug, Default)]
struct Queue {
    waiting: Batch,
    /// The leases that are renewed by the last command. The managers may still be writing this
    /// command.
    written: Vec<i64>,
    /// Whether a task is writing the renewals.
    is_served: bool,
}

/// Leases to renew, each with the sender for its result.
#[derive(Debug, Default)]
pub(super) struct Batch(Vec<(i64, oneshot::Sender<Renewed>)>);

impl Renewals {
    /// Adds a renewal. Returns `true` if the caller must start the task that writes
    /// the [batches](Self::next).
    pub(super) fn add(&self, lease: i64) -> (oneshot::Receiver<Renewed>, bool) {
        let (reply, renewed) = oneshot::channel();
        let mut queue = self.lock();
        queue.waiting.0.push((lease, reply));
        let is_first = !std::mem::replace(&mut queue.is_served, true);
        (renewed, is_first)
    }

    /// Takes all waiting renewals. Returns `None` if no renewal waits. Then the task that writes
    /// the renewals can end.
    pub(super) fn next(&self) -> Option<Batch> {
        let mut queue = self.lock();
        queue.written = queue.waiting.leases();
        queue.is_served = !queue.written.is_empty();
        queue.is_served.then(|| std::mem::take(&mut queue.waiting))
    }

    /// Returns `leases` without the leases that clients are renewing now.
    pub(super) fn without_renewed(&self, mut leases: Vec<i64>) -> Vec<i64> {
        let queue = self.lock();
        let waiting = queue.waiting.leases();
        let renewed: BTreeSet<&i64> = waiting.iter().chain(&queue.written).collect();
        leases.retain(|lease| !renewed.contains(lease));
        leases
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        // A poisoned lock is safe to use: no code can panic while the data is partly updated.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Batch {
    /// The ids of the leases to renew. An id appears once for each request to renew that lease.
    pub(super) fn leases(&self) -> Vec<i64> {
        self.0.iter().map(|(lease, _)| *lease).collect()
    }

    /// Sends each result to the caller that requested the renewal.
    pub(super) fn answer(self, renewed: Result<Vec<LeaseTtl>, Failure>) {
        for (place, (id, reply)) in self.0.into_iter().enumerate() {
            let renewed = match &renewed {
                Ok(all) => Ok(all.get(place).copied().unwrap_or(LeaseTtl { id, ttl: 0 })),
                Err(failure) => Err(failure.clone()),
            };
            // Ignore a send error. It only means that the caller has stopped waiting.
            let _ = reply.send(renewed);
        }
    }
}
