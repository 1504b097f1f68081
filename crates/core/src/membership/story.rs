//! Story: stores the history of a member as a list of facts. `dui why` shows this history.
//!
//! In a large cluster, each node stores thousands of histories. To save memory, the facts are
//! compact, and are formatted as text only on request. For most members, the only fact is that the
//! member joined. Such a history is not stored, because it can be derived from the member list.

use std::net::SocketAddr;

use crate::id::{Incarnation, NodeId};
use crate::types::{UNREACHABLE_REMEDY, WhyEntry};

/// Maximum number of facts about one member, for `dui why`.
const STORY_MAX: usize = 16;

/// One item in the history of a member: a change of its state, or an observation about the
/// member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fact {
    /// The member announced that it is alive. This node had not suspected it.
    Alive(Incarnation, SocketAddr),
    /// This node suspected the member, and the member then announced that it is alive.
    Refuted(Incarnation, SocketAddr),
    /// The node with this id was the first to suspect the member.
    Suspected(NodeId),
    /// The node with this id accused the member, too.
    Accused(NodeId),
    /// The node with this id declared the member failed.
    Failed(NodeId),
    /// The member announced that it is leaving the cluster.
    Left(NodeId),
    /// The member's address refused a packet or stream from this node.
    Refused(SocketAddr),
    /// The member sends packets from this address, but does not answer at its advertised address.
    Unreachable(Option<SocketAddr>),
    /// The stream between the member and this node ended without a goodbye message.
    StreamEnded,
    /// A probe got no answer on any path. `relays` is the number of members that were asked for an
    /// indirect probe. `nacks` is how many of these members reported that they got no answer
    /// either.
    ProbeTimeout {
        address: SocketAddr,
        relays: u8,
        nacks: u8,
    },
    /// This node checked whether the member had crashed, and the member answered.
    Answered,
    /// Enough nodes have confirmed that the member has crashed.
    Crashed,
}

impl Fact {
    fn what(self) -> &'static str {
        match self {
            Fact::Alive(..) => "alive",
            Fact::Refuted(..) => "refuted",
            Fact::Suspected(_) => "suspected",
            Fact::Accused(_) => "accused",
            Fact::Failed(_) => "failed",
            Fact::Left(_) => "left",
            Fact::Refused(_) => "refused",
            Fact::Unreachable(_) => "unreachable",
            Fact::StreamEnded => "stream_ended",
            Fact::ProbeTimeout { .. } => "probe_timeout",
            Fact::Answered => "answered",
            Fact::Crashed => "crashed",
        }
    }

    /// The node that reported the fact. Returns `None` if this node has observed the fact itself.
    fn by(self) -> Option<NodeId> {
        match self {
            Fact::Suspected(by) | Fact::Accused(by) | Fact::Failed(by) | Fact::Left(by) => Some(by),
            _ => None,
        }
    }

    fn detail(self) -> String {
        match self {
            Fact::Alive(incarnation, address) | Fact::Refuted(incarnation, address) => {
                format!("incarnation {} at {address}", incarnation.0)
            }
            Fact::Refused(address) => format!("by {address}"),
            Fact::Unreachable(from) => {
                let from = from.map(|from| format!(" from {from}"));
                let from = from.unwrap_or_default();
                format!(
                    "its packets arrive{from}, but traffic to its address is refused or gets no answer: {UNREACHABLE_REMEDY}"
                )
            }
            Fact::StreamEnded => "its connection closed without a goodbye".into(),
            Fact::ProbeTimeout {
                address,
                relays,
                nacks,
            } => format!(
                "no answer from {address}: not directly, not through {relays} other members ({nacks} of them answered), not by stream"
            ),
            Fact::Answered => "it has not crashed".into(),
            Fact::Crashed => {
                "its host refuses connections to it, from here and from every member that checked"
                    .into()
            }
            Fact::Suspected(_) | Fact::Accused(_) | Fact::Failed(_) | Fact::Left(_) => {
                String::new()
            }
        }
    }
}

/// A fact, and the time when this node learned it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    pub(crate) at_ms: u64,
    pub(crate) fact: Fact,
}

impl Line {
    pub(crate) fn told(self) -> WhyEntry {
        WhyEntry {
            at_ms: self.at_ms,
            what: self.fact.what(),
            by: self.fact.by(),
            detail: self.fact.detail(),
        }
    }
}

/// The latest facts about one member, the oldest first.
#[derive(Debug, Default)]
#[expect(
    clippy::box_collection,
    reason = "8 bytes instead of 24 for those without a story: nearly all"
)]
pub(crate) struct Story(Option<Box<Vec<Line>>>);

impl Story {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn push(&mut self, line: Line) {
        let lines = self.0.get_or_insert_default();
        if lines.len() == STORY_MAX {
            lines.remove(0);
        }
        // Most histories have only one or two facts, so allocate no spare capacity.
        lines.reserve_exact(1);
        lines.push(line);
    }

    pub(crate) fn told(&self) -> Vec<WhyEntry> {
        let lines = self.0.iter().flat_map(|lines| lines.iter());
        lines.map(|line| line.told()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_things_are_remembered() {
        let mut story = Story::default();
        assert!(story.told().is_empty());
        for at_ms in 0..40 {
            story.push(Line {
                at_ms,
                fact: Fact::Accused(NodeId(1)),
            });
        }
        let told = story.told();
        assert_eq!(told.len(), STORY_MAX);
        assert_eq!(told.last().map(|entry| entry.at_ms), Some(39));
    }
}
