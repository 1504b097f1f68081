//! Pace: whether the next batch of records is about to leave, and can carry the commit.
//!
//! A notice and its response are half of the messages of a lone write. A client that writes in a
//! loop needs none of them. But a follower's watches and reads wait for the commit, so a notice is
//! held only in a long run of writes, and only briefly.

use std::time::Duration;

use tokio::time::Instant;

/// Simulated clients write slowly, and must meet held notices too.
const IS_SIMULATED: bool = cfg!(all(feature = "simulation", not(test)));
/// A longer pause between two batches ends a run.
const PAUSE_MAX: Duration = Duration::from_millis(if IS_SIMULATED { 30 } else { 3 });
const RUN_MIN: u32 = if IS_SIMULATED { 2 } else { 16 };
/// If a run ends within so many held notices, its client has probably waited for the follower.
const FEW: u32 = 4;
/// No run begins for this long after that.
const REST: Duration = Duration::from_secs(1);

/// The current run of batches to one follower.
#[derive(Debug)]
pub(super) struct Pace {
    batches: u32,
    last: Instant,
    rests_until: Instant,
}

impl Pace {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            batches: 0,
            last: now,
            rests_until: now,
        }
    }

    pub(super) fn handle_batch(&mut self, now: Instant) {
        let goes_on = now - self.last < PAUSE_MAX;
        if !goes_on && (RUN_MIN..RUN_MIN + FEW).contains(&self.batches) {
            self.rests_until = now + REST;
        }
        self.batches = match goes_on && now >= self.rests_until {
            true => self.batches.saturating_add(1),
            false => 1,
        };
        self.last = now;
    }

    /// When a notice may leave.
    pub(super) fn quiet_until(&self) -> Instant {
        match self.batches < RUN_MIN {
            true => self.last,
            false => self.last + PAUSE_MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 2,000 notices are held, if each write begins `pause` after the last one.
    fn held(pause: Duration, waits_for_follower: bool) -> u32 {
        let (mut now, mut held) = (Instant::now(), 0);
        let mut pace = Pace::new(now);
        for _ in 0..2_000 {
            now += pause;
            pace.handle_batch(now);
            held += u32::from(pace.quiet_until() > now);
            if waits_for_follower {
                now = pace.quiet_until();
            }
        }
        held
    }

    #[test]
    fn notices_are_held_only_in_a_run_that_does_not_wait_for_them() {
        let quick = Duration::from_millis(1);
        assert_eq!(held(quick, false), 2_001 - RUN_MIN);
        assert_eq!(held(quick, true), 2);
        assert_eq!(held(PAUSE_MAX, false), 0);
    }
}
