//! Tuning: the settings of the service that a program can change while its node runs.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use dui_kv::Limits;

/// The default for the interval of watch progress. Etcd has the same.
const PROGRESS_EVERY: Duration = Duration::from_secs(600);
/// A shorter interval would let idle watches load the node. Etcd has the same limit.
const PROGRESS_EVERY_MIN: Duration = Duration::from_millis(100);
const PROGRESS_EVERY_MAX: Duration = Duration::from_secs(86_400);

/// Each request reads these values, so they need no lock.
#[derive(Debug)]
pub(crate) struct Tuning {
    request_bytes: AtomicUsize,
    operations: AtomicUsize,
    progress_ms: AtomicU64,
}

impl Default for Tuning {
    fn default() -> Self {
        let limits = Limits::default();
        Self {
            request_bytes: limits.request_bytes().into(),
            operations: limits.operations().into(),
            progress_ms: (PROGRESS_EVERY.as_millis() as u64).into(),
        }
    }
}

impl Tuning {
    pub(crate) fn limits(&self) -> Limits {
        let request_bytes = self.request_bytes.load(Relaxed);
        Limits::new(request_bytes, self.operations.load(Relaxed))
    }

    pub(super) fn set_limits(&self, limits: Limits) {
        self.request_bytes.store(limits.request_bytes(), Relaxed);
        self.operations.store(limits.operations(), Relaxed);
    }

    pub(super) fn set_progress_every(&self, every: Duration) {
        let every = every.clamp(PROGRESS_EVERY_MIN, PROGRESS_EVERY_MAX);
        self.progress_ms.store(every.as_millis() as u64, Relaxed);
    }

    pub(crate) fn progress_every(&self) -> Duration {
        Duration::from_millis(self.progress_ms.load(Relaxed))
    }
}
