//! Room: how much work the leader has in its log at a time.
//!
//! The log is first come, first served. So whatever is in it delays every other client, and every
//! renewal. But a long link or a slow disk needs much work in flight to be used well. So the room
//! follows the delay: it grows while a write takes no longer than two lone ones, and else shrinks.

use std::mem;
use std::time::Duration;

use dui_core::Mono;
use dui_flow::client_shares::Consumer;

/// Costs are roughly microseconds. A visit of one key costs 1, and so do this many bytes.
pub(crate) const BYTES_PER_COST: u64 = 32;
pub(crate) const ROOM_MIN: u64 = (256 << 10) / BYTES_PER_COST;
pub(crate) const ROOM_MAX: u64 = (16 << 20) / BYTES_PER_COST;
/// The delay that the log may add if several clients write, and if only one does.
const QUEUE_MAX: Duration = Duration::from_millis(4);
const QUEUE_ALONE_MAX: Duration = Duration::from_millis(200);
/// If writes take longer, renewals have no time to spare for a test of a larger room.
const TOOK_MAX: Duration = Duration::from_secs(1);
/// A client is alone if no other one has written or renewed for this long.
const ALONE_AFTER: Duration = Duration::from_secs(10);

/// A write that has been applied.
pub(crate) struct Written {
    pub(crate) client: Option<Consumer>,
    pub(crate) cost: u64,
    /// Without the wait for its turn.
    pub(crate) took: Duration,
    pub(crate) was_alone: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Sizing {
    /// What links and disks alone need for a write.
    base: Duration,
    /// The shortest write of the present round.
    least: Option<Duration>,
    round_began: Mono,
    last: Option<Consumer>,
    shared_until: Mono,
}

/// At the smallest room, a delay that lasts for this long is not our doing.
const ROUND: Duration = Duration::from_secs(1);

impl Sizing {
    /// Notes who writes or renews. The nodes' own writes, such as that of a join, have no client.
    pub(crate) fn note_client(&mut self, now: Mono, client: Option<Consumer>) {
        if client.is_some() && client != self.last && mem::replace(&mut self.last, client).is_some()
        {
            self.shared_until = now + ALONE_AFTER;
        }
    }

    /// The room after a write. `is_needed` says that other writes wait.
    pub(crate) fn next(&mut self, now: Mono, room: u64, is_needed: bool, it: Written) -> u64 {
        let bare = it.took.saturating_sub(Duration::from_micros(it.cost));
        self.base = if it.was_alone {
            bare
        } else {
            self.base.min(bare)
        };
        let least = self.least.map_or(bare, |least| least.min(bare));
        self.least = Some(least);
        if room > ROOM_MIN || now >= self.round_began + ROUND {
            if room == ROOM_MIN {
                self.base = self.base.max(least / 2);
            }
            (self.least, self.round_began) = (None, now);
        }
        self.note_client(now, it.client);
        let queue_max = if now < self.shared_until {
            QUEUE_MAX
        } else {
            QUEUE_ALONE_MAX
        };
        // A write can just miss a sync, and then needs two.
        match it.took > TOOK_MAX.min(self.base * 9 / 4 + queue_max) {
            true => room.saturating_sub(it.cost).max(ROOM_MIN),
            false if is_needed => (room + it.cost).min(ROOM_MAX),
            false => room,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COST: u64 = 2_000;

    /// Keeps the room full for a minute. Returns the time of a write in ms, and the leader's use.
    fn load(sizing: &mut Sizing, now: &mut Mono, round_trip_ms: u64, clients: u8) -> (u64, f64) {
        let (mut room, end) = (ROOM_MIN, *now + Duration::from_secs(60));
        let took_us = |room: u64| room.max(round_trip_ms * 1_000);
        for client in (0..clients).cycle() {
            let written = Written {
                client: Some(Consumer::Host([10, 0, 0, client].into())),
                cost: COST,
                took: Duration::from_micros(took_us(room)),
                was_alone: false,
            };
            *now += Duration::from_micros(took_us(room) * COST / room);
            room = sizing.next(*now, room, true, written);
            if *now > end {
                break;
            }
        }
        (took_us(room) / 1_000, room as f64 / took_us(room) as f64)
    }

    #[test]
    fn the_room_stays_small_on_very_slow_disks() {
        let (mut sizing, mut now) = (Sizing::default(), Mono::ZERO);
        let (took, used) = load(&mut sizing, &mut now, 1_800, 1);
        assert!(took == 1_800 && used < 0.01, "{took}, {used}");
    }

    #[test]
    fn the_room_fills_the_round_trip_and_adds_little_delay_among_several_clients() {
        let (mut sizing, mut now) = (Sizing::default(), Mono::ZERO);
        for (round_trip_ms, clients, took_ms) in [
            (1, 2, 1..15),
            (100, 2, 100..240),
            (1, 2, 1..25),
            (1, 1, 190..230),
        ] {
            let (took, used) = load(&mut sizing, &mut now, round_trip_ms, clients);
            assert!(
                took_ms.contains(&took) && used > 0.9,
                "{round_trip_ms}: {took}, {used}"
            );
        }
    }
}
