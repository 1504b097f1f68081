//! Steady: makes sure that a clock jump does not make entries expire early.
//!
//! Wall clocks decide when a ttl expires. But a wall clock can be set: by an operator, by NTP after
//! a boot, or by mistake on all hosts at once. Nobody can set the monotonic clock. If the two
//! clocks advance by different amounts, the wall clock has jumped. If an entry was written before a
//! forward jump, its expiry is postponed by the length of the jump:
//!
//! ```text
//! put, ttl 24 h        clock set 48 h ahead            due, 48 h later
//! ────┼───────────────────────┼────────────────────────────────┼──── wall
//!     0 h               1 h ──┘ 49 h                          72 h
//! ```
//!
//! Entries that are written after the jump expire according to the changed clock.
//!
//! A node does not persist the postponed expiry times. Instead it persists a
//! [reckoning](Steady::reckoning), which is a pair of monotonic time and wall time. After a
//! restart, the node uses this pair to detect the jump again. This works only if a monotonic clock
//! kept running while the node was stopped.

use crate::clock::Mono;

/// Detects clock jumps. The detector compares two times: the time that is used for the
/// expiry of entries, and the time that the monotonic clock predicts.
#[derive(Debug, Default)]
pub(crate) struct Steady {
    /// A reading of the monotonic clock, and the wall time in ms at that moment. The pair
    /// is updated at each jump.
    seen: Option<(Mono, u64)>,
    /// A reading of the monotonic clock, and the wall time in ms at that moment. Unlike `seen`,
    /// this pair is not updated when the wall clock jumps forward.
    reckoned: Option<(Mono, u64)>,
}

/// A jump of the clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Jump {
    pub(crate) by_ms: i64,
    /// An upper bound, in ms, for the timestamps that were created before the jump.
    pub(crate) stamped_ms: u64,
}

impl Steady {
    /// Creates a detector with a known starting point: the wall time was `ms` at the monotonic time
    /// `at`. The detector trusts this pair even if the wall clock disagrees.
    pub(crate) fn reckoned(at: Mono, ms: u64) -> Self {
        Self {
            seen: Some((at, ms)),
            reckoned: Some((at, ms)),
        }
    }

    fn begin(&mut self, at: Mono, ms: u64) {
        self.seen = Some((at, ms));
        self.reckoned.get_or_insert((at, ms));
    }

    /// Returns a reading of the monotonic clock, and the wall time at that moment. With this pair,
    /// the caller can predict the wall time from the monotonic clock. Normally the pair is the
    /// detector's first reading. It is replaced only if the wall clock jumps back to a time before
    /// the predicted time.
    pub(crate) fn reckoning(&self) -> Option<(Mono, u64)> {
        self.reckoned
    }

    /// Checks the current clock reading `ms`. Returns a jump if `ms` differs from the
    /// expected time by more than `most_ms`. Several small steps count as a jump when
    /// their sum exceeds `most_ms`.
    pub(crate) fn jumped(&mut self, now: Mono, ms: u64, most_ms: u64) -> Option<Jump> {
        let Some(expected) = self.expected(now) else {
            self.begin(now, ms);
            return None;
        };
        if ms.abs_diff(expected) <= most_ms {
            return None;
        }
        self.begin(now, ms);
        let reckoned = extrapolate(self.reckoned, now);
        if reckoned.is_some_and(|reckoned| ms < reckoned) {
            self.reckoned = self.seen;
        }
        Some(Jump {
            by_ms: (i128::from(ms) - i128::from(expected)) as i64,
            stamped_ms: expected.saturating_add(most_ms),
        })
    }

    /// Returns the clock reading `ms`, capped at the expected time plus `most_ms`. So a forward
    /// jump has almost no effect until [`Self::jumped`] has detected it.
    pub(crate) fn bound(&self, now: Mono, ms: u64, most_ms: u64) -> u64 {
        let expected = self.expected(now);
        expected.map_or(ms, |expected| ms.min(expected.saturating_add(most_ms)))
    }

    fn expected(&self, now: Mono) -> Option<u64> {
        extrapolate(self.seen, now)
    }
}

fn extrapolate(from: Option<(Mono, u64)>, now: Mono) -> Option<u64> {
    let (at, ms) = from?;
    Some(ms.saturating_add(now.saturating_sub(at).as_millis() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOST_MS: u64 = 30_000;

    fn s(s: u64) -> Mono {
        Mono::from_secs(s)
    }

    #[test]
    fn small_steps_add_up_to_a_jump() {
        let mut steady = Steady::default();
        assert_eq!(steady.jumped(s(10), 500_000, MOST_MS), None);
        assert_eq!(steady.jumped(s(20), 530_000, MOST_MS), None, "20 s more");
        assert_eq!(steady.bound(s(30), 900_000, MOST_MS), 550_000);
        let jump = steady.jumped(s(30), 551_000, MOST_MS);
        let is = Jump {
            by_ms: 31_000,
            stamped_ms: 550_000,
        };
        assert_eq!(jump, Some(is));
        assert_eq!(steady.jumped(s(31), 552_000, MOST_MS), None);
        let back = steady.jumped(s(32), 52_000, MOST_MS);
        assert_eq!(back.map(|jump| jump.by_ms), Some(-501_000));
    }
}
