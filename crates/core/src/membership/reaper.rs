//! Reaper: removes members from the member list some time after they failed or left.

use std::time::Duration;

use super::table::Table;
use crate::clock::{Mono, Now};
use crate::id::NodeId;
use crate::types::MemberState;

const INTERVAL: Duration = Duration::from_secs(60);
const FAILED_LISTED_MS: u64 = 24 * 3_600 * 1_000;
const LEFT_LISTED_MS: u64 = 3_600 * 1_000;
/// Maximum number of members in the member list whose state is *failed* or *left*.
const GONE_MAX: usize = 4_096;

/// The timer for the periodic search for members to remove.
#[derive(Debug)]
pub(super) struct Reaper {
    next: Mono,
}

impl Reaper {
    pub(super) fn new(now: Mono) -> Self {
        Self {
            next: now + INTERVAL,
        }
    }

    pub(super) fn deadline(&self) -> Mono {
        self.next
    }

    /// Whether it is time to search for members to remove. If so, schedules the next search.
    pub(super) fn is_due(&mut self, now: Mono) -> bool {
        let due = now >= self.next;
        if due {
            self.next = now + INTERVAL;
        }
        due
    }
}

/// Returns the members that failed or left long ago, so that the caller can remove them. If more
/// than `GONE_MAX` members have failed or left, also returns the members that have been gone
/// longest.
pub(super) fn overdue(now: Now, table: &Table) -> Vec<NodeId> {
    let mut gone: Vec<(u64, NodeId, MemberState)> = table
        .gone()
        .filter(|entry| entry.info.id != table.me())
        .map(|entry| (entry.since_ms, entry.info.id, entry.state))
        .collect();
    gone.sort_unstable();
    let surplus = gone.len().saturating_sub(GONE_MAX);
    let gone = gone.into_iter().enumerate();
    let overdue = gone.filter(|(place, (since_ms, _, state))| {
        let listed_ms = match state {
            MemberState::Left => LEFT_LISTED_MS,
            _ => FAILED_LISTED_MS,
        };
        // A time in the future comes from a clock that has been set since.
        *place < surplus || now.wall_ms.abs_diff(*since_ms) > listed_ms
    });
    overdue.map(|(_, (_, id, _))| id).collect()
}
