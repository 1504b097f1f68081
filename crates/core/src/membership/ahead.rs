//! Ahead: tells whether an incarnation is from the [future](super::future).

use crate::clock::Now;
use crate::id::Incarnation;

/// How far an incarnation may be ahead of the wall clock, in ms.
pub(super) const AHEAD_MAX_MS: u64 = 24 * 3_600 * 1_000;

/// Whether an incarnation is too far ahead of our clock.
pub(crate) fn is_ahead(now: Now, incarnation: Incarnation) -> bool {
    is_ahead_of(now.wall_ms, incarnation)
}

/// Whether `incarnation` replaces `held` although it is lower, because only `held` is in the future.
pub(crate) fn corrects(now: Now, incarnation: Incarnation, held: Incarnation) -> bool {
    is_ahead(now, held) && !is_ahead(now, incarnation)
}

/// Whether `incarnation` is too far ahead of our clock, and also higher than `held`, the stored
/// incarnation. No node accepts such an incarnation. If this node raised its own incarnation that
/// high, all other nodes would refuse this node.
pub(super) fn made_up(now: Now, incarnation: Incarnation, held: Incarnation) -> bool {
    incarnation > held && is_ahead(now, incarnation)
}

pub(super) fn is_ahead_of(wall_ms: u64, incarnation: Incarnation) -> bool {
    incarnation.0 > wall_ms.saturating_add(AHEAD_MAX_MS)
}
