//! Clock gate: decides what time it is, and which timestamps are acceptable.
//!
//! The hybrid clock orders writes and events. A node refuses a timestamp that is too far
//! ahead of its own clock and of its peers' clocks. Otherwise a write with this timestamp
//! would win against all other writes until the clocks reach the timestamp. For
//! irreversible decisions, the node uses the median of all clocks.

use std::time::Duration;

use super::clocks::Clocks;
use super::steady::{Jump, Steady};
use crate::clock::{HybridClock, Mono, Now, Timestamp};
use crate::entry::Version;
use crate::id::NodeId;

/// How long a restarted node suspends the expiry of entries while it waits for a peer to
/// send its time.
const DOUBT: Duration = Duration::from_secs(60);
/// Maximum number of members that this node asks for their time when it first meets them.
const ASK_TIME_MAX: usize = 3;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct ClockGate {
    me: NodeId,
    /// How far a clock may be ahead of the median of all clocks.
    ahead_max: Duration,
    clock: HybridClock,
    clocks: Clocks,
    /// Detects jumps of the clock that is used for the expiry of entries.
    steady: Steady,
    /// The time until which the expiry of loaded and received entries is suspended, because
    /// our own clock may be wrong. The suspension ends early if a peer sends its time.
    doubt_until: Option<Mono>,
    /// The latest timestamp of this node's own writes that were loaded from the data
    /// directory. Writes of this run have later timestamps.
    loaded: Timestamp,
    started: Mono,
    /// Number of members that this node has asked for their time when it first met them.
    asked: usize,
}

impl ClockGate {
    pub(super) fn new(now: Mono, me: NodeId, ahead_max: Duration) -> Self {
        Self {
            me,
            ahead_max,
            clock: HybridClock::default(),
            clocks: Clocks::default(),
            steady: Steady::default(),
            doubt_until: None,
            loaded: Timestamp::default(),
            started: now,
            asked: 0,
        }
    }

    // --- getters ---

    /// Milliseconds of the hybrid clock.
    pub(crate) fn ms(&self, now: Now) -> u64 {
        self.clock.ms(now)
    }

    /// How long this node has been running.
    pub(crate) fn uptime(&self, now: Mono) -> Duration {
        now.saturating_sub(self.started)
    }

    /// Whether no peer has sent its time yet.
    pub(crate) fn is_alone(&self) -> bool {
        self.clocks.is_empty()
    }

    /// Returns the median of all clocks, or `None` if no peer has sent its time yet.
    pub(crate) fn median_ms(&self, now: Now) -> Option<u64> {
        self.clocks.median_ms(now)
    }

    /// How far a clock may be ahead of the median of all clocks.
    pub(crate) fn ahead_max(&self) -> Duration {
        self.ahead_max
    }

    /// How far this node's clock is ahead of the median of all clocks.
    pub(super) fn ahead(&self, now: Now) -> Option<Duration> {
        let median_ms = self.clocks.median_ms(now)?;
        let ahead_ms = now.wall_ms.checked_sub(median_ms)?;
        Some(Duration::from_millis(ahead_ms)).filter(|ahead| !ahead.is_zero())
    }

    /// The same as [`Self::ahead`], but returns `None` unless the difference exceeds
    /// `ahead_max`. With such a difference, this node must not create timestamps.
    pub(crate) fn too_far_ahead(&self, now: Now) -> Option<Duration> {
        self.ahead(now).filter(|ahead| *ahead > self.ahead_max)
    }

    /// Whether a timestamp is too far ahead of both our clock and the median of all
    /// clocks. A node with a correct clock never creates such a timestamp.
    pub(crate) fn is_ahead(&self, now: Now, timestamp: Timestamp) -> bool {
        timestamp.ms() > self.bound_ms(now)
    }

    /// The latest acceptable time of a timestamp, in ms since the Unix epoch.
    pub(super) fn bound_ms(&self, now: Now) -> u64 {
        let median_ms = self.clocks.median_ms(now).unwrap_or(0);
        now.wall_ms
            .max(median_ms)
            .saturating_add(self.ahead_max_ms())
    }

    /// The current time in ms, for irreversible decisions. This time is at most `ahead_max` ahead
    /// of the median of all clocks. Without this limit, a jump of our own clock could make this
    /// node drop a month of tombstones, or stop exchanging entries with all other nodes.
    pub(super) fn sober_ms(&self, now: Now) -> u64 {
        let median_ms = self.clocks.median_ms(now);
        let bound_ms = median_ms.map_or(u64::MAX, |ms| ms.saturating_add(self.ahead_max_ms()));
        self.clock.ms(now).min(bound_ms)
    }

    /// Returns the time that decides when entries expire. If the clock has jumped
    /// forward, the result does not include the jump until [`Self::jumped`] has handled
    /// it.
    pub(super) fn life_ms(&self, now: Now) -> u64 {
        let (at_ms, most_ms) = (self.sober_ms(now), self.jump_ms());
        self.steady.bound(now.mono, at_ms, most_ms)
    }

    /// The same as [`Self::life_ms`], for one entry. Returns 0 while the expiry of this
    /// entry is suspended.
    pub(super) fn life_ms_of(&self, now: Now, version: Version) -> u64 {
        let Version { timestamp, origin } = version;
        let of_this_run = origin == self.me && timestamp > self.loaded;
        let doubted = !of_this_run && self.doubts(now).is_some();
        if doubted { 0 } else { self.life_ms(now) }
    }

