//! Clock gate: decides what time it is, and which timestamps are acceptable.
//!
//! Timestamps from the hybrid logical clock define the order of writes and events. A node refuses a
//! timestamp that is too far ahead of its own clock and of its peers' clocks. If the node accepted
//! such a timestamp, that write would override all other writes until the clocks reach the
//! timestamp. Some decisions cannot be undone, such as dropping an old tombstone. For these
//! decisions, the node does not use a time that is far ahead of the median of all clocks.

use std::time::Duration;

use super::clocks::Clocks;
use super::steady::{Jump, Steady};
use crate::clock::{HybridClock, Mono, Now, Timestamp};
use crate::entry::Version;
use crate::id::NodeId;

/// How long a restarted node suspends the expiry of entries while it waits for a peer to
/// send its time.
const DOUBT: Duration = Duration::from_secs(60);
/// When this node first meets a member, it can ask the member for the time. It asks at most this
/// many members.
const ASK_TIME_MAX: usize = 3;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct ClockGate {
    me: NodeId,
    /// The limit for how far a clock can be ahead of the median of all clocks.
    ahead_max: Duration,
    clock: HybridClock,
    clocks: Clocks,
    /// Detects jumps of the clock that is used for the expiry of entries.
    steady: Steady,
    /// The end of the period in which loaded and received entries do not expire. Expiry is
    /// suspended because our own clock might be wrong. The suspension ends early if a peer sends
    /// its time.
    doubt_until: Option<Mono>,
    /// The highest timestamp among this node's own writes in the data directory, read at startup.
    /// All writes since the start have higher timestamps.
    loaded: Timestamp,
    started: Mono,
    /// How many members this node has asked for the time at the first contact.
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

    /// Returns `true` if no peer has sent its time yet.
    pub(crate) fn is_alone(&self) -> bool {
        self.clocks.is_empty()
    }

    /// Returns the median of all clocks, or `None` if no peer has sent its time yet.
    pub(crate) fn median_ms(&self, now: Now) -> Option<u64> {
        self.clocks.median_ms(now)
    }

    /// The limit for how far a clock can be ahead of the median of all clocks.
    pub(crate) fn ahead_max(&self) -> Duration {
        self.ahead_max
    }

    /// How far this node's clock is ahead of the median of all clocks.
    pub(super) fn ahead(&self, now: Now) -> Option<Duration> {
        let median_ms = self.clocks.median_ms(now)?;
        let ahead_ms = now.wall_ms.checked_sub(median_ms)?;
        Some(Duration::from_millis(ahead_ms)).filter(|ahead| !ahead.is_zero())
    }

    /// Returns how far this node's clock is ahead of the median, if that is more than `ahead_max`.
    /// As long as the clock is so far ahead, this node must not create timestamps.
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

    /// Returns the current time in ms, for use in irreversible decisions. The result is capped at
    /// the median of all clocks plus `ahead_max`. Without this limit, a jump of our own clock could
    /// make this node drop a month of tombstones, or stop exchanging entries with all other nodes.
    pub(super) fn sober_ms(&self, now: Now) -> u64 {
        let median_ms = self.clocks.median_ms(now);
        let bound_ms = median_ms.map_or(u64::MAX, |ms| ms.saturating_add(self.ahead_max_ms()));
        self.clock.ms(now).min(bound_ms)
    }

    /// Returns the time that decides when entries expire. If the clock has jumped forward, the
    /// result includes the jump only after [`Self::jumped`] has handled it.
    pub(super) fn life_ms(&self, now: Now) -> u64 {
        let (at_ms, most_ms) = (self.sober_ms(now), self.jump_ms());
        self.steady.bound(now.mono, at_ms, most_ms)
    }

    /// Returns the time that decides whether the entry with `version` has expired (see
    /// [`Self::life_ms`]). Returns 0 while the expiry of this entry is suspended.
    pub(super) fn life_ms_of(&self, now: Now, version: Version) -> u64 {
        let Version { timestamp, origin } = version;
        let of_this_run = origin == self.me && timestamp > self.loaded;
        let doubted = !of_this_run && self.doubts(now).is_some();
        if doubted { 0 } else { self.life_ms(now) }
    }

    /// Returns the cutoff time for expiry, in ms. Each value that expires before the cutoff is
    /// replaced by an expiry marker (a stub). Returns 0 while the expiry of loaded entries is
    /// suspended.
    pub(super) fn running_out_ms(&self, now: Now) -> u64 {
        match self.doubts(now) {
            Some(_) => 0,
            None => self.life_ms(now),
        }
    }

    /// Returns the time at which the expiry of entries resumes, or `None` if expiry is not
    /// suspended. Expiry is suspended while this node cannot trust its own clock.
    pub(super) fn doubts(&self, now: Now) -> Option<Mono> {
        let until = self.doubt_until.filter(|until| now.mono < *until);
        until.filter(|_| self.clocks.median_ms(now).is_none())
    }

    /// A reading of the monotonic clock, and the wall time in ms at that moment. The caller
    /// persists this pair, to detect clock jumps after a restart.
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

    /// Called at the first contact with a member. Returns `true` if this node should ask the member
    /// for the time now. This node asks only the first few members. It stops asking as soon as one
    /// member has sent its time.
    pub(crate) fn asks(&mut self, id: NodeId) -> bool {
        let asks = self.clocks.is_empty() && self.asked < ASK_TIME_MAX && id != self.me;
        self.asked += usize::from(asks);
        asks
    }

    /// If the wall clock is correct, and the hybrid clock or the timestamp `stored` is too far ahead
    /// of it, returns the upper limit for timestamps, in ms. Data above this limit needs a new
    /// timestamp. A hybrid clock above the limit is reset to the wall clock.
    pub(super) fn rewind(&mut self, now: Now, stored: Timestamp) -> Option<u64> {
        let bound_ms = self.bound_ms(now);
        let is_ahead = self.clock.ms(now) > bound_ms;
        if !is_ahead && stored.ms() <= bound_ms {
            return None;
        }
        // Unless a peer has the same time, the wall clock may be behind and the timestamps right.
        // The median is not enough: of two clocks, it is the earlier one.
        let (median_ms, most_ms) = (self.clocks.median_ms(now)?, self.ahead_max_ms());
        if now.wall_ms.abs_diff(median_ms) > most_ms || !self.clocks.confirms(now, most_ms) {
            return None;
        }
        if is_ahead {
            self.clock.rewind(now);
        }
        Some(bound_ms)
    }

    /// Returns the jump if the expiry clock has jumped since the last call. The expiry clock
    /// decides when entries expire.
    pub(super) fn jumped(&mut self, now: Now) -> Option<Jump> {
        let (at_ms, most_ms) = (self.sober_ms(now), self.jump_ms());
        self.steady.jumped(now.mono, at_ms, most_ms)
    }

    /// Records `last`, the latest timestamp of this node's own writes in the data
    /// directory.
    pub(super) fn loaded(&mut self, last: Timestamp) {
        self.loaded = last;
    }

    /// Makes the detector of clock jumps assume that the true wall time is now `ms`, even if the
    /// wall clock disagrees.
    pub(super) fn reckoned(&mut self, now: Mono, ms: u64) {
        self.steady = Steady::reckoned(now, ms);
    }

    /// Suspends the expiry of loaded entries for the duration `DOUBT`. Called after the entries
    /// were loaded from disk. At that time, our clock might be wrong, and no peer has sent its time
    /// yet.
    pub(super) fn doubt(&mut self, now: Mono) {
        self.doubt_until = Some(now + DOUBT);
        self.steady = Steady::default();
    }

    /// Called when an entry from another node arrives. Suspends the expiry of such entries. The
    /// suspension ends when the uptime of this node reaches `DOUBT`, or when a peer sends its time.
    pub(super) fn doubt_foreign(&mut self) {
        self.doubt_until.get_or_insert(self.started + DOUBT);
    }

    // --- helpers ---

    fn ahead_max_ms(&self) -> u64 {
        self.ahead_max.as_millis() as u64
    }

    /// The largest clock change, in ms, that does not count as a jump. The limit is half of
    /// `ahead_max` in each direction, so the whole tolerated range is `ahead_max` wide.
    fn jump_ms(&self) -> u64 {
        self.ahead_max_ms() / 2
    }
}
