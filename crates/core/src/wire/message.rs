//! Message: the parts of packets and beacons.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::clock::Timestamp;
use crate::entry::Entry;
use crate::id::{Incarnation, MessageCounter, NodeId, NodeName, RunId};
use crate::reconcile::Key;
use crate::types::{LeaderNews, Role, UserEvent};

/// Maximum size of a packet in bytes, including the encryption overhead. Such a
/// packet fits any MTU of 1,280 or more.
pub const PACKET_BYTES_MAX: usize = 1_200;
/// Maximum size of a frame in bytes. After encryption, it fits into one Noise
/// message.
pub const FRAME_BYTES_MAX: usize = 65_535 - 16;
/// Maximum number of items of one kind in a packet or frame.
pub const ITEMS_MAX: usize = 1_024;
/// Maximum size of the payload of a user event in bytes.
pub const EVENT_PAYLOAD_BYTES_MAX: usize = 8 * 1024;
/// Maximum length of the name of a user event in bytes.
pub const EVENT_NAME_BYTES_MAX: usize = 128;
/// An ack contains the sender's wall clock if the ack's sequence number is a multiple of this
/// value.
pub const CLOCK_EVERY: u32 = 8;
/// Maximum length of a version string in bytes.
pub const VERSION_BYTES_MAX: usize = 32;

/// An event in a reconciliation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldEvent {
    /// The event.
    pub event: UserEvent,
    /// The time since the event was published, in ms. Each node that passes the event on adds the
    /// time for which it has stored the event, measured with its own clock. The field is `None` if
    /// the sender runs an older version, which does not send the age.
    pub age_ms: Option<u64>,
}

/// A packet in the short (`brief`) format contains only a prefix of the sender's id. This is the
/// length of that prefix, in bytes.
pub(super) const BRIEF_ID_BYTES: usize = 8;

/// A request to ping `target` on behalf of the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Relay {
    /// The sequence number that the ack must contain.
    pub seq: u32,
    /// The member to ping.
    pub target: NodeId,
    /// The address of the member to ping.
    pub address: SocketAddr,
}

/// The kind of the first message between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Greeting {
    /// The sender announces itself, and requests the records of other members.
    Hello,
    /// The answer to a hello. It contains some member records, and a digest that the receiver
    /// compares with its own digest.
    Welcome,
}

/// One fact that nodes pass on to one another.
#[derive(Clone, Debug, PartialEq)]
pub struct Rumor {
    /// The id of the rumor.
    pub id: RumorId,
    /// The fact itself.
    pub body: Body,
}

/// Identifies a rumor. When a node restarts, `run` changes and `counter` starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RumorId {
    /// The node that made the rumor.
    pub origin: NodeId,
    /// The id of the process that made the rumor. It changes each time the node starts.
    pub run: RunId,
    /// The sequence number of the rumor among all rumors with this `origin` and `run`.
    pub counter: MessageCounter,
}

/// The content of a rumor.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// A member is alive. Only the member itself announces this.
    Alive(MemberInfo),
    /// The creator of the rumor has probed these members, and got no answer.
    Suspect(Vec<Subject>),
    /// Members that the creator of the rumor has declared failed.
    Failed(Vec<Subject>),
    /// Failed members whose processes are proven dead. Older versions of dui decode this variant as
    /// `Failed`.
    Crashed(Vec<Subject>),
    /// A member is leaving. Only the member itself announces this.
    Left(Subject),
    /// An operator has removed a member permanently.
    Forget(Subject),
    /// A user event.
    Event(UserEvent),
    /// New writes of shared entries.
    Entries(EntryNews),
    /// The current leader and voters. A node starts this rumor when it gets the news directly from
    /// a manager or a peer. News that came in a rumor starts no new rumor.
    Leader(LeaderNews),
}

/// New writes of shared entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryNews {
    /// Complete entries, with their values.
    pub entries: Vec<Entry>,
    /// The names (hashes) of entries that are too large for a packet and need a stream. A node must
    /// receive these entries before it forwards this rumor.
    pub large: Vec<Key>,
    /// Whether the writing node wants a confirmation when other nodes have stored the writes
    /// durably.
    pub confirm: bool,
}

/// An inclusive range of entry names (hashes).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The lowest name.
    pub lo: Key,
    /// The highest name.
    pub hi: Key,
}

/// Marks the end of an answer in an exchange of shared entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Given {
    /// The entry name at which the next answer must continue. It is `None` if the answer
    /// is complete.
    pub next: Option<Key>,
}

/// A position in the encoding of a large entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartOf {
    /// The name (hash) of the entry.
    pub name: Key,
    /// Number of bytes before this position.
    pub offset: u32,
}

/// A part of the [encoding](super::encode_entry) of a large entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The position of this part.
    pub of: PartOf,
    /// Length of the whole encoded entry in bytes.
    pub total: u32,
    /// The bytes of this part.
    pub bytes: Vec<u8>,
}

/// The time of the last contact with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contact {
    /// The id of the node.
    pub id: NodeId,
    /// The time of the last contact, in ms of the hybrid clock.
    pub at_ms: u64,
}

