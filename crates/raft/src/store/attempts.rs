//! Attempts: decides when a manager retries after it failed to save a snapshot.
//!
//! If a manager can write its log, it keeps working without a new snapshot. But the log grows until
//! a snapshot is saved. So the manager tries again. Each attempt causes load on the disk, and a
//! disk often stays full for hours. So the pauses between attempts get longer.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use dui_core::mutex::lock;
use tokio::sync::Notify;
// Use tokio's `Instant`, because it follows the virtual time in simulations.
use tokio::time::Instant;

/// The pause after the first failed attempt to save a snapshot. Each further failure doubles
/// the pause, up to `PAUSE_MAX`.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// The results of all attempts to save a snapshot. Clones share the same results.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attempts(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    /// Notified when openraft has requested a snapshot, but the snapshot cannot be saved.
    refused: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The result of the last attempt to save a snapshot. An error message states the reason and
    /// the remedy.
    last: Option<Result<(), String>>,
    /// How many attempts have failed since the last success.
    failures: u32,
    /// The earliest time for the next attempt after a failure.
    next_at: Option<Instant>,
}

impl Attempts {
    pub(super) fn note(&self, result: Result<(), String>) {
        let mut state = lock(&self.0.state);
        if result.is_ok() {
            (state.failures, state.next_at) = (0, None);
        } else {
            let pause = PAUSE_MIN.saturating_mul(2_u32.saturating_pow(state.failures));
            state.next_at = Some(Instant::now() + pause.min(PAUSE_MAX));
            state.failures = state.failures.saturating_add(1);
        }
        state.last = Some(result);
    }

    /// The result of the last attempt. `None` before the first attempt.
    pub(crate) fn last(&self) -> Option<Result<(), String>> {
        lock(&self.0.state).last.clone()
    }

    /// The end of the current pause; `None` if there is no pause now.
    pub(crate) fn paused_until(&self) -> Option<Instant> {
        let next_at = lock(&self.0.state).next_at;
        next_at.filter(|at| *at > Instant::now())
    }

    /// Ends the current pause, because the cause of the failure is gone.
    pub(crate) fn resume(&self) {
        lock(&self.0.state).next_at = None;
    }

    /// Reports that openraft requested a snapshot, but the snapshot could not be saved.
    pub(crate) fn refuse(&self) {
        self.0.refused.notify_one();
    }

    /// Waits until `refuse` reports a failed snapshot.
    pub(crate) async fn refused(&self) {
        self.0.refused.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_pauses_grow_up_to_a_limit_and_a_success_ends_them() {
        let attempts = Attempts::default();
        let fail = || {
            attempts.note(Err("full".into()));
            let until = attempts.paused_until();
            until.map_or(0, |until| (until - Instant::now()).as_secs())
        };
        assert_eq!([(); 7].map(|()| fail()), [5, 10, 20, 40, 80, 160, 300]);
        for _ in 0..100 {
            fail();
        }
        tokio::time::sleep(PAUSE_MAX).await;
        assert_eq!(attempts.paused_until(), None, "now it is tried again");
        fail();
        attempts.note(Ok(()));
        assert_eq!(attempts.paused_until(), None);
        assert_eq!(fail(), 5);
    }
}
