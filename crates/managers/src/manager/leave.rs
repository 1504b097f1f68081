//! Leave: a manager hands over its duties before its process exits.

use super::{Manager, Output, Reply, Ticket};

impl Manager {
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
        match ticket {
            Some(ticket) => self.push(Output::Reply(ticket, Reply::Departed)),
            None => self.drop_group(),
        }
    }
}
