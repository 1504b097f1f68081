//! Batching: decides how long a rumor waits, so that several rumors share a packet.
//!
//! Receiving a packet takes more CPU time than processing its rumors. The wait depends on the
//! situation:
//!
//! - A *storm* is many rumors of any kind. All rumors wait a short time.
//! - A *wave* is many arrivals, one after another. (An *arrival* is the first rumor of a
//!   node that has just started.) The larger the cluster is, the longer arrivals wait.
//! - In a *mass start*, hundreds of nodes start each second. A mass start is not treated as a wave,
//!   because packets fill up without a long wait. A long wait would have no benefit, and would
//!   delay the members that start last.

use std::collections::VecDeque;
use std::time::Duration;

use crate::clock::{Mono, Now};
use crate::id::Incarnation;

/// The threshold for batching. A *storm* is this many rumors within [`STORM_SPAN`]. A
/// *wave* is this many arrivals (first rumors of new nodes) within [`WAVE_SPAN`].
const MANY: usize = 8;
const STORM_SPAN: Duration = Duration::from_millis(100);
const WAVE_SPAN: Duration = Duration::from_secs(1);
/// The divisor that scales the batching delay with the size of the cluster. When many nodes join
/// one after another, arrival rumors are delayed by `batch * (members / MEMBERS_FOR_BATCH)`, up to
/// a limit.
const MEMBERS_FOR_BATCH: usize = 40;
pub(super) const BATCHES_MAX: usize = 15;
/// While many nodes join, a new node can need a long time to process the whole member list. To
/// estimate that time, multiply the batching delay of arrivals (first rumors of new nodes) by this
/// factor.
const BUSY_WAITS: u32 = 32;
/// A mass start begins when this many nodes start within [`MASS_SPAN`]. It then lasts for another
/// `MASS_SPAN`.
const MASS_STARTS: usize = 512;
const MASS_SPAN: Duration = Duration::from_secs(2);

/// Records when the latest rumors arrived, and how many nodes have started recently.
#[derive(Debug)]
pub(super) struct Batching {
    /// How long a rumor is delayed when there are many rumors in a short time (a storm).
    batch: Duration,
    rumors: VecDeque<Mono>,
    arrivals: VecDeque<Mono>,
    /// Number of new members since `starts_since`. A member counts only if this node
    /// learned of the member shortly after the member's start.
    starts: usize,
    starts_since: Mono,
    mass_start_until: Mono,
    /// The last time that this node delayed an arrival during a wave, and the length of that delay.
    /// See the module documentation for these terms.
    last_wave: (Mono, Duration),
}

impl Batching {
    pub(super) fn new(batch: Duration) -> Self {
        Self {
            batch,
            rumors: VecDeque::new(),
            arrivals: VecDeque::new(),
            starts: 0,
            starts_since: Mono::ZERO,
            mass_start_until: Mono::ZERO,
            last_wave: (Mono::ZERO, Duration::ZERO),
        }
    }

    /// Returns the batching delay for arrivals (the first rumors of new nodes). The delay applies
    /// only during a wave, in which many nodes join one after another. Returns `None` if there is
    /// no wave, or if the last arrival is older than twice this delay.
    pub(super) fn wave(&self, now: Mono, members: usize) -> Option<Duration> {
        let wait = self.batch * BATCHES_MAX.min(members / MEMBERS_FOR_BATCH) as u32;
        let last = self.arrivals.back();
        let goes_on = last.is_some_and(|last| now < *last + wait * 2);
        let is_wave = are_many(&self.arrivals, now, WAVE_SPAN) && now >= self.mass_start_until;
        (goes_on && is_wave).then_some(wait)
    }

    /// Whether nodes are now starting at a medium rate: from about eight to about 250 nodes per
    /// second. This method counts the first rumors of new nodes (arrivals). If this node is new
    /// itself, it has received few arrivals. So the method also counts the members that have
    /// started recently according to their records.
    pub(super) fn many_start(&self, now: Mono) -> bool {
        let many_named = self.starts >= MANY && now < self.starts_since + WAVE_SPAN;
        (many_named || are_many(&self.arrivals, now, WAVE_SPAN)) && now >= self.mass_start_until
    }

