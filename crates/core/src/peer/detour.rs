//! Detour: sends all traffic for a member over a TCP stream if UDP packets do not reach the member.
//!
//! Many firewalls allow TCP and block UDP, and some paths work in only one direction. If a member
//! answers a probe only by stream, that is a *sign* of this problem. After the first sign, rumors
//! and other packets go by stream. After the second sign, probes go by stream, too, and the
//! application gets a report. From time to time, the node also sends a probe by packet. If the
//! member acks it by packet, the detour ends.
//!
//! ```text
//! ann ── ping by packet ──✗  bo     no ack
//! ann ── ping by stream ───▶ bo     after 200 ms, as in any probe
//! ann ◀─ ack by stream ───── bo     first sign: rumors for bo go by stream
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clock::Mono;
use crate::id::NodeId;

/// If a member has answered this many probes by stream but not by UDP, UDP to that member counts as
/// blocked. This node then notifies the application, and sends even its probes by stream.
const CERTAIN: u32 = 2;
/// If this node reaches a member only by stream, it tries a UDP probe again at this interval.
const RETRY: Duration = Duration::from_secs(30);
/// Maximum number of members whose traffic goes by stream. Further members are probed by
/// packet.
const DETOURS_MAX: usize = 1_024;

/// Members that this node reaches only by stream.
#[derive(Debug, Default)]
pub(super) struct Detours {
    to: BTreeMap<NodeId, Detour>,
}

#[derive(Debug)]
struct Detour {
    signs: u32,
    retry_at: Mono,
}

impl Detours {
    /// Whether this node sends its packets to the member `to` over a TCP stream instead of UDP.
    pub(super) fn is_taken(&self, to: NodeId) -> bool {
        self.to.contains_key(&to)
    }

    pub(super) fn clear(&mut self) {
        self.to.clear();
    }

    pub(super) fn forget(&mut self, id: NodeId) {
        self.to.remove(&id);
    }

    /// The members that are reachable only by stream, sorted by id. Each of these members has
    /// answered at least `CERTAIN` probes by stream but not by UDP.
    pub(super) fn certain(&self) -> impl Iterator<Item = NodeId> {
        let certain = self.to.iter().filter(|(_, detour)| detour.signs >= CERTAIN);
        certain.map(|(id, _)| *id)
    }

    /// Whether to send a probe to this member by packet, and whether to send it by
    /// stream.
    pub(super) fn probe_paths(&mut self, now: Mono, to: NodeId) -> (bool, bool) {
        match self.to.get_mut(&to) {
            Some(detour) if detour.signs >= CERTAIN => {
                let retry = now >= detour.retry_at;
                if retry {
                    detour.retry_at = now + RETRY;
                }
                (retry, true)
            }
            _ => (true, false),
        }
    }

    /// Records that a live member has answered a probe by stream, and not by packet. Returns `true`
    /// if this answer makes it certain that packets do not reach the member.
    pub(super) fn answered_by_stream(&mut self, now: Mono, from: NodeId) -> bool {
        if self.to.len() >= DETOURS_MAX && !self.is_taken(from) {
            return false;
        }
        let retry_at = now + RETRY;
        let detour = self.to.entry(from);
        let detour = detour.or_insert(Detour { signs: 0, retry_at });
        detour.signs = detour.signs.saturating_add(1);
        detour.signs == CERTAIN
    }

    /// Called when a member has acked a UDP ping over UDP. From now on, packets to this member use
    /// UDP again. Returns `true` if UDP to this member counted as blocked until now (see
    /// `CERTAIN`).
    pub(super) fn answered_by_packet(&mut self, from: NodeId) -> bool {
        let ended = self.to.remove(&from);
        ended.is_some_and(|detour| detour.signs >= CERTAIN)
    }
}
