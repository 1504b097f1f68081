//! Send queue: what a manager has still to send. All its connections share this queue, so on a
//! thin link a heartbeat waits for the data ahead of it.

use std::time::Duration;

use tokio::time::Instant;

/// The outgoing link of one manager. Its queue has no limit.
#[derive(Debug, Default)]
pub(crate) struct SendQueue {
    /// When the queue will be empty.
    empty_at: Option<Instant>,
    /// The size of all messages so far.
    pub(crate) sent_bytes: usize,
}

impl SendQueue {
    /// Queues a message, and returns the time until its last byte has left.
    pub(crate) fn send(&mut self, bytes: usize, mbit_per_s: Option<u64>) -> Duration {
        let now = Instant::now();
        self.sent_bytes += bytes;
        let Some(rate) = mbit_per_s else {
            self.empty_at = None;
            return Duration::ZERO;
        };
        let begins = self.empty_at.map_or(now, |at| at.max(now));
        *self
            .empty_at
            .insert(begins + Duration::from_micros(8 * bytes as u64 / rate))
            - now
    }
}
