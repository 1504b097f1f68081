//! Claims: tracks nodes that claim the address of another node.
//!
//! A report from a third node is not enough to decide which node owns an address. So each claim is
//! stored here until the node at that address answers a probe, or until the claim expires.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clock::Mono;
use crate::id::NodeId;
use crate::wire::MemberInfo;

/// Maximum number of newcomers that claim the address of a listed member.
const CLAIMS_MAX: usize = 1_024;
/// How long a newcomer's claim to an address stays open. The newcomer must answer a probe within
/// this time.
const CLAIM_KEPT: Duration = Duration::from_secs(10);

/// A newcomer at an address where another member is listed.
#[derive(Debug)]
struct Claim {
    info: MemberInfo,
    expires: Mono,
}

/// All open claims.
#[derive(Debug, Default)]
pub(super) struct Claims {
    newcomers: BTreeMap<NodeId, Claim>,
}

impl Claims {
    /// Adds a newcomer's claim to an address. Returns `false` if there are too
    /// many claims.
    pub(super) fn add(&mut self, now: Mono, info: MemberInfo) -> bool {
        let id = info.id;
        if self.newcomers.len() >= CLAIMS_MAX && !self.has(id) {
            return false;
        }
        let expires = now + CLAIM_KEPT;
        self.newcomers.insert(id, Claim { info, expires });
        true
    }

    /// Whether this newcomer has claimed the address of a listed member.
    pub(super) fn has(&self, id: NodeId) -> bool {
        self.newcomers.contains_key(&id)
    }

    /// Whether this newcomer has claimed an address, and the claim has not expired.
    pub(super) fn is_open(&self, now: Mono, id: NodeId) -> bool {
        let claim = self.newcomers.get(&id);
        claim.is_some_and(|claim| claim.expires > now)
    }

    /// Removes the claim of a newcomer, and returns the newcomer's announcement.
    pub(super) fn take(&mut self, id: NodeId) -> Option<MemberInfo> {
        self.newcomers.remove(&id).map(|claim| claim.info)
    }

    /// Drops expired claims.
    pub(super) fn tidy(&mut self, now: Mono) {
        self.newcomers.retain(|_, claim| claim.expires > now);
    }
}

#[cfg(test)]
mod tests {
    use super::super::entry::tests::info;
    use super::*;

    #[test]
    fn a_claim_ends_when_it_is_taken_or_expires() {
        let mut claims = Claims::default();
        assert!(claims.add(Mono::ZERO, info(1)) && claims.add(Mono::ZERO, info(2)));
        assert_eq!(claims.take(NodeId(1)), Some(info(1)));
        assert_eq!(claims.take(NodeId(1)), None);
        assert!(claims.is_open(CLAIM_KEPT - Duration::from_nanos(1), NodeId(2)));
        assert!(!claims.is_open(CLAIM_KEPT, NodeId(2)));
        claims.tidy(CLAIM_KEPT);
        assert!(!claims.has(NodeId(2)));
    }

    #[test]
    fn a_flood_of_claims_fills_no_memory_and_renews_those_that_are_there() {
        let mut claims = Claims::default();
        for id in 0..CLAIMS_MAX as u128 {
            assert!(claims.add(Mono::ZERO, info(id)));
        }
        assert!(!claims.add(Mono::ZERO, info(CLAIMS_MAX as u128)));
        assert!(claims.add(CLAIM_KEPT, info(0)));
        assert!(claims.is_open(CLAIM_KEPT, NodeId(0)));
    }
}
