//! Trickle: the algorithm that decides when a node sends a beacon. It keeps the total
//! number of beacons low, even with many nodes.
//!
//! In each interval, a node sends one beacon, at a random moment in the second half of the
//! interval. The node skips the beacon if enough beacons from other nodes have arrived in this
//! interval. Each interval is twice as long as the one before, up to a second. At startup, a node
//! sends a burst of beacons. The burst ends when the node receives a beacon or meets a member.
//!
//! A node does not wake up only to begin an interval. Instead, the node updates its state when the
//! next beacon arrives, or at the earliest possible time for its own beacon.
//!
//! Source: RFC 6206. In the RFC, a message with different content shortens the interval. In dui, a
//! beacon that shows a different member list does not shorten the interval. Instead, the receivers
//! contact the sender directly. With the rule of the RFC, all nodes would send beacons all the time
//! while hundreds of nodes join.

use std::time::Duration;

use rand_chacha::ChaCha12Rng;
use rand_core::Rng;

use crate::clock::Mono;

const INTERVAL_MIN: Duration = Duration::from_millis(250);
/// The longest interval of the beacon timer. If somebody connects two networks, their nodes find
/// each other within about this time.
const INTERVAL_MAX: Duration = Duration::from_secs(1);
/// The longest tolerated delay of the beacon timer. After a longer delay, unread beacons might be
/// waiting in the socket. The node then postpones its own beacon by this duration, so that it can
/// read those beacons first. A beacon is postponed at most once.
const LATE: Duration = Duration::from_millis(20);
/// If this node receives this many beacons in an interval, it skips its own beacon.
const ENOUGH: u32 = 2;
/// The times of the first beacons, measured from the start of the node.
const BURST: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_millis(60),
    Duration::from_millis(180),
];

/// The beacon timer of one node.
#[derive(Debug)]
pub(crate) struct Trickle {
    burst: usize,
    met: bool,
    interval: Duration,
    ends_at: Mono,
    speak_at: Mono,
    spoken: bool,
    /// Whether the beacon of this interval was postponed, because the timer fired late.
    put_off: bool,
    heard: u32,
    started: Mono,
}

impl Trickle {
    pub(crate) fn new(now: Mono) -> Self {
        Self {
            burst: 0,
            met: false,
            interval: INTERVAL_MIN,
            ends_at: now + INTERVAL_MIN,
            speak_at: now,
            spoken: false,
            put_off: false,
            heard: 0,
            started: now,
        }
    }

    pub(crate) fn deadline(&self) -> Mono {
        if self.is_over() {
            self.ends_at + self.next_interval() / 2
        } else {
            self.speak_at
        }
    }

    /// Counts a beacon that has arrived from another node.
    pub(crate) fn heard(&mut self, now: Mono, rng: &mut ChaCha12Rng) {
        self.advance(now, rng);
        self.heard += 1;
    }

    /// Records that this node has met a member. The node then stops the quick series of beacons
    /// that it sends at startup (`BURST`).
    pub(crate) fn met(&mut self) {
        self.met = true;
    }

    /// Returns `true` if a beacon is due now.
    pub(crate) fn on_time(&mut self, now: Mono, rng: &mut ChaCha12Rng) -> bool {
        self.advance(now, rng);
        if now < self.deadline() {
            return false;
        }
        if self.in_burst().is_some() {
            let speaks = self.burst == 0 || !(self.met || self.heard > 0);
            self.burst += 1;
            match self.in_burst().filter(|_| speaks) {
                Some(next) => self.speak_at = self.started + next,
                None => {
                    self.burst = BURST.len();
                    self.begin(now, INTERVAL_MIN, rng);
                }
            }
            return speaks;
        }
        if now > self.speak_at + LATE && !self.put_off {
            self.put_off = true;
            self.speak_at = now + LATE;
            return false;
        }
        self.spoken = true;
        true
    }

    /// Whether this node has already sent its beacon in this interval, or has received so many
    /// beacons that it skips its own. In both cases, the node does not wake up again in this
    /// interval.
    fn is_over(&self) -> bool {
        self.spoken || (self.in_burst().is_none() && self.heard >= ENOUGH)
    }

    fn next_interval(&self) -> Duration {
        (self.interval * 2).min(INTERVAL_MAX)
    }

    /// Begins the next interval if the current interval has ended. If this call comes
    /// late, the start of the new interval is shifted so that its beacon is not already
    /// overdue.
    fn advance(&mut self, now: Mono, rng: &mut ChaCha12Rng) {
        if self.is_over() && now >= self.ends_at {
            let interval = self.next_interval();
            let start = self.ends_at.max(now.saturating_sub(interval / 2));
            self.begin(start, interval, rng);
        }
    }

