//! Progress: lets other threads see that the writer of shared entries hangs or fails.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use dui_core::mutex::lock;

/// What the writer is doing. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    busy_since: Option<Instant>,
    error: Option<String>,
}

impl Progress {
    /// For how long the writer has worked on its current job.
    pub(crate) fn busy(&self) -> Option<Duration> {
        self.lock().busy_since.map(|since| since.elapsed())
    }

    /// Why entries cannot be stored.
    pub(crate) fn error(&self) -> Option<String> {
        self.lock().error.clone()
    }

    pub(super) fn set_busy(&self, is_busy: bool) {
        self.lock().busy_since = is_busy.then(Instant::now);
    }

    pub(super) fn set_error(&self, error: Option<String>) {
        self.lock().error = error;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }
}
