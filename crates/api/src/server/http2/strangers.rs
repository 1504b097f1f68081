//! Strangers: limits the open requests of *strangers* on an HTTP/2 connection. A request is from a
//! stranger if it is unauthenticated, or if the access check (module `guard`) has refused it.
//!
//! If a stranger has too many open requests, the node closes the connection. Sending an error
//! response instead would not save memory, because hyper keeps each response until the client reads
//! it.
//!
//! Each port has a small memory budget for strangers. On each connection, the first few open
//! requests of strangers are not charged to this budget. All further requests of strangers are
//! charged. Each client host can use only a share of the budget.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};

use dui_node::core::mutex::lock;
use dui_node::{Account, Budget, Consumer};

use crate::exchange::in_flight::REQUEST_BYTES;

/// The number of free open requests that strangers have on each connection. Further requests of
/// strangers are charged to a memory budget.
const FREE_REQUESTS: usize = 8;

/// Counts the open requests of *strangers* on one connection: the requests that are unauthenticated
/// or were refused.
#[derive(Debug)]
pub(super) struct Strangers {
    budget: Budget,
    host: Consumer,
    /// Each [`Slot`] holds a clone of this `Arc`. So the reference count shows how many
    /// requests are open.
    open: Arc<()>,
    /// The slots of requests that have been answered. Their response headers may still be in
    /// hyper's buffer.
    unsent: Mutex<Vec<Arc<Slot>>>,
    has_unsent: AtomicBool,
    is_exceeded: AtomicBool,
}

/// Counts one request as open until this value is dropped.
#[derive(Debug)]
pub(super) struct Slot {
    _open: Arc<()>,
    _account: Account,
}

impl Strangers {
    pub(super) fn new(budget: Budget, host: Consumer) -> Self {
        Self {
            budget,
            host,
            open: Arc::default(),
            unsent: Mutex::default(),
            has_unsent: AtomicBool::new(false),
            is_exceeded: AtomicBool::new(false),
        }
    }

    /// Returns an error if the connection has too many unauthenticated or refused requests, and
    /// must be closed.
    pub(super) fn check(&self) -> io::Result<()> {
        match self.is_exceeded.load(Relaxed) {
            true => Err(io::Error::other("too many open requests without a token")),
            false => Ok(()),
        }
    }

    /// Whether hyper may still hold unsent response headers.
    pub(super) fn has_unsent(&self) -> bool {
        self.has_unsent.load(Relaxed)
    }

    /// Counts a request that has arrived.
    pub(super) fn open(&self) -> Arc<Slot> {
        let account = self.budget.request(Some(self.host.clone()));
        let is_free = Arc::strong_count(&self.open) <= FREE_REQUESTS;
        if !is_free && account.take(REQUEST_BYTES).is_err() {
            self.is_exceeded.store(true, Relaxed);
        }
        Arc::new(Slot {
            _open: self.open.clone(),
            _account: account,
        })
    }

    /// Keeps `slot` until [`Self::sent`] is called, so that an answered request still counts as
    /// open. Normally the response body keeps the slot, but some responses have no body.
    pub(super) fn answered(&self, slot: Arc<Slot>) {
        let mut unsent = self.unsent();
        unsent.push(slot);
        self.has_unsent.store(true, Relaxed);
    }

    /// Releases the slots that were passed to the method `answered`. Call this when hyper has
    /// written the headers of all responses.
    pub(super) fn sent(&self) {
        let mut unsent = self.unsent();
        *unsent = Vec::new();
        self.has_unsent.store(false, Relaxed);
    }

    fn unsent(&self) -> MutexGuard<'_, Vec<Arc<Slot>>> {
        lock(&self.unsent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connection(budget: &Budget, host: u8) -> Strangers {
        Strangers::new(budget.clone(), Consumer::at([10, 0, 0, host].into()))
    }

    #[test]
    fn a_host_that_has_used_its_share_leaves_room_for_others() {
        let budget = Budget::new(4 << 20);
        let flood = connection(&budget, 1);
        // The requests have finished, but the client has not read the response headers.
        for _ in 0..1_000 {
            flood.answered(flood.open());
        }
        assert!(flood.check().is_err());
        for (host, requests) in [(1, FREE_REQUESTS), (2, 40)] {
            let other = connection(&budget, host);
            let _slots: Vec<_> = (0..requests).map(|_| other.open()).collect();
            assert!(other.check().is_ok(), "{host}");
        }
        flood.sent();
        assert_eq!(budget.used(), 0);
    }
}
