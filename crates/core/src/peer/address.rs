//! Address: how a node changes its address and keeps its identity.
//!
//! The id of the node stays the same. Its incarnation grows, so all nodes accept the new address at
//! once. Both the moved node and the other nodes discard their state about the old network path:
//! round-trip times, idle streams, and fallbacks from UDP to TCP.

use std::net::SocketAddr;

use crate::clock::Mono;

/// How long this node expects late answers after a change of its address. Such an answer
/// replies to a packet from the old address, so it may still contain the old address.
const ECHOES: Mono = Mono::from_secs(5);

/// Facts about this node's own address.
#[derive(Debug, Default)]
pub(super) struct Whereabouts {
    /// If a peer sees this node at an address other than the advertised address, the application
    /// gets a report. This field is the address in the last such report.
    mismatch_told: Option<SocketAddr>,
    /// The former address, and the time until which packets from other nodes
    /// may still contain this address.
    former: Option<(SocketAddr, Mono)>,
}

impl Whereabouts {
    /// Records that this node has moved away from the address `former`.
    pub(super) fn moved(&mut self, now: Mono, former: SocketAddr) {
        *self = Self {
            mismatch_told: None,
            former: Some((former, now + ECHOES)),
        };
    }

    /// Checks `seen`, the address at which a peer sees this node. Returns `true` if `seen` differs
    /// from the advertised address, and this mismatch was not reported before.
    pub(super) fn is_mismatch(
        &mut self,
        now: Mono,
        advertised: SocketAddr,
        seen: SocketAddr,
    ) -> bool {
        let stale = |(address, until): (SocketAddr, Mono)| address == seen && now < until;
        let told = self.mismatch_told == Some(seen);
        let new = seen != advertised && !told && !self.former.is_some_and(stale);
        if new {
            self.mismatch_told = Some(seen);
        }
        new
    }
}
