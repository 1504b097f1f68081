//! Events: what a node learns by gossip, in the order in which it does.

use dui_node::core::{self, Change, Entry, Member, NodeId, UserEvent};
use dui_node::{EventStream, Handle, NodeEvent};
use futures_util::StreamExt;

/// Something that has happened in the cluster.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// A member has appeared, or has another [state](Member::state).
    Member(Member),
    /// A member is no longer in the list.
    MemberForgotten(Member),
    /// This member leads. The first such event can name the leader that you already know.
    Leader(NodeId),
    /// A node has [published](crate::Server::publish) an event.
    Published(UserEvent),
    /// A shared entry has a new value.
    SharedPut(Entry),
    /// The shared entry with this key was deleted, or has expired.
    SharedRemoved(String),
    /// Events were lost, so read the present state again. A node keeps the last 16,384, up to 8 MiB.
    Missed,
}

/// The events of a node. A slow reader does not hold up the node.
#[derive(Debug)]
pub struct Events {
    stream: EventStream,
    /// News of the leader also come with each view.
    leader: Option<NodeId>,
}

impl Events {
    pub(crate) fn of(node: &Handle) -> Self {
        Self {
            stream: node.subscribe_to(|_| true),
            leader: None,
        }
    }

    /// Waits for the next event. `None` once the node leaves or stops. Safe to cancel.
    pub async fn next(&mut self) -> Option<Event> {
        loop {
            let event = match self.stream.next().await?.event {
                NodeEvent::Core(event) => self.translate(event),
                NodeEvent::Reset => {
                    self.leader = None;
                    Some(Event::Missed)
                }
                _ => None,
            };
            if event.is_some() {
                return event;
            }
        }
    }

    fn translate(&mut self, event: core::Event) -> Option<Event> {
        Some(match event {
            core::Event::MemberAlive(member)
            | core::Event::MemberSuspect(member)
            | core::Event::MemberFailed(member)
            | core::Event::MemberLeft(member) => Event::Member(member),
            core::Event::MemberForgotten { member, .. } => Event::MemberForgotten(member),
            core::Event::LeaderNews(news) if self.leader != Some(news.leader) => {
                Event::Leader(*self.leader.insert(news.leader))
            }
            core::Event::User(event) => Event::Published(event),
            core::Event::SharedChanged { change, entry } => match change {
                Change::Put => Event::SharedPut(entry),
                Change::Deleted | Change::Expired => Event::SharedRemoved(entry.key().into()),
            },
            _ => return None,
        })
    }
}