    /// Returns the time for expiry processing, in ms. If a value has expired before this
    /// time, it is replaced by an expiry marker (a stub). Returns 0 while the expiry of
    /// loaded entries is suspended.
    pub(super) fn running_out_ms(&self, now: Now) -> u64 {
        match self.doubts(now) {
            Some(_) => 0,
            None => self.life_ms(now),
        }
    }

    /// If expiry is suspended because our clock may be wrong, returns the time until
    /// which it is suspended.
    pub(super) fn doubts(&self, now: Now) -> Option<Mono> {
        let until = self.doubt_until.filter(|until| now.mono < *until);
        until.filter(|_| self.clocks.median_ms(now).is_none())
    }

    /// A reading of the monotonic clock, and the wall time in ms at that moment. The
    /// caller persists this pair.
    pub(super) fn reckoning(&self) -> Option<(Mono, u64)> {
        self.steady.reckoning()
    }

    // --- inputs ---

    /// Returns a timestamp that is higher than all timestamps that this node has created
    /// or received.
    pub(crate) fn tick(&mut self, now: Now) -> Timestamp {
        self.clock.tick(now)
    }

    /// Returns a version that is higher than all versions that this node has created or
    /// received.
    pub(super) fn next_version(&mut self, now: Now) -> Version {
        Version {
            timestamp: self.clock.tick(now),
            origin: self.me,
        }
    }

    /// Whether the next write of this node will certainly get a timestamp that is higher than
    /// `timestamp`.
    pub(super) fn has_reached(&self, timestamp: Timestamp) -> bool {
        self.clock.has_reached(timestamp)
    }

    /// Advances the hybrid clock to a timestamp that was received and accepted.
    pub(crate) fn resume(&mut self, now: Now, timestamp: Timestamp) {
        self.clock.resume(now, timestamp);
    }

    /// Records the wall clock that a live member has sent in answer to our probe.
    pub(crate) fn handle_clock(&mut self, now: Now, from: NodeId, wall_ms: u64) {
        self.clocks.heard(now, from, wall_ms);
    }

    /// Forgets the clock of a member. Called when the member is gone or has restarted.
    pub(crate) fn forget(&mut self, id: NodeId) {
        self.clocks.forget(id);
    }

    /// Forgets the clocks of peers that have not sent their time for too long.
    pub(crate) fn on_time(&mut self, now: Mono) {
        self.clocks.tend(now);
    }

    /// Called at the first contact with a member. Returns `true` if this node should ask
    /// the member for the time now. Only the first few members are asked, and only until
    /// one of them has sent its time.
    pub(crate) fn asks(&mut self, id: NodeId) -> bool {
        let asks = self.clocks.is_empty() && self.asked < ASK_TIME_MAX && id != self.me;
        self.asked += usize::from(asks);
        asks
    }

    /// Resets the hybrid clock to the wall clock, if the hybrid clock is too far ahead
    /// and the wall clock is correct. After a reset, returns the latest acceptable time
    /// in ms. If this node has given a later timestamp to any data, that data needs a new
    /// timestamp.
    pub(crate) fn rewind(&mut self, now: Now) -> Option<u64> {
        let bound_ms = self.bound_ms(now);
        if self.clock.ms(now) <= bound_ms {
            return None;
        }
        // Without the time of a peer, this node cannot know whether its hybrid clock or its
        // wall clock is wrong. So in that case, do not reset the hybrid clock.
        let median_ms = self.clocks.median_ms(now)?;
        if now.wall_ms.abs_diff(median_ms) > self.ahead_max_ms() {
            return None;
        }
        self.clock.rewind(now);
        Some(bound_ms)
    }

    /// Returns the jump if the expiry clock has jumped since the last call. The expiry
    /// clock decides when entries expire.
    pub(super) fn jumped(&mut self, now: Now) -> Option<Jump> {
        let (at_ms, most_ms) = (self.sober_ms(now), self.jump_ms());
        self.steady.jumped(now.mono, at_ms, most_ms)
    }

    /// Records `last`, the latest timestamp of this node's own writes in the data
    /// directory.
    pub(super) fn loaded(&mut self, last: Timestamp) {
        self.loaded = last;
    }

    /// Sets the current time to the known value `ms`, even if the clocks show a different
    /// time.
    pub(super) fn reckoned(&mut self, now: Mono, ms: u64) {
        self.steady = Steady::reckoned(now, ms);
    }

    /// Suspends the expiry of loaded entries for `DOUBT`. Called after loading, because our clock
    /// may be wrong and no peer has sent its time yet.
    pub(super) fn doubt(&mut self, now: Mono) {
        self.doubt_until = Some(now + DOUBT);
        self.steady = Steady::default();
    }

    /// Suspends the expiry of entries from other nodes until `DOUBT` after the start of this node.
    /// Called when such an entry arrives.
    pub(super) fn doubt_foreign(&mut self) {
        self.doubt_until.get_or_insert(self.started + DOUBT);
    }

    // --- helpers ---

    fn ahead_max_ms(&self) -> u64 {
        self.ahead_max.as_millis() as u64
    }

    /// The largest clock change, in ms, that does not count as a jump. It is half of `ahead_max`,
    /// so that a backward change and a forward change together stay within `ahead_max`.
    fn jump_ms(&self) -> u64 {
        self.ahead_max_ms() / 2
    }
}
