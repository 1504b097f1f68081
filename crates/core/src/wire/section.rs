//! Section: the parts of a packet. Each component of a peer has its own section.
//!
//! An empty section takes no bytes. Sections add no overhead: on the wire, the fields of all
//! sections are in one flat message (see `proto.rs`).

use std::net::SocketAddr;

use super::examine::{Examine, Examined};
use super::message::{
    Confirm, Contact, Given, Greeting, MemberRecord, OldEvent, Part, PartOf, Relay, Report,
    RumorIds, Span,
};
use crate::entry::Entry;
use crate::id::NodeId;
use crate::reconcile::{Key, Range};

/// Probes, and requests to confirm a crash.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Probe {
    /// A ping with its sequence number. The number is random, and the ack must repeat it. So an
    /// attacker must see the ping to forge the ack. The receiver always answers with its own id,
    /// even if the sender expected another node at this address.
    pub ping: Option<u32>,
    /// The answer to the ping with this sequence number.
    pub ack: Option<u32>,
    /// A negative ack: the sender has pinged a member on behalf of the receiver, and has no
    /// answer yet. The value is the sequence number of the receiver's `relay` request.
    pub nack: Option<u32>,
    /// A request to ping another member. SWIM calls it ping-req.
    pub relay: Option<Relay>,
    /// A request to check whether a member has crashed.
    pub confirm: Option<Confirm>,
    /// The answer to a `confirm`.
    pub report: Option<Report>,
    /// The sender's wall clock, in ms since the Unix epoch. An ack contains the clock if
    /// the ack's sequence number is a multiple of [`CLOCK_EVERY`](super::CLOCK_EVERY).
    pub clock: Option<u64>,
}

/// The first contact between two nodes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Meeting {
    /// A hello, which starts the first contact between two nodes, or the answer to a hello.
    pub greeting: Option<Greeting>,
    /// The receiver's address as the sender sees it.
    pub seen: Option<SocketAddr>,
    /// An id that an operator has removed permanently. The receiver checks whether the id
    /// is its own.
    pub forgotten: Option<NodeId>,
}

/// Lists of rumor ids.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Gossip {
    /// Ids of rumors that the sender has.
    pub ids: Vec<RumorIds>,
    /// Ids of rumors that the sender wants.
    pub pull: Vec<RumorIds>,
    /// Ids of rumors that the sender has received. A leaving node waits for this confirmation.
    pub confirmed: Vec<RumorIds>,
}

/// The member view.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Members {
    /// Summaries of ranges of the sender's member list. The receiver compares them with its own
    /// list.
    pub ranges: Vec<Range>,
    /// Members that the sender wants.
    pub want: Vec<Key>,
    /// Members as the sender sees them.
    pub records: Vec<MemberRecord>,
    /// Summaries of ranges of the node ids that an operator has removed permanently. The receiver
    /// compares these summaries with its own list.
    pub forgotten_ranges: Vec<Range>,
    /// Ids of permanently removed nodes. The receiver does not have these ids yet.
    pub forgotten_ids: Vec<NodeId>,
}

/// User events.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Events {
    /// Summaries of ranges of the sender's events. The receiver compares them with its own events.
    pub ranges: Vec<Range>,
    /// Events that the sender wants.
    pub want: Vec<Key>,
    /// Events that the receiver lacks.
    pub records: Vec<OldEvent>,
    /// Events that the receiver lacks. They are too large for a packet, so they must be sent on a
    /// stream.
    pub large: Vec<Key>,
}

/// Shared entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Entries {
    /// Ranges of entry [names](Entry::name). Two nodes compare these ranges to find the entries
    /// that differ.
    pub ranges: Vec<Range>,
    /// Entries that the sender wants.
    pub want: Vec<Key>,
    /// Entries that the receiver lacks.
    pub records: Vec<Entry>,
    /// Names of entries that are too large for this message. The receiver lacks these entries. If
    /// this message is a packet, the entries must be sent on a stream. If this message is already
    /// on a stream, each entry must be sent in several parts.
    pub large: Vec<Key>,
    /// A request for all entries in this range. The sender has almost none of these entries.
    pub want_span: Option<Span>,
    /// Ranges in which the receiver lacks many entries. The receiver may request these
    /// entries.
    pub offers: Vec<Span>,
    /// Marks this message as an answer in an exchange of shared entries. It also says whether the
    /// answer is complete.
    pub given: Option<Given>,
    /// A request for one part of a large entry. The part starts at this position.
    pub want_part: Option<PartOf>,
    /// A part of a large entry.
    pub part: Option<Part>,
    /// Writes that the receiver has made. The sender confirms that it has stored them durably.
    pub stored: Vec<Key>,
    /// Asks whether the receiver has stored these writes durably.
    pub ask_stored: Vec<Key>,
    /// Nodes with which the sender has lost contact, each with the time of the last contact.
    pub lost_contacts: Vec<Contact>,
}

/// A test of each transport between the two nodes (`dui doctor`).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Examination {
    /// A request to test one transport.
    pub examine: Option<Examine>,
    /// The answer to an `examine`.
    pub examined: Option<Examined>,
    /// Number of padding bytes. They test whether long packets get through.
    pub padding: usize,
}
