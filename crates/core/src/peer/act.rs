//! Act: the actions that a component of `Peer` cannot perform itself. `Peer` performs them.

use std::collections::VecDeque;

use crate::clock::Timestamp;
use crate::id::NodeId;
use crate::types::Event;
use crate::wire::{Body, Packet, Path};

/// See the [module](self).
#[derive(Debug)]
pub(super) enum Act {
    /// Send this packet on a path. The `NodeId` is the receiver. If the receiver's cookie is known,
    /// the packet echoes the cookie.
    Send(Path, Option<NodeId>, Packet),
    /// Open a stream to a member, and ask for something that is too large for a
    /// packet.
    AskByStream(NodeId, Packet),
    /// Start a rumor.
    Spread(Body),
    /// Pass this event on to the application.
    Tell(Event),
    /// Refuse a timestamp that is too far ahead. The `NodeId` is the node that created
    /// the timestamp.
    RefuseAhead(NodeId, Timestamp),
}

/// The actions that one component has requested, the oldest first.
pub(super) type Acts = VecDeque<Act>;
