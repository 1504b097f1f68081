//! Stranger: the rejection with which a node answers a packet that has an unknown key.
//!
//! ```text
//! packet  version 1 │ ff ff ff ff │ salt of the refused packet 16 │ card 14
//! card    key fingerprint 4 │ wall clock in ms 8 │ check of the cluster's name 2
//! ```
//!
//! The *card* describes the node that answers. It is not encrypted, because the two nodes have no
//! key in common. Without the rejection, a node could not distinguish a wrong key from lost
//! packets.
//!
//! The card reveals little. Its last field is 16 bits of a hash of the cluster's name. This field
//! is the same in every card, so many cards reveal no more than one card. No node acts on a card.
//! It is only shown to people.
//!
//! The rejection repeats the salt of the refused packet, so only a host that saw the packet can
//! create the rejection. The rejection is shorter than any sealed packet, and no node replies to
//! it. So it can neither amplify traffic nor start a loop.

use super::format::{PREFIX_BYTES, SALT_BYTES, Salt, VERSION};
use crate::id::ClusterName;
use crate::keyring::{KeyFingerprint, Keyring};

/// Bytes of a [`Stranger`] on the wire.
pub const CARD_BYTES: usize = 14;

/// The card: the information that a node returns to a sender that uses an unknown key.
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
    /// The card of a node with this cluster name and these keys, at this time.
    pub fn new(keys: &Keyring, cluster: &ClusterName, wall_ms: u64) -> Self {
        Self {
            key: keys.fingerprint(),
            wall_ms,
            check: check_of(cluster),
        }
    }

    /// Whether the node may belong to the cluster with this name. The checksum has only
    /// 16 bits, so 1 in 65,536 other names also matches.
    pub fn may_be_of(&self, cluster: &ClusterName) -> bool {
        self.check == check_of(cluster)
    }

    /// Encodes the card: 4 bytes for the fingerprint, 8 for the wall clock in ms
    /// (big-endian), and 2 for the checksum of the cluster name.
    pub fn to_bytes(&self) -> [u8; CARD_BYTES] {
        let mut bytes = [0; CARD_BYTES];
        bytes[..4].copy_from_slice(&self.key.0);
        bytes[4..12].copy_from_slice(&self.wall_ms.to_be_bytes());
        bytes[12..].copy_from_slice(&self.check);
        bytes
    }

    /// Reads a card. Any bytes are valid.
    pub fn from_bytes(bytes: &[u8; CARD_BYTES]) -> Self {
        let [k0, k1, k2, k3, w0, w1, w2, w3, w4, w5, w6, w7, c0, c1] = *bytes;
        Self {
            key: KeyFingerprint([k0, k1, k2, k3]),
            wall_ms: u64::from_be_bytes([w0, w1, w2, w3, w4, w5, w6, w7]),
            check: [c0, c1],
        }
    }

    /// The answer to a packet with this salt.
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

/// Reads an answer: the salt of the refused packet, and the card.
pub(super) fn parse_turned_away(rest: &[u8]) -> Option<(Salt, Stranger)> {
    let (salt, card) = rest.split_first_chunk()?;
    let card: &[u8; CARD_BYTES] = card.try_into().ok()?;
    Some((*salt, Stranger::from_bytes(card)))
}

const _: () = assert!(
    PREFIX_BYTES + SALT_BYTES + CARD_BYTES < PREFIX_BYTES + SALT_BYTES + 1 + super::TAG_BYTES,
    "turning away amplifies nothing"
);