    fn in_burst(&self) -> Option<Duration> {
        BURST.get(self.burst).copied()
    }

    fn begin(&mut self, start: Mono, interval: Duration, rng: &mut ChaCha12Rng) {
        let half = interval / 2;
        let jitter = Duration::from_nanos(rng.next_u64() % half.as_nanos() as u64);
        self.interval = interval;
        self.speak_at = start + half + jitter;
        self.ends_at = start + interval;
        self.spoken = false;
        self.put_off = false;
        self.heard = 0;
    }
}

#[cfg(test)]
mod tests {
    use rand_core::SeedableRng;

    use super::*;

    /// Beacons per second after a few intervals, if every node receives all
    /// beacons.
    fn beacons_per_second(nodes: usize) -> f64 {
        let mut rng = ChaCha12Rng::from_seed([7; 32]);
        let mut town: Vec<_> = (0..nodes).map(|_| Trickle::new(Mono::ZERO)).collect();
        let mut sent = 0;
        let mut now = Mono::ZERO;
        while now < Duration::from_secs(120) {
            now = town.iter().map(Trickle::deadline).min().expect("nodes");
            for speaker in 0..nodes {
                if town[speaker].on_time(now, &mut rng) {
                    if now > Duration::from_secs(60) {
                        sent += 1;
                    }
                    for (place, other) in town.iter_mut().enumerate() {
                        if place != speaker {
                            other.heard(now, &mut rng);
                        }
                    }
                }
            }
        }
        f64::from(sent) / 60.0
    }

    #[test]
    fn traffic_does_not_grow_with_the_cluster() {
        let (few, many) = (beacons_per_second(3), beacons_per_second(300));
        assert!(few > 0.2 && many > 0.2, "{few} {many}: nobody speaks");
        assert!(
            many < 4.0 * few,
            "{few} beacons/s at 3 nodes, {many} at 300"
        );
    }

    #[test]
    fn a_start_is_announced_at_once_and_again_until_somebody_is_heard() {
        let mut rng = ChaCha12Rng::from_seed([1; 32]);
        let mut trickle = Trickle::new(Mono::ZERO);
        for at in BURST {
            assert_eq!(trickle.deadline(), at);
            assert!(trickle.on_time(at, &mut rng));
        }
        let mut trickle = Trickle::new(Mono::ZERO);
        trickle.heard(Mono::ZERO, &mut rng);
        assert!(trickle.on_time(BURST[0], &mut rng));
        assert!(!trickle.on_time(BURST[1], &mut rng));
        assert!(trickle.in_burst().is_none());
    }

    #[test]
    fn a_node_that_has_heard_enough_does_not_wake_up() {
        let mut rng = ChaCha12Rng::from_seed([1; 32]);
        let mut trickle = Trickle::new(Mono::ZERO);
        while trickle.in_burst().is_some() {
            trickle.on_time(trickle.deadline(), &mut rng);
        }
        let mut now = trickle.ends_at - trickle.interval;
        for _ in 0..10 {
            (0..ENOUGH).for_each(|_| trickle.heard(now, &mut rng));
            // Beacons from other nodes arrive early in the next interval.
            now = trickle.ends_at + INTERVAL_MIN / 2;
            assert!(trickle.deadline() > now);
        }
        // If no further beacons arrive, the node sends its own beacon in the next
        // interval.
        let latest = trickle.ends_at + INTERVAL_MAX;
        assert!(!trickle.on_time(trickle.deadline(), &mut rng));
        assert!(trickle.deadline() < latest);
        assert!(trickle.on_time(trickle.deadline(), &mut rng));
    }

    /// If a timer fires late, beacons from other nodes may still be waiting in the socket. The node
    /// must read these beacons before it decides whether to send its own beacon.
    #[test]
    fn a_process_that_runs_late_reads_before_it_speaks() {
        let mut rng = ChaCha12Rng::from_seed([1; 32]);
        let late = |trickle: &Trickle| trickle.deadline() + Duration::from_millis(500);
        for (others, speaks) in [(0, true), (ENOUGH, false)] {
            let mut trickle = Trickle::new(Mono::ZERO);
            while trickle.in_burst().is_some() {
                trickle.on_time(trickle.deadline(), &mut rng);
            }
            let now = late(&trickle);
            assert!(!trickle.on_time(now, &mut rng));
            (0..others).for_each(|_| trickle.heard(now, &mut rng));
            // A beacon is postponed only once, even if the timer fires late again. Otherwise a slow
            // machine would never send a beacon, and other nodes would never find it.
            assert_eq!(trickle.on_time(late(&trickle), &mut rng), speaks);
        }
    }
}
