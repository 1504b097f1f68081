//! Lease clock: how a manager knows the agreed time, which decides when leases expire.
//!
//! The agreed time comes from the leader's clock. The leader puts the current agreed time into each
//! command that it writes to the Raft log. Every other manager takes the time from the last
//! command, and adds the time that has passed since then. So any manager can continue this clock
//! when it becomes the leader.

use std::time::Duration;

use dui_kv::Clock;

use crate::bugs::Omission;
use crate::policy::TIME_EVERY_MS;

/// This manager's estimate of the agreed time (the clock for leases). In all methods, `now` is the
/// time of this machine's monotonic clock, which keeps running while the machine sleeps.
#[derive(Debug, Default)]
pub(crate) struct LeaseClock {
    clock: Clock,
    /// The agreed time in the last command that this manager has applied, plus the time that has
    /// passed since it applied the command.
    heard: Clock,
    leads: bool,
    /// When this leader lost its majority. The clock stands there.
    paused: Option<Duration>,
    /// When this manager last received a message from a leader.
    led: Duration,
    /// When this manager last applied a command.
    agreed: Duration,
}

impl LeaseClock {
    /// The agreed time (the clock for leases) at the moment `now`, in ms.
    pub(crate) fn now_ms(&self, now: Duration) -> u64 {
        self.clock.now_ms(self.paused.unwrap_or(now))
    }

    /// Records the time `agreed_ms` from a command that this manager has just applied.
    pub(crate) fn applied(&mut self, agreed_ms: u64, now: Duration) {
        self.agreed = now;
        self.heard.applied(agreed_ms, now);
        // Only a follower sets its clock from the command. A leader applies its own commands with a
        // delay, so their timestamps would set its clock back.
        if !self.leads {
            self.clock = self.heard;
        }
    }

    /// Records the time at which a message from a leader has arrived.
    pub(crate) fn note_leader(&mut self, now: Duration) {
        self.led = now;
    }

    /// Starts the leader's clock. Called when this manager has become the leader.
    pub(crate) fn lead(&mut self, now: Duration) {
        self.follow(now);
        self.leads = true;
        // Set the clock back to the moment when the last message from the previous leader arrived.
        // But go back at least to `TIME_EVERY_MS` after the last applied command. A longer period
        // without commands means that the previous leader had lost its majority. Clients could not
        // renew their leases in that period, so the period must not count.
        let agreed = self.agreed + Duration::from_millis(TIME_EVERY_MS);
        if !Omission::Setback.is_made() {
            self.clock.lead(self.led.min(agreed), now);
        }
    }

    /// Stops the clock at the moment `lost`, at which this leader has lost its majority.
    pub(crate) fn pause(&mut self, lost: Duration) {
        if !Omission::Pause.is_made() {
            self.paused = Some(lost);
        }
    }

    /// Lets the clock go on from where it stands. Called when a majority answers again.
    pub(crate) fn resume(&mut self, now: Duration) {
        if let Some(lost) = self.paused.take_if(|_| !Omission::Resumption.is_made()) {
            self.clock.lead(lost, now);
        }
    }

    /// Switches the clock from leader mode to follower mode. Called when this manager no longer
    /// leads.
    pub(crate) fn follow(&mut self, now: Duration) {
        self.resume(now);
        if std::mem::take(&mut self.leads) {
            self.led = now;
            // Another manager might already be the leader. `heard` is the time according to the
            // applied commands. If this manager's clock is ahead of `heard`, set the clock back to
            // `heard`.
            if self.heard.now_ms(now) < self.clock.now_ms(now) {
                self.clock = self.heard;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_without_a_leader_or_a_majority_does_not_count() {
        let second = Duration::from_secs;
        let mut time = LeaseClock::default();
        time.applied(50_000, second(7));
        time.note_leader(second(9));
        time.lead(second(12));
        assert_eq!(time.now_ms(second(12)), 52_000);
        // The command with the time 52,000 is applied one second late, as with a slow disk. This
        // delay must not set the leader's clock back.
        time.applied(52_000, second(13));
        assert_eq!(time.now_ms(second(13)), 53_000);
        time.pause(second(14));
        // A write that comes with the majority must not take the outage into the store.
        assert_eq!(time.now_ms(second(19)), 54_000);
        time.resume(second(20));
        assert_eq!(time.now_ms(second(20)), 54_000);
        time.applied(54_000, second(20));

        time.follow(second(21));
        time.lead(second(30));
        assert_eq!(time.now_ms(second(30)), 55_000);
    }

    #[test]
    fn a_leader_that_was_replaced_unnoticed_goes_on_from_the_time_of_the_other() {
        let second = Duration::from_secs;
        let mut time = LeaseClock::default();
        time.applied(50_000, second(7));
        time.note_leader(second(7));
        time.lead(second(7));
        time.applied(51_000, second(12));
        time.lead(second(13));
        assert_eq!(time.now_ms(second(13)), 52_000);
    }

    #[test]
    fn the_time_of_a_leader_without_a_majority_hardly_counts() {
        let second = Duration::from_secs;
        let mut time = LeaseClock::default();
        time.applied(50_000, second(7));
        time.note_leader(second(7_000));
        time.lead(second(7_001));
        assert_eq!(time.now_ms(second(7_001)), 50_000 + TIME_EVERY_MS);
    }
}
