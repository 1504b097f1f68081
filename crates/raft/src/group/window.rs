//! Window: how much data may be in flight to one manager.
//!
//! Heartbeats and probes have their own connections, but they share the queue in front of a thin
//! link with our data. TCP would fill that queue. So the window follows the delay of the responses:
//! it grows while they are as fast as on an empty link, and shrinks when they are not.

use std::time::Duration;

use tokio::time::Instant;

const BYTES_MIN: usize = 16 << 10;
const BYTES_FIRST: usize = 32 << 10;
const BYTES_MAX: usize = 4 << 20;
/// The delay that our data may add to a link.
const QUEUE_MAX: Duration = Duration::from_millis(40);
/// A delay is a queue only if it lasts this long. A busy host delays single responses.
const LASTING: Duration = Duration::from_millis(100);
/// Under load, a round trip that rises above this is taken for a queue.
const BASE_MAX: Duration = Duration::from_millis(100);
/// This much data in flight is no load on any link.
const IDLE_BYTES: usize = 2 << 10;
/// A window that was not needed for this long says nothing about the link any more.
const UNUSED_MAX: Duration = Duration::from_secs(5);
/// The recent round trip is the shortest of the current period and the one before.
const PERIOD: Duration = Duration::from_millis(250);
/// Below this round trip, larger batches save more time than requests that overlap.
const NEAR: Duration = Duration::from_micros(1_500);
/// A longer round trip has room for one request in each such interval.
const SPACING: Duration = Duration::from_micros(500);
const DEPTH_MAX: usize = 32;

/// What is known about the link to one manager.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    bytes: usize,
    needed: Instant,
    /// The round trip of the empty link.
    base: Duration,
    /// Since when all responses have been late.
    late_since: Option<Instant>,
    recent: [Duration; 2],
    period_began: Instant,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            bytes: BYTES_FIRST,
            needed: Instant::now(),
            base: Duration::MAX,
            late_since: None,
            recent: [Duration::MAX; 2],
            period_began: Instant::now(),
        }
    }
}

impl Window {
    /// No further request leaves while this many bytes are in flight.
    pub(super) fn bytes(&self) -> usize {
        match self.needed.elapsed() < UNUSED_MAX {
            true => self.bytes,
            false => self.bytes.min(BYTES_FIRST),
        }
    }

    /// How many small batches of records may be in flight.
    pub(super) fn depth(&self) -> usize {
        match self.recent[0].min(self.recent[1]) {
            round_trip if round_trip < NEAR => 1,
            round_trip => DEPTH_MAX.min(round_trip.div_duration_f32(SPACING) as usize),
        }
    }

    /// A request of `bytes` and its response have spent `delay` on the link. `in_flight` counts the
    /// request, and those that were ahead of it.
    pub(super) fn handle_response(&mut self, bytes: usize, in_flight: usize, delay: Duration) {
        let now = Instant::now();
        if now - self.period_began >= PERIOD {
            (self.recent, self.period_began) = ([delay, self.recent[0]], now);
        }
        self.recent[0] = self.recent[0].min(delay);
        self.base = self.base.min(delay);
        let recent = self.recent[0].min(self.recent[1]).saturating_sub(self.base);
        if in_flight <= IDLE_BYTES && (QUEUE_MAX / 2..=QUEUE_MAX).contains(&recent) {
            // The route has become a little longer: no queue, but enough to stop all growth.
            self.base += recent;
        }
        self.bytes = self.bytes();
        let is_needed = in_flight >= self.bytes / 4;
        if is_needed {
            self.needed = now;
        }
        let queue = delay - self.base;
        self.late_since = (queue > QUEUE_MAX).then(|| self.late_since.unwrap_or(now));
        let is_queued = self.late_since.is_some_and(|since| now - since >= LASTING);
        if is_queued && in_flight <= IDLE_BYTES {
            // This delay is not our doing.
            self.base = delay;
        } else if is_queued && self.bytes == BYTES_MIN {
            // We cannot send less. Most likely the route has become longer.
            self.base = self.base.max(delay.min(BASE_MAX));
        } else if is_queued {
            self.bytes = self.bytes.saturating_sub(bytes / 2).max(BYTES_MIN);
        } else if is_needed && queue < QUEUE_MAX / 2 {
            self.bytes = (self.bytes + bytes).min(BYTES_MAX);
        }
    }

    pub(super) fn handle_failure(&mut self) {
        self.bytes = BYTES_MIN;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Keeps the window full for a while. The link has this round trip and this rate.
    async fn load(window: &mut Window, round_trip_ms: usize, bytes_per_ms: usize) {
        for _ in 0..200 {
            let bytes = window.bytes();
            let delay_ms = round_trip_ms.max(bytes / bytes_per_ms);
            let delay = Duration::from_millis(delay_ms as u64);
            tokio::time::advance(delay / 2).await;
            window.handle_response(bytes / 2, bytes, delay);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_window_grows_on_a_route_that_has_become_a_little_longer() {
        let mut window = Window::default();
        for delay_ms in [1, 30, 30] {
            tokio::time::advance(PERIOD).await;
            window.handle_response(100, 100, Duration::from_millis(delay_ms));
        }
        load(&mut window, 30, usize::MAX).await;
        assert_eq!(window.bytes(), BYTES_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn the_window_follows_the_link() {
        let mut window = Window::default();
        load(&mut window, 0, usize::MAX).await;
        // The host stalls once.
        window.handle_response(BYTES_MAX, BYTES_MAX, 10 * QUEUE_MAX);
        assert_eq!((window.bytes(), window.depth()), (BYTES_MAX, 1));
        load(&mut window, 0, 1_250).await;
        assert!((25_000..=52_000).contains(&window.bytes()), "{window:?}");
        load(&mut window, 100, usize::MAX).await;
        assert_eq!((window.bytes(), window.depth()), (BYTES_MAX, DEPTH_MAX));
        tokio::time::advance(UNUSED_MAX).await;
        assert_eq!(window.bytes(), BYTES_FIRST);
    }
}
