//! Tickets: tracks the writes of this node whose callers are waiting for a result. Each
//! such write has one ticket.
//!
//! A ticket is open until enough members have stored the write durably, or until it times
//! out. Meanwhile the node requests acks from members that have not acknowledged the
//! write. The delay between two requests grows, up to a second.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::clock::Mono;
use crate::entry::{Entry, Ticket, Written};
use crate::id::NodeId;
use crate::reconcile::Key;

/// Delay before a missing ack is requested for the first time. The request is then
/// repeated.
const ASK_FIRST: Duration = Duration::from_millis(100);
const ASK_MAX: Duration = Duration::from_secs(1);

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Tickets {
    last: u64,
    /// The ascending tickets of the writes that are not durable on this node yet, by their timeout.
    /// Writes that arrive together share a timeout and end in order, so most need only a push and
    /// a pop.
    unstored: BTreeMap<Mono, VecDeque<Ticket>>,
    waiting: BTreeMap<Ticket, Waiting>,
    /// The next deadline of each ticket in `waiting`: either missing acks are requested, or the
    /// ticket times out.
    due: BTreeSet<(Mono, Ticket)>,
    by_name: BTreeMap<Key, BTreeSet<Ticket>>,
}

/// The ticket of a write that is not durable on this node yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opened {
    pub(super) ticket: Ticket,
    give_up_at: Mono,
}

/// A write that is durable on this node, and waits for other nodes.
#[derive(Debug)]
struct Waiting {
    due: Mono,
    give_up_at: Mono,
    key: Box<str>,
    /// The name of this write, and the names of later writes to the same key. An ack for
    /// a later write also counts as an ack for this write.
    names: Vec<Key>,
    written: Written,
    wanted: usize,
    /// The nodes that must store the write. If the set is empty, an ack from any node
    /// counts.
    from: BTreeSet<NodeId>,
    by: BTreeSet<NodeId>,
    since: Mono,
}

/// The next step for an open ticket.
#[derive(Debug)]
pub(super) enum Due {
    /// Ask members whether they have stored the write.
    Ask(Missing),
    /// The ticket has timed out and is closed. `acked` is the number of members that have stored
    /// the write. The number is 0 if the write is not yet durable on this node.
    Over { ticket: Ticket, acked: usize },
}

/// A write of this node that needs more acks, and the members to ask for them.
#[derive(Debug)]
pub(super) struct Missing {
    pub(super) ticket: Ticket,
    pub(super) key: Box<str>,
    /// Number of members that still have to store the write.
    pub(super) more: usize,
    /// The members to ask. If the list is empty, ask any members that are not in `by`.
    pub(super) from: Vec<NodeId>,
    pub(super) by: BTreeSet<NodeId>,
}

impl Tickets {
    // --- getters ---

    /// Number of writes that wait for other nodes.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// When to call [`Self::on_time`].
    pub(super) fn deadline(&self) -> Option<Mono> {
        let due = self.due.first().map(|(at, _)| at);
        self.unstored.keys().take(1).chain(due).min().copied()
    }

    // --- inputs ---

    /// Opens a ticket for an accepted write.
    pub(super) fn open(&mut self, give_up_at: Mono) -> Opened {
        self.last += 1;
        let ticket = Ticket(self.last);
        self.unstored
            .entry(give_up_at)
            .or_default()
            .push_back(ticket);
        Opened { ticket, give_up_at }
    }

    /// Ends the wait for this node's disk. Returns `false` if the ticket has already timed out.
    pub(super) fn close_unstored(&mut self, Opened { ticket, give_up_at }: Opened) -> bool {
        let Some(tickets) = self.unstored.get_mut(&give_up_at) else {
            return false;
        };
        let index = tickets.iter().position(|it| *it == ticket);
        let closed = index.and_then(|index| tickets.remove(index));
        if tickets.is_empty() {
            self.unstored.remove(&give_up_at);
        }
        closed.is_some()
    }

    /// Ends the wait for other members. Returns the number of members that are known to have
    /// stored the write, or `None` if the ticket was already closed.
    fn close(&mut self, ticket: Ticket) -> Option<usize> {
        let waiting = self.waiting.remove(&ticket)?;
        self.due.remove(&(waiting.due, ticket));
        for name in waiting.names {
            if let Some(tickets) = self.by_name.get_mut(&name) {
                tickets.remove(&ticket);
                if tickets.is_empty() {
                    self.by_name.remove(&name);
                }
            }
        }
        Some(1 + waiting.by.len())
    }

    /// Starts to wait for the acks of a write. Called when the write has become durable on this
    /// node. The write is complete when `wanted` nodes have stored it, including this node. If
    /// `from` is not empty, only acks from the nodes in `from` count.
    pub(super) fn wait(
        &mut self,
        now: Mono,
        opened: Opened,
        entry: &Entry,
        written: Written,
        wanted: usize,
        from: BTreeSet<NodeId>,
    ) {
        if !self.close_unstored(opened) {
            return;
        }
        let Opened { ticket, give_up_at } = opened;
        let waiting = Waiting {
            due: give_up_at,
            give_up_at,
            key: entry.key().into(),
            names: Vec::new(),
            written,
            wanted,
            from,
            by: BTreeSet::new(),
            since: now,
        };
        self.waiting.insert(ticket, waiting);
        self.plan(ticket, now + ASK_FIRST);
        self.asked(ticket, entry.name());
    }

