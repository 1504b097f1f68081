//! Clock: time in the core. The core never reads a clock. The caller passes the current time as an
//! argument.
//!
//! [`Mono`] drives timers. [`Timestamp`] defines the order of events on different nodes. A
//! timestamp comes from a hybrid logical clock: a Lamport clock that stays close to wall time.
//!
//! Source: Kulkarni, Demirbas et al., "Logical Physical Clocks" (OPODIS 2014).

use std::time::Duration;

/// The monotonic time since an arbitrary starting point, which is fixed for this process. This
/// clock never goes back. It keeps running while the machine is suspended (`CLOCK_BOOTTIME`), so
/// the core can detect that the machine was suspended.
pub type Mono = Duration;

/// One moment, read from the two clocks that the core needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// The monotonic time. All timers use this time.
    pub mono: Mono,
    /// Milliseconds since the Unix epoch. This clock may jump. Do not use it alone to
    /// order events.
    pub wall_ms: u64,
}

/// A timestamp from the hybrid logical clock. The upper 48 bits are milliseconds since the Unix
/// epoch. The lower 16 bits are a counter that distinguishes timestamps within one millisecond.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// The first timestamp of a millisecond.
    pub fn from_ms(ms: u64) -> Self {
        Self(ms << 16)
    }

    /// The wall-clock part, in milliseconds since the Unix epoch.
    pub fn ms(self) -> u64 {
        self.0 >> 16
    }
}

/// The hybrid clock of one node.
#[derive(Debug, Default)]
pub struct HybridClock {
    last: Timestamp,
    /// When `last` was set.
    since: Mono,
}

impl HybridClock {
    /// Returns a timestamp that is higher than all timestamps that this node has created
    /// or received.
    pub fn tick(&mut self, now: Now) -> Timestamp {
        let wall = Timestamp::from_ms(now.wall_ms);
        self.last = wall.max(Timestamp(self.last.0.saturating_add(1)));
        self.since = now.mono;
        self.last
    }

    /// Advances the clock to `last`, even if the wall clock is behind `last`. `last` is a timestamp
    /// from another node, or from this node before a restart. The caller must check first that
    /// `last` is not too far ahead. Without this check, one wrong clock could push the hybrid
    /// clocks of all nodes far into the future.
    pub fn resume(&mut self, now: Now, last: Timestamp) {
        if last > self.last {
            self.last = last;
            self.since = now.mono;
        }
    }

    /// Whether the next timestamp from this clock will certainly be higher than
    /// `timestamp`.
    pub fn has_reached(&self, timestamp: Timestamp) -> bool {
        timestamp <= self.last
    }

    /// Resets the hybrid clock to the wall clock. Call this after a wrong wall clock was
    /// corrected. All data that got a timestamp from the wrong clock needs a new
    /// timestamp.
    pub fn rewind(&mut self, now: Now) {
        self.last = Timestamp::from_ms(now.wall_ms);
        self.since = now.mono;
    }

    /// Returns the time of the hybrid clock in milliseconds, without changing the clock. The
    /// failure detector computes the number of its probe round from this value. So the value must
    /// keep growing, even if the hybrid clock is ahead of the wall clock. In that case, the value
    /// advances with the monotonic clock.
    pub fn ms(&self, now: Now) -> u64 {
        let elapsed = now.mono.saturating_sub(self.since).as_millis() as u64;
        now.wall_ms.max(self.last.ms().saturating_add(elapsed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(wall_ms: u64) -> Now {
        Now {
            mono: Duration::ZERO,
            wall_ms,
        }
    }

    #[test]
    fn timestamps_grow_even_when_the_wall_clock_goes_back() {
        let mut clock = HybridClock::default();
        let first = clock.tick(at(1_000));
        let second = clock.tick(at(400));
        assert!(second > first);
        assert_eq!(second.ms(), 1_000);
    }

    #[test]
    fn what_was_heard_is_ordered_before_what_is_said_next() {
        let mut clock = HybridClock::default();
        let theirs = Timestamp::from_ms(5_000);
        clock.resume(at(1_000), theirs);
        assert!(clock.tick(at(1_000)) > theirs);
    }

    #[test]
    fn a_wall_clock_set_back_does_not_make_rounds_stand_still() {
        let mut clock = HybridClock::default();
        clock.tick(at(5_000));
        let later = Now {
            mono: Duration::from_millis(700),
            wall_ms: 2_000,
        };
        assert_eq!(clock.ms(later), 5_700);
    }
}
