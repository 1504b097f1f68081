//! Members: what each node of a town knows about the other nodes.

use std::time::Duration;

use dui_core::{Event, MemberState, NodeId};

use super::Town;

impl Town {
    /// Randomly updates what the node `id` knows about the other nodes. On loopback, each
    /// node knows all other nodes after a second, unless it is starved.
    pub(super) fn see(&mut self, id: NodeId) {
        let age = self.now.saturating_sub(self.nodes[&id].began);
        let all = self.calm || (self.loopback && age >= Duration::from_millis(900));
        for other in self.ids() {
            let known = self.nodes[&id].knows.contains_key(&other);
            if !known && (self.is_starved(id) || self.is_unplugged(id, other)) {
                continue;
            }
            if self.chance(8) == 0 || (all && !known) {
                let blurred = !self.calm && self.chance(4) == 0 && other != id;
                let state = if self.cuts.contains(&(id, other)) {
                    MemberState::Failed
                } else if blurred {
                    MemberState::Suspect
                } else {
                    MemberState::Alive
                };
                self.learn(id, other, state);
            }
        }
        let gone = self.gone.iter().map(|(id, (how, _))| (*id, *how));
        for (other, how) in gone.collect::<Vec<_>>() {
            let known = self.nodes[&id].knows.contains_key(&other);
            if known && (self.calm || self.chance(8) == 0) {
                self.learn(id, other, how);
            }
        }
    }

    fn learn(&mut self, id: NodeId, other: NodeId, state: MemberState) {
        let now = self.clock(id);
        let is_silent = state == MemberState::Failed && self.nodes.contains_key(&other);
        let node = self.nodes.get_mut(&id).unwrap();
        if is_silent {
            node.silent.insert(other);
        } else {
            node.silent.remove(&other);
        }
        if node.knows.insert(other, state) == Some(state) {
            return;
        }
        let member = node.member(other, state);
        let event = match state {
            MemberState::Alive => Event::MemberAlive(member),
            MemberState::Suspect => Event::MemberSuspect(member),
            MemberState::Failed => Event::MemberFailed(member),
            MemberState::Left => Event::MemberLeft(member),
        };
        node.manager.handle_event(now, &event);
    }
}
