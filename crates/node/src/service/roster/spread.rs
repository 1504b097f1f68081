//! Spread: what the leader's rollout shares with the requests for the roster.

use dui_trust::rollout::{Edition, Progress};
use tokio::sync::{Notify, Semaphore, watch};

/// Patches commit one at a time, and hold up all other writes. With this many in the queue, clients
/// still get their turn while hundreds of hosts join.
const VISITS_MAX: usize = 2;

pub(crate) struct Spread {
    /// The roster has changed.
    pub(super) changed: Notify,
    /// The edition of a token list, and who lacks it.
    pub(super) progress: watch::Sender<(Edition, Progress)>,
    /// A visit needs a permit to change the roster.
    pub(super) visits: Semaphore,
}

impl Default for Spread {
    fn default() -> Self {
        Self {
            changed: Notify::new(),
            progress: watch::Sender::default(),
            visits: Semaphore::new(VISITS_MAX),
        }
    }
}
