//! Stranger: the rejection that a node sends back if it lacks the key of a received packet.
//!
//! ```text
//! packet  version 1 │ ff ff ff ff │ salt of the refused packet 16 │ card 14
//! card    key fingerprint 4 │ wall clock in ms 8 │ check of the cluster's name 2
//! ```
//!
//! Without the rejection, a sender could not distinguish a wrong key from lost packets. The *card*
//! is the part of the rejection that describes the rejecting node. The card is not encrypted,
//! because the two nodes have no key in common.
//!
//! The card reveals little. Its last field is 16 bits of a hash of the cluster's name. This field
//! never changes, so an attacker learns nothing more by collecting many cards. A node shows a
//! received card to the operator, and does nothing else with the card.
//!
//! The rejection repeats the salt of the refused packet, so only a host that saw the packet can
//! create the rejection. The rejection is shorter than any encrypted packet, and no node replies to
//! it. So a rejection cannot amplify traffic or start a loop.

use super::format::{PREFIX_BYTES, SALT_BYTES, Salt, VERSION};
use crate::id::ClusterName;
use crate::keyring::{KeyFingerprint, Keyring};

/// The encoded size of a [`Stranger`], in bytes.
pub const CARD_BYTES: usize = 14;

/// A short description of a node (its *card*). The node sends its card when it rejects a message
/// that is encrypted with an unknown key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stranger {
    /// The fingerprint of the key with which the answering node encrypts. It is
    /// [`KeyFingerprint::NONE`] if that node has no key.
    pub key: KeyFingerprint,
    /// The node's wall clock, in ms since 1970.
    pub wall_ms: u64,
    check: [u8; 2],
}

impl Stranger {
    /// Describes a node that has these keys and this cluster name. `wall_ms` is the node's current
    /// time.
    pub fn new(keys: &Keyring, cluster: &ClusterName, wall_ms: u64) -> Self {
        Self {
            key: keys.fingerprint(),
            wall_ms,
            check: check_of(cluster),
        }
    }

    /// Whether the described node might belong to `cluster`. Only a 16-bit checksum of the name is
    /// compared, so 1 in 65,536 other names also matches.
    pub fn may_be_of(&self, cluster: &ClusterName) -> bool {
        self.check == check_of(cluster)
    }

    /// Encodes `self`: 4 bytes for the key fingerprint, 8 for the wall clock in ms (big-endian),
    /// and 2 for the checksum of the cluster name.
    pub fn to_bytes(&self) -> [u8; CARD_BYTES] {
        let mut bytes = [0; CARD_BYTES];
        bytes[..4].copy_from_slice(&self.key.0);
        bytes[4..12].copy_from_slice(&self.wall_ms.to_be_bytes());
        bytes[12..].copy_from_slice(&self.check);
        bytes
    }

    /// Decodes the result of `to_bytes`. Every input is valid.
    pub fn from_bytes(bytes: &[u8; CARD_BYTES]) -> Self {
        let [k0, k1, k2, k3, w0, w1, w2, w3, w4, w5, w6, w7, c0, c1] = *bytes;
        Self {
            key: KeyFingerprint([k0, k1, k2, k3]),
            wall_ms: u64::from_be_bytes([w0, w1, w2, w3, w4, w5, w6, w7]),
            check: [c0, c1],
        }
    }

    /// Builds the rejection for a packet whose key this node lacks. `salt` is the salt in that
    /// packet's header.
    pub(super) fn turn_away(&self, salt: &Salt) -> Vec<u8> {
        let prefix = [VERSION].into_iter().chain(KeyFingerprint::TURNED_AWAY.0);
        let rest = salt.iter().copied().chain(self.to_bytes());
        prefix.chain(rest).collect()
    }
}

fn check_of(cluster: &ClusterName) -> [u8; 2] {
    let hash = blake3::derive_key("dui v1 cluster check", cluster.as_str().as_bytes());
    [hash[0], hash[1]]
}

/// Parses a rejection. Returns the salt of the rejected packet, and the description of the
/// rejecting node.
pub(super) fn parse_turned_away(rest: &[u8]) -> Option<(Salt, Stranger)> {
    let (salt, card) = rest.split_first_chunk()?;
    let card: &[u8; CARD_BYTES] = card.try_into().ok()?;
    Some((*salt, Stranger::from_bytes(card)))
}

const _: () = assert!(
    PREFIX_BYTES + SALT_BYTES + CARD_BYTES < PREFIX_BYTES + SALT_BYTES + 1 + super::TAG_BYTES,
    "turning away amplifies nothing"
);
