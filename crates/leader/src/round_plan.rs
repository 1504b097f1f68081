//! Round plan: when the writes that the leader holds go into its log.
//!
//! A *round* is a set of records that each manager syncs together. It costs as much as ten puts,
//! however few it has. So the leader holds the writes that arrive during a round for the next one.
//!
//! - A write that finds no round under way begins one at once.
//! - On a long link, a round mostly waits for the network. The next one does not wait for its end.
//! - On a slow disk, the clients that a round has answered would just miss the next one, and each
//!   write would take two syncs. So the next round waits a quarter of a sync for them, if they are
//!   few enough to be back by then.

use std::time::Duration;

use tokio::time::Instant;

use crate::room::ROOM_MIN;

/// With quick disks, a round under way holds up the next one for at most this long.
const HOLD_MAX: Duration = Duration::from_millis(2);
/// With a quicker sync, the next round waits for no client. Timers are too coarse for that.
const SLOW_SYNC: Duration = Duration::from_millis(3);
/// About what the nodes and a client need to pass an answer on, and bring the next write.
const RETURN: Duration = Duration::from_micros(100);
/// One stalled sync says nothing about the next, so a longer one counts as this.
const SYNC_MAX: Duration = Duration::from_millis(100);
/// A round with this cost gains nothing by growing, and the followers can begin to receive it.
const COST_MAX: u64 = ROOM_MIN;

#[derive(Debug, Default)]
pub(crate) struct RoundPlan {
    held: usize,
    cost: u64,
    is_urgent: bool,
    under_way: usize,
    /// The held writes wait until then, unless the last round ends, or the expected ones arrive.
    until: Option<Instant>,
    /// How many writes are held when the clients of the last round are back.
    expected: usize,
}

/// Whether a write may be held.
#[derive(Clone, Copy)]
pub(crate) enum Haste {
    /// It takes the held writes along, so no write overtakes another.
    Urgent,
    Normal {
        cost: u64,
    },
}

/// When the next round begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// No write is held.
    Never,
    At(Instant),
    Now,
}

impl RoundPlan {
    pub(crate) fn next(&self, now: Instant) -> Next {
        let is_complete = self.under_way == 0 && self.held >= self.expected;
        match self.until {
            _ if self.held == 0 => Next::Never,
            _ if self.is_urgent || is_complete || self.cost >= COST_MAX => Next::Now,
            Some(until) if until > now => Next::At(until),
            _ => Next::Now,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.held + self.under_way == 0
    }

    pub(crate) fn hold(&mut self, haste: Haste) {
        self.held += 1;
        match haste {
            Haste::Urgent => self.is_urgent = true,
            Haste::Normal { cost } => self.cost += cost,
        }
    }

    /// All held writes go into the log. `sync` is the time of the leader's last sync.
    pub(crate) fn begin(&mut self, now: Instant, sync: Duration) {
        *self = Self {
            under_way: self.under_way + 1,
            until: Some(now + HOLD_MAX + 2 * sync.min(SYNC_MAX)),
            ..Self::default()
        };
    }

    pub(crate) fn end(&mut self, now: Instant, sync: Duration, writes: usize) {
        self.under_way -= 1;
        if self.under_way == 0 {
            self.expected = self.held + writes;
            let wait = sync.min(SYNC_MAX) / 4;
            let is_worthwhile = sync >= SLOW_SYNC && RETURN * writes as u32 <= wait;
            self.until = is_worthwhile.then(|| now + wait);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const SMALL: Haste = Haste::Normal { cost: 1 };

    /// A round is under way, and holds up one write.
    fn holding(now: Instant, sync: Duration) -> RoundPlan {
        let mut plan = RoundPlan::default();
        plan.hold(SMALL);
        assert_eq!(plan.next(now), Next::Now, "a lone write never waits");
        plan.begin(now, sync);
        assert_eq!(plan.next(now), Next::Never);
        plan.hold(SMALL);
        plan
    }

    #[test]
    fn a_write_waits_for_the_end_of_a_round_but_not_for_a_long_link() {
        let now = Instant::now();
        let mut plan = holding(now, MS);
        assert_eq!(plan.next(now), Next::At(now + 4 * MS));
        assert_eq!(plan.next(now + 4 * MS), Next::Now);
        plan.end(now + MS, MS, 1);
        assert_eq!(plan.next(now + MS), Next::Now);
    }

    #[test]
    fn an_urgent_or_large_write_ends_the_wait() {
        for haste in [Haste::Urgent, Haste::Normal { cost: COST_MAX }] {
            let now = Instant::now();
            let mut plan = holding(now, 50 * MS);
            plan.hold(haste);
            assert_eq!(plan.next(now), Next::Now);
        }
    }

    #[test]
    fn on_a_slow_disk_the_next_round_waits_a_little_for_the_clients_of_the_last() {
        let (now, sync) = (Instant::now(), 8 * MS);
        let mut plan = holding(now, sync);
        plan.end(now + sync, sync, 2);
        plan.hold(SMALL);
        assert_eq!(plan.next(now + sync), Next::At(now + 10 * MS));
        assert_eq!(plan.next(now + 10 * MS), Next::Now);
        plan.hold(SMALL);
        assert_eq!(plan.next(now + sync), Next::Now);
    }

    #[test]
    fn the_next_round_does_not_wait_for_more_clients_than_can_return_in_time() {
        let (now, sync) = (Instant::now(), 8 * MS);
        let mut plan = holding(now, sync);
        plan.end(now + sync, sync, 32);
        assert_eq!(plan.next(now + sync), Next::Now);
    }

    #[test]
    fn one_stalled_sync_does_not_hold_up_the_next_round_for_long() {
        let now = Instant::now();
        let mut plan = holding(now, MS);
        plan.end(now, 4_000 * MS, 1);
        assert_eq!(plan.next(now + 25 * MS), Next::Now);
    }

    #[test]
    fn a_single_client_waits_for_nobody_on_a_slow_disk() {
        let (now, sync, mut plan) = (Instant::now(), 8 * MS, RoundPlan::default());
        for _ in 0..3 {
            plan.hold(SMALL);
            assert_eq!(plan.next(now), Next::Now);
            plan.begin(now, sync);
            plan.end(now, sync, 1);
        }
    }
}
