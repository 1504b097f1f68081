//! Retired: remembers the members that have left, so that old rumors do not bring them back.
//!
//! If a member leaves during a network partition, the nodes on the other side continue to consider
//! the member alive. So when a member leaves, each node stores its id and incarnation for 7 days.
//! The node refuses reports that the member is alive in this incarnation. It accepts a higher
//! incarnation, and one that [corrects] it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::ahead::corrects;
use crate::clock::{Mono, Now};
use crate::id::{Incarnation, NodeId};
use crate::wire::Subject;

const KEEP_LEFT: Duration = Duration::from_secs(7 * 24 * 3_600);
const LEFT_MAX: usize = 10_000;

/// Members that have left.
#[derive(Debug, Default)]
pub(crate) struct Retired {
    left: BTreeMap<NodeId, (Incarnation, Mono)>,
    by_age: BTreeSet<(Mono, NodeId)>,
}

impl Retired {
    /// Records that a member has left. Also drops expired records. If the list is full, drops the
    /// oldest records.
    pub(crate) fn left(&mut self, time: Now, subject: Subject) {
        let now = time.mono;
        if let Some((incarnation, at)) = self.left.insert(subject.id, (subject.incarnation, now)) {
            self.by_age.remove(&(at, subject.id));
            if incarnation > subject.incarnation
                && !corrects(time, subject.incarnation, incarnation)
            {
                self.left.insert(subject.id, (incarnation, now));
            }
        }
        self.by_age.insert((now, subject.id));
        while let Some((at, id)) = self.by_age.first().copied() {
            if self.left.len() <= LEFT_MAX && now.saturating_sub(at) <= KEEP_LEFT {
                break;
            }
            self.by_age.remove(&(at, id));
            self.left.remove(&id);
        }
    }

    /// Whether the member has left in this incarnation.
    pub(crate) fn has_left(&self, now: Now, subject: Subject) -> bool {
        self.left.get(&subject.id).is_some_and(|(incarnation, at)| {
            subject.incarnation <= *incarnation
                && !corrects(now, subject.incarnation, *incarnation)
                && now.mono.saturating_sub(*at) <= KEEP_LEFT
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(mono: Mono) -> Now {
        Now { mono, wall_ms: 0 }
    }

    fn life(id: u128, incarnation: u64) -> Subject {
        Subject {
            id: NodeId(id),
            incarnation: Incarnation(incarnation),
        }
    }

    #[test]
    fn who_left_stays_left_but_may_start_a_new_life() {
        let mut retired = Retired::default();
        retired.left(at(Mono::ZERO), life(1, 5));
        assert!(retired.has_left(at(Mono::from_secs(60)), life(1, 5)));
        assert!(retired.has_left(at(Mono::from_secs(60)), life(1, 4)));
        assert!(!retired.has_left(at(Mono::from_secs(60)), life(1, 6)));
        assert!(!retired.has_left(at(KEEP_LEFT + Mono::from_secs(1)), life(1, 5)));
    }

    #[test]
    fn an_older_goodbye_does_not_hide_a_newer_one() {
        let mut retired = Retired::default();
        retired.left(at(Mono::ZERO), life(1, 5));
        retired.left(at(Mono::from_secs(1)), life(1, 3));
        assert!(retired.has_left(at(Mono::from_secs(2)), life(1, 5)));
    }

    #[test]
    fn a_goodbye_from_the_future_keeps_nobody_out_and_hides_no_later_one() {
        let (mut retired, now) = (Retired::default(), at(Mono::ZERO));
        retired.left(now, life(1, 1 << 40));
        assert!(!retired.has_left(now, life(1, 5)));
        retired.left(now, life(1, 5));
        assert!(retired.has_left(now, life(1, 5)));
    }

    #[test]
    fn memory_is_bounded() {
        let mut retired = Retired::default();
        for id in 0..LEFT_MAX as u128 + 50 {
            retired.left(at(Mono::from_millis(id as u64)), life(id, 1));
        }
        assert_eq!(retired.left.len(), LEFT_MAX);
        assert_eq!(retired.by_age.len(), LEFT_MAX);
        assert!(
            !retired.has_left(at(Mono::from_secs(20)), life(0, 1)),
            "the oldest went"
        );
    }
}
