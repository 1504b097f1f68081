//! Keepers: the handles by which a client and its leases reach the task that renews them.
//!
//! Each runtime has its own task, because another runtime may stop or stand still.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use tokio::runtime::{Handle, Id};
use tokio::sync::{Semaphore, mpsc, watch};

use crate::batch_queue::Batches;
use crate::schedule::Certainty;

/// How many locks are taken, or released, at a time. Thousands at once would each open a
/// connection, and the handshakes would keep the renewals waiting.
pub(crate) const AT_ONCE: usize = 64;
/// How many leases a client ties at a time. Each needs an open file.
const TIES_MAX: usize = 128;
/// Each tie has a handshake of its own, so few begin at a time.
const TYING_MAX: usize = 4;

/// Clones of a client share them while they have the same credentials.
#[derive(Debug)]
pub(crate) struct Keepers {
    running: Mutex<HashMap<Id, Weak<Keeper>>>,
    /// Turns for grants, and for first requests for a lock.
    pub(crate) takes: Semaphore,
    pub(crate) releases: Semaphore,
    /// Turns for waits that have no connection yet.
    pub(crate) connecting: Semaphore,
    pub(crate) ties: Semaphore,
    pub(crate) tying: Semaphore,
    pub(crate) batches: Batches,
}

impl Default for Keepers {
    fn default() -> Self {
        Self {
            running: Mutex::default(),
            takes: Semaphore::new(AT_ONCE),
            releases: Semaphore::new(AT_ONCE),
            connecting: Semaphore::new(AT_ONCE),
            ties: Semaphore::new(TIES_MAX),
            tying: Semaphore::new(TYING_MAX),
            batches: Batches::default(),
        }
    }
}

/// The task ends with the last handle.
#[derive(Debug)]
pub(crate) struct Keeper {
    pub(crate) runtime: Handle,
    /// When the last attempts at a revocation must end, once the runtime stops.
    pub(crate) deadline: OnceLock<Duration>,
    unrevoked: Mutex<BTreeSet<Target>>,
    commands: mpsc::UnboundedSender<Command>,
}

/// The lease to revoke.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Lease(String),
    /// The one that the request with this id may have created.
    OfRequest(String),
}

#[derive(Debug)]
pub(crate) enum Command {
    Keep(String, Duration, watch::Sender<Certainty>),
    /// The lease now holds the lock with this key and this token.
    Hold(String, String, u64),
    Forget(String),
}

impl Keepers {
    /// The keeper of the present runtime. If there is none, it runs `task`.
    pub(crate) fn get<F>(
        &self,
        task: impl FnOnce(mpsc::UnboundedReceiver<Command>) -> F,
    ) -> Arc<Keeper>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let runtime = Handle::current();
        let mut keepers = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        // A new runtime can have the id of one that has stopped.
        let running = keepers.get(&runtime.id()).and_then(Weak::upgrade);
        if let Some(keeper) = running.filter(|it| !it.commands.is_closed()) {
            return keeper;
        }
        keepers.retain(|_, keeper| keeper.strong_count() > 0);
        let (commands, received) = mpsc::unbounded_channel();
        runtime.spawn(task(received));
        let keeper = Arc::new(Keeper {
            runtime,
            deadline: OnceLock::new(),
            unrevoked: Mutex::default(),
            commands,
        });
        keepers.insert(keeper.runtime.id(), Arc::downgrade(&keeper));
        keeper
    }
}

impl Keeper {
    pub(crate) fn send(&self, command: Command) {
        // This fails only if the runtime has stopped. The lease then lapses.
        let _ = self.commands.send(command);
    }

    /// The leases whose revocation has begun, and has not ended.
    pub(crate) fn unrevoked(&self) -> MutexGuard<'_, BTreeSet<Target>> {
        self.unrevoked
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
