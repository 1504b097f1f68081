//! Pause: decides when the I/O loop (the *shell*) delays reading its socket, so that it can handle
//! several packets in one wake-up.
//!
//! Waking a process takes more CPU time than handling one packet. A wake-up costs CPU time in both
//! the sender and the receiver. While many nodes start, each node gets hundreds of packets per
//! second, and no packet is urgent. If packets arrive in quick succession in this phase, the shell
//! *pauses*. It handles all packets and timers together at the end of the pause. If no packet
//! arrives during a pause, the shell stops pausing, and wakes up for each packet again.
//!
//! Source: network cards use the same technique (interrupt moderation). Mogul and Ramakrishnan
//! (TOCS 1997) describe how to switch between interrupts and polling.

use std::time::Duration;

use crate::clock::Mono;

/// The length of one pause, during which the node does not read its socket. A pause also delays
/// timers. A pause is shorter than `LATE_AFTER`, so that this delay does not count as a late
/// wake-up. A regular probe waits about five times as long as a pause before it repeats its ping.
pub(super) const PAUSE: Duration = Duration::from_millis(18);
/// If more than this many packets arrive within [`PAUSE`], they count as a flood. With the usual
/// system settings, a socket buffer has room for about 90 full packets.
const PACKETS_MAX: u64 = 64;
/// How long the node reads its socket without pauses after a flood of packets. In a flood, a pause
/// could make the socket buffer overflow.
const AFTER_FLOOD: Duration = Duration::from_secs(1);

/// The times and packet counts of the latest reads from the socket. These values determine whether
/// the node delays its next read.
#[derive(Debug, Default)]
pub(super) struct Pauses {
    /// The total number of packets that the node had received when it last read its socket.
    received: u64,
    /// The time of the last read that found packets.
    read_at: Option<Mono>,
    /// The number of packets since `counted_since`.
    counted: u64,
    counted_since: Mono,
    flood_until: Mono,
    is_pausing: bool,
}

impl Pauses {
    /// Call this method when the socket has no more packets to read. Returns how long to delay the
    /// next read, or `None` for no delay. `received` is the total number of packets so far.
    /// `many_start` is true if many nodes are starting now.
    pub(super) fn next(&mut self, now: Mono, received: u64, many_start: bool) -> Option<Duration> {
        let packets = received - std::mem::replace(&mut self.received, received);
        if packets == 0 {
            self.is_pausing = false;
            return None;
        }
        let read_before = self.read_at.replace(now);
        if now >= self.counted_since + PAUSE {
            (self.counted_since, self.counted) = (now, 0);
        }
        self.counted += packets;
        if self.counted > PACKETS_MAX {
            self.flood_until = now + AFTER_FLOOD;
        }
        let follows = self.is_pausing || read_before.is_some_and(|at| now < at + PAUSE);
        self.is_pausing = many_start && follows && now >= self.flood_until;
        self.is_pausing.then_some(PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For each read, returns whether a pause follows. Each read is a pair: its time in ms, and its
    /// number of packets.
    fn pauses<const N: usize>(many_start: bool, reads: [(u64, u64); N]) -> [bool; N] {
        let (mut pauses, mut received) = (Pauses::default(), 0);
        reads.map(|(ms, packets)| {
            received += packets;
            let now = Mono::from_millis(ms);
            pauses.next(now, received, many_start).is_some()
        })
    }

    #[test]
    fn packets_that_follow_each_other_closely_begin_pauses_and_an_empty_pause_ends_them() {
        let reads = [(0, 1), (50, 1), (55, 1), (76, 3), (97, 0), (98, 1)];
        assert_eq!(
            pauses(true, reads),
            [false, false, true, true, false, false]
        );
        assert_eq!(pauses(false, reads), [false; 6]);
    }

    #[test]
    fn no_pause_follows_a_flood() {
        let flood = [
            (0, 1),
            (1, 1),
            (21, PACKETS_MAX + 1),
            (22, 1),
            (500, 1),
            (501, 1),
        ];
        assert_eq!(
            pauses(true, flood),
            [false, true, false, false, false, false]
        );
        let over = [(0, PACKETS_MAX), (1, 1), (1_000, 1), (1_001, 1)];
        assert_eq!(pauses(true, over), [false, false, false, true]);
    }
}
