//! Clock: the time that all managers agree on. Lease expiry is based on this time.
//!
//! Each command contains a timestamp from the leader, but the clocks of the managers
//! differ. So a new leader starts with the timestamp of the last command that it has
//! applied. It adds the time that its own clock has measured since that command. This clock
//! also runs while the machine sleeps.

use std::time::Duration;

/// The agreed time, as one manager measures it. It is not part of the replicated state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    agreed_ms: u64,
    /// The reading of this manager's own clock at the agreed time `agreed_ms`.
    at: Duration,
}

impl Clock {
    /// The agreed time at the moment when this manager's own clock shows `now`.
    pub fn now_ms(&self, now: Duration) -> u64 {
        let since = now.saturating_sub(self.at);
        self.agreed_ms.saturating_add(since.as_millis() as u64)
    }

    /// Called when this manager has applied commands up to this agreed time
    /// ([`Store::now_ms`](crate::Store::now_ms)).
    pub fn applied(&mut self, agreed_ms: u64, now: Duration) {
        *self = Self { agreed_ms, at: now };
    }

    /// Called when this manager becomes the leader. The cluster has had no leader since the
    /// local time `lost`. No client could renew a lease in that period, so the period is
    /// not added to the agreed time.
    pub fn lead(&mut self, lost: Duration, now: Duration) {
        self.applied(self.now_ms(lost.min(now)), now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_leader_goes_on_where_the_old_one_was_lost() {
        let second = Duration::from_secs;
        let mut clock = Clock::default();
        clock.applied(50_000, second(7));
        assert_eq!(clock.now_ms(second(10)), 53_000);
        clock.lead(second(9), second(12));
        assert_eq!(clock.now_ms(second(12)), 52_000);
        assert_eq!(clock.now_ms(second(13)), 53_000);
        // The manager's own clock never goes back. But a thread may call this
        // function with an earlier time.
        assert_eq!(clock.now_ms(second(11)), 52_000);
    }
}
