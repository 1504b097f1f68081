//! Election timeout: chooses a timeout that is long enough for the disks of the voters.
//!
//! A candidate writes its own vote to disk before it asks for other votes. A voter writes its vote
//! to disk before it answers. The candidate waits for answers until its election timeout ends. Then
//! it begins a new term, and every manager has to write its vote again. So an answer needs two disk
//! syncs: one on the candidate and one on the voter. If these two syncs take longer than the
//! timeout, every answer arrives too late. Then no manager is ever elected. So each manager
//! measures its disk when its group starts, and chooses a timeout that is long enough for this
//! disk.
//!
//! ```text
//!   candidate   vote synced ─ asks ────────────── leads, synced ─ sends ─┐
//!   voter                      └─ vote synced ─ answers                  └─ follows
//!               0              1                 2                3        syncs
//! ```
//!
//! But a manager can only measure its own disk. Suppose that two of three voters remain, and one of
//! them has a slow disk. The vote of the slow voter always arrives too late for the fast voter.
//! Each time the fast voter starts a new election, the timer of the slow voter restarts too. So no
//! manager would be elected. To prevent this, each voter includes its own election timeout in its
//! answers. While there is no leader, [`TimeoutFloor`] raises a manager's timeout to the longest
//! timeout that another voter has reported. If no voter has reported a longer timeout, the manager
//! doubles its own timeout.
//!
//! A voter's election timeout starts when the voter votes. The new leader sends nothing until it
//! has saved its leadership to disk. So the voter must wait for two more syncs. If the voter was
//! also a candidate, it must wait for three syncs. The timeout is long enough for four syncs,
//! because the network adds a delay, and because some syncs are slower than the measured sync.
//!
//! A slow disk may become fast again. Suppose that another manager is the leader, and that this
//! manager's disk needs at most half of the timeout. After five minutes in this state, this manager
//! resets the lower limit of the timeout (the *floor*), and restarts its Raft instance. If another
//! voter's disk is still slow, the next election raises the floor again.

use std::time::Duration;

/// The shortest election timeout. Managers with fast disks use it.
const MIN: Duration = Duration::from_millis(600);
/// The longest election timeout. With this timeout, the managers need about 40 s to replace an
/// unresponsive leader. If a manager's disk is too slow even for this timeout, that manager is
/// rarely elected.
const MAX: Duration = Duration::from_secs(20);
/// If a disk is slow, the election timeout is this many times the duration of one disk sync.
const SYNCS: u32 = 4;
/// The minimum number of disk syncs that must fit into the election timeout. If fewer syncs fit, no
/// election can succeed.
const SYNCS_MIN: u32 = 2;

/// The shortest time that a manager without a leader waits before it starts an election. See the
/// [module](self).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ElectionTimeout(Duration);

impl ElectionTimeout {
    /// Chooses the election timeout for a disk, from the duration of one disk sync.
    pub fn of(sync: Duration) -> Self {
        let usual = Self(MIN);
        if usual.suffices(sync) {
            usual
        } else {
            Self(sync.saturating_mul(SYNCS).min(MAX))
        }
    }

    /// Returns this timeout or `floor`, if `floor` is longer. The result is at most `MAX`.
    pub fn at_least(self, floor: Duration) -> Self {
        Self(self.0.max(floor.min(MAX)))
    }

    /// Whether this timeout is longer than the default timeout, which managers with fast
    /// disks use.
    pub fn is_stretched(self) -> bool {
        self > Self(MIN)
    }

    /// Whether the disk has become too slow for this timeout. `sync` is the time that one
    /// sync takes now. Returns `false` if the timeout is already at its maximum.
    pub fn is_outgrown(self, sync: Duration) -> bool {
        !self.suffices(sync) && Self::of(sync) > self
    }

    /// The lower end of the range from which Raft picks a random election timeout, in ms.
    pub fn min_ms(self) -> u64 {
        u64::try_from(self.0.as_millis()).unwrap_or(u64::MAX)
    }

    /// The upper end of the range from which Raft picks a random election timeout, in ms. If the
    /// leader sends nothing, a follower still considers it alive during this time.
    pub fn max_ms(self) -> u64 {
        self.min_ms() + self.min_ms() / 6
    }

    fn suffices(self, sync: Duration) -> bool {
        sync.saturating_mul(SYNCS_MIN) <= self.0
    }
}

/// The election timeouts of a Raft group, as one of its managers sees them.
#[derive(Clone, Copy, Debug)]
pub struct Elections {
    /// This manager's election timeout. Raft adds a random delay to this value.
    pub timeout: Duration,
    /// The longest election timeout that another voter has reported.
    pub reported: Duration,
    /// Whether this manager's disk has become too slow for `timeout`.
    pub outpaced: bool,
    /// The timeout that this manager's disk needs, according to its latest syncs.
    pub needed: Duration,
}

