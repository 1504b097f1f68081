//! Path: the socket or stream on which a message arrived, and the maximum size of the answer.

use std::net::SocketAddr;

use super::message::{FRAME_BYTES_MAX, PACKET_BYTES_MAX};
use crate::types::StreamId;

/// The socket or stream on which a message arrived. The answer uses the same path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Path {
    /// A packet on the peer socket, from this address.
    Packet(SocketAddr),
    /// A frame on this stream. The address belongs to the other end of the stream.
    Stream(StreamId, SocketAddr),
    /// A packet on a discovery socket. No answer is sent on this path.
    Multicast(SocketAddr),
}

/// The largest total size, in bytes, of the packet fields that are not lists: cluster name, sender,
/// `digest`, `echo`, `seen`, and `ping` or `ack`.
pub(crate) const FIXED_BYTES: usize = 160;

/// How many bytes of one message are available for lists, such as the list of rumors.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    packet: usize,
}

impl Path {
    pub(crate) fn address(self) -> SocketAddr {
        match self {
            Path::Packet(address) | Path::Stream(_, address) | Path::Multicast(address) => address,
        }
    }

    pub(crate) fn stream(self) -> Option<StreamId> {
        match self {
            Path::Stream(stream, _) => Some(stream),
            Path::Packet(_) | Path::Multicast(_) => None,
        }
    }
}

impl Room {
    /// Computes the space for lists in a packet. `overhead` is the number of bytes that encryption
    /// adds to the packet.
    pub(crate) fn beside(overhead: usize) -> Self {
        let packet = PACKET_BYTES_MAX - overhead - FIXED_BYTES;
        Self { packet }
    }

    /// The space for list items in a packet, in bytes. A larger rumor or event must be sent on a
    /// stream.
    pub(crate) fn in_packet(self) -> usize {
        self.packet
    }

    /// The space for list items in one message on `path`, in bytes.
    pub(crate) fn on(self, path: Path) -> usize {
        match path {
            Path::Stream(..) => FRAME_BYTES_MAX - FIXED_BYTES,
            Path::Packet(_) | Path::Multicast(_) => self.packet,
        }
    }
}
