//! Timings: a histogram to which several threads can add durations.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use dui_core::Histogram;
use dui_core::mutex::lock;

/// A [`Histogram`] of durations. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Timings(Arc<Mutex<Histogram>>);

impl Timings {
    /// Adds a duration.
    pub fn note(&self, took: Duration) {
        self.lock().note(took);
    }

    /// All durations that were added so far.
    pub fn read(&self) -> Histogram {
        *self.lock()
    }

    fn lock(&self) -> MutexGuard<'_, Histogram> {
        lock(&self.0)
    }
}
