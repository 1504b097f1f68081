//! Format: the parts of a sealed packet.

/// The wire version of this node. It is the first byte of every packet.
pub const VERSION: u8 = 1;

pub(super) const SALT_BYTES: usize = 16;

pub(super) const TAG_BYTES: usize = 16;

/// Length of the version and the key fingerprint together. In an unencrypted packet, the
/// body follows directly after them.
pub(super) const PREFIX_BYTES: usize = 5;

pub(super) type Salt = [u8; SALT_BYTES];

/// The kind of a packet. A packet that is encrypted for one channel cannot be decrypted for another
/// channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Channel {
    /// Packets between the peer sockets.
    Packet,
    /// Beacons, which are sent by multicast or broadcast. A beacon may be a replay, so
    /// the receiver uses it only as a reason to start an exchange of packets.
    Beacon,
}
