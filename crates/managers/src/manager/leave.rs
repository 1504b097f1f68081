//! Leave: a manager hands over its duties before its process exits.

use super::{Manager, Output, Reply, Ticket};
use crate::bugs::Bug;

impl Manager {
    /// Whether this manager reports no cluster to others, so that no leader makes it a voter.
    ///
    /// A leader that is leaving still reports its cluster. Ann is the only voter, and Bo has just
    /// started. Ann waits until Bo has joined, and Bo joins only when a voter names the cluster. If
    /// Ann did not name it, each would wait for the other, and the data would end with Ann.
    pub(super) fn hides_cluster(&self) -> bool {
        let seeks_successor = self.leadership.is_some()
            && self.leaving.prepares
            && !self.join.bugs.has(Bug::LeaverHidesCluster);
        self.leaving.departing && !seeks_successor
    }

    /// Hands over leadership. If this manager will get a new id at its next start, it also gives up
    /// its vote.
    pub(super) fn depart(&mut self, ticket: Option<Ticket>) {
        self.leaving.departing = true;
        self.asked.polling.note_change(self.now.mono);
        self.bootstrap.abort();
        if self.facts.group.is_none() {
            return self.handle_departed(ticket);
        }
        // The process may still run for a while. Prevent this manager from starting elections, so
        // that it does not become the leader again.
        self.set_campaigning();
        let me = self.setup.me;
        let others = self.facts.observed.managers().filter(|id| *id != me);
        let others = others.collect();
        self.leaving.prepares = true;
        self.push(Output::Depart {
            for_good: self.setup.ephemeral || self.leaving.given_up,
            others,
            ticket,
        });
        self.lead();
    }

    /// Called when this manager has handed over its duties. If there is a `ticket`, answers the
    /// request to leave. If `ticket` is `None`, an operator or a recovery has reset this manager,
    /// and the manager stops its Raft group.
    pub(super) fn handle_departed(&mut self, ticket: Option<Ticket>) {
        self.leaving.prepares = false;
        match ticket {
            Some(ticket) => self.push(Output::Reply(ticket, Reply::Departed)),
            None => self.drop_group(),
        }
    }
}