    /// Records that this ticket waits for acks of the entry `name`. The method `confirmed` can then
    /// find the ticket by the name in an ack.
    pub(super) fn asked(&mut self, ticket: Ticket, name: Key) {
        if let Some(waiting) = self.waiting.get_mut(&ticket)
            && !waiting.names.contains(&name)
        {
            waiting.names.push(name);
            self.by_name.entry(name).or_default().insert(ticket);
        }
    }

    /// Records that member `by` has durably stored the entry `name`. Returns the writes
    /// of this node that now have enough acks.
    pub(super) fn confirmed(&mut self, name: &Key, by: NodeId) -> Vec<(Ticket, Written)> {
        let tickets = self.by_name.get(name).cloned().unwrap_or_default();
        let mut done = Vec::new();
        for ticket in tickets {
            let Some(waiting) = self.waiting.get_mut(&ticket) else {
                continue;
            };
            if waiting.from.is_empty() || waiting.from.contains(&by) {
                waiting.by.insert(by);
            }
            if waiting.by.len() + 1 >= waiting.wanted {
                let written = waiting.written;
                let acked = self.close(ticket);
                done.extend(acked.map(|acked| (ticket, Written { acked, ..written })));
            }
        }
        done
    }

    /// Returns the steps that are due.
    pub(super) fn on_time(&mut self, now: Mono) -> Vec<Due> {
        let mut due = Vec::new();
        while let Some(first) = self.unstored.first_entry()
            && *first.key() <= now
        {
            let tickets = first.remove().into_iter();
            due.extend(tickets.map(|ticket| Due::Over { ticket, acked: 0 }));
        }
        while let Some((at, ticket)) = self.due.first().copied()
            && at <= now
        {
            self.due.pop_first();
            match self.waiting.get(&ticket) {
                Some(waiting) if now < waiting.give_up_at => {
                    due.push(Due::Ask(Missing {
                        ticket,
                        key: waiting.key.clone(),
                        more: waiting.wanted.saturating_sub(1 + waiting.by.len()),
                        from: waiting.from.difference(&waiting.by).copied().collect(),
                        by: waiting.by.clone(),
                    }));
                    let waited = now.saturating_sub(waiting.since);
                    self.plan(ticket, now + waited.clamp(ASK_FIRST, ASK_MAX));
                }
                _ => {
                    let acked = self.close(ticket);
                    due.extend(acked.map(|acked| Due::Over { ticket, acked }));
                }
            }
        }
        due
    }

    /// Schedules the next step of a ticket for `at`, or for the ticket's timeout if that
    /// is earlier.
    fn plan(&mut self, ticket: Ticket, at: Mono) {
        if let Some(waiting) = self.waiting.get_mut(&ticket) {
            self.due.remove(&(waiting.due, ticket));
            waiting.due = at.min(waiting.give_up_at);
            self.due.insert((waiting.due, ticket));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Timestamp;
    use crate::entry::Version;

    const BO: NodeId = NodeId(7);

    fn ms(ms: u64) -> Mono {
        Mono::from_millis(ms)
    }

    /// Opens a ticket for a write that is durable on this node and needs one more ack.
    /// Returns the ticket and the entry.
    fn durable_here(tickets: &mut Tickets, give_up_at: Mono) -> (Ticket, Entry) {
        let version = Version {
            timestamp: Timestamp::from_ms(1),
            origin: NodeId(1),
        };
        let entry = Entry::value_of("k", version, b"v", None, None);
        let written = Written {
            version,
            existed: false,
            acked: 1,
        };
        let opened = tickets.open(give_up_at);
        tickets.wait(ms(0), opened, &entry, written, 2, BTreeSet::new());
        (opened.ticket, entry)
    }

    #[test]
    fn a_write_is_given_up_once_wherever_it_stands() {
        let mut tickets = Tickets::default();
        let not_even_here = tickets.open(ms(250));
        let (here, entry) = durable_here(&mut tickets, ms(250));
        let mut over = Vec::new();
        while let Some(at) = tickets.deadline() {
            for due in tickets.on_time(at) {
                if let Due::Over { ticket, acked } = due {
                    over.push((at, ticket, acked));
                }
            }
        }
        assert_eq!(
            over,
            [(ms(250), not_even_here.ticket, 0), (ms(250), here, 1)]
        );
        assert_eq!(tickets.waiting(), 0);
        assert!(tickets.confirmed(&entry.name(), BO).is_empty());
        let later = tickets.open(ms(250));
        assert!(!tickets.close_unstored(not_even_here));
        assert!(tickets.close_unstored(later));
        assert_eq!(tickets.deadline(), None);
    }

    #[test]
    fn an_answered_write_is_not_due_any_more() {
        let mut tickets = Tickets::default();
        let (ticket, entry) = durable_here(&mut tickets, ms(250));
        let done = tickets.confirmed(&entry.name(), BO);
        assert!(matches!(done[..], [(it, Written { acked: 2, .. })] if it == ticket));
        assert_eq!((tickets.deadline(), tickets.waiting()), (None, 0));
    }
}
