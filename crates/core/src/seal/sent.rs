//! Sent: remembers the most recently sent packets, so that a node recognizes forged ICMP
//! errors.
//!
//! An ICMP error quotes the beginning of the packet that was refused. Anybody can forge such an
//! error. If a node did not check the quote, two forged errors would be enough to declare a member
//! failed. Only the receiver and the hosts on the path know the header of an encrypted packet (key
//! fingerprint, salt, counter). So a node compares the quoted header with the packets that it has
//! recently sent to that address. The node accepts the error only if a packet with the current salt
//! matches. At most one error is accepted for each packet.
//!
//! The latest [`SLOTS`] packets are kept in a ring buffer. An error for an older packet is ignored.
//! That does no harm, because the next probe will cause a new ICMP error.
//!
//! Source: RFC 5927, section 4.1. There, TCP checks the sequence number in the
//! quote for the same reason.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::SocketAddr;
use std::time::Duration;

use crate::clock::Mono;

/// Number of sent packets that a node remembers. Each takes 12 bytes of memory. A busy node sends
/// about this many packets during one round trip.
const SLOTS: usize = 1_024;
/// An ICMP error is ignored if it arrives more than this time after the packet was sent. An ICMP
/// error usually comes within a round trip. A rate limit does not delay ICMP errors, because hosts
/// drop the errors that exceed the limit.
const LATELY: Duration = Duration::from_secs(5);

/// The most recent packets that this node has sent with its current salt.
#[derive(Default)]
pub(super) struct Sent {
    /// The ring buffer, which is empty at first. The index of a packet is its counter
    /// modulo [`SLOTS`].
    ring: Vec<Slot>,
}

#[derive(Clone, Copy)]
struct Slot {
    counter: u32,
    to: u32,
    at_ms: u32,
}

impl Slot {
    /// An empty slot. Its counter never matches a packet, because real counters stay
    /// below 2^20.
    const EMPTY: Self = Self {
        counter: u32::MAX,
        to: 0,
        at_ms: 0,
    };
}

impl Sent {
    /// Records that a packet was just sent to `to`.
    pub(super) fn note(&mut self, now: Mono, counter: u64, to: SocketAddr) {
        if self.ring.is_empty() {
            self.ring = vec![Slot::EMPTY; SLOTS];
        }
        self.ring[place(counter)] = Slot {
            counter: counter as u32,
            to: hash(to),
            at_ms: now.as_millis() as u32,
        };
    }

    /// Whether the packet with this counter was recently sent to `to`. If so, the packet
    /// is removed from the ring buffer, so that a second ICMP error for it is ignored.
    pub(super) fn take(&mut self, now: Mono, counter: u64, to: SocketAddr) -> bool {
        let Some(slot) = self.ring.get_mut(place(counter)) else {
            return false;
        };
        let age_ms = (now.as_millis() as u32).wrapping_sub(slot.at_ms);
        let it_is = u64::from(slot.counter) == counter
            && slot.to == hash(to)
            && u128::from(age_ms) <= LATELY.as_millis();
        if it_is {
            *slot = Slot::EMPTY;
        }
        it_is
    }
}

fn place(counter: u64) -> usize {
    (counter % SLOTS as u64) as usize
}

/// Hashes an address. The result is the same in every process, because the
/// hasher's keys are zero.
fn hash(address: SocketAddr) -> u32 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(address) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, 1], port))
    }

    #[test]
    fn a_packet_is_refused_once_from_where_it_went_and_soon() {
        let mut sent = Sent::default();
        assert!(!sent.take(Mono::ZERO, 0, address(1)), "nothing was sent");
        for counter in 0..4 {
            sent.note(Mono::ZERO, counter, address(1));
        }
        assert!(!sent.take(Mono::ZERO, 4, address(1)), "not sent yet");
        assert!(!sent.take(Mono::ZERO, 0, address(2)), "sent elsewhere");
        assert!(sent.take(LATELY, 0, address(1)));
        assert!(!sent.take(LATELY, 0, address(1)), "refused before");
        let late = LATELY + Duration::from_millis(1);
        assert!(!sent.take(late, 1, address(1)), "long ago");
    }

    #[test]
    fn only_the_latest_packets_are_remembered() {
        let mut sent = Sent::default();
        for counter in 0..=SLOTS as u64 {
            sent.note(Mono::ZERO, counter, address(1));
        }
        assert_eq!(sent.ring.len(), SLOTS);
        assert!(!sent.take(Mono::ZERO, 0, address(1)));
        assert!(sent.take(Mono::ZERO, 1, address(1)));
        assert!(sent.take(Mono::ZERO, SLOTS as u64, address(1)));
    }

    /// Every node has a ring buffer of these slots, so a slot must be small.
    #[test]
    fn what_is_remembered_is_small() {
        assert_eq!(size_of::<Slot>(), 12);
    }
}
