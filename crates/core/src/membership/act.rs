//! Act: the actions that the membership module asks its caller to carry out, and the results of
//! handling a message.

use std::net::SocketAddr;

use crate::id::NodeId;
use crate::types::Event;
use crate::wire::{MemberInfo, MemberRecord, Subject, Verdict};

/// A task for the caller.
#[derive(Debug, PartialEq)]
pub(crate) enum Act {
    /// Ping an address. If this node suspects the target, `accused` is the target's record.
    Ping {
        to: SocketAddr,
        seq: u32,
        /// Whether this is a repeated ping, because the first ping got no answer in time.
        again: bool,
        target: Option<NodeId>,
        accused: Option<MemberRecord>,
    },
    /// Ask the member `via` to ping `target` on behalf of this node.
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
    /// Forward an ack to `asker`. That node has requested an indirect probe, and the probed
    /// member has answered.
    AckFor { asker: NodeId, seq: u32 },
    /// Send a nack to `asker`. That node has requested an indirect probe, and the probed
    /// member has not answered yet.
    NackFor { asker: NodeId, seq: u32 },
    /// Ask the member `who` to check whether `subject` has crashed.
    AskConfirm {
        who: NodeId,
        seq: u32,
        subject: Subject,
    },
    /// Send our verdict to a node that has asked us whether a member has crashed.
    Report {
        to: NodeId,
        seq: u32,
        verdict: Verdict,
    },
    /// Spread the rumor that this node suspects these members.
    Accuse(Vec<Subject>),
    /// Spread the rumor that these members have failed. The rumor includes the cause.
    Declare(Vec<Subject>, Cause),
    /// Spread this node's new, higher incarnation. The caller must persist the incarnation first.
    Refute,
    /// This member has a new address. Discard all state about the path to its old address.
    Moved(NodeId),
    /// Send a hello to this address, at which a process has this node's id.
    Greet(SocketAddr),
    /// Send this record of another process to the listed member with the same id.
    Warn(MemberInfo),
    /// Pass this event on to the application.
    Tell(Event),
}

/// How a received message has changed the member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Heard {
    /// The message changed our member list, or might change the list soon. The caller forwards the
    /// message.
    News,
    /// The message changed nothing.
    Old,
    /// An operator has removed this id permanently. The caller must inform the node that
    /// uses the id.
    Forgotten,
    /// The incarnation in the message is too far ahead of our clock. (An incarnation is based on
    /// the start time of its node.)
    Ahead,
}

/// How the cluster knows that a member has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// No node got an answer before the suspicion timed out. The member might be alive but
    /// unreachable or paused, so it can come back.
    Silence,
    /// Several nodes have checked the member and agree that its process is dead: its
    /// address refused packets, or its streams ended.
    Crash,
}
