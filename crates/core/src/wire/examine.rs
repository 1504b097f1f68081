//! Examine: the messages of an *examination*, which is the connectivity test of `dui doctor`. It
//! tests each transport (`Way`) between two nodes.

use std::net::SocketAddr;

use super::message::PACKET_BYTES_MAX;

/// A request in a connectivity test (`dui doctor`); see `docs/internals/protocol.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Examine {
    /// The random id of the examination.
    pub number: u64,
    /// The wall clock of the requesting node, in ms since the Unix epoch.
    pub clock_ms: u64,
    /// A cookie. If the answer is sent as a UDP packet, it must echo this cookie. The requesting
    /// node ignores a packet without this cookie.
    pub cookie: u64,
    /// The peer address of the requesting node. The answering node opens its
    /// stream to this address.
    pub address: SocketAddr,
    /// The transport over which this request was sent.
    pub way: Way,
    /// The extra messages that the requesting node wants in addition to the
    /// answer; see [`Wishes`].
    pub wishes: Wishes,
}

/// The answer to an [`Examine`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Examined {
    /// The id of the examination.
    pub number: u64,
    /// The wall clock of the node that answers, in ms since the Unix epoch.
    pub clock_ms: u64,
    /// The wall clock of the requesting node, copied from the request.
    pub asked_ms: u64,
    /// The peer address of the node that answers.
    pub address: SocketAddr,
    /// The transport over which this answer was sent.
    pub way: Way,
    /// The transports over which messages of this examination have arrived so far.
    pub arrived: Ways,
    /// The links (multicast, broadcast) on which the answering node listens.
    pub links: Ways,
}

/// A transport between two nodes. Each packet size counts as a separate transport.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// The shortest packet.
    Packet,
    /// A packet of about 500 bytes.
    Packet500,
    /// A packet of about 800 bytes.
    Packet800,
    /// A packet of about 1,000 bytes.
    Packet1000,
    /// The longest packet: [`PACKET_BYTES_MAX`].
    Packet1200,
    /// A frame on a stream that the requesting node has opened.
    Stream,
    /// A frame on a stream that the answering node has opened.
    StreamBack,
    /// A beacon by multicast.
    Multicast,
    /// A beacon by broadcast.
    Broadcast,
}

impl Way {
    /// The variants that send a packet, sorted by packet size, smallest first.
    pub const PACKETS: [Way; 5] = [
        Way::Packet,
        Way::Packet500,
        Way::Packet800,
        Way::Packet1000,
        Way::Packet1200,
    ];
    pub(super) const ALL: [Way; 9] = [
        Way::Packet,
        Way::Packet500,
        Way::Packet800,
        Way::Packet1000,
        Way::Packet1200,
        Way::Stream,
        Way::StreamBack,
        Way::Multicast,
        Way::Broadcast,
    ];

    /// The packet length for this transport, including the encryption overhead.
    /// 0 means that the packet gets no padding.
    pub fn packet_bytes(self) -> usize {
        match self {
            Way::Packet500 => 500,
            Way::Packet800 => 800,
            Way::Packet1000 => 1_000,
            Way::Packet1200 => PACKET_BYTES_MAX,
            _ => 0,
        }
    }

    /// The transport over which this discovery provider receives beacons.
    pub fn of_provider(provider: &str) -> Option<Way> {
        match provider {
            "multicast" => Some(Way::Multicast),
            "broadcast" => Some(Way::Broadcast),
            _ => None,
        }
    }
}

/// A set of [`Way`]s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ways(pub(crate) u32);

impl Ways {
    /// Adds a transport.
    pub fn insert(&mut self, way: Way) {
        self.0 |= 1 << way as u32;
    }

    /// Adds the transports of another set.
    pub fn extend(&mut self, other: Ways) {
        self.0 |= other.0;
    }

    /// Whether a transport is in the set.
    pub fn contains(self, way: Way) -> bool {
        self.0 & 1 << way as u32 != 0
    }

    /// Whether the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether the set contains all of these transports.
    pub fn contains_all(self, ways: &[Way]) -> bool {
        ways.iter().all(|way| self.contains(*way))
    }
}

impl FromIterator<Way> for Ways {
    fn from_iter<I: IntoIterator<Item = Way>>(ways: I) -> Self {
        let mut set = Self::default();
        ways.into_iter().for_each(|way| set.insert(way));
        set
    }
}

/// The extra messages that the requesting node wants in addition to the answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wishes {
    /// UDP packets in all tested sizes, even if the request came on a stream.
    pub packets: bool,
    /// An answer on a stream that the answering node opens.
    pub stream: bool,
    /// A beacon that contains the id of the examination. It is sent through every provider.
    pub beacon: bool,
}
