//! Pace: enforces a minimum speed for a transfer.
//!
//! A time limit for the whole transfer would abort large transfers. A time limit per byte would be
//! useless: a client could send one byte per minute, and occupy memory for days. So at least 1 MiB
//! must be transferred within each interval. If less than 1 MiB remains, the transfer must finish
//! within the interval.

use std::time::Duration;

use tokio::time::Instant;

/// The smallest number of bytes that must be transferred within an interval. The last interval of a
/// transfer is an exception.
const BYTES_MIN: usize = 1 << 20;

/// Watches the speed of one transfer.
#[derive(Debug)]
pub struct Pace {
    interval: Duration,
    /// How many bytes were transferred in the current interval.
    passed: usize,
    ends: Instant,
}

impl Pace {
    /// Starts measuring the speed of a transfer that begins now.
    pub fn new(interval: Duration) -> Self {
        Self {
            interval,
            passed: 0,
            ends: Instant::now() + interval,
        }
    }

    /// Counts transferred bytes.
    pub fn pass(&mut self, bytes: usize) {
        self.passed += bytes;
        if self.passed >= BYTES_MIN {
            *self = Self::new(self.interval);
        }
    }

    /// Extends the interval by a time in which this node has held up the transfer.
    pub fn excuse(&mut self, time: Duration) {
        self.ends += time;
    }

    /// The end of the current interval. If this time passes, the transfer is too slow.
    pub fn deadline(&self) -> Instant {
        self.ends
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn a_large_transfer_goes_on_as_long_as_enough_passes() {
        let mut pace = Pace::new(INTERVAL);
        for _ in 0..100 {
            tokio::time::advance(INTERVAL / 2).await;
            assert!(pace.deadline() > Instant::now());
            pace.pass(BYTES_MIN);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_byte_now_and_then_wins_no_time() {
        let mut pace = Pace::new(INTERVAL);
        let deadline = pace.deadline();
        for _ in 0..100 {
            tokio::time::advance(INTERVAL / 100).await;
            pace.pass(1);
        }
        assert_eq!(pace.deadline(), deadline);
        assert!(deadline <= Instant::now());
    }
}