impl Elections {
    /// The upper end of the range from which Raft picks a random election timeout. If the leader
    /// sends nothing, a follower still considers it alive during this time.
    pub fn longest(&self) -> Duration {
        self.timeout + self.timeout / 6
    }

    /// Whether elections take longer than they would with fast disks.
    pub fn wait_for_disks(&self) -> bool {
        self.timeout > MIN
    }

    /// Whether the election timeout is at least twice the timeout that this manager's disk
    /// needs.
    pub fn are_stretched(&self) -> bool {
        self.needed * 2 <= self.timeout
    }
}

/// What a manager knows about the leader of its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lead {
    /// Another manager leads, and is alive.
    Another,
    /// There is no leader, but a majority of the voters is alive and could elect
    /// one.
    Wanted,
    /// All other cases: this manager leads, or too few voters are alive to elect a
    /// leader.
    Other,
}

/// The election timeout is raised only after a group has been without a leader for this time.
const LEADERLESS_MAX: Duration = Duration::from_secs(3);
/// The number of election timeouts that must pass without a leader before the timeout is
/// raised. In addition, [`LEADERLESS_MAX`] must have passed.
const CAMPAIGNS: u32 = 3;
/// How long a disk must stay fast before a raised election timeout is lowered again.
const EASED_AFTER: Duration = Duration::from_secs(300);

/// The lower limit of a manager's own election timeout. The limit rises while there is no leader.
#[derive(Clone, Copy, Debug, Default)]
pub struct TimeoutFloor {
    floor: Duration,
    leaderless: Option<Duration>,
    /// The time at which the election timeout became longer than necessary. The timeout is longer
    /// than necessary if another manager leads, and half of the timeout would be enough for this
    /// manager's disk.
    eased: Option<Duration>,
}

impl TimeoutFloor {
    /// The shortest election timeout that is allowed now.
    pub fn floor(&self) -> Duration {
        self.floor
    }

