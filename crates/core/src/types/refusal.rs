//! Refusal: describes why a message was refused, and how to fix the cause.

use std::net::SocketAddr;
use std::time::Duration;

use super::unsigned::Unsigned;
use crate::id::NodeId;
use crate::keyring::{KeyFingerprint, Keyring};

/// Why this node has refused a message. The text is for the operator's log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The other node has the same key, but a different cluster name.
    #[error(
        "cluster '{theirs}' at {from} is not '{ours}': start both with the same --cluster to merge them"
    )]
    OtherCluster {
        /// The cluster name of the other node.
        theirs: String,
        /// The cluster name of this node.
        ours: String,
        /// The source address.
        from: SocketAddr,
    },
    /// One of the two nodes encrypts with a key that the other node does not have.
    #[error("{}", other_key(theirs, ours, from))]
    OtherKey {
        /// The fingerprint of the other node's key.
        theirs: KeyFingerprint,
        /// The fingerprints of this node's keys, with commas between them, or
        /// `none`.
        ours: String,
        /// The source address.
        from: SocketAddr,
    },
    /// The packet was not encrypted, but this node has a cluster key and requires encryption.
    #[error(
        "packet from {from} is not sealed, this node has key {ours}: give that one the cluster key, or remove it; \"dui doctor\" says how"
    )]
    NotSealed {
        /// The fingerprints of this node's keys, with commas between them.
        ours: String,
        /// The source address.
        from: SocketAddr,
    },
    /// The packet has a wire version that this node does not support.
    #[error(
        "packet from {from} speaks wire version {theirs}, this node speaks {ours}: upgrade the older one"
    )]
    OtherVersion {
        /// The wire version of the packet.
        theirs: u8,
        /// The wire version of this node.
        ours: u8,
        /// The source address.
        from: SocketAddr,
    },
    /// The sender is not a node. It uses another protocol on the peer port.
    #[error(
        "{from} speaks {protocol} to the peer port, which is for nodes alone: send probes to the health port (default 8888) and requests to the client port (default 7777)"
    )]
    OtherProtocol {
        /// `HTTP` or `TLS`.
        protocol: &'static str,
        /// The source address.
        from: SocketAddr,
    },
    /// An incarnation is more than 24 h ahead of this node's clock.
    #[error(
        "node {id} at {from} claims incarnation {incarnation}, more than 24 h ahead of this node's clock: correct the clock of that node or of this node. If both are right and this lasts, upgrade that node"
    )]
    ClockAhead {
        /// The id of the node whose incarnation is too far ahead.
        id: NodeId,
        /// The address of the node whose incarnation is too far ahead.
        from: SocketAddr,
        /// The incarnation.
        incarnation: u64,
    },
    /// An entry or event has a timestamp that is too far ahead. If this node accepted such an
    /// entry, no write could replace the entry until the clocks reach its timestamp. Such an event
    /// would count as the newest event for equally long.
    #[error(
        "node {origin} has stamped a shared entry or event {ahead_s} s ahead of this node's clock and its peers': correct that node's clock; that node then assigns a new timestamp"
    )]
    TimestampAhead {
        /// The node that has written the entry or published the event.
        origin: NodeId,
        /// How far the timestamp is ahead, in seconds. The number is rounded up
        /// to a power of two.
        ahead_s: u64,
    },
    /// A packet says that this node was forgotten, but other members do not
    /// confirm it.
    #[error(
        "{from} says that this node was forgotten, but fewer than two members confirm that ({denied} denied it): this node keeps running; if an operator did forget this node, some members refuse its id, so stop it and give it a fresh data directory"
    )]
    NotForgotten {
        /// The address that first told this node that its id was forgotten.
        from: SocketAddr,
        /// Number of members that have answered that this node was not forgotten.
        denied: usize,
    },
    /// Only a manager may say this, and the proof of the managers' key is missing.
    #[error(
        "{from} {}, without proof of the managers' key: if \"dui keys\" shows that every member has the right --managers-key-file, an intruder may hold the cluster key",
        what.deed()
    )]
    Unsigned {
        /// What was refused.
        what: Unsigned,
        /// The address of the other node.
        from: SocketAddr,
    },
}

impl Refusal {
    /// Builds the refusal for a peer that uses the key `theirs`, which this node does not
    /// have.
    pub fn key(theirs: KeyFingerprint, ours: &Keyring, from: SocketAddr) -> Self {
        let ours = ours.describe();
        if theirs == KeyFingerprint::NONE {
            Self::NotSealed { ours, from }
        } else {
            Self::OtherKey { theirs, ours, from }
        }
    }

    /// The address of the other node, if it is known.
    pub fn from(&self) -> Option<SocketAddr> {
        match self {
            Self::OtherCluster { from, .. }
            | Self::OtherKey { from, .. }
            | Self::NotSealed { from, .. }
            | Self::OtherVersion { from, .. }
            | Self::OtherProtocol { from, .. }
            | Self::ClockAhead { from, .. }
            | Self::Unsigned { from, .. }
            | Self::NotForgotten { from, .. } => Some(*from),
            Self::TimestampAhead { .. } => None,
        }
    }

    /// Whether the refusal can explain why two nodes do not meet. It cannot if the sender uses
    /// another protocol, or if only one statement of the sender was refused.
    pub(crate) fn is_of_node(&self) -> bool {
        !matches!(self, Self::OtherProtocol { .. } | Self::Unsigned { .. })
    }

