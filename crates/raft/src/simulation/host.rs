//! Host: can freeze all tasks of one simulated process, as a signal or a hypervisor does.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::ready;
use std::time::Duration;

use dui_core::mutex::lock;
use tokio::time::{Instant, Sleep, sleep_until};

tokio::task_local! {
    static HOST: Host;
}

/// Runs a future, and all tasks that it [spawns](super::spawn).
#[derive(Clone, Debug, Default)]
pub struct Host {
    frozen_until: Arc<Mutex<Option<Instant>>>,
}

impl Host {
    /// The host of this task. A task without one gets a host that never freezes.
    pub(super) fn current() -> Self {
        HOST.try_with(Self::clone).unwrap_or_default()
    }

    /// No task of this host runs for so long.
    pub fn freeze(&self, time: Duration) {
        *lock(&self.frozen_until) = Some(Instant::now() + time);
    }

    /// Runs `work` on this host.
    pub fn run<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        // Each layer of futures would hold its own copy of a large one.
        let mut work = Box::pin(work);
        let mut thaw: Option<Pin<Box<Sleep>>> = None;
        let frozen_until = self.frozen_until.clone();
        let gated = poll_fn(move |cx| {
            if let Some(end) = lock(&frozen_until).filter(|end| *end > Instant::now()) {
                ready!(thaw.insert(Box::pin(sleep_until(end))).as_mut().poll(cx));
            }
            work.as_mut().poll(cx)
        });
        HOST.scope(self, gated)
    }
}