    /// Whether at least a few nodes have started recently. The threshold is half the threshold of
    /// `many_start`. If this method returns `true`, `many_start` might return `true` on another
    /// node that has seen more starts.
    pub(super) fn several_start(&self, now: Mono) -> bool {
        let named = self.starts * usize::from(now < self.starts_since + MASS_SPAN);
        let arrived = self.arrivals.iter().filter(|at| now < **at + MASS_SPAN);
        named + arrived.count() >= MANY / 2
    }

    /// How long a node that has just started might be too busy to answer. The result is above zero
    /// only if many nodes have recently joined one after another.
    pub(super) fn busy_start(&self, now: Mono) -> Duration {
        let (at, wait) = self.last_wave;
        let busy = wait * BUSY_WAITS;
        busy * u32::from(now < at + busy)
    }

    /// Counts a new rumor, and returns how long to delay it. `arrives` is true if the rumor is an
    /// arrival (the first rumor of a new node).
    pub(super) fn wait(&mut self, now: Mono, arrives: bool, members: usize) -> Duration {
        note(&mut self.rumors, now);
        let in_storm = self.batch * u32::from(are_many(&self.rumors, now, STORM_SPAN));
        if !arrives {
            return in_storm;
        }
        note(&mut self.arrivals, now);
        let wave = self.wave(now, members);
        if let Some(wait) = wave {
            self.last_wave = (now, wait);
        }
        wave.unwrap_or(in_storm)
    }

    /// Counts a new member if the member has started recently. The start time is read from
    /// `incarnation`. If the member's clock differs from ours, this method can miss a recent start.
    /// The only effect is that joining takes longer when many nodes start at once.
    pub(super) fn appeared(&mut self, now: Now, incarnation: Incarnation) {
        if !incarnation.is_within(MASS_SPAN, now.wall_ms) {
            return;
        }
        if now.mono >= self.starts_since + MASS_SPAN || self.starts == 0 {
            (self.starts_since, self.starts) = (now.mono, 0);
        }
        self.starts += 1;
        if self.starts >= MASS_STARTS {
            self.mass_start_until = now.mono + MASS_SPAN;
        }
    }
}

/// Records the time of a rumor, and keeps only the latest `MANY` times.
fn note(latest: &mut VecDeque<Mono>, now: Mono) {
    latest.push_back(now);
    if latest.len() > MANY {
        latest.pop_front();
    }
}

/// Whether `latest` contains [`MANY`] timestamps that are all less than `span` old.
fn are_many(latest: &VecDeque<Mono>, now: Mono, span: Duration) -> bool {
    let first = latest.front().filter(|_| latest.len() == MANY);
    first.is_some_and(|first| now.saturating_sub(*first) < span)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BATCH: Duration = Duration::from_millis(20);
    const NOW: Now = Now {
        mono: Mono::from_secs(100),
        wall_ms: 1_000_000,
    };

    /// Adds 600 members that started `age_ms` ago. After the time `later`, simulates many nodes
    /// that join one after another. Returns the batching delay for the first rumor of such a node.
    fn wait_after(age_ms: u64, later: Duration) -> Duration {
        let mut batching = Batching::new(BATCH);
        for _ in 0..600 {
            batching.appeared(NOW, Incarnation(NOW.wall_ms - age_ms));
        }
        for _ in 0..MANY {
            batching.wait(NOW.mono + later, true, 600);
        }
        batching.wait(NOW.mono + later, true, 600)
    }

    #[test]
    fn arrivals_wait_only_a_short_time_during_a_mass_start() {
        assert_eq!(wait_after(500, Duration::ZERO), BATCH);
        assert_eq!(wait_after(500, MASS_SPAN), BATCH * 15);
    }

    #[test]
    fn a_newcomer_that_learns_of_many_old_members_sees_no_mass_start() {
        assert_eq!(wait_after(5_000, Duration::ZERO), BATCH * 15);
    }
}
