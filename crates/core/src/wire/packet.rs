//! Packet: one message between two nodes. It can combine data from all components.

use super::message::{Purpose, Rumor};
use super::section;
use crate::id::NodeId;
use crate::types::LeaderNews;

/// All data that one node sends to another node in one message. Empty sections
/// take no bytes.
#[derive(Clone, Debug, PartialEq)]
pub struct Packet {
    /// The id of the sender.
    pub from: NodeId,
    /// Whether the packet contains only the first half of the sender's id. If so, the second half
    /// of `from` is zero. Half an id is enough for probes and acks between members.
    pub brief: bool,
    /// A hash of the sender's data. Probes and acks contain it. See [`digest`].
    pub digest: Option<u32>,
    /// The receiver's cookie, which the sender echoes to prove that the packet is not a
    /// replay.
    pub echo: Option<u64>,
    /// The sender's cookie. The receiver must echo this cookie before the sender accepts its
    /// packets.
    pub challenge: Option<u64>,
    /// The purpose of the stream, if this message is sent on a stream.
    pub stream: Option<Purpose>,
    /// Rumors with their full content.
    pub rumors: Vec<Rumor>,
    /// The leader, the voters and the view, as the sender knows them. This field is sent when two
    /// nodes begin a reconciliation.
    pub leader: Option<LeaderNews>,
    /// Probes and acks.
    pub probe: section::Probe,
    /// The first contact between two nodes.
    pub meeting: section::Meeting,
    /// Lists of rumor ids.
    pub gossip: section::Gossip,
    /// The member view.
    pub members: section::Members,
    /// User events.
    pub events: section::Events,
    /// Shared entries.
    pub entries: section::Entries,
    /// A test of the transports between the two nodes (`dui doctor`).
    pub examination: section::Examination,
}

impl Packet {
    /// A packet without any section.
    pub fn new(from: NodeId) -> Self {
        Self {
            from,
            brief: false,
            digest: None,
            echo: None,
            challenge: None,
            stream: None,
            rumors: Vec::new(),
            leader: None,
            probe: section::Probe::default(),
            meeting: section::Meeting::default(),
            gossip: section::Gossip::default(),
            members: section::Members::default(),
            events: section::Events::default(),
            entries: section::Entries::default(),
            examination: section::Examination::default(),
        }
    }
}

/// Computes the 32-bit hash that two peers compare to find out whether their data differs.
///
/// `fingerprint` is a hash of a peer's data. `seq` is the sequence number of the ping or ack, or 0
/// for other packets. Different data gives the same digest with a probability of 1 in 2^32. Even
/// then, the next probe detects the difference, because that probe has a different `seq`.
pub fn digest(fingerprint: u64, seq: u32) -> u32 {
    // The finalizer of SplitMix64 (Steele, Lea, Flood, OOPSLA 2014).
    let mut mixed = fingerprint ^ u64::from(seq).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (mixed ^ (mixed >> 31)) as u32
}

#[cfg(test)]
mod tests {
    use super::digest;

    /// Finds two fingerprints that have the same digest for one sequence number. With the next
    /// sequence number, their digests must differ.
    #[test]
    fn a_difference_that_one_probe_hides_the_next_one_shows() {
        let (one, other) = (1..)
            .scan(std::collections::BTreeMap::new(), |seen, print: u64| {
                let twin = seen.insert(digest(print, 7), print);
                Some((twin, print))
            })
            .find_map(|(twin, print)| Some((twin?, print)))
            .expect("among 2^17 some share 32 bits");
        assert_eq!(digest(one, 7), digest(other, 7));
        assert_ne!(digest(one, 8), digest(other, 8));
    }
}