    /// The cause, without the address.
    pub(crate) fn cause(&self) -> Cause<'_> {
        match self {
            Self::OtherCluster { theirs, .. } => Cause::Cluster(theirs),
            Self::OtherKey { theirs, .. } => Cause::Key(*theirs),
            Self::NotSealed { .. } => Cause::Key(KeyFingerprint::NONE),
            Self::OtherVersion { theirs, .. } => Cause::Version(*theirs),
            Self::OtherProtocol { protocol, .. } => Cause::Protocol(protocol),
            Self::ClockAhead { id, .. } => Cause::Clock(*id),
            Self::TimestampAhead { origin, .. } => Cause::Timestamp(*origin),
            Self::NotForgotten { .. } => Cause::NotForgotten,
            Self::Unsigned { what, .. } => Cause::Unsigned(*what),
        }
    }
}

/// Builds the error message for a key mismatch: one node lacks the key of the other node. Either
/// the peer belongs to another cluster, or one of the nodes has missed a step of a key rotation.
fn other_key(theirs: &KeyFingerprint, ours: &str, from: &SocketAddr) -> String {
    let remedy = "give both the same cluster key, or remove the peer; \"dui doctor\" says how";
    let theirs = theirs.to_string();
    let mut keys = ours.split(", ");
    let first = keys.next().unwrap_or_default();
    if keys.any(|key| key == theirs) {
        return format!(
            "{from} does not have key {first}, with which this node seals its packets, and has key {theirs}: {remedy}"
        );
    }
    format!("packet from {from} is sealed with key {theirs}, this node has {ours}: {remedy}")
}

/// The cause of a refusal. Two refusals count as duplicates if they have the same cause
/// and the same address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause<'a> {
    Cluster(&'a str),
    Key(KeyFingerprint),
    Version(u8),
    Protocol(&'a str),
    Clock(NodeId),
    Timestamp(NodeId),
    NotForgotten,
    Unsigned(Unsigned),
}

/// Why a node must stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Fatal {
    /// An operator has permanently removed this node's id.
    #[error(
        "this node's id {id} was forgotten by its cluster: start it with a fresh data directory to join as a new node"
    )]
    Forgotten {
        /// The id of this node.
        id: NodeId,
    },
    /// Another process runs with this node's id, and has run for longer.
    #[error(
        "another node at {other} already runs with this node's id {id}: the data directory was copied. If this is the copy, give it a fresh data directory; if the other node is, stop it and start this one again"
    )]
    Copied {
        /// The id of this node.
        id: NodeId,
        /// The address of the other process.
        other: SocketAddr,
    },
}

/// Why a member could not be forgotten. After an error, nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForgetError {
    /// The id is unknown: it is neither in the member list nor among the voters in the leader news.
    #[error("no member has this id: look for a mistyped digit, or use force if it is right")]
    Unknown,
    /// The member is alive or suspect.
    #[error("the member is alive: stop it first, or use --force")]
    Alive,
    /// A node cannot forget itself.
    #[error("a node cannot forget itself: have it leave (\"dui leave\"), or ask another node")]
    Myself,
    /// The list of forgotten ids is full. Ids are never removed from this list.
    #[error(
        "{max} ids are forgotten, which is the limit: remove the data directory of that node instead, so that it can only come back as a new node"
    )]
    Full {
        /// Maximum number of ids that operators can forget.
        max: usize,
    },
}

/// Why an event was not published. After an error, nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// The name is invalid. A name must have 1 to 128 bytes, and must not contain control
    /// characters.
    #[error("an event name must have 1 to 128 bytes and no control characters")]
    Name,
    /// The payload is too large.
    #[error("an event carries at most {max} bytes, this one has {got}")]
    TooLarge {
        /// The limit in bytes.
        max: usize,
        /// The size of the payload in bytes.
        got: usize,
    },
    /// This node's clock is too far ahead. All other nodes would refuse the
    /// event.
    #[error(
        "this node's clock is {} s ahead of its peers', and at most {} s are allowed: correct \
         the clock",
        ahead.as_secs(), max.as_secs()
    )]
    ClockAhead {
        /// How far the clock is ahead.
        ahead: Duration,
        /// The limit.
        max: Duration,
    },
    /// The node is leaving the cluster.
    #[error("this node is leaving the cluster")]
    Leaving,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyring::Key;

    fn keys(bytes: &[u8]) -> Keyring {
        let keys = bytes.iter().map(|byte| Key::from_slice(&[*byte; 32]));
        let keys = keys.collect::<Result<_, _>>().expect("32 bytes each");
        Keyring::new(keys).expect("few keys")
    }

    #[test]
    fn the_key_that_one_of_the_two_lacks_is_named() {
        let from = SocketAddr::from(([10, 0, 0, 7], 7_781));
        let (old, new) = (keys(&[1]).fingerprint(), keys(&[2]).fingerprint());
        let missed_the_new_key = Refusal::key(new, &keys(&[1]), from).to_string();
        let text = format!("packet from {from} is sealed with key {new}, this node has {old}:");
        assert!(
            missed_the_new_key.starts_with(&text),
            "{missed_the_new_key}"
        );
        let missed_the_swap = Refusal::key(new, &keys(&[1, 2]), from).to_string();
        let text = format!("{from} does not have key {old}, ");
        assert!(missed_the_swap.starts_with(&text), "{missed_the_swap}");
        for text in [missed_the_new_key, missed_the_swap] {
            assert!(text.contains("dui doctor"), "{text}");
        }
    }
}
