//! Limits: rate limits for the work that untrusted senders can cause. A sender is untrusted
//! if it lacks the cluster key, or has not answered a challenge.
//!
//! There is a limit for each address, and a global limit for all addresses together. A flood from
//! one address exhausts only the limit of that address. A flood from many forged addresses exhausts
//! the global limit. The global limit applies only to answers to untrusted senders, so it does not
//! affect the traffic between members.

use crate::rate::{PerAddress, Quota, Rate};

/// The highest rate at which this node decrypts packets from one address.
const PACKETS: Rate = Rate {
    per_second: 4_000,
    burst: 8_000,
};
/// Two rate limits for answers to nodes that have a different cluster key. The first limit is per
/// address, and the second is for all addresses together.
const CARDS: [Rate; 2] = [
    Rate {
        per_second: 4,
        burst: 16,
    },
    Rate {
        per_second: 100,
        burst: 200,
    },
];
/// Two rate limits for the challenges that this node sends to unknown senders. The first limit is
/// per address, and the second is for all addresses together. The second limit is high, because
/// thousands of nodes may start at once, and each node needs a few challenges.
const CHALLENGES: [Rate; 2] = [
    Rate {
        per_second: 16,
        burst: 64,
    },
    Rate {
        per_second: 4_000,
        burst: 8_000,
    },
];

/// The rate limiters for incoming packets, and for answers to untrusted senders.
#[derive(Debug)]
pub(super) struct Limits {
    /// Limits how many packets and beacons this node decrypts. Packets and beacons above the limit
    /// are dropped.
    pub(super) packets: PerAddress,
    /// This node answers a packet with an unknown cluster key with a rejection. This field limits
    /// the rate of these rejections.
    pub(super) cards: Quota,
    /// Limits how many challenges this node sends. A challenge asks an unknown sender to echo our
    /// cookie.
    pub(super) challenges: Quota,
}

impl Default for Limits {
    fn default() -> Self {
        let [card, cards] = CARDS;
        let [challenge, challenges] = CHALLENGES;
        Self {
            packets: PerAddress::new(PACKETS),
            cards: Quota::new(card, cards),
            challenges: Quota::new(challenge, challenges),
        }
    }
}
