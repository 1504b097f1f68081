//! Act: the actions that membership asks its caller to carry out, and the
//! results of handling a message.

use std::net::SocketAddr;

use crate::id::NodeId;
use crate::types::Event;
use crate::wire::{MemberRecord, Subject, Verdict};

/// A task for the caller.
#[derive(Debug, PartialEq)]
pub(crate) enum Act {
    /// Ping an address. `accused`: the target's record, if this node suspects
    /// the target.
    Ping {
        to: SocketAddr,
        seq: u32,
        /// Whether the first ping got no answer in time.
        again: bool,
        target: Option<NodeId>,
        accused: Option<MemberRecord>,
    },
    /// Ask the member `via` to ping for this node.
    Relay {
        via: NodeId,
        seq: u32,
        target: NodeId,
        address: SocketAddr,
    },
    /// Send a ping on a new stream.
    StreamPing {
        to: SocketAddr,
        seq: u32,
        target: NodeId,
        accused: Option<MemberRecord>,
    },
    /// Pass an ack on to the node that asked for the relay.
    AckFor { asker: NodeId, seq: u32 },
    /// Tell the node that asked for the relay that the target has not answered
    /// yet.
    NackFor { asker: NodeId, seq: u32 },
    /// Ask a witness about a crash.
    AskConfirm {
        who: NodeId,
        seq: u32,
        subject: Subject,
    },
    /// Answer a node that asked this node as a witness.
    Report {
        to: NodeId,
        seq: u32,
        verdict: Verdict,
    },
    /// Spread the rumor that this node suspects these members.
    Accuse(Vec<Subject>),
    /// Spread the rumor that these members have failed, with the cause.
    Declare(Vec<Subject>, Cause),
    /// Spread this node's new, higher incarnation. It must be durable first.
    Refute,
    /// This member has a new address. Forget everything about the path to the
    /// old one.
    Moved(NodeId),
    /// Pass this event on to the application.
    Tell(Event),
}

/// How a received message has changed the view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Heard {
    /// The message changed our view, or may change it soon. Pass it on.
    News,
    /// The message changed nothing.
    Old,
    /// The id was forgotten. The node with this id must be informed.
    Forgotten,
    /// The incarnation is too far ahead of our clock.
    Ahead,
}

/// How the cluster knows that a member has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// No node got an answer before the suspicion timed out. The member may be
    /// cut off or stopped, and may come back.
    Silence,
    /// Every witness agrees that the process is dead: its address refused
    /// packets, or its streams ended.
    Crash,
}
