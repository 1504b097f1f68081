//! Seen: what a node's manager knows about the cluster and its leader.

use dui_core::NodeId;
use dui_managers::ids::ClusterId;
use dui_managers::join::Observed;
use dui_managers::manager::{Manager, Route};

/// What a node's manager knows about the cluster and its leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Seen {
    /// The id of the cluster; `None` if no cluster is known yet.
    pub(super) cluster: Option<ClusterId>,
    pub(super) term: u64,
    /// The leader in `term`; `None` if no leader is known for this term.
    pub(super) leader: Option<NodeId>,
    /// Whether the leader is alive.
    pub(super) is_here: bool,
    /// Whether this manager leads.
    pub(super) leads: bool,
    /// Whether this manager's own Raft state contradicts the leader news (the gossip about the
    /// leader). For example, this manager leads, but no majority answers.
    pub(super) is_doubted: bool,
    /// Whether this manager votes. A voter receives all records of the Raft log.
    pub(super) votes: bool,
}

impl Seen {
    /// The cluster and the leader of this route. `observed` tells whether that leader is alive.
    pub(crate) fn of(route: Option<Route>, observed: &Observed) -> Self {
        route.map_or_else(Self::default, |route| Self {
            cluster: Some(route.cluster),
            term: route.term,
            leader: route.leader,
            is_here: route.leader.is_some_and(|id| observed.is_here(id)),
            leads: route.leads,
            ..Self::default()
        })
    }

    /// Adds what only `manager` knows. Call this after `manager` has handled its latest input.
    pub(crate) fn with(self, manager: &Manager) -> Self {
        Self {
            leads: self.leads && manager.serves(self.term),
            is_doubted: manager.doubts(),
            votes: manager.votes(),
            ..self
        }
    }
}
