//! Rivals: the processes that claim the id of this node, or of a live manager.

use std::collections::BTreeMap;

use crate::clock::{Mono, Now};
use crate::id::NodeId;
use crate::wire::MemberInfo;

/// What a node knows about processes that may be clones.
#[derive(Debug)]
pub(super) struct Rivals {
    /// When this process started, or woke from a long suspension, in ms of the wall clock.
    pub(super) since_ms: u64,
    /// The same moment on the monotonic clock.
    pub(super) since: Mono,
    /// A process at another address that seems to have this node's id, while it is probed.
    pub(super) rival: Option<MemberInfo>,
    /// The time that the latest ack from this node's own id has named.
    pub(super) rival_since_ms: Option<u64>,
    /// New records of live managers, and when each one takes effect.
    pub(super) held: BTreeMap<NodeId, (Mono, MemberInfo)>,
}

impl Rivals {
    pub(super) fn new(since: Mono, since_ms: u64) -> Self {
        Self {
            since_ms,
            since,
            rival: None,
            rival_since_ms: None,
            held: BTreeMap::new(),
        }
    }

    /// Derives `since_ms` from a corrected clock. With a start in the future, this process would
    /// give way to every clone.
    pub(super) fn date_anew(&mut self, now: Now) {
        let ago_ms = now.mono.saturating_sub(self.since).as_millis() as u64;
        self.since_ms = now.wall_ms.saturating_sub(ago_ms);
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.held.values().map(|(at, _)| *at).min()
    }
}