    /// Updates the minimum election timeout. `now` is the current time. Returns `true` if
    /// the caller must restart the local Raft instance with the new minimum.
    pub fn update(&mut self, now: Duration, lead: Lead, elections: Elections) -> bool {
        if lead != Lead::Wanted {
            let eases = lead == Lead::Another && elections.are_stretched();
            let since = eases.then(|| self.eased.unwrap_or(now));
            let anew = since.is_some_and(|since| now.saturating_sub(since) >= EASED_AFTER);
            *self = Self {
                eased: since.filter(|_| !anew),
                ..Self::default()
            };
            return anew;
        }
        let since = *self.leaderless.get_or_insert(now);
        let Elections {
            timeout,
            reported,
            outpaced,
            needed: _,
        } = elections;
        if now.saturating_sub(since) < LEADERLESS_MAX.max(timeout * CAMPAIGNS) {
            return false;
        }
        let reported = reported.min(MAX);
        let floor = match () {
            () if reported > timeout => reported,
            // The local disk is too slow for the timeout. When the local Raft instance
            // restarts, it measures the disk latency again and chooses a longer timeout. So
            // the minimum election timeout can stay the same.
            () if outpaced => self.floor,
            () => (timeout * 2).min(MAX),
        };
        if floor <= timeout && !outpaced {
            return false;
        }
        *self = Self {
            floor,
            leaderless: Some(now),
            eased: None,
        };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_ms(sync: u64) -> ElectionTimeout {
        ElectionTimeout::of(Duration::from_millis(sync))
    }

    #[test]
    fn a_fast_disk_keeps_the_shortest_timeout_and_a_slow_disk_raises_it() {
        for sync in [0, 1, 30, 299, 300] {
            let election_timeout = of_ms(sync);
            assert_eq!(
                (election_timeout.min_ms(), election_timeout.max_ms()),
                (600, 700),
                "{sync}"
            );
            assert!(!election_timeout.is_stretched());
        }
        for (sync, min) in [
            (301, 1_204),
            (2_000, 8_000),
            (5_000, 20_000),
            (60_000, 20_000),
        ] {
            let election_timeout = of_ms(sync);
            assert_eq!(election_timeout.min_ms(), min, "{sync}");
            assert!(election_timeout.is_stretched());
            assert!(election_timeout.max_ms() > min, "the library wants a range");
        }
    }

    fn secs(secs: u64) -> Duration {
        Duration::from_secs(secs)
    }

    #[test]
    fn without_a_leader_the_floor_rises_to_the_longest_reported_timeout_and_then_doubles() {
        let mut floor = TimeoutFloor::default();
        let mut running = Elections {
            timeout: MIN,
            reported: secs(4),
            outpaced: false,
            needed: MIN,
        };
        assert!(
            !floor.update(secs(0), Lead::Wanted, running),
            "it has just begun"
        );
        assert!(!floor.update(secs(2), Lead::Wanted, running));
        assert!(floor.update(secs(3), Lead::Wanted, running));
        assert_eq!(floor.floor(), secs(4));
        running.timeout = secs(4);
        assert!(
            !floor.update(secs(14), Lead::Wanted, running),
            "three campaigns"
        );
        let mut now = secs(15);
        for doubled in [8, 16, 20] {
            assert!(floor.update(now, Lead::Wanted, running), "{doubled}");
            assert_eq!(floor.floor(), secs(doubled));
            running.timeout = secs(doubled);
            now += running.timeout * CAMPAIGNS;
        }
        assert!(
            !floor.update(now, Lead::Wanted, running),
            "the floor is at its maximum"
        );
        assert!(!floor.update(now, Lead::Other, running));
        assert_eq!(floor.floor(), Duration::ZERO, "another manager leads");
    }

    #[test]
    fn without_a_majority_the_floor_does_not_rise() {
        let mut floor = TimeoutFloor::default();
        let running = Elections {
            timeout: MIN,
            reported: Duration::ZERO,
            outpaced: false,
            needed: MIN,
        };
        for now in 0..60 {
            // Every three seconds, the majority is missing for one second. This restarts the wait,
            // so the timeout is never raised.
            let lead = [Lead::Other, Lead::Wanted, Lead::Wanted][now as usize % 3];
            assert!(!floor.update(secs(now), lead, running), "{now}");
        }
        // Only this manager's disk is slow. When the Raft instance restarts, it measures the disk
        // again and chooses a longer timeout. So `floor` does not need to rise.
        let outpaced = Elections {
            outpaced: true,
            ..running
        };
        assert!(!floor.update(secs(60), Lead::Other, outpaced));
        assert!(!floor.update(secs(61), Lead::Wanted, outpaced));
        assert!(floor.update(secs(64), Lead::Wanted, outpaced));
        assert_eq!(floor.floor(), Duration::ZERO);
        assert_eq!(
            of_ms(1).at_least(secs(60)),
            of_ms(60_000),
            "the floor has a maximum"
        );
        assert_eq!(of_ms(1_000).at_least(secs(1)), of_ms(1_000));
    }

    #[test]
    fn a_raised_timeout_falls_again_once_the_disk_has_been_fast_for_five_minutes() {
        let fast = Elections {
            timeout: secs(4),
            reported: Duration::ZERO,
            outpaced: false,
            needed: MIN,
        };
        let slow = Elections {
            needed: secs(3),
            ..fast
        };
        let mut floor = TimeoutFloor::default();
        let mut update = |now, lead, elections| floor.update(secs(now), lead, elections);
        for now in 0..1_000 {
            assert!(
                !update(now, Lead::Another, slow),
                "the disk needs this timeout"
            );
            assert!(!update(now, Lead::Other, fast), "this manager leads");
        }
        // The timeout is lowered only after the disk has been fast for five minutes. One slow sync
        // restarts this period.
        assert!(!update(1_000, Lead::Another, fast));
        assert!(!update(1_299, Lead::Another, fast));
        assert!(!update(1_300, Lead::Another, slow));
        assert!(!update(1_301, Lead::Another, fast));
        assert!(!update(1_600, Lead::Another, fast));
        assert!(update(1_601, Lead::Another, fast));
        assert!(!update(1_602, Lead::Another, fast), "once");
        let usual = Elections {
            timeout: MIN,
            ..fast
        };
        for now in 2_000..3_000 {
            assert!(
                !update(now, Lead::Another, usual),
                "a restart would gain nothing"
            );
        }
        assert_eq!(floor.floor(), Duration::ZERO);
    }

    #[test]
    fn a_disk_outgrows_the_timeout_only_if_it_becomes_slower_by_half() {
        let outgrown = |then, now| of_ms(then).is_outgrown(Duration::from_millis(now));
        assert!(outgrown(1, 301) && outgrown(1, 2_000) && outgrown(400, 900));
        for sync in [1, 300, 301, 2_000, 5_000, 60_000] {
            assert!(!outgrown(sync, sync), "{sync}");
            assert!(
                !outgrown(sync, sync / 3),
                "{sync}: a faster disk does no harm"
            );
        }
        // The disk has become almost twice as slow, but the timeout is still long enough. So the
        // group does not restart.
        assert!(!outgrown(2_000, 3_900));
        // The timeout already has its highest value, so a restart would change
        // nothing.
        assert!(!outgrown(6_000, 60_000));
    }
}
