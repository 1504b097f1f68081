//! Renewal queue: combines calls that renew leases into one command.
//!
//! A thousand clients may renew their leases within a second. With one command for each renewal,
//! each manager's disk would need a thousand syncs in this second.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use dui_core::mutex::lock;
use dui_flow::allowance::Allowance;
use dui_flow::turns::Turns;
use dui_kv::LeaseTtl;
use tokio::sync::{Semaphore, oneshot};

use crate::error::Error;

/// A command takes no further call when it has this many leases. They need 640 KiB.
const LEASES_MAX: usize = 65_536;
/// So many renewals of one client can be under way. They are ahead of the others' requests.
const OWN_MAX: usize = LEASES_MAX / 4;
/// So many commands can be under way: those of 5 s. A renewal that had to wait for an earlier one
/// would need one more sync of a slow disk.
const BATCHES_MAX: usize = 250;

/// The time to live of each lease of one call.
pub(crate) type Renewed = Result<Vec<i64>, Error>;

/// The renewals that wait for the next command.
#[derive(Debug)]
pub(crate) struct RenewalQueue {
    pub(crate) own: Allowance,
    /// Keeps a flood of renewals from delaying those of other clients.
    pub(crate) turns: Turns,
    pub(crate) batches: Arc<Semaphore>,
    queue: Mutex<Queue>,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: Batch,
    /// The leases of the commands that the managers may still be writing, the oldest first.
    written: VecDeque<Vec<i64>>,
    /// Whether a task is writing the renewals.
    is_served: bool,
}

/// The leases of several calls, each call with the sender for its result.
#[derive(Debug, Default)]
pub(crate) struct Batch(Vec<(Vec<i64>, oneshot::Sender<Renewed>)>);

impl RenewalQueue {
    pub(crate) fn new() -> Self {
        Self {
            own: Allowance::new(OWN_MAX),
            turns: Turns::new(LEASES_MAX as u64),
            batches: Semaphore::new(BATCHES_MAX).into(),
            queue: Mutex::default(),
        }
    }

    /// Adds renewals. Returns `true` if the caller must start the task that writes
    /// the [batches](Self::next).
    pub(crate) fn add(&self, leases: Vec<i64>) -> (oneshot::Receiver<Renewed>, bool) {
        let (reply, renewed) = oneshot::channel();
        let mut queue = self.lock();
        queue.waiting.0.push((leases, reply));
        let is_first = !std::mem::replace(&mut queue.is_served, true);
        (renewed, is_first)
    }

    /// Takes all waiting renewals. Returns `None` if no renewal waits. Then the task that writes
    /// the renewals can end.
    pub(crate) fn next(&self) -> Option<Batch> {
        let mut queue = self.lock();
        let mut count = 0;
        let calls = queue
            .waiting
            .0
            .iter()
            .take_while(|(leases, _)| {
                let has_room = count < LEASES_MAX;
                count += leases.len();
                has_room
            })
            .count();
        let batch = Batch(queue.waiting.0.drain(..calls).collect());
        if calls > 0 {
            queue.written.push_back(batch.leases());
        }
        queue.is_served = calls > 0;
        queue.is_served.then_some(batch)
    }

    /// Notes that the command of `batch` is applied, or has failed.
    pub(crate) fn end(&self, batch: &Batch) {
        let (leases, written) = (batch.leases(), &mut self.lock().written);
        if let Some(at) = written.iter().position(|it| *it == leases) {
            written.remove(at);
        }
    }

    /// Returns `leases` without the leases that clients are renewing now.
    pub(crate) fn without_renewed(&self, mut leases: Vec<i64>) -> Vec<i64> {
        let queue = self.lock();
        let waiting = queue.waiting.leases();
        let renewed: BTreeSet<&i64> = waiting
            .iter()
            .chain(queue.written.iter().flatten())
            .collect();
        leases.retain(|lease| !renewed.contains(lease));
        leases
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        lock(&self.queue)
    }
}

impl Batch {
    /// The ids of the leases to renew. An id appears once for each request to renew that lease.
    pub(crate) fn leases(&self) -> Vec<i64> {
        self.0
            .iter()
            .flat_map(|(leases, _)| leases)
            .copied()
            .collect()
    }

    /// Sends each result to the caller that requested the renewal.
    pub(crate) fn answer(self, renewed: Result<Vec<LeaseTtl>, Error>) {
        let mut ttls = renewed.iter().flatten().map(|lease| lease.ttl);
        for (leases, reply) in self.0 {
            let renewed = match &renewed {
                Ok(_) => Ok(leases.iter().map(|_| ttls.next().unwrap_or(0)).collect()),
                Err(failure) => Err(failure.clone()),
            };
            // Ignore a send error. It only means that the caller has stopped waiting.
            let _ = reply.send(renewed);
        }
    }
}
