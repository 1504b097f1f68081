//! Limits: rate limits for the work that untrusted senders can cause. A sender is untrusted
//! if it lacks the cluster key, or has not answered a challenge.
//!
//! There is a limit for each address, and one for all addresses together. If one address sends too
//! many packets, it uses up its own limit. A sender that forges many addresses uses up the common
//! limit. The common limit applies only to answers to untrusted senders, so the traffic between
//! members is not affected.

use crate::rate::{PerAddress, Quota, Rate};

/// The highest rate at which this node decrypts packets from one address.
const PACKETS: Rate = Rate {
    per_second: 4_000,
    burst: 8_000,
};
/// The rates of answers to nodes with a different key: one for each address, and one for all
/// addresses together.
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
/// The rates of challenges: one for each address, and one for all addresses together. If
/// thousands of nodes start at once, each of them needs a few challenges.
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
    /// Limits how many packets and beacons this node decrypts. The excess is dropped.
    pub(super) packets: PerAddress,
    /// Answers to packets with another key.
    pub(super) cards: Quota,
    /// Answers to packets whose sender has not echoed our cookie yet.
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
