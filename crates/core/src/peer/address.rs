//! Address: how a node changes its address and keeps its identity.
//!
//! The id of the node stays the same. Its incarnation grows, so all nodes
//! accept the new address at once. All state about the path to the old address
//! is discarded: round-trip times, detours and idle streams. This happens on
//! the node that moved, and on every node that learns of the change.

use std::net::SocketAddr;

use crate::clock::Mono;

/// For this time after a change of address, a peer may still answer earlier
/// packets.
const ECHOES: Mono = Mono::from_secs(5);

/// Facts about this node's own address.
#[derive(Debug, Default)]
pub(super) struct Whereabouts {
    /// The address at which peers see this node. It is set if it differs from
    /// the advertised address and this mismatch was already reported.
    mismatch_told: Option<SocketAddr>,
    /// The former address, and the time until which packets from other nodes
    /// may still contain this address.
    former: Option<(SocketAddr, Mono)>,
}

impl Whereabouts {
    /// This node has moved away from the address `former`.
    pub(super) fn moved(&mut self, now: Mono, former: SocketAddr) {
        *self = Self {
            mismatch_told: None,
            former: Some((former, now + ECHOES)),
        };
    }

    /// A peer reports the address at which it sees this node. Returns `true` if
    /// this differs from the advertised address and was not reported before.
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
