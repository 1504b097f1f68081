//! Leave: announces that this node is leaving the cluster, and waits until enough peers have
//! confirmed the announcement.
//!
//! The announcement is a rumor. Each node that receives it directly from the leaving node sends a
//! confirmation back. The leaving node repeats the rumor to other peers until a few peers have
//! confirmed. It does not wait for peers that are leaving the cluster themselves.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use crate::clock::Mono;
use crate::id::NodeId;
use crate::membership::Membership;
use crate::wire::RumorId;

/// Number of peers that have to confirm the leave. If there are fewer peers, all of them
/// have to confirm.
const ACKS_WANTED: usize = 3;
const REPEAT: Duration = Duration::from_millis(50);
const REPEAT_MAX: Duration = Duration::from_secs(1);

/// Tracks whether this node is leaving the cluster, and which peers have confirmed that.
#[derive(Debug, Default)]
pub(super) struct Leave {
    leaving: Option<Leaving>,
}

/// A leave that has begun, or is complete.
#[derive(Debug)]
struct Leaving {
    rumor: RumorId,
    acked: BTreeSet<NodeId>,
    /// Addresses that have refused our packets, because no node runs at these addresses any
    /// more.
    gone: BTreeSet<SocketAddr>,
    repeat_at: Mono,
    wait: Duration,
    done: bool,
}

/// The next step.
#[derive(Debug)]
pub(super) enum Step {
    /// The leave is complete: `acked` peers have confirmed, and `wanted` were
    /// needed.
    Done { acked: usize, wanted: usize },
    /// Send the leave rumor again, to peers that are not in `acked`.
    Repeat {
        rumor: RumorId,
        acked: BTreeSet<NodeId>,
    },
}

impl Leave {
    pub(super) fn deadline(&self) -> Option<Mono> {
        let leaving = self.leaving.as_ref().filter(|leaving| !leaving.done);
        leaving.map(|leaving| leaving.repeat_at)
    }

    /// Whether this node has begun to leave, or has left.
    pub(super) fn is_begun(&self) -> bool {
        self.leaving.is_some()
    }

    /// Begins the leave. `rumor` is the id of the rumor that announces it.
    pub(super) fn begin(&mut self, now: Mono, rumor: RumorId) {
        self.leaving = Some(Leaving {
            rumor,
            acked: BTreeSet::new(),
            gone: BTreeSet::new(),
            repeat_at: now + REPEAT,
            wait: REPEAT,
            done: false,
        });
    }

    /// Handles a peer's confirmation that it has received `rumors`. If `rumors` includes
    /// our leave rumor, records that the peer has confirmed the leave.
    pub(super) fn handle_confirmed(
        &mut self,
        from: NodeId,
        mut rumors: impl Iterator<Item = RumorId>,
    ) {
        if let Some(leaving) = &mut self.leaving
            && rumors.any(|id| id == leaving.rumor)
        {
            leaving.acked.insert(from);
        }
    }

    /// Records that no process uses the port of this address. The peer there may have
    /// just failed or left, so this node does not wait for its confirmation.
    pub(super) fn handle_refusal(&mut self, address: SocketAddr) {
        if let Some(leaving) = &mut self.leaving {
            leaving.gone.insert(address);
        }
    }

    /// Completes the leave if enough peers have confirmed it. Otherwise repeats the leave rumor.
    pub(super) fn on_time(&mut self, now: Mono, membership: &Membership) -> Option<Step> {
        let leaving = self.leaving.as_mut().filter(|leaving| !leaving.done)?;
        let table = membership.table();
        let there = |id: &&NodeId| {
            let entry = table.get(**id);
            entry.is_some_and(|entry| !leaving.gone.contains(&entry.info.address))
        };
        let others = table.live().iter().filter(there).count();
        let acked = leaving.acked.iter();
        // A peer's confirmation stays valid even if that peer leaves the cluster later.
        let left_since = acked.filter(|id| !membership.is_live(**id)).count();
        let (acked, wanted) = (leaving.acked.len(), ACKS_WANTED.min(others + left_since));
        if acked >= wanted {
            leaving.done = true;
            return Some(Step::Done { acked, wanted });
        }
        if leaving.repeat_at > now {
            return None;
        }
        leaving.repeat_at = now + leaving.wait;
        leaving.wait = (leaving.wait * 2).min(REPEAT_MAX);
        let (rumor, acked) = (leaving.rumor, leaving.acked.clone());
        Some(Step::Repeat { rumor, acked })
    }
}
