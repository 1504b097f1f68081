//! Getters: what a node knows about its cluster and itself.

use super::Peer;
use crate::clock::Now;
use crate::id::NodeId;
use crate::types::{
    Counters, DiscoveryInfo, Holdings, Member, MemberState, Record, SelfInfo, StateCounts, Why,
};
use crate::wire;

impl Peer {
    /// Number of members that are alive or suspect, including this node.
    pub fn live(&self) -> usize {
        self.membership.live().len()
    }

    /// The record of this node, as other nodes receive it.
    pub fn record(&self) -> wire::MemberRecord {
        wire::MemberRecord {
            info: self.membership.myself().clone(),
            state: MemberState::Alive,
        }
    }

    /// All members in all states, including this node. They are sorted by name,
    /// then by id.
    pub fn members(&self) -> Vec<Member> {
        let mut members: Vec<Member> = self
            .membership
            .table()
            .iter()
            .map(|entry| entry.snapshot())
            .collect();
        members.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
        members
    }

    /// Counts the members in each state, including this node. This does not copy the member list.
    pub fn state_counts(&self) -> StateCounts {
        let members = self.membership.table().iter();
        members.map(|entry| entry.state).collect()
    }

    /// One member.
    pub fn member(&self, id: NodeId) -> Option<Member> {
        self.membership.snapshot(id)
    }

    /// The current state that must survive a restart.
    pub fn to_keep(&self, urgent: bool) -> Record {
        Record {
            incarnation: self.membership.myself().incarnation,
            known: self.discovery.known().copied().collect(),
            forgotten: self.membership.forgotten().ids().collect(),
            contacts: self.entries.contacts(),
            reckoning: self.entries.reckoning(),
            urgent,
        }
    }

    /// What this node knows about itself.
    pub fn this(&self) -> SelfInfo {
        let member = self.membership.snapshot(self.config.id);
        SelfInfo {
            member: member.expect("the own entry is never removed"),
            cluster: self.config.cluster.clone(),
            key: self.config.keys.primary().map(crate::Key::fingerprint),
            awareness: self.membership.awareness(),
            view: self.membership.table().fingerprint(),
            leaving: self.leave.is_begun(),
        }
    }

    /// The reasons for the state of a member, as far as this node knows them.
    pub fn why(&self, id: NodeId) -> Option<Why> {
        let entry = self.membership.table().get(id)?;
        Some(Why {
            member: entry.snapshot(),
            awareness: self.membership.awareness(),
            story: entry.story(),
        })
    }

    /// The state of discovery: the results of each provider, and the addresses at which an expected
    /// node is missing.
    pub fn discovery(&self) -> DiscoveryInfo {
        let table = self.membership.table();
        DiscoveryInfo {
            providers: self.discovery.providers(),
            lost: self
                .discovery
                .lost(|address| table.live_at(address).is_some()),
        }
    }

    /// Counters since the start.
    pub fn counters(&self) -> Counters {
        Counters {
            probes_sent: self.membership.probes_sent,
            probes_failed: self.membership.probes_failed,
            refutations: self.membership.refutations,
            leader_changes: self.leading.changes(),
            round_trips: self.membership.round_trips(),
            ..self.outbox.counters
        }
    }

    /// Sizes of the tables that can grow because of messages from other nodes.
    /// Each table has a maximum size.
    pub fn holdings(&self) -> Holdings {
        let (rumors, rumor_bytes, windows) = self.rumors.gossip.held();
        Holdings {
            members: self.membership.table().len(),
            rumors,
            rumor_bytes,
            windows,
            events: self.events.log().len(),
            streams: self.streams.len(),
            probes: self.membership.probing(),
        }
    }

    /// Whether this node knows no other live member.
    pub fn alone(&self) -> bool {
        self.membership.live().len() <= 1
    }

    /// Whether this node is ready: it has met a peer, or its first search for
    /// other nodes is over.
    pub fn settled(&self, now: Now) -> bool {
        self.membership.live().len() > 1 || self.discovery.window_over(now.mono)
    }
}
