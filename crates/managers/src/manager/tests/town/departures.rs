//! Departures: a manager hands over its duties step by step, while the others keep running.

use std::time::Duration;

use dui_core::{MemberState, NodeId};

use super::super::super::Input;
use super::{CALM, End, Node, Town};
use crate::ids::ClusterId;

/// How long a real node waits for another manager to replace it as a voter.
pub(super) const PREPARE_MAX: Duration = Duration::from_millis(750);

impl Town {
    /// The only voter leaves, soon after a new manager has learned that it leads. Nothing fails,
    /// so the same cluster must go on.
    pub(crate) fn lose_the_first(mut self) -> Result<End, String> {
        self.spared = true;
        self.start();
        let first = self.ids()[0];
        self.run_until(|town| town.rest().is_some());
        let cluster = self.runs_what(first);
        for _ in 0..=self.chance(3) {
            self.start();
        }
        self.run_until(|town| {
            let knows = |one, other| town.nodes[&one].knows.contains_key(&other);
            let mut others = town.nodes.iter().filter(|(id, _)| **id != first);
            others.any(|(id, node)| node.news.is_some() && knows(*id, first) && knows(first, *id))
        });
        for _ in 0..self.chance(8) {
            self.moment();
        }
        self.calm = true;
        self.depart(first);
        self.run_until(|town| !town.nodes.contains_key(&first) && town.rest().is_some());
        let mut nodes = self.nodes.values();
        if nodes.any(|node| node.manager.record().member != cluster) {
            self.complain("the cluster has ended with the voter that left");
        }
        self.wrong.map_or(Ok(End::Led), Err)
    }

    /// Lets a random manager leave. The manager first gives up its vote, if possible. If it
    /// is the only voter, another manager becomes a voter first.
    pub(super) fn leave(&mut self) {
        let Some(id) = self.somebody() else {
            return;
        };
        if self.chance(2) == 0 {
            return self.depart(id);
        }
        if let Some(cluster) = self.runs_what(id)
            && self.works(cluster)
        {
            let belongs = |node: &Node| node.manager.record().member == Some(cluster);
            let others = self.nodes.iter().filter(|(other, _)| **other != id);
            let successors: Vec<NodeId> = others
                .filter(|(_, node)| belongs(node))
                .map(|(other, _)| *other)
                .collect();
            let successor = self.pick(&successors);
            let group = self.groups.get_mut(&cluster).unwrap();
            if let Some(successor) = successor.filter(|_| group.voters.len() == 1) {
                group.voters.insert(successor);
                self.give(successor, Input::Wanted(cluster));
            }
            self.give_up_vote(cluster, id);
        }
        self.end(id, MemberState::Left, false);
    }

    fn give_up_vote(&mut self, cluster: ClusterId, id: NodeId) {
        let group = self.groups.get_mut(&cluster).unwrap();
        if group.voters.len() > 1 {
            group.voters.remove(&id);
            group.state.note_voters();
            let leader = group.leader.unwrap_or(id);
            self.spread(cluster, leader);
        }
    }

    /// Asks a manager to leave.
    fn depart(&mut self, id: NodeId) {
        self.tell(format!("{} begins to leave", id.0));
        self.departures.insert(id, self.now);
        self.tickets += 1;
        self.give(id, Input::Depart(self.tickets));
    }

    /// Ends the managers that no longer wait for a replacement. If there is another voter, they
    /// first give up their votes.
    pub(super) fn finish_departures(&mut self) {
        let now = self.now;
        let due = self.departures.extract_if(.., |_, at| *at <= now);
        for (id, _) in due.collect::<Vec<_>>() {
            if let Some(cluster) = self.runs_what(id).filter(|cluster| self.works(*cluster)) {
                self.give_up_vote(cluster, id);
            }
            self.end(id, MemberState::Left, false);
        }
    }

    pub(super) fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        for _ in 0..CALM {
            self.moment();
            if is_done(self) {
                return;
            }
        }
        self.describe();
        self.complain("it does not come to rest");
    }
}
