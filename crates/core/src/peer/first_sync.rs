//! First sync: finds out when a node that has just started has the shared entries of its cluster.
//!
//! Equal digests prove this, but digests are rarely equal while clients write. So the node also
//! runs one complete exchange with a peer. It prefers the peer that has run longest, because two
//! empty newcomers agree with each other at once.

use std::time::Duration;

use super::Peer;
use crate::clock::Now;
use crate::discovery::WINDOW;
use crate::entries::Moment;
use crate::id::{Incarnation, NodeId};

/// The number of random members among which the node chooses. If all nodes chose the oldest
/// member, that member would have to serve them all.
const CANDIDATES: usize = 8;
/// Nodes whose starts are closer than this might both be empty.
const TOGETHER: Duration = WINDOW;

impl Peer {
    /// Whether this node has the shared entries that its peers had when it started. If not, the
    /// node begins to fetch them: call this method again later.
    ///
    /// The result is `true` if the node knows no peer that could have older entries. When the
    /// first search for peers is over, a result of `true` is final.
    pub fn sync_entries(&mut self, now: Now) -> bool {
        if self.entries.is_synced() {
            return true;
        }
        let matched = self.entries.matched().and_then(|id| self.start_of(id));
        let source = self.source(now).filter(|(start, _)| {
            matched.is_none_or(|matched| self.is_fellow(matched) && !self.is_fellow(*start))
        });
        if let Some((_, id)) = source {
            let members = &self.membership;
            self.entries.fetch_all(Moment { now, members }, id);
            self.drain_entries(now);
        } else if self.discovery.window_over(now.mono) {
            self.entries.set_synced();
        }
        self.settle(now);
        source.is_none()
    }

    /// Whether this node may still lack members that its peers know. Writes can prolong that,
    /// because only equal digests end it.
    pub fn is_learning_members(&self) -> bool {
        self.membership.live().len() > 1 && self.member_sync.newcomer.is_active()
    }

    /// Chooses a peer that might have entries from before the start of this node. A start far
    /// after our own counts too, because our clock might be wrong.
    fn source(&mut self, now: Now) -> Option<(Incarnation, NodeId)> {
        let own = self.membership.myself().incarnation;
        let mut peers = self.membership.sample(CANDIDATES, &mut self.rng, |_| false);
        peers.retain(|id| self.shares_with(now, *id));
        let starts = peers
            .into_iter()
            .filter_map(|id| Some((self.start_of(id)?, id)));
        starts
            .filter(|(start, _)| *start < own || !self.is_fellow(*start))
            .min()
    }

    /// An incarnation begins at the wall time of the start.
    fn start_of(&self, id: NodeId) -> Option<Incarnation> {
        Some(self.membership.table().get(id)?.info.incarnation)
    }

    /// Whether a node has started together with this node.
    fn is_fellow(&self, start: Incarnation) -> bool {
        start.is_within(TOGETHER, self.membership.myself().incarnation.0)
    }
}