/// A member, and one of its incarnations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject {
    /// The id of the member.
    pub id: NodeId,
    /// The incarnation of the member.
    pub incarnation: Incarnation,
}

/// The ids of several rumors from one process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RumorIds {
    /// The node that made the rumors.
    pub origin: NodeId,
    /// The id of the process that made the rumors. It changes each time the node starts.
    pub run: RunId,
    /// The sequence numbers of the rumors that fit into a packet.
    pub counters: Vec<MessageCounter>,
    /// The sequence numbers of the rumors that are too large for a packet and need a stream.
    pub large: Vec<MessageCounter>,
}

/// The record that a member announces about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberInfo {
    /// The id of the node.
    pub id: NodeId,
    /// The id of the node's process. It changes each time the node starts.
    pub run: RunId,
    /// The incarnation. It shows which of two records for this id is newer.
    pub incarnation: Incarnation,
    /// The human-readable name of the node.
    pub name: NodeName,
    /// Manager or worker.
    pub role: Role,
    /// The peer address.
    pub address: SocketAddr,
    /// The dui version, at most 32 bytes.
    pub version: Arc<str>,
    /// A random number that another node must echo in its first packet to this member. The echo
    /// proves that the packet is not a replay. The cookie is 0 if the cluster has no key.
    pub cookie: u64,
    /// The number of rumors that the member's process had created at the time of this announcement.
    pub messages: MessageCounter,
}

/// The sender's information about one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberRecord {
    /// The record that the member has announced about itself.
    pub info: MemberInfo,
    /// The state of the member, as the sender sees it.
    pub state: crate::types::MemberState,
}

/// A request to check whether a member has crashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confirm {
    /// The sequence number that the answer must contain.
    pub seq: u32,
    /// The member that may have crashed.
    pub subject: Subject,
}

/// The answer to a [`Confirm`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Report {
    /// The sequence number of the request.
    pub seq: u32,
    /// The result.
    pub verdict: Verdict,
}

/// What a witness has observed about a member that may have crashed. A witness is a node that was
/// asked to check the member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The member answered, so it has not crashed.
    Answered,
    /// The member's address refused packets or streams (port unreachable, TCP
    /// reset).
    Refused,
    /// The witness had a stream to the member, and this stream has closed. In addition, a direct
    /// ping got no answer.
    StreamLost,
    /// The member did not answer, and there is no other evidence. This proves
    /// nothing.
    Silent,
}

/// The purpose of a stream. The first frame on the stream states this purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// An idle stream that stays open only to detect a crash. If it closes unexpectedly, the other
    /// node may have crashed.
    Ring,
    /// One ping and one ack.
    Probe,
    /// Rumors and events that are too large for a packet.
    Bulk,
    /// The sender closes this stream on purpose.
    Goodbye,
    /// UDP packets do not reach the member, so this stream carries the traffic instead.
    Detour,
    /// An exchange of shared entries. The node that opened the stream sends the
    /// requests, one at a time.
    Exchange,
    /// A test of the transports between two nodes (`dui doctor`).
    Examine,
}

/// A multicast or broadcast packet that announces a node to all other nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Beacon {
    /// The id of the node.
    pub id: NodeId,
    /// The human-readable name of the node.
    pub name: NodeName,
    /// The peer address of the node. Receivers send their answers to this address, and not
    /// to the source address of the beacon.
    pub address: SocketAddr,
    /// Manager or worker.
    pub role: Role,
    /// The number of rumors that the node has created since its last start.
    pub messages: MessageCounter,
    /// A hash of the node's list of live members.
    pub view: u64,
    /// The id of the examination (`dui doctor`) that the sender runs, if any. With this id, the
    /// sender finds out which nodes receive the beacon.
    pub examination: Option<u64>,
    /// If another node has requested this beacon for an examination (`dui doctor`), this is the id
    /// of that examination. Otherwise it is `None`.
    pub examined: Option<u64>,
}

/// The key of a member in a reconciliation: the id, and then the incarnation.
pub fn member_key(subject: Subject) -> Key {
    let mut key = [0; 24];
    key[..16].copy_from_slice(&subject.id.to_bytes());
    key[16..].copy_from_slice(&subject.incarnation.0.to_be_bytes());
    key
}

/// The inverse of `member_key`: returns the id and the incarnation in the key.
pub fn member_of_key(key: &Key) -> Subject {
    let (id, incarnation) = key.split_at(16);
    Subject {
        id: NodeId::from_slice(id).expect("split at 16 leaves 16 bytes"),
        incarnation: Incarnation(u64::from_be_bytes(
            incarnation.try_into().expect("24 - 16 leaves 8 bytes"),
        )),
    }
}

/// The key of an event in a reconciliation: the timestamp, and then the origin.
pub fn event_key(timestamp: Timestamp, origin: NodeId) -> Key {
    let mut key = [0; 24];
    key[..8].copy_from_slice(&timestamp.0.to_be_bytes());
    key[8..].copy_from_slice(&origin.to_bytes());
    key
}
