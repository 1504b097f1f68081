//! Life: tracks whether a simulated process is still running. A dead process must
//! not change anything.

use std::sync::atomic::{AtomicBool, Ordering};

use dui_raft::simulation::Host;
use tokio::sync::Notify;

/// The state of one process.
#[derive(Debug, Default)]
pub(crate) struct Life {
    pub(crate) host: Host,
    is_over: AtomicBool,
    ending: Notify,
}

impl Life {
    pub(crate) fn end(&self) {
        self.is_over.store(true, Ordering::Relaxed);
        self.ending.notify_waiters();
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    /// Runs `work` and returns its result. Returns `None` if the process dies first.
    pub(crate) async fn within<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.over() => None,
            done = work => Some(done),
        }
    }

    async fn over(&self) {
        // Create the listener before the check. Otherwise a signal would be lost if it came after
        // the check but before the listener exists.
        let ending = self.ending.notified();
        if !self.is_over() {
            ending.await;
        }
    }
}
