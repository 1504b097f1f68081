//! Clocks: tracks the wall clocks of other nodes, to find out which clock is wrong.
//!
//! The version of a write contains a timestamp from the clock of the writing node. If that clock is
//! an hour ahead, the write wins against all other writes for an hour. To detect such a clock, each
//! node computes the median of all clocks, including its own. One wrong clock does not change the
//! median. If there are only two clocks and they differ, the node cannot know which clock is right.
//! The node then uses the earlier time, because a slow clock does less harm than a fast clock.
//!
//! The peers' clocks are stored as offsets from our monotonic clock. So a change of our wall clock
//! does not affect these offsets.
//!
//! A peer's clock is used only if the peer is a live member and has sent its time in answer to our
//! own probe. Without this rule, anybody with the cluster key could move the median by sending
//! times under many ids. A clock is used for [`AGE_MAX`] after the peer's last answer.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clock::{Mono, Now};
use crate::id::NodeId;

/// Maximum number of peers whose clocks are stored. More clocks would not improve the
/// median.
const CLOCKS_MAX: usize = 256;
/// How long a reading of a peer's clock stays valid. This node learns the time of one peer every 8
/// s. So in a large cluster, this node stores the clocks of about 75 peers.
const AGE_MAX: Duration = Duration::from_secs(600);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Clocks {
    told: BTreeMap<NodeId, Told>,
    /// The offsets of the peers' wall clocks from our monotonic clock, in ms, in ascending order.
    sorted: Vec<i64>,
    /// The time at which the oldest clock reading expires.
    ages_at: Option<Mono>,
}

#[derive(Debug)]
struct Told {
    /// The member's wall clock minus our monotonic clock, in ms.
    offset: i64,
    at: Mono,
}

impl Clocks {
    /// Records the wall clock that a live member has sent in answer to our probe.
    pub(crate) fn heard(&mut self, now: Now, from: NodeId, wall_ms: u64) {
        if self.told.len() >= CLOCKS_MAX && !self.told.contains_key(&from) {
            let oldest = self.told.iter().min_by_key(|(_, told)| told.at);
            if let Some(oldest) = oldest.map(|(id, _)| *id) {
                self.told.remove(&oldest);
            }
        }
        let offset = signed(wall_ms).saturating_sub(mono_ms(now.mono));
        let at = now.mono;
        self.told.insert(from, Told { offset, at });
        self.judge();
    }

    /// Forgets the clock of a member. Called when the member is gone or has restarted.
    pub(crate) fn forget(&mut self, id: NodeId) {
        if self.told.remove(&id).is_some() {
            self.judge();
        }
    }

    /// Forgets the clocks of peers that have not sent their time for `AGE_MAX`.
    pub(crate) fn tend(&mut self, now: Mono) {
        if self.ages_at.is_some_and(|at| at <= now) {
            self.told.retain(|_, told| now < told.at + AGE_MAX);
            self.judge();
        }
    }

    /// Returns `true` if this node has no clock reading from any peer.
    pub(crate) fn is_empty(&self) -> bool {
        self.told.is_empty()
    }

    /// Returns the median of all clocks, including our own. For an even number of clocks,
    /// this is the lower of the two middle values. Returns `None` if no peer has sent its
    /// time yet.
    pub(crate) fn median_ms(&self, now: Now) -> Option<u64> {
        let own = signed(now.wall_ms).saturating_sub(mono_ms(now.mono));
        let below = self.sorted.partition_point(|offset| *offset < own);
        let middle = self.sorted.len() / 2;
        let median = match middle.cmp(&below) {
            std::cmp::Ordering::Less => self.sorted.get(middle)?,
            std::cmp::Ordering::Equal if self.sorted.is_empty() => return None,
            std::cmp::Ordering::Equal => &own,
            std::cmp::Ordering::Greater => self.sorted.get(middle - 1)?,
        };
        Some(median.saturating_add(mono_ms(now.mono)).max(0) as u64)
    }

    /// Whether the clock of some peer differs from ours by at most `most_ms`.
    pub(crate) fn confirms(&self, now: Now, most_ms: u64) -> bool {
        let own = signed(now.wall_ms).saturating_sub(mono_ms(now.mono));
        self.sorted.iter().any(|it| it.abs_diff(own) <= most_ms)
    }

    fn judge(&mut self) {
        self.sorted = self.told.values().map(|told| told.offset).collect();
        self.sorted.sort_unstable();
        let first = self.told.values().map(|told| told.at).min();
        self.ages_at = first.map(|at| at + AGE_MAX);
    }
}

fn signed(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX)
}

fn mono_ms(mono: Mono) -> i64 {
    i64::try_from(mono.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(mono_s: u64, wall_ms: u64) -> Now {
        Now {
            mono: Mono::from_secs(mono_s),
            wall_ms,
        }
    }

    #[test]
    fn one_wrong_clock_does_not_move_the_median() {
        let mut clocks = Clocks::default();
        assert_eq!(clocks.median_ms(at(1, 7)), None);
        clocks.heard(at(1, 0), NodeId(1), 101_000);
        clocks.heard(at(2, 0), NodeId(2), 102_010);
        for own in [0, 103_010, 999_999] {
            let median = clocks.median_ms(at(3, own)).unwrap_or_default();
            assert!((103_000..=103_010).contains(&median), "{own}: {median}");
        }
        clocks.heard(at(2, 0), NodeId(3), u64::MAX);
        assert_eq!(clocks.median_ms(at(3, 103_005)), Some(103_005));
        clocks.forget(NodeId(3));
        clocks.heard(at(3, 0), NodeId(1), 0);
        assert_eq!(clocks.median_ms(at(3, 103_011)), Some(103_010));
    }

    #[test]
    fn a_clock_that_was_told_too_long_ago_does_not_count() {
        let mut clocks = Clocks::default();
        clocks.heard(at(1, 0), NodeId(1), 5_000);
        clocks.heard(at(400, 0), NodeId(2), 500_000);
        clocks.tend(Mono::from_secs(600));
        assert_eq!(clocks.median_ms(at(600, 900_000)), Some(700_000));
        clocks.heard(at(600, 0), NodeId(1), 5_000);
        clocks.tend(Mono::from_secs(1_001));
        assert_eq!(clocks.median_ms(at(1_001, 900_000)), Some(406_000));
        clocks.tend(Mono::from_secs(1_200));
        assert_eq!(clocks.median_ms(at(1_200, 900_000)), None);
    }

    #[test]
    fn of_many_clocks_the_latest_are_remembered() {
        let mut clocks = Clocks::default();
        for n in 0..1_000 {
            clocks.heard(at(n, 0), NodeId(u128::from(n)), 1_000 * n + n);
        }
        assert_eq!(clocks.told.len(), CLOCKS_MAX);
        let median = clocks.median_ms(at(1_000, 0)).unwrap_or_default();
        assert!(median >= 1_000_000 + 744, "{median}");
    }

    #[test]
    fn of_two_clocks_the_one_behind_is_believed() {
        let mut clocks = Clocks::default();
        clocks.heard(at(1, 0), NodeId(1), 5_000);
        assert_eq!(clocks.median_ms(at(1, 9_000)), Some(5_000));
        assert_eq!(clocks.median_ms(at(1, 3_000)), Some(3_000));
    }
}
