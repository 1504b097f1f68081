//! Clock: the time that all managers agree on. Lease expiry is based on this time.
//!
//! Each command in the Raft log contains a timestamp from the leader. The local clocks of the
//! managers differ, so a new leader cannot use its local time as the timestamp. Instead, the leader
//! takes the timestamp of the last applied command, and adds the local time that has passed since
//! then. This includes any time during which the machine was suspended.

use std::time::Duration;

/// One manager's view of the time that all managers agree on. It is not part of the
/// replicated state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    agreed_ms: u64,
    /// The time on this manager's local clock when the agreed time was `agreed_ms`.
    at: Duration,
}

impl Clock {
    /// Converts `now`, a reading of this manager's local clock, to the agreed time.
    pub fn now_ms(&self, now: Duration) -> u64 {
        let since = now.saturating_sub(self.at);
        self.agreed_ms.saturating_add(since.as_millis() as u64)
    }

    /// Sets the agreed time to `agreed_ms` at the local time `now`. Call this after the manager has
    /// applied commands. Pass the timestamp of the last command
    /// ([`Store::now_ms`](crate::Store::now_ms)).
    pub fn applied(&mut self, agreed_ms: u64, now: Duration) {
        *self = Self { agreed_ms, at: now };
    }

    /// Call this when this manager becomes the leader. The cluster had no leader between the local
    /// times `lost` and `now`. This clock does not count that period, because clients could not
    /// renew their leases.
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
        // The manager's local clock never goes back. But a thread might pass an earlier reading to
        // `now_ms`. The result must not go back in that case.
        assert_eq!(clock.now_ms(second(11)), 52_000);
    }
}
