//! Fork: where a cluster has branched off from the one whose data it continues.
//!
//! The id of a restored or recovered cluster carries its fork:
//!
//! ```text
//!   random 58 │ check 16 │ restored 1 │ revision 53
//! ```
//!
//! So the fork is in every message about the cluster, and in the origins of each later cluster,
//! without a field that an older release would refuse. Other ids are random throughout, and pass
//! the check once in 65,536 times.

use crate::ids::ClusterId;

const REVISION_MAX: u64 = (1 << 53) - 1;
const RESTORED: u128 = 1 << 53;
const CHECK: u128 = 0xffff << 54;

/// The point at which a cluster has left its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fork {
    /// Whether the data came from a backup, and not from the log of a manager.
    pub(crate) is_restored: bool,
    /// The last revision of the origin's entries that the cluster has.
    pub(crate) revision: u64,
}

impl Fork {
    /// The fork of this cluster. `None` if it began empty, or an older release has created it.
    pub(crate) fn of(cluster: ClusterId) -> Option<Self> {
        (checked(cluster.0) == cluster.0).then_some(Self {
            is_restored: cluster.0 & RESTORED != 0,
            revision: cluster.0 as u64 & REVISION_MAX,
        })
    }

    /// The fork at which `cluster`, whose predecessors are `origins`, has left `origin`.
    pub(crate) fn from(
        origin: ClusterId,
        origins: &[ClusterId],
        cluster: ClusterId,
    ) -> Option<Self> {
        let place = origins.iter().position(|id| *id == origin)?;
        Self::of(origins.get(place + 1).copied().unwrap_or(cluster))
    }

    /// Writes this fork into a random id.
    pub(crate) fn mark(self, random: ClusterId) -> ClusterId {
        let restored = if self.is_restored { RESTORED } else { 0 };
        let revision = u128::from(self.revision.min(REVISION_MAX));
        ClusterId(checked(random.0 >> 70 << 70 | restored | revision))
    }
}

impl ClusterId {
    /// Whether the cluster has begun with the data of another, by a restore or a recovery.
    #[doc(hidden)]
    pub fn is_successor(self) -> bool {
        Fork::of(self).is_some()
    }
}

fn checked(id: u128) -> u128 {
    let rest = id & !CHECK;
    let hash = blake3::derive_key("dui v1 fork", &rest.to_be_bytes());
    rest | u128::from(u16::from_be_bytes([hash[0], hash[1]])) << 54
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fork(is_restored: bool, revision: u64) -> Fork {
        Fork {
            is_restored,
            revision,
        }
    }

    #[test]
    fn an_id_tells_its_fork_and_keeps_its_bits_for_good() {
        for fork in [fork(true, 0), fork(false, 7), fork(true, REVISION_MAX)] {
            assert_eq!(Fork::of(fork.mark(ClusterId(u128::MAX))), Some(fork));
        }
        let huge = fork(false, u64::MAX).mark(ClusterId(0));
        assert_eq!(Fork::of(huge), Some(fork(false, REVISION_MAX)));
        let id = fork(true, 7).mark(ClusterId(u128::MAX));
        assert_eq!(id.to_string(), "ffffffffffffffcb5aa0000000000007");
        assert!((0..1_000).all(|id| Fork::of(ClusterId(id)).is_none()));
    }

    #[test]
    fn each_origin_was_left_at_the_fork_of_the_next_cluster() {
        let (early, late) = (fork(true, 5), fork(false, 900));
        let [first, second, third] = [
            ClusterId(1),
            early.mark(ClusterId(2)),
            late.mark(ClusterId(3)),
        ];
        assert_eq!(Fork::from(first, &[first, second], third), Some(early));
        assert_eq!(Fork::from(second, &[first, second], third), Some(late));
        assert_eq!(Fork::from(ClusterId(9), &[first, second], third), None);
    }
}
