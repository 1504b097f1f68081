//! Tuning: the settings of the service that a program can change while its node runs.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use dui_kv::Limits;

use crate::handle::Handle;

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

    pub(crate) fn progress_every(&self) -> Duration {
        Duration::from_millis(self.progress_ms.load(Relaxed))
    }
}

impl Handle {
    /// The limits of a request for consistent entries.
    pub fn request_limits(&self) -> Limits {
        self.managers.replica.tuning.limits()
    }

    /// Sets the limits of a request for consistent entries. This node and the leader both apply
    /// their own limits, so give all nodes the same.
    pub fn set_request_limits(&self, limits: Limits) {
        let tuning = &self.managers.replica.tuning;
        tuning.request_bytes.store(limits.request_bytes(), Relaxed);
        tuning.operations.store(limits.operations(), Relaxed);
    }

    /// Sets how often an idle watch gets a progress notification, if it has asked for them. Default
    /// 10 minutes; from 100 ms to a day. It applies to streams that this node serves from its own
    /// copy, and that are opened later.
    pub fn set_watch_progress_interval(&self, every: Duration) {
        let ms = every
            .clamp(PROGRESS_EVERY_MIN, PROGRESS_EVERY_MAX)
            .as_millis();
        let tuning = &self.managers.replica.tuning;
        tuning.progress_ms.store(ms as u64, Relaxed);
    }
}
